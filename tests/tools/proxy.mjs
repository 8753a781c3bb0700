// A proxy that ends TLS in front of a sandbox's nodes, and logs everything that it sees. Prints its port.
//
//     node proxy.mjs DIR ADDRESS...
//
// /N/… goes to the Nth address. /last repeats the last POST. With the file DIR/attack, it changes responses: "flip" or "cut".
import { appendFileSync, existsSync, readFileSync } from "node:fs";
import { createServer, request } from "node:https";
import { buffer } from "node:stream/consumers";

const [dir, ...nodes] = process.argv.slice(2);
const tls = { cert: readFileSync(`${dir}/proxy.crt`), key: readFileSync(`${dir}/proxy.key`) };
const ca = readFileSync(`${dir}/service.crt`);
// It also stays in memory.
const seen = [];
const log = (bytes) => (seen.push(bytes), appendFileSync(`${dir}/proxy.log`, bytes));
let last;

createServer(tls, async (incoming, response) => {
  const body = await buffer(incoming).catch(() => Buffer.alloc(0));
  log(`${incoming.method} ${incoming.url} ${JSON.stringify(incoming.headers)}\n`);
  log(body);
  const [, node, path] = incoming.url.match(/^\/(\d+)(.*)/) ?? [];
  const message = node ? { url: `https://${nodes[node - 1]}${path}`, method: incoming.method, body } : last;
  if (message.method === "POST") last = message;
  const attack = message.method === "POST" && existsSync(`${dir}/attack`) && readFileSync(`${dir}/attack`, "utf8").trim();
  const forwarded = request(message.url, { method: message.method, ca }, (answer) => {
    response.writeHead(answer.statusCode);
    answer.on("data", (bytes) => {
      log(bytes);
      if (attack === "flip") bytes[bytes.length - 1] ^= 1;
      // The first frame contains the node's next key.
      response.write(attack === "cut" ? bytes.subarray(0, 4 + bytes.readUInt32LE(0)) : bytes);
    });
    answer.on("close", () => response.end()).on("error", () => {});
  });
  forwarded.on("error", () => response.destroy()).end(message.body);
}).listen(0, "127.0.0.1", function () {
  console.log(this.address().port);
});
process.stdin.on("end", () => process.exit()).resume();
