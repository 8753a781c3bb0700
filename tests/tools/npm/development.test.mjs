// What both chains of `sandbox --dev` do for Hardhat, and not for other clients.
// Usage: SYNOD_RPC_URL=… node development.test.mjs
import assert from "node:assert/strict";
import { test } from "node:test";
import { HDNodeWallet, WebSocketProvider } from "ethers";

const url = process.env.SYNOD_RPC_URL;
const client = (agent) => async (method, ...params) => {
  const body = JSON.stringify({ jsonrpc: "2.0", id: 1, method, params });
  const headers = { "content-type": "application/json", "user-agent": agent };
  // The first request of a connection decides, so this one gets its own.
  const { result, error } = await (await fetch(url, { method: "POST", body, headers: { ...headers, connection: "close" } })).json();
  return error ? Promise.reject(error) : result;
};
const [hardhat, other] = [client("hardhat 2.26.0"), client("other")];
const wallet = HDNodeWallet.fromPhrase("test test test test test test test test test test test junk");
const from = wallet.address;
// Creation code that reverts with the byte 0x2a, and code that halts.
const [reverts, halts] = ["0x602a5f5360015ffd", "0xfe"];

test("concurrent sends get their own nonces and later blocks", async () => {
  const chainId = await hardhat("eth_chainId");
  const send = async () => {
    const nonce = Number(await hardhat("eth_getTransactionCount", from, "pending"));
    const signed = await wallet.signTransaction({ to: from, nonce, chainId, gasLimit: 21000, gasPrice: 1 });
    const { blockNumber } = await hardhat("eth_getTransactionByHash", await hardhat("eth_sendRawTransaction", signed));
    return (await hardhat("eth_getBlockByNumber", blockNumber, false)).timestamp;
  };
  await send();
  assert.equal(new Set(await Promise.all([send(), send(), send()])).size, 3);
});

test("a failed transaction is an error with its data for Hardhat", async () => {
  const transaction = { from, data: reverts, gas: "0x20000" };
  await assert.rejects(hardhat("eth_sendTransaction", transaction), { code: 3, data: "0x2a" });
  await assert.rejects(hardhat("eth_call", { data: halts }, "latest"), { data: "0x" });
  // Other clients get what a confidential or a transparent network answers.
  const isSynod = (await other("web3_clientVersion")).includes("synod");
  if (isSynod) await assert.rejects(other("eth_sendTransaction", transaction), { code: 3 });
  else assert.equal((await other("eth_sendTransaction", transaction)).length, 66);
});

test("only Hardhat's estimates of contracts are raised", async () => {
  const exact = Number(await other("eth_estimateGas", { from, data: "0x00" }));
  assert.equal(Number(await hardhat("eth_estimateGas", { from, data: "0x00" })), 2 * exact + 200000);
  assert.equal(Number(await hardhat("eth_estimateGas", { from, to: from })), 21000);
});

test("increases of the time add up", async () => {
  const time = async () => Number((await hardhat("eth_getBlockByNumber", "latest", false)).timestamp);
  const before = await time();
  for (const seconds of [3600, "0x10"]) await hardhat("evm_increaseTime", seconds);
  await hardhat("evm_mine");
  assert.equal(await time(), before + 3617);
});

test("impersonated accounts are not signers", async () => {
  await hardhat("hardhat_impersonateAccount", `0x${"11".repeat(20)}`);
  assert.equal((await hardhat("eth_accounts")).length, 20);
});

test("the URL accepts WebSockets", async () => {
  const provider = new WebSocketProvider(url.replace("http", "ws"));
  assert.ok((await provider.getBlockNumber()) > 0);
  await provider.destroy();
});
