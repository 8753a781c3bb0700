// The plugin with Hardhat 2. The nightly run has Hardhat 3, and the plugins of others, in ../applications.
//
// Needs a confidential sandbox, and the folder of `synod_tools::hardhat` in HARDHAT.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { json } from "node:stream/consumers";
import { test } from "node:test";
import { promisify } from "node:util";
import { getRules, protect, request } from "@synod/contracts";
import { Wallet, concat, getCreate2Address, getCreateAddress, keccak256, zeroPadBytes } from "ethers";
import { artifacts, confirmed, deploy, newUsers } from "../../../contracts/test/network.mjs";

const [issuer, { gateway }] = await newUsers();
const [first, second] = [Wallet.createRandom(), Wallet.createRandom()];
const token = await deploy("TellingToken", issuer);
await protect(issuer.gateway, token.target);
await confirmed(token.transfer(first.address, 5));
await confirmed(token.transfer(second.address, 7));

symlinkSync(`${process.env.HARDHAT}/node_modules/hardhat`, "node_modules/hardhat");
mkdirSync("artifacts/contracts/Fixtures.sol", { recursive: true });
for (const contractName of ["TellingToken", "PlainToken", "GasMeter"]) {
  const artifact = { contractName, sourceName: "contracts/Fixtures.sol", ...artifacts[contractName] };
  writeFileSync(`artifacts/contracts/Fixtures.sol/${contractName}.json`, JSON.stringify(artifact));
}
// With DEVICE_KEY, an earlier plugin holds the account, as the one for a Ledger does.
writeFileSync("hardhat.config.js", `
  if (process.env.DEVICE_KEY) require("hardhat/config").extendProvider((inner) => {
    const { Wallet, getBytes } = require("ethers");
    const device = new Wallet(process.env.DEVICE_KEY);
    const own = { eth_accounts: () => [device.address], personal_sign: ([message]) => device.signMessage(getBytes(message)) };
    const provider = new (require("hardhat/plugins").ProviderWrapper)(inner);
    return Object.assign(provider, { request: async (call) => own[call.method]?.(call.params) ?? inner.request(call) });
  });
  require("@synod/contracts/hardhat");
  module.exports = { networks: { consortium: JSON.parse(process.env.NETWORK) }, synod: JSON.parse(process.env.SYNOD ?? "{}") };
`);
// Like most scripts, this one ends with process.exit.
writeFileSync("script.js", `
  const { provider } = require("hardhat").network;
  (async () => {
    const outcomes = [];
    for (const call of JSON.parse(process.env.CALLS)) outcomes.push(await provider.request(call).catch(({ stack, data }) => ({ stack, data })));
    console.log(JSON.stringify(outcomes));
    process.exit(0);
  })();
`);

// This name stands for a remote server, but leads to this machine.
const REMOTE = "gateway.example";
writeFileSync("remote.cjs", `
  const dns = require("node:dns");
  const { lookup } = dns;
  dns.lookup = (name, ...rest) => lookup(name === "${REMOTE}" ? "127.0.0.1" : name, ...rest);
`);

const ANNOUNCEMENT = /^Synod: logging (1 account|2 accounts) in at [\w.]+:\d+, chain ID 1337\n$/;
const SILENCE = /^$/;

/** Runs the calls in a Hardhat script, and returns their results or errors. */
async function hardhat(network, calls, variables, expectedStderr = ANNOUNCEMENT) {
  const NETWORK = JSON.stringify({ accounts: [first.privateKey, second.privateKey], timeout: 120_000, ...network });
  const env = { ...process.env, CI: "true", NO_PROXY: "*", HARDHAT_NETWORK: "consortium", NETWORK, CALLS: JSON.stringify(calls), ...variables };
  const { stdout, stderr } = await promisify(execFile)("node", ["--require", "./remote.cjs", "script.js"], { env });
  assert.match(stderr, expectedStderr);
  return JSON.parse(stdout);
}

