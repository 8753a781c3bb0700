// Logins, signed queries and read proofs. Alice, Bob and Eve belong to different organisations.
import assert from "node:assert/strict";
import { test } from "node:test";
import { login, request, revoke, signCall, signLogQuery, signReadProof } from "@synod/contracts";
import { ZeroAddress, ZeroHash, getBytes, id, toBeHex } from "ethers";
import { createWalletClient, http } from "viem";
import { privateKeyToAccount } from "viem/accounts";
import { createSiweMessage, parseSiweMessage } from "viem/siwe";
import { confirmed, deployOpen, newUsers, provider, reverts } from "./network.mjs";

const UNPROVEN = { name: "RpcError", code: -32001 };
const DAY_SECONDS = 86_400;

const [alice, bob, eve] = await newUsers();
const token = await deployOpen("Deposit", alice);
await confirmed(token.transfer(bob.address, 7));
const notes = (await deployOpen("Notes", alice)).connect(provider(eve.gateway));
await confirmed(notes.connect(bob.wallet).write("secret"));

const balanceOfBob = await token.balanceOf.populateTransaction(bob.address);
const call = async (url, object = balanceOfBob) => BigInt(await request(url, "eth_call", [object, "latest"]));
const amounts = async (filter) => (await request(bob.gateway, "eth_getLogs", [filter])).map(({ data }) => BigInt(data));

const account = privateKeyToAccount(bob.key);
const walletMethods = {
  eth_requestAccounts: () => [bob.address.toLowerCase()],
  personal_sign: ([message]) => bob.wallet.signMessage(getBytes(message)),
  eth_signTypedData_v4: ([, json]) => account.signTypedData(JSON.parse(json)),
};
const signers = {
  "an ethers signer": bob.wallet,
  "a viem account": account,
  "a viem wallet client": createWalletClient({ account, transport: http(bob.gateway) }),
  "an EIP-1193 wallet": { request: async ({ method, params }) => walletMethods[method](params) },
};

for (const [name, signer] of Object.entries(signers)) {
  test(`${name} proves its account in every way`, async () => {
    const session = await login(bob.gateway, signer);
    assert.equal(session.address, bob.address);
    assert.equal(await call(session.url), 7n);
    assert.equal(await call(bob.gateway, await signCall(bob.gateway, signer, balanceOfBob)), 7n);
    assert.deepEqual(await amounts(await signLogQuery(bob.gateway, signer, { address: token.target })), [7n]);
    assert.equal(await notes.read(await signReadProof(bob.gateway, signer, notes.target)), "secret");
  });
}

test("a sender needs a proof if the contract reads it", async () => {
  assert.equal(await token.connect(bob.wallet.connect(provider(bob.gateway))).symbol(), "DEP");
  for (const url of [bob.gateway, eve.url]) await assert.rejects(call(url, { ...balanceOfBob, from: bob.address }), UNPROVEN);
});

test("a login message follows EIP-4361 and works once", async () => {
  let message;
  const recorder = { ...account, signMessage: (text) => account.signMessage({ message: (message = text.message) }) };
  await login(bob.gateway, recorder, { origin: "https://dapp.example" });
  assert.equal(message, createSiweMessage({ ...parseSiweMessage(message), domain: "dapp.example" }));
  await assert.rejects(request(bob.gateway, "synod_login", [message, await account.signMessage({ message })]), UNPROVEN);
});

test("a login needs the account's key and a valid lifetime", async () => {
  await assert.rejects(login(bob.gateway, { ...account, address: alice.address }), UNPROVEN);
  for (const lifetimeSeconds of [-600, 2 * DAY_SECONDS]) {
    await assert.rejects(login(bob.gateway, account, { lifetimeSeconds }), UNPROVEN);
  }
});

test("a token works in a header and after an instance name", async () => {
  const session = await login(`${bob.gateway}/main/`, account);
  assert.equal(await call(session.url), 7n);
  const transport = http(bob.gateway, { fetchOptions: { headers: { authorization: `Bearer ${session.token}` } } });
  assert.equal(BigInt(await transport({}).request({ method: "eth_call", params: [balanceOfBob, "latest"] })), 7n);
});

test("a token fails at another organisation", async () => {
  await assert.rejects(call(bob.url.replace(bob.gateway, eve.gateway)), UNPROVEN);
});

test("revoking ends one login", async () => {
  const session = await login(bob.gateway, account);
  await revoke(session);
  await assert.rejects(call(session.url), UNPROVEN);
  assert.equal(await call(bob.url), 7n);
});

test("a signed call gets a real gas estimate", async () => {
  const transfer = { ...(await token.transfer.populateTransaction(alice.address, 1)), gas: 200_000 };
  const gas = await request(bob.gateway, "eth_estimateGas", [await signCall(bob.gateway, account, transfer)]);
  assert.ok(Number(gas) < 100_000, gas);
});

test("a signed call cannot be changed", async () => {
  const signed = await signCall(bob.gateway, account, balanceOfBob);
  for (const change of [{ from: alice.address }, { to: notes.target }, { data: "0x" }, { gas: "0xfffff" }, { value: "0x1" }]) {
    await assert.rejects(call(bob.gateway, { ...signed, ...change }), UNPROVEN);
  }
});

test("a signed call expires by block number and by nonce", async () => {
  const short = await signCall(bob.gateway, account, balanceOfBob, { blockRange: 0 });
  const long = await signCall(bob.gateway, account, balanceOfBob);
  await confirmed(alice.wallet.sendTransaction({ to: alice.address }));
  await assert.rejects(call(bob.gateway, short), UNPROVEN);
  assert.equal(await call(bob.gateway, long), 7n);
  await confirmed(bob.wallet.sendTransaction({ to: bob.address }));
  await assert.rejects(call(bob.gateway, long), UNPROVEN);
});

test("a signed log query covers its whole filter", async () => {
  const [transfer, toBob] = [id("Transfer(address,address,uint256)"), toBeHex(bob.address, 32)];
  const filters = [
    { topics: [transfer, null, [toBob, ZeroHash]] },
    { address: [token.target, notes.target], topics: [transfer, null] },
    { address: [notes.target, token.target], topics: [[], null, toBob] },
  ];
  for (const filter of filters) {
    const signed = await signLogQuery(bob.gateway, account, filter);
    assert.deepEqual(await amounts(signed), [7n]);
    for (const change of [{ from: alice.address }, { address: token.target }, { topics: [] }, { fromBlock: "0x1" }]) {
      await assert.rejects(amounts({ ...signed, ...change }), UNPROVEN);
    }
  }
});

test("a read proof is bound to its reader, contract and time", async () => {
  const sign = (contract, lifetimeSeconds) => signReadProof(bob.gateway, account, contract, { lifetimeSeconds });
  const valid = await sign(notes.target);
  const refusals = [
    [{ ...valid, reader: alice.address }, "ProofInvalid"],
    [{ ...valid, expiry: valid.expiry + 1n }, "ProofInvalid"],
    [{ ...valid, reader: ZeroAddress, r: ZeroHash }, "ProofInvalid"],
    [await sign(token.target), "ProofInvalid"],
    [await sign(notes.target, -600), "ProofExpired"],
    [await sign(notes.target, 2 * DAY_SECONDS), "ProofLifetimeTooLong"],
  ];
  for (const [proof, error] of refusals) await reverts(notes.read(proof), error);
});
