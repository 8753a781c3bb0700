// From the vote to a change of holders. ./run starts it in a sandbox, beside bitcoind. It leaves the council's files for council.mjs.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { setTimeout } from "node:timers/promises";
import { login } from "../../contracts/index.js";
import { core, derive, followGuide, mine, synod, unspent } from "./programs.mjs";

// Unlike `import`, this searches NODE_PATH, where ./run installs the packages.
const load = createRequire(import.meta.url);
const { ContractFactory, JsonRpcProvider, Wallet, concat, encodeBase58, sha256 } = load("ethers");
const solc = load("solc");

const { SYNOD_DIR, SYNOD_RPC_URL = "", BITCOIND_URL = "" } = process.env;
const connect = (/** @type {string} */ url) => new JsonRpcProvider(url, undefined, { cacheTimeout: -1, pollingInterval: 100 });
/** @type {{private_key: string}[]} */
const accounts = JSON.parse(readFileSync(`${SYNOD_DIR}/accounts.json`, "utf8"));
const [alice, bob] = await Promise.all(accounts.slice(0, 2).map(async ({ private_key }) => {
  const wallet = new Wallet(private_key);
  return wallet.connect(connect((await login(SYNOD_RPC_URL, wallet)).url));
}));
const bitcoin = (/** @type {string[]} */ ...args) => JSON.parse(synod("bitcoin", "--json", ...args));

// A wallet outside the network, with two mature coins.
const outside = `wpkh(${newKey().secret}/*)`;
const coins = core("generatetoaddress", 2, derive(outside, 0)).map((/** @type {string} */ hash) => core("getblock", hash).tx[0]);
mine(100);

console.log("== Members name the token and a council of two of three. The nodes generate a key");
const { abi, evm } = compile();
const token = await (await new ContractFactory(abi, evm.bytecode, alice).deploy()).waitForDeployment();
synod("contract", "open", token.target, "--yes");
const council = [newKey(), newKey(), newKey()];
writeFileSync("council.json", JSON.stringify(council));
const settings = {
  network: "regtest",
  checkpoint: { height: 0, header: core("getblockheader", core("getblockhash", 0), false) },
  token: { instance: "main", address: token.target },
  council: { threshold: 2, keys: council.map((key) => `${key.known}/<0;1>/*`) },
};
decide(`action = "set_adapter"\nname = "bitcoin"\nsettings = '${JSON.stringify(settings)}'`);
const options = ["--rpc-port", "0", "--bitcoind", BITCOIND_URL, "--bitcoind-cookie", "bitcoind/regtest/.cookie"];
const relay = spawn("synod", ["gateway", "--json", ...options], { stdio: ["ignore", "ignore", "inherit"] });
process.on("exit", () => relay.kill());
relay.unref();
const first = await until("a key", () => bitcoin("status").keys[0]);
console.log(`${first.threshold} of ${first.holders} organisations sign for ${first.vault_address}`);
followGuide("bitcoin vault");
writeFileSync("settings.json", JSON.stringify(settings));
assert.deepEqual(bitcoin("beacon", "--settings", "settings.json"), bitcoin("beacon", "--descriptor", "vault.txt"));

console.log("\n== Members pay 0.01 BTC for fees. That is the first vault");
pay(first.vault_address, 0.01);
mine(6);
await until("the vault", () => bitcoin("status").vault);

console.log("\n== Alice deposits 0.5 BTC");
const { address, descriptor, number } = bitcoin("address", alice.address);
assert.equal(address, derive(descriptor, number));
pay(address, 0.5);
mine(2);
await confirm();
await until("the mint", () => bitcoin("deposits").deposits[0].status === "minted");
process.stdout.write(synod("bitcoin", "deposits"));
assert.equal(await token.balanceOf(alice.address), 49_999_662n);

console.log("\n== Alice pays Bob 0.2 BTC, which Bitcoin never sees");
await (await token.transfer(bob.address, 20_000_000)).wait();
assert.equal(await token.connect(bob).balanceOf(bob.address), 20_000_000n);
await assert.rejects(token.balanceOf(bob.address), /ReadDenied/);
console.log("Alice cannot read Bob's balance");

console.log("\n== Bob withdraws. Miners ignore the transaction for three blocks, so the network raises its fee");
const recipient = derive(outside, 1);
await (await token.connect(bob).withdraw(synod("bitcoin", "script", recipient).trim(), 20_000_000, 10_000)).wait();
const slow = await inMempool();
for (let block = 0; block < 3; block++) core("generateblock", "raw(51)", []);
await until("the replacement", () => !core("getrawmempool").includes(slow));
await confirm();
process.stdout.write(synod("bitcoin", "withdrawals"));
assert.equal(unspent(recipient), bitcoin("withdrawals").withdrawals[0].paid);

