// Fifty clients that trace, simulate and subscribe, until this process is ended. See tracing.sh.
//
//     node tracing.mjs URL PAUSE_MS
import { createRequire } from "node:module";
import { setTimeout } from "node:timers/promises";
const WebSocket = createRequire(`${process.cwd()}/`)("ws");

const [url, pause] = process.argv.slice(2);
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
let transfer;
for (let number = Number(await first("eth_blockNumber")); !transfer; number--) {
  transfer = (await first("eth_getBlockByNumber", `0x${number.toString(16)}`, true)).transactions.at(-1);
}
const { hash, from, to, input } = transfer;
for (let client = 0; client < 50; client++) {
  const ask = await connect();
  await ask("eth_subscribe", "newHeads");
  await ask("eth_subscribe", "logs", { address: to });
  (async () => {
    for (;;) {
      await setTimeout(2 * pause * Math.random());
      if (await ask("debug_traceTransaction", hash, { tracer: "callTracer" })) counts.traces++;
      if (await ask("eth_simulateV1", { blockStateCalls: [{ calls: [{ from, to, input }] }] })) counts.simulations++;
    }
  })();
}
console.log("ready");
