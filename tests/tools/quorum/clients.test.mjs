// Runs the tests of web3js-quorum and the examples of quorum-dev-quickstart, unmodified, against three gateways.
//
// Needs a sandbox with three participants, and the folder of `synod_tools::quorum` as the working directory.
import assert from "node:assert/strict";
import { execFile, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { cpSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer, request } from "node:http";
import { createRequire } from "node:module";
import { resolve } from "node:path";
import { test } from "node:test";
import { promisify } from "node:util";

// Jest ignores tests in node_modules.
const project = mkdtempSync(resolve("project."));
process.on("exit", () => rmSync(project, { recursive: true }));
cpSync("node_modules/web3js-quorum", `${project}/client`, { recursive: true });
for (const part of ["common", "besu"]) {
  cpSync(`node_modules/quorum-dev-quickstart/files/${part}/smart_contracts`, `${project}/quickstart`, { recursive: true });
}

const synod = (...args) => execFileSync("synod", args, { encoding: "utf8", stdio: "pipe" });
const identity = (role, number) => `${process.env.SYNOD_DIR}/${role}s/${role}-${number}`;

function assignParties(keys) {
  const id = (number) => JSON.parse(synod("identity", "show", "--json", identity("participant", number))).certificates[0].id;
  const settings = JSON.parse(synod("constitution", "show", "--adapter", "evm"));
  settings.parties = Object.fromEntries(keys.map((key, index) => [key, id((index % 3) + 1)]));
  writeFileSync(`${project}/evm.json`, JSON.stringify(settings));
  writeFileSync(`${project}/proposal.toml`, 'action = [{ action = "set_adapter", name = "evm", settings_file = "evm.json" }]');
  synod("proposal", "submit", `${project}/proposal.toml`, "--identity", identity("member", 1));
  for (const member of [1, 2]) synod("ballot", "submit", "1", "accept", "--identity", identity("member", member));
}

async function startGateway(number) {
  const args = ["gateway", "--json", "--rpc-port", "0", "--tessera-port", "0", "--identity", identity("participant", number)];
  const gateway = spawn("synod", args, { stdio: ["ignore", "pipe", "inherit"] });
  process.on("exit", () => gateway.kill());
  gateway.unref();
  let output = "";
  for await (const chunk of gateway.stdout) {
    output += chunk;
    if (output.endsWith("}\n")) return JSON.parse(output);
  }
  throw new Error(`the gateway of participant ${number} did not start`);
}

const require = createRequire(import.meta.url);
const { enclave, network } = require(`${project}/client/integration-tests/support/keys.js`);
const { fromPublicKey, toPublicKey } = require(`${project}/client/integration-tests/quorum-privacy/helpers/httpConfig.js`);
assignParties([...Object.values(enclave).map(({ publicKey }) => publicKey), fromPublicKey, toPublicKey]);
const gateways = await Promise.all([1, 2, 3].map(startGateway));
const port = (url) => Number(new URL(url).port);
const proxies = await Promise.all(gateways.map(({ url }) => startProxy(url)));
const ports = { 22000: proxies[0], 9081: await startProxy(gateways[0].tessera_url) };
Object.values(network).forEach(({ url }, index) => (ports[port(url)] = proxies[index]));

/**
 * The projects' tests have fixed URLs without a token. Returns the port of a proxy that adds it.
 * @param {string} url
 * @returns {Promise<number>}
 */
async function startProxy(url) {
  const proxy = createServer((incoming, outgoing) => {
    const options = { method: incoming.method, headers: incoming.headers };
    const forwarded = request(url + incoming.url, options, (response) => {
      response.pipe(outgoing.writeHead(response.statusCode, response.headers));
    });
    incoming.pipe(forwarded);
  });
  await once(proxy.listen(0, "127.0.0.1").unref(), "listening");
  return proxy.address().port;
}

function node(directory, ...args) {
  const env = { ...process.env, REDIRECTED_PORTS: JSON.stringify(ports) };
  const options = { cwd: `${project}/${directory}`, env, timeout: 300_000 };
  return promisify(execFile)("node", ["--require", resolve("redirect.cjs"), ...args], options);
}

async function jest(files) {
  const jest = [resolve("node_modules/jest/bin/jest.js"), "--runInBand", "--silent", "--coverage=false", "--json"];
  const { numPassedTests, numTotalTests } = JSON.parse((await node("client", ...jest, files)).stdout);
  return [numPassedTests, numTotalTests];
}

test("web3js-quorum passes its tests for Besu", async () => {
  assert.deepEqual(await jest("integration-tests/[^/]*$"), [22, 22]);
});

test("web3js-quorum passes its tests for GoQuorum", async () => {
  assert.deepEqual(await jest("integration-tests/quorum-privacy/"), [8, 8]);
});

// The scripts print errors and exit with 0, so their output is checked.
test("the quickstart shows a value to the members of its group only", async () => {
  const run = async (script) => (await node("quickstart", `scripts/privacy/${script}.js`)).stdout;
  const [byParties, byGroup] = await Promise.all(["private_tx", "private_tx_privacy_group"].map(run));
  const values = (output) => [...output.matchAll(/^(Member\d) (?:value .* is: 0x0*(\w*)|(cannot))/gm)].map((line) => line.slice(1).join(" ").trim());
  assert.deepEqual(values(byParties), ["Member1 2f", "Member1 7b", "Member2", "Member3 7b"]);
  assert.deepEqual(values(byGroup), ["Member1 2f", "Member1 7b", "Member2  cannot", "Member3 7b"]);
});

test("members of a group follow its events, and others see none", { timeout: 60_000 }, async (context) => {
  const [Web3, Web3Quorum] = [require("web3"), require(`${project}/client/src`)];
  const [member, other] = [0, 2].map((index) => new Web3Quorum(new Web3(gateways[index].url)));
  const socket = new Web3.providers.WebsocketProvider(gateways[0].url.replace("http", "ws"));
  context.after(() => socket.disconnect());
  const privateFrom = enclave.node1.publicKey;
  const privacyGroupId = await member.priv.createPrivacyGroup({ addresses: [privateFrom, enclave.node2.publicKey] });
  const [own, foreign] = await Promise.all([member, other].map(({ priv }) => priv.newFilter(privacyGroupId, { fromBlock: "earliest" })));
  const subscription = await new Web3Quorum(new Web3(socket)).priv.subscribeWithPooling(privacyGroupId, {}, assert.ifError);
  const heard = new Promise((resolve) => subscription.on("data", resolve));

  // The constructor emits an event with the byte 0.
  await member.priv.generateAndSendRawTransaction({ data: "0x60016000a0", privateFrom, privacyGroupId, privateKey: "11".repeat(32) });
  const notification = await heard;
  assert.deepEqual([notification.privacyGroupId, notification.result.data], [privacyGroupId, "0x00"]);
  await subscription.unsubscribe(assert.ifError);
  const count = async ({ priv }, method, filter) => (await priv[method](privacyGroupId, filter)).length;
  assert.deepEqual([await count(member, "getFilterChanges", own), await count(member, "getFilterChanges", own)], [1, 0]);
  assert.deepEqual([await count(member, "getFilterLogs", own), await count(other, "getFilterChanges", foreign)], [1, 0]);
  assert.equal(await member.priv.uninstallFilter(privacyGroupId, own), true);
  await assert.rejects(member.priv.getFilterChanges(privacyGroupId, own), /filter not found/);
});
