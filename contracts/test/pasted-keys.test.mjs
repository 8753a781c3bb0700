// A private key in place of an actor or an account reaches neither the gateway nor an error.
import assert from "node:assert/strict";
import { test } from "node:test";
import { inspect } from "node:util";
import * as synod from "@synod/contracts";
import { Interface, Wallet } from "ethers";
import { actorId, deploy, identity, newUsers } from "./network.mjs";

const [alice] = await newUsers();
const { target: token } = await deploy("PlainToken", alice);
const { privateKey, mnemonic } = Wallet.createRandom();
const digits = privateKey.slice(2);
const pem = `-----BEGIN PRIVATE KEY-----\n${btoa(digits)}\n-----END PRIVATE KEY-----\n`;
const otherForms = [privateKey, ` ${digits}\n`, pem, mnemonic.phrase];
const traces = [digits.slice(0, 8), btoa(digits).slice(0, 12), mnemonic.phrase.slice(0, 20)];

// Each function below reaches the gateway through fetch.
let sent = "";
const { fetch } = globalThis;
globalThis.fetch = (url, request) => {
  sent += request.body;
  return fetch(url, request);
};
const wallet = { request: ({ method, params }) => synod.request(alice.gateway, method, params) };

/** @param {() => unknown} call */
async function assertKeepsSecret(call) {
  const error = await (async () => call())().then(() => assert.fail(`${call} has succeeded`), (error) => error);
  assert.match(error.message, /private key|<redacted>/, `${call}`);
  for (const trace of traces) assert.ok(!`${sent}${inspect(error)}`.toLowerCase().includes(trace.toLowerCase()), `${call}`);
}

test("no function sends or repeats a key", async () => {
  const { gateway, wallet: signer } = alice;
  for (const key of [digits, digits.toUpperCase(), ...otherForms]) {
    for (const call of [
      () => synod.handOver(gateway, token, key),
      () => synod.handOver(wallet, key, alice.address),
      () => synod.protect(gateway, token, { readers: [key] }),
      () => synod.prepareRules(gateway, token, { functions: { "f(address a)": { allow: [], only: { a: [key] } } } }),
      () => synod.getRules(gateway, key),
      () => synod.unprotect(gateway, key),
      () => synod.renounce(gateway, key),
      () => synod.nameReader(wallet, key, 0),
      () => synod.nameReader(wallet, alice.address, key),
      () => synod.checkPrincipals(gateway, key),
      () => synod.loginSafe(gateway, key, [signer]),
      () => synod.loginContract(gateway, key, assert.fail),
      () => synod.signCall(gateway, signer, { to: key }),
      () => synod.signLogQuery(gateway, signer, { address: [key] }),
      () => synod.signReadProof(gateway, signer, key),
    ]) {
      await assertKeepsSecret(call);
    }
  }
});

test("the encoders refuse each key that does not look like an ID", async () => {
  for (const key of otherForms) {
    await assertKeepsSecret(() => synod.encodeSetManager(token, key));
    await assertKeepsSecret(() => synod.encodeSetReader(key, 0));
    await assertKeepsSecret(() => synod.encodeSetRules(token, { readers: [key] }));
  }
});

test("the gateway sends no encoded call with a key, also inside another call", async () => {
  const { wallet: signer } = alice;
  const key = Wallet.createRandom().privateKey.slice(2);
  const nonce = await signer.getNonce();
  const direct = [synod.encodeSetManager(token, key), synod.encodeSetReader(key, 2 ** 32), synod.encodeSetRules(token, { readers: [key] })];
  const carrier = new Interface(["function execute(address, bytes)", "function permit(address, bytes4)"]);
  const carried = direct.map(({ to, data }) => ({ to: token, data: carrier.encodeFunctionData("execute", [to, data]) }));
  // Accounts of ERC-7579 pack the target, the value and the call.
  const packed = direct.map(({ to, data }) => ({ to: token, data: `${to}${"00".repeat(32)}${data.slice(2)}` }));
  for (const call of [...direct, ...carried, ...packed]) {
    const raw = await signer.signTransaction(await signer.populateTransaction({ ...call, gasLimit: 1_000_000 }));
    for (const [method, parameter] of [["eth_sendRawTransaction", raw], ["eth_estimateGas", call]]) {
      const refusal = (error) => /private key/.test(error.message) && !error.message.includes(key.slice(0, 8));
      await assert.rejects(synod.request(alice.gateway, method, [parameter]), refusal);
    }
  }
  assert.equal(await signer.getNonce(), nonce);
  // Each request of a batch gets the refusal under its own ID.
  const requests = [["eth_estimateGas", direct[0]], ["eth_blockNumber"]];
  const body = JSON.stringify(requests.map(([method, ...params], id) => ({ jsonrpc: "2.0", id, method, params })));
  const response = await fetch(alice.gateway, { method: "POST", headers: { "content-type": "application/json" }, body });
  assert.deepEqual((await response.json()).map(({ id, error }) => [id, /private key/.test(error.message)]), [[0, true], [1, true]]);
  // A selector as an argument is no call, and a long reason is no mnemonic.
  const mention = carrier.encodeFunctionData("permit", [direct[0].to, direct[0].data.slice(0, 10)]);
  await (await signer.sendTransaction({ to: signer.address, data: mention })).wait();
  const accept = { "name()": "every holder may learn this value since the issuer prints the same value each week" };
  await synod.prepareRules(alice.gateway, (await deploy("PlainToken", alice)).target, { accept });
  for (const pasted of [key, [key], { "name()": key }, { "name()": "-----BEGIN PRIVATE KEY-----" }, { "name()": `approved\nK${"w".repeat(51)}` }]) {
    await assert.rejects(synod.prepareRules(alice.gateway, token, { accept: pasted }), /private key/);
  }
  // A reader that was named by mistake can be removed.
  await (await signer.sendTransaction(synod.encodeSetReader(key, 0))).wait();
});

test("a key in place of the gateway is not repeated", async () => {
  const message = "the gateway's URL is not valid; it should begin with http:// or https://";
  await assert.rejects(synod.getRules(`0x${"ab".repeat(32)}`, alice.address), { message });
  // A browser would take the key for a path on the page's server.
  globalThis.location = new URL(alice.gateway);
  try {
    await assert.rejects(synod.getRules(`0x${"ab".repeat(32)}`, alice.address), { message });
  } finally {
    delete globalThis.location;
  }
});

test("the ID of an actor is sent", async () => {
  const actor = actorId(identity(2));
  assert.equal(await synod.checkPrincipals(alice.gateway, actor), actor);
  assert.ok(!sent.includes(actor));
  await synod.handOver(alice.gateway, token, actor);
  assert.ok(sent.includes(actor));
  await synod.nameReader(alice.wallet, actor, 0);
  await synod.nameReader(alice.wallet, actor, 0, { gateway: alice.gateway });
});
