// Can a client distinguish hidden records from absent ones by the time of their reads?
//
//     synod sandbox --exec 'node benches/timing.mjs'
//
// Reads each pair 1,000 times in random order, directly from a node, and prints the z of the Mann-Whitney U test. Below 3, the test
// cannot distinguish the two. The last pair is a control: its times do differ. Needs ethers, which ./test.sh --all installs.
//
// For small records in memory, the test cannot tell hidden from absent, while it does distinguish two calls that differ by 26,000 gas.
import { execSync } from "node:child_process";
import { readFileSync } from "node:fs";
import https from "node:https";
import { createRequire } from "node:module";

const require = createRequire(new URL("../target/tools/npm/", import.meta.url));
const { ContractFactory, JsonRpcProvider, Wallet, id, toBeHex, toQuantity } = require("ethers");
const READS = 1_000;

const file = (name) => readFileSync(`${process.env.SYNOD_DIR}/${name}`);
const synod = (command) => JSON.parse(execSync(`synod ${command} --json`));

// The participant writes.
const provider = new JsonRpcProvider(process.env.SYNOD_RPC_URL, undefined, { cacheTimeout: -1, pollingInterval: 50 });
const { bytecode } = JSON.parse(readFileSync(new URL("../crates/adapters/evm/tests/it/contracts/Notes.json", import.meta.url)));
const factory = new ContractFactory(["function note(uint256,bytes32)"], bytecode, Wallet.createRandom(provider));
const notes = await factory.deploy();
const { hash, blockNumber } = await (await notes.note(0b11, id("secret"))).wait(9);
const [author] = synod("log group own participant-1").actors;
const { txid } = synod("log put --key 1 --message secret --group own");

// A member reads.
const agent = new https.Agent({ keepAlive: true, ca: file("service.crt"), cert: file("members/member-1.crt"), key: file("members/member-1.key") });
const node = JSON.parse(file("network.json")).nodes[0].url;

function read({ path, body }) {
  return new Promise((resolve, reject) => {
    const start = performance.now();
    const request = https.request(node + path, { agent, method: body ? "POST" : "GET", headers: { "synod-at-least": txid } }, (response) => {
      let text = "";
      response.on("data", (part) => (text += part)).on("end", () => resolve({ text, us: 1_000 * (performance.now() - start) }));
    });
    request.on("error", reject).end(body);
  });
}

const rpc = (method, ...params) => ({ path: "/app/evm/main", body: JSON.stringify({ id: 1, method, params }) });
const hashes = [hash, id("absent")];
const blocks = [blockNumber, blockNumber + 1].map(toQuantity);
const pairs = {
  "transaction": hashes.map((hash) => rpc("eth_getTransactionByHash", hash)),
  "receipt": hashes.map((hash) => rpc("eth_getTransactionReceipt", hash)),
  "body of a block": blocks.map((block) => rpc("eth_getBlockTransactionCountByNumber", block)),
  "logs of a block": blocks.map((block) => rpc("eth_getLogs", { address: notes.target, fromBlock: block, toBlock: block })),
  "logs with a topic": [1, 2].map((topic) => rpc("eth_getLogs", { fromBlock: "0x0", topics: [null, toBeHex(topic, 32)] })),
  "private message": [1, 2].map((key) => ({ path: `/app/log/${key}?author=${author}` })),
  // A loop with 1,000 rounds, and one with a single round.
  "control: 26,000 gas": ["03e8", "0001"].map((rounds) => rpc("eth_call", { data: `0x61${rounds}5b6001900380600357` })),
};

console.log("| read | median if hidden, µs | if absent | z |\n|---|---|---|---|");
for (const [name, pair] of Object.entries(pairs)) {
  const samples = [];
  for (let round = 0; round < READS; round++) {
    for (const side of Math.random() < 0.5 ? [0, 1] : [1, 0]) samples.push({ side, ...(await read(pair[side])) });
  }
  const texts = new Set(samples.map(({ text }) => text));
  if (texts.size > 1 || !/"result"|KeyNotFound/.test(samples[0].text)) throw new Error(`${name}: ${[...texts]}`);
  samples.sort((one, other) => one.us - other.us);
  const ranks = samples.reduce((sum, { side }, place) => sum + (side === 0 ? place + 1 : 0), 0);
  const z = (ranks - (READS * (2 * READS + 1)) / 2) / Math.sqrt((READS * READS * (2 * READS + 1)) / 12);
  const median = (wanted) => samples.filter(({ side }) => side === wanted)[READS / 2].us.toFixed(0);
  console.log(`| ${name} | ${median(0)} | ${median(1)} | ${z.toFixed(1)} |`);
  if (Math.abs(z) >= 3 !== name.startsWith("control")) process.exitCode = 1;
}
provider.destroy();