/** Starts a server that notes each request, and lets `answer` respond. */
async function record(t, answer) {
  const requests = [];
  const server = createServer(async (incoming, response) => {
    const body = await json(incoming);
    requests.push({ method: body.method, path: incoming.url, authorization: incoming.headers.authorization });
    response.end(await answer(incoming.url, body));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close());
  return { url: `http://127.0.0.1:${server.address().port}`, requests };
}

async function forward(path, body) {
  const headers = { "content-type": "application/json" };
  return (await fetch(gateway + path, { method: "POST", headers, body: JSON.stringify(body) })).text();
}

const call = (method, from, name, ...args) => ({
  method,
  params: [{ from: from?.address, to: token.target, data: token.interface.encodeFunctionData(name, args) }],
});

test("each configured account reads and estimates as itself, until Hardhat exits", async (t) => {
  const { url, requests } = await record(t, forward);
  const [ofFirst, ofSecond, logs, overdraft, refusal, symbol] = await hardhat({ url, httpHeaders: { Authorization: "Bearer a.b.c" } }, [
    call("eth_call", undefined, "balanceOf", first.address),
    call("eth_call", second, "balanceOf", second.address),
    { method: "eth_getLogs", params: [{ address: token.target, fromBlock: "0x0" }] },
    call("eth_sendTransaction", second, "transfer", first.address, 8),
    call("eth_call", first, "isLarge", second.address),
    call("eth_call", issuer, "symbol"),
  ]);
  assert.deepEqual([ofFirst, ofSecond, ...logs.map(({ data }) => data)].map(Number), [5, 7, 5, 7]);
  // Hardhat's own estimate has run the transfer, so nothing was sent.
  assert.match(overdraft.stack, /execution reverted/);
  assert.ok(!requests.some(({ method }) => method === "eth_sendRawTransaction"));
  for (const text of [refusal.stack, token.interface.parseError(refusal.data).args[0]]) {
    assert.match(text, /access rules: .*The function is isLarge\(address\).* 'isLarge\(address\)=0x/);
    assert.match(text, /--allow 'isLarge\(address holder\)=holder'\. To let this caller/);
    assert.doesNotMatch(text, /--open/);
  }
  assert.equal(token.interface.decodeFunctionResult("symbol", symbol)[0], "PLN");

  assert.deepEqual(new Set(requests.map(({ authorization }) => authorization)), new Set(["Bearer a.b.c"]));
  const tokens = new Set(requests.flatMap(({ path }) => path.match(/[0-9a-f]{80}/g) ?? []));
  assert.equal(tokens.size, 2);
  for (const ended of tokens) {
    assert.ok(!(overdraft.stack + refusal.stack).includes(ended));
    await assert.rejects(request(`${gateway}/t/${ended}`, "eth_getLogs", [{}]), { code: -32001 });
  }
});

test("the account of another plugin logs in", async () => {
  const calls = [call("eth_call", undefined, "balanceOf", second.address)];
  assert.equal(Number((await hardhat({ url: gateway, accounts: "remote" }, calls, { DEVICE_KEY: second.privateKey }))[0]), 7);
});

test("nothing is signed for another chain", async (t) => {
  const results = { eth_chainId: "0x1", web3_clientVersion: "Geth/v1.16.0", eth_getLogs: [] };
  const { url, requests } = await record(t, (_, { id, method }) => {
    const outcome = method in results ? { result: results[method] } : { error: { code: -32600, message: "unsupported" } };
    return JSON.stringify({ jsonrpc: "2.0", id, ...outcome });
  });
  const logs = { method: "eth_getLogs", params: [{}] };
  assert.deepEqual(await hardhat({ url }, [logs, logs], {}, SILENCE), [[], []]);
  const methods = ["eth_chainId", "synod_nonce", "web3_clientVersion", "eth_getLogs", "eth_getLogs"];
  assert.deepEqual(requests.map(({ method, path }) => `${method} ${path}`), methods.map((method) => `${method} /`));
  assert.deepEqual(await hardhat({ url }, [logs], { HARDHAT_NETWORK: "hardhat" }, SILENCE), [[]]);
});

test("a remote server gets logins only for the configured chain", async (t) => {
  const logs = { method: "eth_getLogs", params: [{ address: token.target, fromBlock: "0x0" }] };
  let firstChainId;
  const server = await record(t, (path, body) => {
    if (body.method !== "eth_chainId" || !firstChainId) return forward(path, body);
    const result = firstChainId;
    firstChainId = undefined;
    return JSON.stringify({ jsonrpc: "2.0", id: body.id, result });
  });
  const url = server.url.replace("127.0.0.1", REMOTE);
  const warning = /^warning: no account is logged in at .*\nhint: add chainId to the network consortium .*\n$/;
  assert.deepEqual(await hardhat({ url }, [logs, logs], {}, warning), [[], []]);

  // Hardhat checks the chain ID only once.
  firstChainId = "0x5";
  const [refusal] = await hardhat({ url, chainId: 5 }, [logs], {}, /chain ID 5\n$/);
  assert.match(refusal.stack, /chain ID 1337 instead of 5/);
  assert.ok(!server.requests.some(({ method }) => method === "synod_login"));

  assert.equal((await hardhat({ url, chainId: 1337 }, [logs]))[0].length, 2);
});

test("the refusal of an action has no advice for a view", async () => {
  const [refusal] = await hardhat({ url: gateway }, [call("eth_call", first, "retire", 1)]);
  assert.match(refusal.stack, /The function is retire\(uint256\).* --open 'retire\(uint256\)'/);
  assert.doesNotMatch(refusal.stack, /=holder/);
});

const creation = (name) => ({ method: "eth_sendTransaction", params: [{ data: artifacts[name].bytecode }] });

/** Runs the calls with a new account, and with these choices in the configuration. */
async function deployWith(contracts, calls, expectedStderr, deployer = Wallet.createRandom()) {
  const outcomes = await hardhat({ url: gateway, accounts: [deployer.privateKey] }, calls, { SYNOD: JSON.stringify({ contracts }) }, expectedStderr);
  return { outcomes, rulesOf: (nonce) => getRules(gateway, getCreateAddress({ from: deployer.address, nonce })) };
}

test("a deployment is protected, opened or left closed, as configured", async () => {
  const deployer = Wallet.createRandom();
  const proxy = "0x4e59b44847b379578588920cA78FbF26c0B4956C";
  const salt = zeroPadBytes(deployer.address, 32);
  const code = creation("PlainToken").params[0].data;
  const atFixedAddress = { method: "eth_sendTransaction", params: [{ to: proxy, data: concat([salt, code]) }] };
  const calls = [...["PlainToken", "GasMeter", "TellingToken"].map(creation), atFixedAddress];
  const { rulesOf } = await deployWith({ PlainToken: "protect", GasMeter: "open" }, calls, /PlainToken at 0x\w+ is protected/, deployer);
  assert.equal((await rulesOf(0)).rules.preset, "erc20");
  assert.equal((await rulesOf(1)).rules, null);
  assert.equal((await rulesOf(2)).source, "deployment");
  assert.equal((await getRules(gateway, getCreate2Address(proxy, salt, keccak256(code)))).rules.preset, "erc20");
});

test("a finding fails the deployment, and the contract stays closed", async () => {
  const leaky = { TellingToken: { functions: { "isLarge(address)": ["everyone"] } } };
  const { outcomes, rulesOf } = await deployWith(leaky, [creation("TellingToken")], ANNOUNCEMENT);
  assert.match(outcomes[0].stack, /TellingToken is deployed at 0x\w+, but .*\nleak: isLarge/);
  assert.equal((await rulesOf(0)).source, "deployment");
});

test("a faulty configuration deploys nothing", async () => {
  for (const [contracts, cause] of [[{ PlainTokn: "protect" }, /PlainTokn/], [{ PlainToken: "public" }, /synod.contracts.PlainToken must be/]]) {
    const { outcomes, rulesOf } = await deployWith(contracts, [creation("PlainToken")], /^(Synod: logging .*\n)?$/);
    assert.match(outcomes[0].stack, cause);
    assert.equal((await rulesOf(0)).codeHash, null);
  }
});
