// Fifty clients that trace, simulate and subscribe, until this process is ended. See tracing.py.
//
//     node tracing.mjs URL LOAD
//
// Each client subscribes to all headers and to the transfers to one account. What else it does depends on LOAD:
// - paced: traces and simulates a transfer once a second
// - unpaced: does the same without a pause
// - heavy: traces a whole block, and simulates an endless loop, without a pause
import { createRequire } from "node:module";
import { setTimeout } from "node:timers/promises";
const WebSocket = createRequire(`${process.cwd()}/`)("ws");

const [url, load] = process.argv.slice(2);
const counts = { traces: 0, simulations: 0, notifications: 0, errors: 0 };
process.on("SIGTERM", () => (console.log(JSON.stringify(counts)), process.exit()));

async function connect() {
  const socket = new WebSocket(url.replace("http", "ws"));
  let answer;
  socket.on("message", (text) => (text.includes('"eth_subscription"') ? counts.notifications++ : answer(JSON.parse(text))));
  await new Promise((resolve) => socket.on("open", resolve));
  return async (method, ...params) => {
    socket.send(JSON.stringify({ jsonrpc: "2.0", id: 1, method, params }));
    const { result, error } = await new Promise((resolve) => (answer = resolve));
    if (error) counts.errors++;
    return result;
  };
}

const first = await connect();
const TRANSFER = "0xa9059cbb";
let transfer;
for (let number = Number(await first("eth_blockNumber")); !transfer; number--) {
  transfer = (await first("eth_getBlockByNumber", `0x${number.toString(16)}`, true)).transactions.findLast(({ input }) => input.startsWith(TRANSFER));
}
const { hash, blockNumber, from, to, input } = transfer;
const { topics } = (await first("eth_getTransactionReceipt", hash)).logs[0];
const tracer = { tracer: "callTracer" };
const trace = load === "heavy" ? ["debug_traceBlockByNumber", blockNumber, tracer] : ["debug_traceTransaction", hash, tracer];
const call = load === "heavy" ? { input: "0x5b5f56" } : { from, to, input };

async function subscribe() {
  const ask = await connect();
  await ask("eth_subscribe", "newHeads");
  await ask("eth_subscribe", "logs", { topics: [topics[0], null, topics[2]] });
  return ask;
}

const clients = await Promise.all(Array.from({ length: 50 }, subscribe));
console.log("ready");
clients.forEach(async (ask) => {
  for (;;) {
    if (load === "paced") await setTimeout(2000 * Math.random());
    if (await ask(...trace)) counts.traces++;
    if (await ask("eth_simulateV1", { blockStateCalls: [{ calls: [call] }] })) counts.simulations++;
  }
});
