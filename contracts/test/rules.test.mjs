// Access rules from a deployment script, and Safes. Alice, Bob and Eve belong to different organisations.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { createRequire } from "node:module";
import { test } from "node:test";
import {
  REGISTRY_ABI, REGISTRY_ADDRESS, encodeEndLogins, encodeSetManager, encodeSetReader, encodeSetRules, getRules, handOver,
  loginContract, loginSafe, nameReader, open, prepareRules, protect, renounce, unprotect,
} from "@synod/contracts";
import { Contract, ContractFactory, Interface, ZeroAddress, ZeroHash, concat, toBeHex } from "ethers";
import { createPublicClient, createWalletClient, http } from "viem";
import { privateKeyToAccount } from "viem/accounts";
import { actorId, artifacts, confirmed, deploy, identity, newUsers, provider } from "./network.mjs";

const REFUSED = /access rules: /;
const UNPROVEN = { name: "RpcError", code: -32001 };
const TOMORROW = new Date(Date.now() + 86_400_000);

const [alice, bob, eve] = await newUsers();
const erc20 = { preset: "erc20", readers: [alice.address] };

test("the ABI and the encoders agree with ISynodRegistry.sol", () => {
  const compiled = new Interface(artifacts.ISynodRegistry.abi);
  assert.deepEqual(new Interface(REGISTRY_ABI).format(), compiled.format());

  const actor = "ab".repeat(32);
  const rules = { preset: "a text with more bytes than characters: ü" };
  const cases = [
    [encodeSetRules(bob.address, rules), "setRules", [bob.address, JSON.stringify(rules)]],
    [encodeSetRules(bob.address, "none"), "setRules", [bob.address, ""]],
    [encodeSetManager(bob.address, eve.address), "setManager", [bob.address, toBeHex(eve.address, 32)]],
    [encodeSetManager(bob.address, "none"), "setManager", [bob.address, ZeroHash]],
    [encodeSetReader(actor, new Date(5999)), "setReader", [`0x${actor}`, 5]],
    [encodeSetReader(eve.address, 0n), "setReader", [toBeHex(eve.address, 32), 0]],
  ];
  for (const [call, name, args] of cases) {
    assert.deepEqual(call, { to: REGISTRY_ADDRESS, data: compiled.encodeFunctionData(name, args) });
  }
  const logins = new Interface(["function endLogins()"]);
  assert.deepEqual(encodeEndLogins(), { to: REGISTRY_ADDRESS, data: logins.encodeFunctionData("endLogins") });
});

test("the encoders refuse what a script passes by mistake", () => {
  for (const rules of [undefined, null, ""]) assert.throws(() => encodeSetRules(bob.address, rules), /must be an object/);
  assert.throws(() => encodeSetRules("0x1234", erc20), /is not an address/);
  assert.throws(() => encodeSetManager(bob.address, ZeroAddress), /zero address/);
  for (const manager of [undefined, "member-1", ZeroHash]) {
    assert.throws(() => encodeSetManager(bob.address, manager), /neither an address nor/);
  }
  const privateKey = `0x${"ab".repeat(32)}`;
  assert.throws(() => encodeSetRules(privateKey, erc20), /: <redacted> is not/);
  assert.throws(() => encodeSetManager(bob.address, privateKey), /: <redacted> is neither/);
  for (const expiry of [undefined, Date.now(), -1, 1.5, new Date(Number.NaN)]) {
    assert.throws(() => encodeSetReader(bob.address, expiry), /the expiry must be/);
  }
});

test("a script protects a token, and opens it again", async () => {
  const token = await deploy("PlainToken", alice);
  await confirmed(token.transfer(bob.address, 7));
  const { rules, warnings } = await protect(alice.gateway, token.target, erc20);
  assert.deepEqual(warnings, []);
  assert.deepEqual(rules.functions["transferFrom(address from, address, uint256)"], ["everyone"]);
  await settled();

  const shown = await getRules(eve.gateway, token.target);
  assert.deepEqual([shown.rules, shown.manager, shown.source], [rules, actorId(identity(1)), "contract"]);
  assert.equal(await token.connect(bob.wallet).balanceOf(bob.address), 7n);
  await assert.rejects(token.connect(eve.wallet).balanceOf(bob.address), REFUSED);

  await unprotect(alice.gateway, token.target);
  await settled();
  assert.equal(await token.connect(eve.wallet).balanceOf(bob.address), 7n);
});

