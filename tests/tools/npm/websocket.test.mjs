// Unmodified ethers and viem over WebSocket, and the requests of MetaMask.
// Usage: SYNOD_RPC_URL=… node websocket.test.mjs OWNER_KEY
import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { after, test } from "node:test";
import { setTimeout } from "node:timers/promises";
import { ContractFactory, NonceManager, Wallet, WebSocketProvider, keccak256 } from "ethers";
import { createPublicClient, webSocket } from "viem";
import WebSocket from "ws";

const url = process.env.SYNOD_RPC_URL.replace("http", "ws");
const { Token } = JSON.parse(readFileSync("contracts.json", "utf8"));
const provider = new WebSocketProvider(url, undefined, { cacheTimeout: -1 });
const owner = new Wallet(process.argv[2], provider);
const token = await (await new ContractFactory(Token.abi, Token.bytecode, new NonceManager(owner)).deploy()).waitForDeployment();
const viem = createPublicClient({ transport: webSocket(url, { reconnect: false }) });
after(async () => Promise.all([provider.destroy(), (await viem.transport.getRpcClient()).close()]));

async function until(condition) {
  for (let attempts = 0; attempts < 600 && !condition(); attempts++) await setTimeout(50);
  assert.ok(condition());
}

const subscribe = (params, all) => viem.transport.subscribe({ params, onData: ({ result }) => all.push(result) });

test("each block and each log arrives once, in order", async () => {
  const [heads, logs, others, heard] = [[], [], [], []];
  await subscribe(["newHeads"], heads);
  const { unsubscribe } = await subscribe(["logs", { address: token.target }], logs);
  await subscribe(["logs", { address: owner.address }], others);
  await token.on("Transfer", (from, to, value) => heard.push(Number(value)));
  await provider.getBlockNumber();
  const amounts = Array.from({ length: 40 }, (_, index) => index + 1);
  for (const amount of amounts) await token.transfer(token.target, amount, { gasLimit: 100000 });
  await until(() => logs.length === 40 && heard.at(-1) === 40 && heads.some(({ hash }) => hash === logs[39].blockHash));
  assert.deepEqual(logs.map(({ data }) => Number(data)), amounts);
  assert.ok(heads.slice(1).every(({ parentHash }, index) => parentHash === heads[index].hash));
  assert.deepEqual(others, []);

  assert.equal((await unsubscribe()).result, true);
  await token.transfer(token.target, 41);
  await until(() => heard.at(-1) === 41);
  assert.equal(logs.length, 40);
  await assert.rejects(provider.send("eth_subscribe", ["logs", { address: "0x1" }]), /-32602/);
});

const call = { from: owner.address, to: token.target, data: token.interface.encodeFunctionData("transfer", [token.target, 1]) };

test("MetaMask adds the network and sends a transaction", async () => {
  const ask = (method, ...params) => provider.send(method, params);
  const [chainId, head] = [await ask("eth_chainId"), await ask("eth_blockNumber")];
  assert.equal((await ask("eth_getBlockByNumber", "latest", false)).baseFeePerGas, "0x0");
  assert.ok(BigInt(await ask("eth_getBalance", call.from, head)) > 0);
  assert.notEqual(await ask("eth_getCode", call.to, head), "0x");
  const gasLimit = await ask("eth_estimateGas", { ...call, value: "0x0", type: "0x2" });
  const [nonce, fee] = [await ask("eth_getTransactionCount", call.from, head), await ask("eth_gasPrice")];
  const signed = await owner.signTransaction({ ...call, chainId, nonce, gasLimit, maxFeePerGas: fee, maxPriorityFeePerGas: fee });
  assert.equal(await ask("eth_getTransactionReceipt", keccak256(signed)), null);
  const { status, blockHash } = await ask("eth_getTransactionReceipt", await ask("eth_sendRawTransaction", signed));
  assert.equal(status, "0x1");
  assert.deepEqual((await ask("eth_getBlockByHash", blockHash, false)).transactions, [keccak256(signed)]);
  // It sends again until it has seen the receipt, and ignores this error.
  await assert.rejects(ask("eth_sendRawTransaction", signed), /nonce/);

  // Estimates for an account that is about to delegate (EIP-7702).
  const word = `0x${"11".repeat(32)}`;
  const authorizationList = [{ address: call.to, chainId, nonce: "0x1", r: word, s: word, yParity: "0x1" }];
  assert.ok((await ask("eth_estimateGas", { from: call.from, to: call.from, type: "0x4", authorizationList })) > 21000);
  const delegated = { [call.from]: { code: `0xef0100${call.to.slice(2)}` } };
  await assert.rejects(ask("eth_estimateGas", { ...call, to: call.from }, "latest", delegated), ({ data }) => data.length > 10);
});

test("a wallet cancels a payment that waits behind a gap", async () => {
  const ask = (method, ...params) => provider.send(method, params);
  const [{ chainId }, nonce, payee] = [await provider.getNetwork(), await owner.getNonce(), Wallet.createRandom().address];
  const sign = (fields) => owner.signTransaction({ chainId, type: 0, to: owner.address, gasLimit: 21000, gasPrice: 0, ...fields });
  const [payment, cancellation] = [await sign({ nonce: nonce + 1, to: payee, value: 5 }), await sign({ nonce: nonce + 1, gasPrice: 1 })];
  const waiting = await viem.getTransaction({ hash: await ask("eth_sendRawTransaction", payment) });
  assert.deepEqual([waiting.blockNumber, waiting.value, await owner.getNonce("pending")], [null, 5n, nonce]);
  await assert.rejects(provider.broadcastTransaction(await sign({ nonce: nonce + 1 })), { code: "REPLACEMENT_UNDERPRICED" });
  await assert.rejects(ask("eth_sendRawTransaction", await sign({ nonce: nonce + 1, gasPrice: 9, chainId: chainId + 1n })), /chain id/);
  await ask("eth_sendRawTransaction", cancellation);
  assert.equal((await provider.getTransaction(keccak256(cancellation))).blockNumber, null);
  await ask("eth_sendRawTransaction", await sign({ nonce }));
  assert.equal((await provider.getTransactionReceipt(keccak256(cancellation))).status, 1);
  assert.deepEqual([await provider.getBalance(payee), await provider.getTransaction(keccak256(payment))], [0n, null]);
});

test("viem simulates and prepares transactions", async () => {
  const request = { ...call, account: call.from };
  assert.equal((await viem.simulateBlocks({ blocks: [{ calls: [request] }] }))[0].calls[0].status, "success");
  assert.equal((await viem.createAccessList(request)).accessList.length, 1);
  assert.equal((await viem.fillTransaction(request)).transaction.nonce, await owner.getNonce());
  assert.equal((await viem.getBlock({ blockTag: "pending" })).hash, null);
});

test("malformed messages get errors, and other hosts are refused", async () => {
  const socket = new WebSocket(url);
  await once(socket, "open");
  for (const [message, code] of [["{", -32700], ['{"id":1,"method":"eth_subscribe"}', -32602], ["[]", -32600]]) {
    socket.send(message);
    assert.equal(JSON.parse((await once(socket, "message"))[0]).error.code, code);
  }
  socket.close();
  await assert.rejects(once(new WebSocket(url, { headers: { host: "attacker.example" } }), "open"), /403/);
});
