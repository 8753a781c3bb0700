// Starts a gateway for each organisation, deploys the contract and serves the web page. ./run starts it in a sandbox.
// The server delivers only static files and settings. The page gets all shipments from the gateways.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { extname, resolve } from "node:path";
import { deploy } from "./deploy.mjs";

const ORGANISATIONS = { supplier: "Alder Optics", carrier: "Northline Freight", customs: "Port Customs", competitor: "Birch Instruments" };
const MEDIA_TYPES = { "": "text/html", ".css": "text/css", ".js": "text/javascript", ".json": "application/json" };

const { NODE_PATH, SUPPLY_CHAIN_DIR, SYNOD_DIR } = process.env;
const form = process.argv[2];
const read = (path) => readFileSync(resolve(SUPPLY_CHAIN_DIR, path));

for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, () => process.exit());

const files = new Map([
  ["/", read("web/index.html")],
  ...["style.css", "app.js", "ledger.js"].map((name) => [`/${name}`, read(`web/${name}`)]),
  ["/synod.js", read("../../contracts/index.js")],
  ["/ethers.js", read(resolve(NODE_PATH, "ethers/dist/ethers.min.js"))],
]);
const server = createServer(({ url }, response) => {
  const [path] = url.split("?");
  if (!files.has(path)) return response.writeHead(404).end();
  response.writeHead(200, { "content-type": `${MEDIA_TYPES[extname(path)]}; charset=utf-8` }).end(files.get(path));
});
await once(server.listen(0, "127.0.0.1"), "listening");
const origin = `http://127.0.0.1:${server.address().port}`;

// The page gets the sandbox's public test keys, so that one visitor can play all roles.
const accounts = JSON.parse(read(resolve(SYNOD_DIR, "accounts.json")));
const parties = {};
for (const [index, [role, name]] of Object.entries(ORGANISATIONS).entries()) {
  const { address, private_key: key } = accounts[index];
  const identity = `${SYNOD_DIR}/participants/participant-${index + 1}`;
  parties[role] = { name, address, key, identity, gateway: await startGateway(identity) };
}
files.set("/settings.json", JSON.stringify({ form, parties, contract: await deploy(form, parties) }));

console.log(`open ${origin}`);
console.error(`the contract ${form === "plain" ? "does not check" : "checks"} who reads; stop with Ctrl-C`);

async function startGateway(identity) {
  const args = ["gateway", "--json", "--rpc-port", "0", "--identity", identity, "--allow-origin", origin];
  // The shell stops the gateway when its input closes. That happens when this process ends, even if it is killed.
  const script = 'trap "" INT; synod "$@" & exec >&-; read -r line; kill $! 2>/dev/null; wait';
  const shell = spawn("sh", ["-c", script, "sh", ...args], { stdio: ["pipe", "pipe", "inherit"] });
  let output = "";
  for await (const chunk of shell.stdout) {
    output += chunk;
    if (output.endsWith("}\n")) return JSON.parse(output).url;
  }
  throw new Error(`the gateway of ${identity} did not start`);
}
