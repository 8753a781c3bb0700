// What `sandbox --dev` does for the usual tools. It runs from the checkout, in the folder with the packages.
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { once } from "node:events";
import { createRequire } from "node:module";
import { afterEach, beforeEach, test } from "node:test";
import { check, encodeEndLogins, login, nameReader, protect, request, revoke, signCall } from "../../../contracts/index.js";

const load = createRequire(`${process.cwd()}/`);
const { ethers } = load("ethers");
const viem = load("viem");
const { Token } = load("./contracts.json");

const url = /** @type {string} */ (process.env.SYNOD_RPC_URL);
/** @type {(at: string) => any} */
const connect = (at) => new ethers.JsonRpcProvider(at, 1337, { cacheTimeout: -1, pollingInterval: 10, staticNetwork: true });
const chain = connect(url);
const [issuer, holder, rival] = await chain.listAccounts();
const control = viem.createTestClient({ mode: "anvil", transport: viem.http(url) });
const outsider = `0x${"11".repeat(20)}`;
const REFUSED = /access rules/;
const MONTH = 30 * 86_400;

const token = await new ethers.ContractFactory(Token.abi, Token.bytecode, issuer).deploy();
// The issuer takes the place of the sandbox's organisation, whose right every account at the plain URL would have.
await protect(url, token.target, { readers: [issuer.address] });
const payment = await token.transfer(holder, 5);
/** @type {(runner: unknown) => Promise<bigint>} */
const balance = (runner) => token.connect(runner).balanceOf(holder.address);
const now = async () => (await chain.getBlock("latest")).timestamp;

/** @type {string} */
let snapshot;
beforeEach(async () => {
  snapshot = await control.snapshot();
});
afterEach(() => control.revert({ id: snapshot }));

test("a call has the rights of its sender", async () => {
  assert.deepEqual([await balance(issuer), await balance(holder)], [5n, 5n]);
  await assert.rejects(balance(rival), REFUSED);
  await assert.rejects(balance(chain), REFUSED);
  await assert.rejects(chain.getStorage(token, 2), /storage of contracts is hidden/);
  assert.equal(await connect(`${url}/main/audit`).getStorage(token, 2), ethers.toBeHex(ethers.parseEther("1000000"), 32));
});

test("an account counts only while it is impersonated", async () => {
  await token.transfer(outsider, 7);
  const own = () => token.connect(new ethers.JsonRpcSigner(chain, outsider));
  await assert.rejects(own().balanceOf(outsider), /not proven/);
  await control.impersonateAccount({ address: outsider });
  await own().transfer(holder, 1);
  assert.equal(await own().balanceOf(outsider), 6n);
  await assert.rejects(own().balanceOf(holder), REFUSED);
  await control.stopImpersonatingAccount({ address: outsider });
  await assert.rejects(own().balanceOf(outsider), /not proven/);
});

test("another organisation reads only what its login allows", async () => {
  const other = `${url}/as/member-2`;
  const amounts = async (/** @type {string} */ at) =>
    (await token.connect(connect(at)).queryFilter("Transfer", payment.blockNumber)).map((/** @type {any} */ log) => log.args.value);
  assert.deepEqual(await amounts(url), [5n]);
  // The sandbox's organisation has submitted the payment, whichever account logs in there.
  assert.deepEqual(await amounts((await login(url, rival)).url), [5n]);
  assert.deepEqual(await amounts(other), []);
  assert.deepEqual(await amounts((await login(other, rival)).url), []);
  assert.deepEqual(await amounts((await login(other, holder)).url), [5n]);
  assert.equal(await connect(other).getTransactionReceipt(payment.hash), null);
  await assert.rejects(connect(other).getBalance(holder), /is hidden/);
  await assert.rejects(protect(other, token.target, { preset: "erc20", readers: [rival.address] }), /manage/);
  const { token: foreign } = await login(url, holder);
  await assert.rejects(request(`${other}/t/${foreign}`, "eth_getLogs", [{}]), /another organisation/);
});

test("each path lists only the accounts that are logged in there", async () => {
  const listed = (/** @type {string} */ at) => request(at, "eth_accounts", []);
  for (const path of ["", "/main"]) assert.equal((await listed(url + path)).length, 20);
  for (const path of ["/as/member-2", "/main/audit", `/t/${"0".repeat(80)}`]) assert.deepEqual(await listed(url + path), []);
  assert.deepEqual(await listed((await login(`${url}/as/member-2`, rival)).url), [rival.address.toLowerCase()]);
});