test("faulty rules change nothing, with any kind of gateway", async () => {
  const { target } = await deploy("PlainToken", alice);
  const misspelt = { functions: { "balanceOff(address owner)": ["owner"] } };
  const wrongArgument = { functions: { "balanceOf(address owner)": ["holder"] } };
  for (const gateway of [alice.gateway, provider(alice.gateway), createPublicClient({ transport: http(alice.gateway) })]) {
    await assert.rejects(protect(gateway, target, misspelt), /lacks these entries: balanceOff/);
    await assert.rejects(protect(gateway, target, wrongArgument), { name: "RpcError", code: -32602, message: /holder/ });
    assert.equal((await getRules(gateway, target)).source, "deployment");
  }
  await assert.rejects(getRules(undefined, target), /the gateway must be/);

  const { missing } = await protect(provider(alice.gateway), target, misspelt, { allowMissing: true });
  assert.deepEqual(missing, ["balanceOff(address owner)"]);
  assert.equal((await getRules(alice.gateway, target)).source, "contract");
});

test("a token needs no rules, and a second call adds to the first", async () => {
  const { target } = await deploy("PlainToken", alice);
  const { rules } = await protect(alice.gateway, target);
  assert.deepEqual([rules.preset, rules.readers], ["erc20", [actorId(identity(1))]]);
  const added = await protect(alice.gateway, target, { readers: [bob.address] });
  assert.deepEqual(added.rules, { ...rules, readers: [...rules.readers, bob.address] });
  const replaced = await protect(alice.gateway, target, { readers: [eve.address] }, { replace: true });
  assert.deepEqual(replaced.rules, { ...rules, readers: [eve.address] });

  await assert.rejects(protect(alice.gateway, (await deploy("GasMeter", alice)).target), /follows no standard/);
});

test("a script that ignores the result still gets its warnings", async (t) => {
  const { target } = await deploy("PlainToken", alice);
  const printed = t.mock.method(console, "warn", () => {}).mock;
  await protect(alice.gateway, target, {}, { replace: true });
  assert.equal(printed.callCount(), 1);
  assert.match(printed.calls[0].arguments[0], /has no reader/);

  const warnings = [];
  await protect(alice.gateway, target, {}, { onWarning: (warning) => warnings.push(warning) });
  assert.deepEqual([warnings.length, printed.callCount()], [1, 1]);
});

