// Sends the same signed ERC-20 transfers to several JSON-RPC servers in turn, and prints the median rate of each as JSON.
//
//     node benches/transfers.mjs URL...
//
// The servers need the same chain ID and free gas. Needs ethers, which ./test.sh --all installs.
import assert from "node:assert/strict";
import { createRequire } from "node:module";
import { setTimeout } from "node:timers/promises";

const require = createRequire(new URL("../target/tools/npm/", import.meta.url));
const { Interface, Wallet, getCreateAddress, hexlify, randomBytes } = require("ethers");
const { abi, bytecode } = require("./contracts.json").Token;
const [ROUNDS, LANES, BATCHES, BATCH] = [3, 2, 20, 100];

async function call(url, method, params) {
  const body = JSON.stringify(params.map((one, id) => ({ jsonrpc: "2.0", id, method, params: one })));
  const answers = await (await fetch(url, { method: "POST", body, headers: { "content-type": "application/json" } })).json();
  return answers.map(({ result, error }) => (assert.ifError(error), result));
}

// Sends batches one after the other, and waits until the last one has succeeded.
async function send(url, batches) {
  let hashes;
  for (const batch of batches) hashes = await call(url, "eth_sendRawTransaction", batch.map((raw) => [raw]));
  while (!(await call(url, "eth_getTransactionReceipt", [[hashes.at(-1)]]))[0]) await setTimeout(5);
  const receipts = await call(url, "eth_getTransactionReceipt", hashes.map((hash) => [hash]));
  assert.ok(receipts.every((receipt) => receipt?.status === "0x1"));
}

const urls = process.argv.slice(2);
const [chainId] = await call(urls[0], "eth_chainId", [[]]);
const wallets = (length) => Array.from({ length }, () => new Wallet(hexlify(randomBytes(32))));
const [[owner], lanes] = [wallets(1), Array.from({ length: LANES }, () => wallets(BATCH))];
const [token, erc20] = [getCreateAddress({ from: owner.address, nonce: 0 }), new Interface(abi)];
const sign = (wallet, nonce, fields) => wallet.signTransaction({ type: 0, chainId, nonce, gasPrice: 0, gasLimit: 100_000, ...fields });
const transfer = (wallet, nonce, to, value) => sign(wallet, nonce, { to: token, data: erc20.encodeFunctionData("transfer", [to.address, value]) });

const deployment = await sign(owner, 0, { data: bytecode, gasLimit: 2_000_000 });
const funding = await Promise.all(lanes.flat().map((sender, index) => transfer(owner, index + 1, sender, 1_000_000)));
for (const url of urls) await send(url, [[deployment], ...funding.map((raw) => [raw])]);

const rates = urls.map(() => []);
for (let round = 0; round < ROUNDS; round++) {
  const batch = (lane, nonce) => Promise.all(lane.map((sender, index) => transfer(sender, nonce, lane[(index + nonce + 1) % BATCH], 1)));
  const signed = await Promise.all(lanes.map((lane) => Promise.all(Array.from({ length: BATCHES }, (_, n) => batch(lane, round * BATCHES + n)))));
  for (const [index, url] of urls.entries()) {
    const start = performance.now();
    await Promise.all(signed.map((batches) => send(url, batches)));
    rates[index].push((LANES * BATCHES * BATCH * 1000) / (performance.now() - start));
  }
}
console.log(JSON.stringify(rates.map((all) => Math.round(all.sort((one, other) => one - other)[ROUNDS >> 1]))));
