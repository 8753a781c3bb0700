// Starts sandboxes and gateways as a user does, and opens their consoles in headless Chromium.
import assert from "node:assert/strict";
import { execFileSync, execSync, spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createInterface } from "node:readline";
import { setTimeout } from "node:timers/promises";
import axe from "axe-core";
import { ContractFactory, JsonRpcProvider, Wallet } from "ethers";
import { chromium } from "playwright-core";

/** Only failing tests wait this long. */
const WAIT_MS_MAX = 90_000;

export const contracts = JSON.parse(readFileSync("../contracts.json", "utf8"));

/** Runs `synod` until the end of the test `t`. Returns the JSON that it prints when it is ready. */
export async function start(t, ...args) {
  const child = spawn("synod", [...args, "--json", "--rpc-port", "0"], { stdio: ["ignore", "pipe", "inherit"] });
  const closed = once(child, "close");
  process.once("SIGTERM", () => child.kill());
  t.after(() => (child.kill(), closed));
  const { value: line } = await createInterface(child.stdout)[Symbol.asyncIterator]().next();
  return JSON.parse(line);
}

export function synod(sandbox, ...args) {
  const env = { ...process.env, SYNOD_NODES: sandbox.network_file };
  return execFileSync("synod", args, { env, encoding: "utf8", stdio: ["ignore", "pipe", "pipe"] });
}

/** Opens a page. The test `t` fails if the page reports an error, or requests anything but the console at `url`. */
export async function open(t, url) {
  const browser = await chromium.launch({ executablePath: execSync("command -v chromium").toString().trim() });
  const [page, problems] = [await browser.newPage({ viewport: { width: 1100, height: 500 } }), []];
  page.setDefaultTimeout(WAIT_MS_MAX);
  page.on("pageerror", (error) => problems.push(`${error}`));
  // Violations of the content security policy arrive here. Pages with an error status are expected.
  page.on("console", (message) => /Failed to load resource/.test(message.text()) || problems.push(message.text()));
  page.on("request", (request) => request.url().startsWith(url) || problems.push(`requested ${request.url()}`));
  t.after(async () => {
    await browser.close();
    assert.deepEqual(problems, []);
  });
  await page.goto(url);
  return page;
}

/** Checks the page with axe, on a desktop and on a phone in dark mode. Writes screenshots if SCREENSHOTS names a directory. */
export async function inspect(page, name) {
  await page.waitForLoadState();
  for (const [device, width, colorScheme] of [["-phone", 360, "dark"], ["", 1100, "light"]]) {
    await page.setViewportSize({ width, height: 500 });
    await page.emulateMedia({ colorScheme });
    const path = `${process.env.SCREENSHOTS}/console-${name}${device}.png`;
    if (process.env.SCREENSHOTS && (!device || name === "now")) await page.screenshot({ path, fullPage: true, caret: "initial" });
    await page.evaluate(axe.source);
    // With `preload`, axe would fetch the style sheet again.
    const { violations } = await page.evaluate(() => axe.run({ preload: false }));
    assert.deepEqual(violations.map(({ id, nodes }) => `${name}${device}: ${id}: ${nodes[0].html}`), []);
    assert.ok((await page.evaluate(() => document.documentElement.scrollWidth)) <= width, `${name}${device} scrolls sideways`);
  }
}

/** Follows a link of the navigation, and waits for the whole page. */
export async function visit(page, name) {
  await Promise.all([page.waitForNavigation(), page.getByRole("navigation").getByRole("link", { name }).click()]);
}

export async function search(page, text) {
  await visit(page, "Ledger");
  await page.getByRole("searchbox").fill(text);
  await Promise.all([page.waitForNavigation(), page.keyboard.press("Enter")]);
  return page.locator("main").innerText();
}

export function wallet(url, { private_key }) {
  return new Wallet(private_key, new JsonRpcProvider(url, undefined, { cacheTimeout: -1, pollingInterval: 100, staticNetwork: true }));
}

export async function deploy(name, wallet) {
  return (await new ContractFactory(contracts[name].abi, contracts[name].bytecode, wallet).deploy()).waitForDeployment();
}

export async function until(condition) {
  const deadline = Date.now() + WAIT_MS_MAX;
  while (!(await condition())) {
    assert.ok(Date.now() < deadline, `timed out waiting for ${condition}`);
    await setTimeout(100);
  }
}