test("a signer among the readers and the URL of a web page are named as the cause", async (t) => {
  await assert.rejects(protect(alice.gateway, bob.address, { readers: [alice.wallet] }), /pass the signer's address/);
  const site = createServer((_, response) => response.writeHead(404, { "content-type": "text/html" }).end("<!doctype html>"));
  await once(site.listen(0, "127.0.0.1"), "listening");
  t.after(() => site.close());
  await assert.rejects(getRules(`http://127.0.0.1:${site.address().port}`, bob.address), /serves web pages/);
});

test("only the manager hands over and renounces", async () => {
  const { target } = await deploy("PlainToken", alice);
  await assert.rejects(handOver(eve.gateway, target, eve.address), /only the contract's manager/);
  await handOver(alice.gateway, target, actorId(identity(2)));
  await assert.rejects(protect(alice.gateway, target, erc20), /only a reader or the manager/);
  await renounce(bob.gateway, target);
  assert.equal((await getRules(bob.gateway, target)).manager, "none");
  await assert.rejects(protect(bob.gateway, target, erc20), /has no manager/);
});

test("a constructor sets rules through ISynodRegistry", async () => {
  const contract = await deploy("SelfProtected", alice, JSON.stringify({ readers: [bob.address] }));
  assert.equal(await contract.connect(bob.wallet).value(), 7n);
  await assert.rejects(contract.connect(eve.wallet).value(), REFUSED);
});

test("every kind of signer names a reader without a login", async () => {
  const registry = new Contract(REGISTRY_ADDRESS, REGISTRY_ABI, eve.wallet);
  const wallet = bob.wallet.connect(provider(bob.gateway));
  const walletMethods = {
    eth_requestAccounts: () => [bob.address],
    eth_sendTransaction: async ([{ gas, ...call }]) => (await wallet.sendTransaction({ ...call, gasLimit: gas })).hash,
    eth_getTransactionReceipt: (params) => wallet.provider.send("eth_getTransactionReceipt", params),
  };
  const steps = [
    [wallet, TOMORROW],
    [createWalletClient({ account: privateKeyToAccount(bob.key), transport: http(bob.gateway) }), 0],
    [{ request: async ({ method, params }) => walletMethods[method](params) }, TOMORROW],
    [wallet, 0],
  ];
  for (const [signer, expiry] of steps) {
    await confirmed(wallet.provider.getTransaction(await nameReader(signer, eve.address, expiry)));
    assert.equal(await registry.mayReadFor(bob.address), expiry !== 0);
  }
  await assert.rejects(nameReader(privateKeyToAccount(bob.key), eve.address, 0), /the signer must be/);
});

test("a Safe logs in, names a reader, and manages rules", async () => {
  const safe = await newSafe();
  const token = await deploy("PlainToken", alice);
  await confirmed(token.transfer(safe.address, 7));
  await handOver(alice.gateway, token.target, safe.address);
  await safe.execute(encodeSetRules(token.target, (await prepareRules(alice.gateway, token.target, erc20)).rules));
  await assert.rejects(token.connect(bob.wallet).balanceOf(safe.address), REFUSED);

  // Both orders must work, whichever owner has the lower address.
  const owners = [alice.wallet, privateKeyToAccount(bob.key)];
  for (const signers of [owners, [...owners].reverse()]) {
    const session = await loginSafe(bob.gateway, safe.address, signers);
    assert.equal(session.address, safe.address);
    assert.equal(await token.connect(provider(session.url)).balanceOf(safe.address), 7n);
  }
  for (const signers of [[bob.wallet], [bob.wallet, eve.wallet]]) {
    await assert.rejects(loginSafe(bob.gateway, safe.address, signers), UNPROVEN);
  }
  await assert.rejects(loginContract(bob.gateway, token.target, (message) => alice.wallet.signMessage(message)), UNPROVEN);

  await safe.execute(encodeSetReader(eve.address, TOMORROW));
  assert.equal(await token.connect(eve.wallet).balanceOf(safe.address), 7n);
  await safe.execute(encodeSetManager(token.target, "none"));
  assert.equal((await getRules(eve.gateway, token.target)).manager, "none");
});

/** Waits until all gateways have the earlier changes of rules, by sending a transaction after them. */
function settled() {
  return confirmed(alice.wallet.sendTransaction({ to: alice.address }));
}

/** Safe's published build, which needs the signatures of Alice and Bob. `execute` makes a call from it. */
async function newSafe() {
  const load = createRequire(import.meta.url);
  const create = async (path, ...args) => {
    const { abi, bytecode } = load(`@safe-global/safe-contracts/build/artifacts/contracts/${path}.json`);
    const contract = await new ContractFactory(abi, bytecode, alice.wallet).deploy(...args);
    await confirmed(contract.deploymentTransaction());
    return contract;
  };
  const singleton = await create("Safe.sol/Safe");
  const handler = await create("handler/CompatibilityFallbackHandler.sol/CompatibilityFallbackHandler");
  const safe = singleton.attach((await create("proxies/SafeProxy.sol/SafeProxy", singleton.target)).target);
  await confirmed(safe.setup([alice.address, bob.address], 2, ZeroAddress, "0x", handler.target, ZeroAddress, 0, ZeroAddress));

  const owners = [alice, bob].sort((first, second) => (BigInt(first.address) < BigInt(second.address) ? -1 : 1));
  const execute = async ({ to, data }) => {
    const fields = [to, 0, data, 0, 0, 0, 0, ZeroAddress, ZeroAddress];
    const hash = await safe.getTransactionHash(...fields, await safe.nonce());
    await confirmed(safe.execTransaction(...fields, concat(owners.map(({ wallet }) => wallet.signingKey.sign(hash).serialized))));
  };
  return { address: safe.target, execute };
}

test("a factory is opened only with a choice for its contracts", async () => {
  // For any input, the deployed code creates an empty contract.
  const { contractAddress } = await confirmed(alice.wallet.sendTransaction({ data: "0x60048060095f395ff35f5f5ff0" }));
  await assert.rejects(open(alice.gateway, contractAddress), /can create other contracts/);
  await assert.rejects(open(alice.gateway, contractAddress, { created: "open" }), TypeError);
  await open(alice.gateway, contractAddress, { created: "public" });
  const { rules, createsPublicContracts } = await getRules(alice.gateway, contractAddress);
  assert.deepEqual([rules, createsPublicContracts], [null, true]);
});
