// From the vote on the sources to the payment and its receipt. ./run starts it in a sandbox, in an empty directory.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { randomUUID } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { setTimeout } from "node:timers/promises";
import { serve } from "./services.mjs";

// Unlike `import`, this searches NODE_PATH, where ./run installs the packages.
const load = createRequire(import.meta.url);
const { ContractFactory, JsonRpcProvider, Wallet, formatEther, parseEther } = load("ethers");
const solc = load("solc");

const { SYNOD_DIR, SYNOD_RPC_URL } = process.env;
const provider = new JsonRpcProvider(SYNOD_RPC_URL, undefined, { cacheTimeout: -1, pollingInterval: 100 });
/** @type {{private_key: string}[]} */
const accounts = JSON.parse(readFileSync(`${SYNOD_DIR}/accounts.json`, "utf8"));
const [buyer, seller] = accounts.map((account) => new Wallet(account.private_key, provider));

const apiKey = `Bearer ${randomUUID()}`;
/** @type {string | null} */
let deliveredOn = null;
const carrier = await serve("carrier", ({ headers }) =>
  headers.authorization === apiKey ? [200, { number: "AO-1042", deliveredOn }] : [401, { error: "no API key" }]);
const rates = await serve("rates", ({ url }) =>
  url === "/v1/2026-12-28?base=EUR" ? [200, { base: "EUR", rates: { USD: 1.0842 } }] : [404, { error: "no such day" }]);

console.log("== The buyer covers an invoice of 5,000 EUR with 6,000 USD");
const { abi, evm } = compile();
const expiry = Math.floor(Date.now() / 1000) + 30 * 86_400;
const factory = new ContractFactory(abi, evm.bytecode, buyer);
const letter = await (await factory.deploy(seller.address, "AO-1042", 5000, expiry, { value: parseEther("6000") })).waitForDeployment();

console.log("\n== Members approve both services for this contract. Only the nodes can read the carrier's API key");
writeFileSync("api-key.txt", apiKey);
const credential = synod("source", "credential", "--origin", carrier.origin, "api-key.txt");
writeFileSync("proposal.toml", approval("carrier", carrier.origin, "/v1/shipments/") + credential + approval("rates", rates.origin, "/v1/"));
decide("proposal.toml");

console.log("\n== The seller claims too early");
await (await letter.connect(seller).claim()).wait();
await eventOf("Waiting");
console.log("the letter waits");

console.log("\n== The carrier delivers, and the seller claims again");
deliveredOn = "2026-12-28";
await (await letter.connect(seller).claim()).wait();
const { args, transactionHash } = await eventOf("Paid");
console.log(`paid ${formatEther(args.dollars)} USD, at the rate ${formatEther(args.rate)} of ${args.day}`);
assert.equal(args.dollars, parseEther("5421"));
await (await letter.reclaim()).wait();

console.log("\n== With both services off, the payment's receipt verifies, and the ledger replays");
carrier.stop();
rates.stop();
const found = await fetch(`${SYNOD_RPC_URL}/v1/ethereum/main/receipts/${transactionHash}`);
writeFileSync("receipt.cose", /** @type {{receipt: string}} */ (await found.json()).receipt, "base64");
process.stdout.write(synod("receipt", "verify", "receipt.cose", "--service", `${SYNOD_DIR}/service.crt`, "--transaction", transactionHash));
process.stdout.write(synod("ledger", "replay", `${SYNOD_DIR}/node-1`));

/**
 * @param {string[]} args
 * @returns {string} The standard output. An error has the rest.
 */
function synod(...args) {
  return execFileSync("synod", args, { encoding: "utf8", stdio: "pipe" });
}

/**
 * @param {string} name
 * @param {string} origin
 * @param {string} path
 * @returns {string} The action of a proposal.
 */
function approval(name, origin, path) {
  return `
[[action]]
action = "approve_source"
name = "${name}"
origin = "${origin}"
paths = ["${path}"]
askers = ["evm/main/${letter.target}"]
roots_file = "${name}-ca.crt"
`;
}

/** @param {string} file A proposal, which members accept in turn. */
function decide(file) {
  let said = synod("proposal", "submit", file, "--identity", `${SYNOD_DIR}/members/member-1`);
  for (let member = 1; said.includes(" open at "); member++) {
    said = synod("ballot", "submit", said.split(" ")[1], "accept", "--identity", `${SYNOD_DIR}/members/member-${member}`);
  }
  process.stdout.write(said);
}

/**
 * @param {string} name
 * @returns {Promise<{args: Record<string, unknown>, transactionHash: string}>} The first such event, once there is one.
 */
async function eventOf(name) {
  for (const deadline = Date.now() + 60_000; Date.now() < deadline; await setTimeout(100)) {
    const [event] = await letter.queryFilter(name);
    if (event) return event;
  }
  throw new Error(`no event ${name} within a minute`);
}

/** @returns {{abi: object[], evm: {bytecode: object}}} */
function compile() {
  /** @param {string} path */
  const read = (path) => readFileSync(new URL(path.replace("@synod/", "../../"), import.meta.url), "utf8");
  const input = {
    language: "Solidity",
    sources: { main: { content: read("LetterOfCredit.sol") } },
    settings: { evmVersion: "cancun", outputSelection: { main: { LetterOfCredit: ["abi", "evm.bytecode.object"] } } },
  };
  const findImport = (/** @type {string} */ path) => ({ contents: read(path) });
  const { contracts, errors = [] } = JSON.parse(solc.compile(JSON.stringify(input), { import: findImport }));
  assert.deepEqual(errors, []);
  return contracts.main.LetterOfCredit;
}
