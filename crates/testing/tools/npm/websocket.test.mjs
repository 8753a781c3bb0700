// Unmodified ethers and viem over WebSocket, and the requests of MetaMask and Blockscout.
// Usage: SYNOD_RPC_URL=… node websocket.test.mjs OWNER_KEY
import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { after, test } from "node:test";
import { setTimeout } from "node:timers/promises";
import { ContractFactory, NonceManager, Wallet, WebSocketProvider, toQuantity } from "ethers";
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

test("wallets and explorers get an answer to each of their methods", async () => {
  const { hash, blockHash, blockNumber } = await (await token.transfer(token.target, 1)).wait();
  const [number, from, to] = [toQuantity(blockNumber), owner.address, token.target];
  const call = { from, to, data: token.interface.encodeFunctionData("transfer", [to, 1]) };
  const wallet = [
    ["eth_chainId"], ["net_version"], ["eth_blockNumber"], ["eth_getBlockByNumber", number, false], ["eth_getBalance", from, number],
    ["eth_gasPrice"], ["eth_feeHistory", "0x5", number, [10, 20, 30]], ["eth_getCode", to, number], ["eth_estimateGas", call],
    ["eth_getTransactionCount", from, number], ["eth_call", call, number], ["eth_getTransactionReceipt", hash],
    ["eth_getBlockByHash", blockHash, false],
  ];
  const explorer = [
    ["eth_getBlockByNumber", number, true], ["eth_getTransactionByHash", hash], ["eth_getBlockReceipts", number], ["txpool_content"],
    ["eth_getTransactionByBlockHashAndIndex", blockHash, "0x0"], ["eth_getTransactionByBlockNumberAndIndex", number, "0x0"],
    ["eth_getLogs", { blockHash }], ["eth_getStorageAt", to, "0x0", number], ["eth_maxPriorityFeePerGas"], ["eth_config"],
    ["debug_traceTransaction", hash, { tracer: "callTracer", timeout: "5s" }], ["debug_traceBlockByNumber", number, { tracer: "callTracer" }],
  ];
  for (const [method, ...params] of [...wallet, ...explorer]) assert.notEqual(await provider.send(method, params), null, method);
  assert.equal(await provider.send("eth_getUncleByBlockHashAndIndex", [blockHash, "0x0"]), null);
  assert.equal((await viem.simulateBlocks({ blocks: [{ calls: [{ account: from, ...call }] }] }))[0].calls[0].status, "success");
  assert.equal((await viem.createAccessList({ account: from, ...call })).accessList.length, 1);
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
