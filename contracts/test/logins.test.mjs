// Logins of several accounts: `login`, the provider that renews them, and the script for Foundry.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { writeFileSync } from "node:fs";
import { test } from "node:test";
import { promisify } from "node:util";
import { LOGIN_ACCOUNTS_MAX, encodeEndLogins, login, request, revoke } from "@synod/contracts";
import { createProvider } from "@synod/contracts/provider";
import { BrowserProvider, HDNodeWallet, Wallet, encryptKeystoreJson } from "ethers";
import { createPublicClient, custom } from "viem";
import { privateKeyToAccount } from "viem/accounts";
import { artifacts, confirmed, deploy, gateways, newUsers, provider } from "./network.mjs";

const UNPROVEN = { code: -32001 };
const MINUTE_MS = 60_000;

const [issuer] = await newUsers();
const gateway = gateways[1];
const token = await deploy("Deposit", issuer);
const { abi } = artifacts.Deposit;
const [first, second, third] = [1, 2, 3].map(() => Wallet.createRandom());
for (const [index, holder] of [first, second, third].entries()) await confirmed(token.transfer(holder.address, index + 1));

const ownBalance = ({ address }) => [{ from: address, to: token.target, data: token.interface.encodeFunctionData("balanceOf", [address]) }, "latest"];
const ALL_LOGS = [{ address: token.target, fromBlock: "0x0" }];
const amountsOf = (logs) => logs.map(({ data }) => Number(data));

/** Moves this process's clock, and lets it run on. */
function shiftClock(t, ms) {
  const now = Date.now;
  t.mock.method(Date, "now", () => now() + ms);
}

test("one login covers several signers, and ends as a whole", async () => {
  const session = await login(gateway, [first, privateKeyToAccount(second.privateKey)]);
  assert.equal(session.address, first.address);
  assert.equal(Number(await request(session.url, "eth_call", ownBalance(second))), 2);
  assert.deepEqual(amountsOf(await request(session.url, "eth_getLogs", ALL_LOGS)), [1, 2]);
  await assert.rejects(request(session.url, "eth_call", ownBalance(third)), UNPROVEN);
  await revoke(session);
  await assert.rejects(request(`${gateway}/t/${session.token.slice(80)}`, "eth_call", ownBalance(second)), UNPROVEN);
  for (const count of [0, LOGIN_ACCOUNTS_MAX + 1]) await assert.rejects(login(gateway, Array(count).fill(first)), RangeError);
});

test("a login works with a wrong local clock", async (t) => {
  for (const days of [-3, 3]) {
    shiftClock(t, days * 1440 * MINUTE_MS);
    assert.equal(Number(await request((await login(gateway, first)).url, "eth_call", ownBalance(first))), 1);
    t.mock.restoreAll();
  }
});

test("nothing is signed for a remote gateway whose time is far ahead", async (t) => {
  shiftClock(t, -3 * 1440 * MINUTE_MS);
  const signer = { getAddress: () => first.address, signMessage: () => assert.fail("the message was signed") };
  await assert.rejects(login("https://gateway.example", signer, { gateway }), /more than a day ahead/);
});

test("the provider serves viem and ethers, and keeps the URL's login", async () => {
  const synod = createProvider((await login(gateway, third)).url, [first, second]);
  const client = createPublicClient({ transport: custom(synod) });
  const read = (account, holder) => client.readContract({ address: token.target, abi, functionName: "balanceOf", args: [holder.address], account });
  assert.equal(await read(second.address, second), 2n);
  assert.equal(await read(third.address, third), 3n);
  await assert.rejects(read(first.address, second), /ReadDenied/);
  assert.deepEqual(amountsOf(await synod.request({ method: "eth_getLogs", params: ALL_LOGS })), [1, 2, 3]);
  assert.equal(await token.connect(first.connect(new BrowserProvider(synod))).balanceOf(first.address), 1n);
  await synod.close();
  assert.equal(await read(third.address, third), 3n);
});

