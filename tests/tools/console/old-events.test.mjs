import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { test } from "node:test";
import { deploy, inspect, open, search, start, synod, wallet } from "./browser.mjs";

/** Twice the range that a confidential instance searches in one request without an address. */
const AGE_BLOCKS = 20_000;
const NEWER_EVENTS = 100;

test("a search finds an old transfer behind newer events", async (t) => {
  const sandbox = await start(t, "sandbox", "--nodes", "1");
  const payer = wallet(sandbox.rpc_url, sandbox.accounts[0]);
  const holder = sandbox.accounts[1].address;
  const token = await deploy("Token", payer);
  const old = await (await token.transfer(holder, 777)).wait();

  // A block for each call is five times as fast as one request at a time.
  setBlocks(sandbox, "value = { block_calls_max = 1, block_delay_us = 2000, blocks_uncommitted_max = 8 }");
  synod(sandbox, "bench", "transfer", "--duration", "500", "--transactions", `${AGE_BLOCKS}`);
  setBlocks(sandbox, "");
  assert.ok((await payer.provider.getBlockNumber()) >= old.blockNumber + AGE_BLOCKS);

  // These share a few blocks, so that pages end within a block.
  const first = await token.transfer.populateTransaction(holder, 1).then((call) => payer.populateTransaction(call));
  const signing = Array.from({ length: NEWER_EVENTS }, (_, place) => payer.signTransaction({ ...first, nonce: first.nonce + place }));
  const signed = await Promise.all(signing);
  const newer = await Promise.all(signed.map((raw) => payer.provider.send("eth_sendRawTransaction", [raw])));
  await payer.provider.waitForTransaction(newer.at(-1));
  const expected = [...newer.toReversed(), old.hash];

  const page = await open(t, sandbox.console_url);
  await search(page, holder);
  await inspect(page, "events");
  assert.deepEqual(await transactionsOnAllPages(page), expected);

  await page.getByLabel("Address of a token").fill(token.target);
  await Promise.all([page.waitForNavigation(), page.keyboard.press("Enter")]);
  assert.deepEqual(await transactionsOnAllPages(page), expected);

  await search(page, token.target);
  assert.deepEqual(await transactionsOnAllPages(page), [...expected, token.deploymentTransaction().hash]);
});

/**
 * Lets members decide the rules for blocks. Without a value, the default applies.
 * @param {{ dir: string, network_file: string }} sandbox
 * @param {string} value
 */
function setBlocks(sandbox, value) {
  const members = `${sandbox.dir}/members`;
  writeFileSync("blocks.toml", `[[action]]\naction = "set_blocks"\n${value}`);
  const { proposal } = JSON.parse(synod(sandbox, "proposal", "submit", "blocks.toml", "--json", "--identity", `${members}/member-1`));
  for (const number of [1, 2]) synod(sandbox, "ballot", "submit", `${proposal}`, "accept", "--identity", `${members}/member-${number}`);
}

/**
 * Follows the links to older events, and returns the hash of each event's transaction.
 * @param {import("playwright-core").Page} page
 * @returns {Promise<string[]>}
 */
async function transactionsOnAllPages(page) {
  const older = page.getByRole("link", { name: "Older events" });
  const links = page.locator('#events a[href*="/transactions/"]');
  const hashes = [];
  for (;;) {
    hashes.push(...(await links.evaluateAll((all) => all.map((link) => link.href.split("/").at(-1)))));
    if ((await older.count()) === 0) return hashes;
    await Promise.all([page.waitForNavigation(), older.click()]);
  }
}
