// Runs the demo as a user does, and opens it in headless Chromium.
import assert from "node:assert/strict";
import { execSync, spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { chromium } from "playwright-core";

/** Only failing tests wait this long. */
const WAIT_MS_MAX = 90_000;

/** Starts `run` with `args`, calls `check` with the demo's settings and a page for each role, and presses Ctrl-C. */
export async function withDemo(args, check) {
  // The demo gets its own process group, as in a terminal.
  const demo = spawn(`${process.env.SYNOD_REPOSITORY}/examples/supply-chain/run`, args, { detached: true });
  demo.stderr.pipe(process.stderr);
  // The gateways share the demo's standard error, so it closes only after they have stopped too.
  const closed = once(demo, "close");
  const interrupt = () => demo.exitCode === null && process.kill(-demo.pid, "SIGINT");
  process.once("SIGTERM", interrupt);
  let browser;
  try {
    const { value: line } = await createInterface(demo.stdout)[Symbol.asyncIterator]().next();
    assert.match(line ?? "", /^open http:/, "the demo did not start");
    const url = line.slice("open ".length);
    const settings = await (await fetch(`${url}/settings.json`)).json();

    browser = await chromium.launch({ executablePath: execSync("command -v chromium").toString().trim() });
    const [pages, problems] = [{}, []];
    for (const [role, { gateway }] of Object.entries(settings.parties)) {
      const page = (pages[role] = await browser.newPage({ viewport: { width: 820, height: 400 } }));
      page.setDefaultTimeout(WAIT_MS_MAX);
      page.on("pageerror", (error) => problems.push(`${role}: ${error}`));
      page.on("request", (request) => {
        if (![url, new URL(gateway).origin].includes(new URL(request.url()).origin)) problems.push(`${role} requested ${request.url()}`);
      });
      await page.goto(`${url}/?role=${role}`);
      await page.getByText(/shipments? visible/).waitFor();
    }
    await check({ ...settings, pages });
    assert.deepEqual(problems, []);
  } finally {
    await browser?.close();
    process.off("SIGTERM", interrupt);
    interrupt();
    await closed;
  }
}

/** The shipments on a page: for each, its number and the main line of each part. */
export function shipmentsOn(page) {
  return page.$$eval("article", (cards) =>
    cards.map((card) => [...card.querySelectorAll(".number, strong")].map((line) => line.textContent.split(" · ")[0])),
  );
}

/** Writes a screenshot if SCREENSHOTS names a directory. */
export async function screenshot(page, name) {
  const directory = process.env.SCREENSHOTS;
  if (directory) await page.screenshot({ path: `${directory}/supply-chain-${name}.png`, fullPage: true });
}