test("the provider renews logins, and filters lose no event", async (t) => {
  const holder = Wallet.createRandom();
  const signatures = t.mock.method(holder, "signMessage").mock;
  const synod = createProvider(gateway, holder);
  const filter = await synod.request({ method: "eth_newFilter", params: [{ address: token.target }] });
  const changes = async () => amountsOf(await synod.request({ method: "eth_getFilterChanges", params: [filter] }));
  await confirmed(token.transfer(holder.address, 10));
  assert.equal(signatures.callCount(), 1);

  shiftClock(t, 50 * MINUTE_MS);
  const seen = await changes();
  assert.equal(signatures.callCount(), 2);
  await confirmed(token.transfer(holder.address, 20));
  while (!seen.includes(20)) seen.push(...(await changes()));
  assert.deepEqual(seen, [10, 20]);

  await confirmed(holder.connect(provider(gateway)).sendTransaction({ ...encodeEndLogins(), gasLimit: 100_000 }));
  assert.equal(Number(await synod.request({ method: "eth_call", params: ownBalance(holder) })), 30);
  assert.equal(signatures.callCount(), 3);
});

test("the provider calls for more accounts than a login covers, and warns of their logs", async (t) => {
  const warnings = t.mock.method(console, "warn", () => {}).mock;
  const others = Array.from({ length: LOGIN_ACCOUNTS_MAX - 1 }, (_, index) => first.deriveChild(index));
  const synod = createProvider(gateway, [...others, first, second]);
  assert.equal(Number(await synod.request({ method: "eth_call", params: ownBalance(second) })), 2);
  assert.deepEqual(amountsOf(await synod.request({ method: "eth_getLogs", params: ALL_LOGS })), [1]);
  assert.match(warnings.calls[0].arguments[0], new RegExp(`logs omit what only ${second.address}`));
});

const run = (program, args, env) => promisify(execFile)(program, args, { env: { ...process.env, ETH_RPC_URL: gateway, ...env } });
const SCRIPT = "node_modules/.bin/synod-login";

test("synod-login logs Foundry's kinds of keys in", async () => {
  // ethers spells this field with a capital, which cast refuses.
  writeFileSync("keystore.json", (await encryptKeystoreJson(third, "sesame", { scrypt: { N: 2 } })).replace("Crypto", "crypto"));
  writeFileSync("password.txt", "sesame");
  const sibling = HDNodeWallet.fromPhrase(second.mnemonic.phrase, "", "m/44'/60'/0'/0/1");
  const wallets = ["--private-key-env", "KEY", "--mnemonic-env", "WORDS", "--mnemonic-env=WORDS", "--mnemonic-index", "1"];
  wallets.push("--keystore", "keystore.json", "--password-file", "password.txt");
  // The new login replaces one that has ended.
  const env = { KEY: first.privateKey, WORDS: second.mnemonic.phrase, ETH_RPC_URL: `${gateway}/t/${"0".repeat(80)}` };
  const { stdout, stderr } = await run(SCRIPT, wallets, env);
  assert.deepEqual(stderr.match(/0x\w+/g), [first, second, sibling, third].map(({ address }) => address));

  const call = ["call", "--from", third.address, token.target, "balanceOf(address)(uint256)", third.address];
  assert.equal((await run("cast", call, { ETH_RPC_URL: stdout.trim() })).stdout, "3\n");
});

test("synod-login refuses secrets in its arguments, and repeats none", async () => {
  const { privateKey, mnemonic } = first;
  const rows = [[], [privateKey], ["--private-key", privateKey], ["--private-key-env", privateKey], ["--mnemonic", mnemonic.phrase], ["--lifetime", "0"]];
  for (const args of rows) {
    const { code, stdout, stderr } = await run(SCRIPT, args).catch((error) => error);
    assert.deepEqual({ code, stdout }, { code: 2, stdout: "" });
    assert.match(stderr, /^error: .*\nhint: /);
    assert.ok(!stderr.includes(privateKey.slice(2)) && !stderr.includes(mnemonic.phrase));
  }
});
