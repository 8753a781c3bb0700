// Reads a whole chain with the requests of Blockscout's variant `geth`, in its batches, and checks that the answers agree.
// Usage: node blockscout.mjs URL. Prints what it has read.
import assert from "node:assert/strict";

const counts = { blocks: 0, transactions: 0, logs: 0, uncles: 0 };
const quantity = (number) => `0x${number.toString(16)}`;
const calls = { timeout: "5s", tracer: "callTracer" };
const steps = { timeout: "5s", enableMemory: true, disableStack: false, disableStorage: true, enableReturnData: false };

async function batch(requests) {
  const body = JSON.stringify(requests.map(([method, ...params], id) => ({ jsonrpc: "2.0", id, method, params })));
  const answers = requests.length ? await (await fetch(process.argv[2], { method: "POST", body })).json() : [];
  // A call may revert, but nothing may be unavailable.
  answers.forEach(({ id, error }) => assert.ok(!error || error.code === 3, `${JSON.stringify([requests[id], error])}`));
  return answers.map(({ result }) => result);
}

async function readTransaction(block, transaction, receipt, trace) {
  const { hash, from, to, transactionIndex: index } = transaction;
  const [byHash, byBlockHash, byNumber, single, full, top, opcodes, nonce] = await batch([
    ["eth_getTransactionByHash", hash],
    ["eth_getTransactionByBlockHashAndIndex", block.hash, index],
    ["eth_getTransactionByBlockNumberAndIndex", block.number, index],
    ["eth_getTransactionReceipt", hash],
    ["debug_traceTransaction", hash, calls],
    ["debug_traceTransaction", hash, { ...calls, tracerConfig: { onlyTopCall: true } }],
    ["debug_traceTransaction", hash, steps],
    ["eth_getTransactionCount", from, block.number],
    ["eth_getBalance", from, block.number],
    ["eth_getCode", to ?? receipt.contractAddress, block.number],
    ["eth_getStorageAt", to ?? receipt.contractAddress, "0x0", block.number],
    ["eth_call", { to: from, data: "0x06fdde03" }, block.number],
  ]);
  assert.deepEqual([byHash, byBlockHash, byNumber, single], [transaction, transaction, transaction, receipt]);
  assert.deepEqual(trace, { txHash: hash, result: full });
  assert.deepEqual([top.from, top.gasUsed, top.calls, opcodes.gas], [from, receipt.gasUsed, undefined, Number(receipt.gasUsed)]);
  assert.ok(Number(nonce) > Number(transaction.nonce));
  counts.transactions++;
}

async function readBlock(number, parentHash) {
  const [block, receipts, count, logs] = await batch([
    ["eth_getBlockByNumber", number, true],
    ["eth_getBlockReceipts", number],
    ["eth_getBlockTransactionCountByNumber", number],
    ["eth_getLogs", { fromBlock: number, toBlock: number }],
  ]);
  const uncles = block.uncles.map((_, index) => ["eth_getUncleByBlockHashAndIndex", block.hash, quantity(index)]);
  assert.deepEqual((await batch(uncles)).map(({ hash }) => hash), block.uncles);
  assert.deepEqual(await batch([["eth_getBlockByHash", block.hash, true]]), [block]);
  assert.deepEqual([block.parentHash, Number(count), logs], [parentHash, block.transactions.length, receipts.flatMap(({ logs }) => logs)]);
  // Block 0 has no trace.
  const [traces] = await batch(number === "0x0" ? [] : [["debug_traceBlockByNumber", number, calls]]);
  for (const [index, transaction] of block.transactions.entries()) await readTransaction(block, transaction, receipts[index], traces[index]);
  Object.assign(counts, { blocks: counts.blocks + 1, logs: counts.logs + logs.length, uncles: counts.uncles + uncles.length });
  return block.hash;
}

const tags = ["earliest", "latest", "pending", "safe"].map((tag) => ["eth_getBlockByNumber", tag, false]);
const [head, pool, ...tagged] = await batch([["eth_blockNumber"], ["txpool_content"], ...tags]);
assert.deepEqual(pool.pending, {});
let hash = tagged[0].parentHash;
for (let number = 0; number <= Number(head); number++) hash = await readBlock(quantity(number), hash);
console.log(JSON.stringify(counts));