test("logins outlast time travel and reverts, until they are ended", async () => {
  const early = await login(url, holder);
  const id = await control.snapshot();
  await control.increaseTime({ seconds: MONTH });
  await control.mine({ blocks: 3 });
  const late = await login(url, holder);
  for (const session of [early, late]) assert.equal(await balance(connect(session.url)), 5n);
  await control.revert({ id });
  for (const session of [early, late]) assert.equal(await balance(connect(session.url)), 5n);
  // A login's URL proves no other account.
  await assert.rejects(request(late.url, "eth_call", [{ from: issuer.address, to: token.target }]), /the login is for/);

  await revoke(early);
  await assert.rejects(request(early.url, "eth_getLogs", [{}]), /login token/);
  await holder.sendTransaction(encodeEndLogins());
  await assert.rejects(request(late.url, "eth_getLogs", [{}]), /login token/);
  assert.equal(await balance(holder), 5n);
});

test("joined tokens and signed calls prove their accounts", async () => {
  const joined = connect(`${url}/t/${(await login(url, rival)).token}${(await login(url, holder)).token}`);
  assert.equal(await balance(new ethers.VoidSigner(holder.address, joined)), 5n);
  await assert.rejects(balance(joined), REFUSED);
  const call = await signCall(url, holder, await token.balanceOf.populateTransaction(holder));
  assert.equal(BigInt(await request(url, "eth_call", [call, "latest"])), 5n);
});

test("a reader's right ends at its date", async () => {
  const until = (await now()) + MONTH;
  await nameReader(holder, rival.address, until);
  await chain.send("evm_mine", [until - 1]);
  assert.equal(await balance(rival), 5n);
  await control.mine({ blocks: 1 });
  await assert.rejects(balance(rival), REFUSED);
});

test("the command and the package manage the same rules", async () => {
  const { status, stderr } = spawnSync("synod", ["contract", "protect", token.target, "--preset", "erc20", "--reader", "member-2"], { encoding: "utf8" });
  assert.equal(status, 0, stderr);
  assert.match(stderr, /^note: this command acts on the development chain at http:/);
  assert.equal(await balance(connect(`${url}/as/member-2`)), 5n);
  await assert.rejects(balance(connect(`${url}/as/member-3`)), REFUSED);
  assert.ok((await check(url, token.target)).functions > 0);
});

test("unlocked accounts sign as a wallet does", async () => {
  const wallet = ethers.HDNodeWallet.fromPhrase("test test test test test test test test test test test junk", "", "m/44'/60'/0'/0/19");
  const last = await chain.getSigner(19);
  assert.equal(await last.signMessage("text"), await wallet.signMessage("text"));
  const fields = (/** @type {string} */ list) => list.split(",").map((field) => ({ type: field.split(" ")[0], name: field.split(" ")[1] }));
  const types = { Order: fields("Leg[] legs,int8 sign,bytes data,bytes4 tag,Asset[2][] grid"), Leg: fields("Asset asset,uint256 amount"), Asset: fields("address at,bool is,string name") };
  const asset = { at: outsider, is: true, name: "é" };
  const data = [{ name: "x", chainId: 1337 }, types, { legs: [{ asset, amount: 2n ** 200n }], sign: -128, data: "0x01", tag: "0x01020304", grid: [[asset, asset]] }];
  assert.equal(await last.signTypedData(...data), await wallet.signTypedData(...data));
  const transaction = { to: outsider, nonce: 0, gasLimit: 21_000, gasPrice: 1, chainId: 1337, type: 0 };
  assert.equal(await last.signTransaction(transaction), await wallet.signTransaction(transaction));
});

test("subscriptions report blocks and logs", async () => {
  const socket = new (load("ws"))(url.replace("http", "ws"));
  await once(socket, "open");
  const next = async () => JSON.parse(String((await once(socket, "message"))[0]));
  for (const params of [["logs", { address: token.target }], ["newHeads"]]) {
    socket.send(JSON.stringify({ jsonrpc: "2.0", id: 1, method: "eth_subscribe", params }));
    const id = (await next()).result;
    const [notification, sent] = await Promise.all([next(), token.transfer(holder, 1)]);
    assert.equal(notification.params.subscription, id);
    assert.equal(notification.params.result.blockHash ?? notification.params.result.hash, sent.blockHash);
    socket.send(JSON.stringify({ jsonrpc: "2.0", id: 2, method: "eth_unsubscribe", params: [id] }));
    assert.equal((await next()).result, true);
  }
  socket.close();
});