console.log("\n== After 144 blocks, the vault moves by itself");
mine(144);
await confirm();

console.log("\n== Members remove a node. The others generate a new key, and move the vault to it");
decide('action = "remove_node"\nnode = 5');
const second = await until("a new key", () => bitcoin("status").keys[1]);
await confirm();
console.log(`${second.threshold} of ${second.holders} organisations sign for ${second.vault_address}`);

console.log("\n== A receipt states the reserves, and bitcoind agrees");
process.stdout.write(followGuide("bitcoin reserves", { LEDGER_DIR: '"$SYNOD_DIR/node-1/ledger"' }));
const reserves = JSON.parse(readFileSync("reserves.json", "utf8"));
const output = core("gettxout", ...bitcoin("status").vault.outpoint.split(":"), false);
assert.equal(Math.round(output.value * 1e8), reserves.value);
assert.deepEqual(bitcoin("debts").debts, []);
assert.deepEqual([unspent(first.vault_address), unspent(second.vault_address)], [0, reserves.value]);

/** @returns {{secret: string, known: string}} A master key of BIP 32 for regtest, and its public half. */
function newKey() {
  const body = concat(["0x04358394", new Uint8Array(9), randomBytes(32), "0x00", randomBytes(32)]);
  const secret = encodeBase58(concat([body, sha256(sha256(body)).slice(0, 10)]));
  return { secret, known: core("getdescriptorinfo", `pk(${secret})`).descriptor.split(/[()]/)[1] };
}

/**
 * Pays from the wallet outside.
 * @param {string} to
 * @param {number} amount In bitcoin.
 */
function pay(to, amount) {
  const psbt = core("createpsbt", [{ txid: coins.pop(), vout: 0 }], [{ [to]: amount }, { [derive(outside, 0)]: (49.9999 - amount).toFixed(8) }]);
  core("sendrawtransaction", core("descriptorprocesspsbt", psbt, [outside]).hex);
}

/** @returns {Promise<string>} The ID of the network's transaction, once bitcoind has accepted it. */
function inMempool() {
  return until("a transaction", () => core("getrawmempool")[0]);
}

/** Mines the network's transaction until it is final. */
async function confirm() {
  const txid = await inMempool();
  const { fees, vsize } = core("getmempoolentry", txid);
  mine(6);
  await until("the new vault", () => bitcoin("status").vault.outpoint === `${txid}:0`);
  console.log(`${txid} is final, at ${Math.round((fees.base * 1e8) / vsize)} sat/vB`);
}

/** @param {string} action A proposal, which members accept in turn. */
function decide(action) {
  writeFileSync("proposal.toml", `[[action]]\n${action}\n`);
  let said = synod("proposal", "submit", "proposal.toml", "--identity", `${SYNOD_DIR}/members/member-1`);
  for (let member = 1; said.includes(" open at "); member++) {
    said = synod("ballot", "submit", said.split(" ")[1], "accept", "--identity", `${SYNOD_DIR}/members/member-${member}`);
  }
}

/**
 * @template T
 * @param {string} what
 * @param {() => T} ask It may fail meanwhile.
 * @returns {Promise<NonNullable<T>>}
 */
async function until(what, ask) {
  let cause;
  for (const deadline = Date.now() + 120_000; Date.now() < deadline; await setTimeout(250)) {
    try {
      const found = ask();
      if (found) return found;
    } catch (error) {
      cause = error;
    }
  }
  throw new Error(`waited two minutes for ${what}`, { cause });
}

/** @returns {{abi: object[], evm: {bytecode: object}}} */
function compile() {
  const read = (/** @type {string} */ path) =>
    readFileSync(path.startsWith("@") ? load.resolve(path) : new URL(`../../contracts/${path}`, import.meta.url), "utf8");
  const input = {
    language: "Solidity",
    sources: { main: { content: read("SynodBitcoin.sol") } },
    settings: { evmVersion: "cancun", outputSelection: { main: { SynodBitcoin: ["abi", "evm.bytecode.object"] } } },
  };
  const findImport = (/** @type {string} */ path) => ({ contents: read(path) });
  const { contracts, errors = [] } = JSON.parse(solc.compile(JSON.stringify(input), { import: findImport }));
  assert.deepEqual(errors, []);
  return contracts.main.SynodBitcoin;
}
