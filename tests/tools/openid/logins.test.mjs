// Users log in at an OpenID provider, and use a gateway with TLS.
//
// Needs a sandbox, and the folder of `synod_tools::openid` as the working directory.
import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { createHmac, generateKeyPairSync } from "node:crypto";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { createServer, request } from "node:https";
import { json } from "node:stream/consumers";
import { test } from "node:test";
import { setTimeout } from "node:timers/promises";
import Provider from "oidc-provider";
import WebSocket from "ws";

const path = (name) => `${process.env.SYNOD_DIR}/${name}`;
const AUDIENCE = "urn:synod:gateway";

// Signed by the first account of Hardhat for chain 1. So nodes refuse it too, but in other words than the gateway.
const SENDER = "0xf39Fd6e51aad88F6F4ce6aB8827279cffFb92266";
const SIGNED =
  "0x02f8620180808082520894f39fd6e51aad88f6f4ce6ab8827279cfffb922668080c001a0eb3dfd90adc7e520fbdd74a3612b8a14d568512b08cf6cc21ec63d6047601ad4a05e58126b81a18919e1617d1240f8c8648379ea5371599efcb1f38d60c7ef85a3";

const USERS = {
  trader: { groups: ["traders"], accounts: [SENDER] },
  colleague: { groups: ["traders"], accounts: [] },
  reader: { groups: ["readers"] },
  guest: { groups: ["guests"] },
  late: { groups: ["traders"], exp: Math.floor(Date.now() / 1000) - 60 },
  early: { groups: ["traders"], nbf: Math.floor(Date.now() / 1000) + 600 },
  endless: { groups: ["traders"], exp: undefined },
  bound: { groups: ["traders"], cnf: { jkt: "a" } },
  foreign: { groups: ["traders"], iss: "https://other.example" },
};

function newCertificate(name) {
  const files = ["-keyout", path(`${name}.key`), "-out", path(`${name}.crt`)];
  const subject = ["-subj", "/CN=test", "-addext", "subjectAltName=IP:127.0.0.1", "-addext", "basicConstraints=CA:FALSE"];
  execFileSync("openssl", ["req", "-x509", "-newkey", "rsa:2048", "-nodes", ...files, ...subject], { stdio: "pipe" });
  return { cert: readFileSync(path(`${name}.crt`)), key: readFileSync(path(`${name}.key`)) };
}

async function post(url, ca, headers, body) {
  const [response] = await once(request(url, { method: "POST", ca, headers, agent: false }).end(body), "response");
  return { status: response.statusCode, ...(await json(response)) };
}

const providerTls = newCertificate("provider");
let handler, providerKey;
const server = createServer(providerTls, (...exchange) => handler(...exchange)).listen(0, "127.0.0.1").unref();
await once(server, "listening");
const issuer = `https://127.0.0.1:${server.address().port}`;

// Starts the provider again with a new key.
function newProviderKey() {
  const { publicKey, privateKey } = generateKeyPairSync("rsa", { modulusLength: 2048 });
  providerKey = publicKey;
  const client = { client_secret: "secret", grant_types: ["client_credentials"], redirect_uris: [], response_types: [] };
  const getResourceServerInfo = (_, audience) => ({ audience, scope: "", accessTokenFormat: "jwt" });
  handler = new Provider(issuer, {
    jwks: { keys: [privateKey.export({ format: "jwk" })] },
    clients: Object.keys(USERS).map((client_id) => ({ client_id, ...client })),
    features: { clientCredentials: { enabled: true }, resourceIndicators: { getResourceServerInfo }, devInteractions: { enabled: false } },
    formats: { customizers: { jwt: (_, token, jwt) => Object.assign(jwt.payload, USERS[token.clientId]) } },
    ttl: { ClientCredentials: 600 },
  }).callback();
}

async function logIn(user, resource = AUDIENCE) {
  const headers = { authorization: `Basic ${btoa(`${user}:secret`)}`, "content-type": "application/x-www-form-urlencoded" };
  const granted = await post(`${issuer}/token`, providerTls.cert, headers, `grant_type=client_credentials&resource=${resource}`);
  assert.equal(granted.status, 200, JSON.stringify(granted));
  return granted.access_token;
}

function writeRules(readers) {
  const rules = `{ claims = { groups = "traders" }, methods = ["eth_*"], accounts_claim = "accounts" },
    { claims = { groups = "${readers}" }, methods = ["eth_chainId"] }`;
  writeFileSync(path("users.toml"), `issuer = "${issuer}"\naudience = "${AUDIENCE}"\nrule = [${rules}]`);
}

newProviderKey();
writeRules("readers");
let ca = newCertificate("gateway").cert;
const options = ["--rpc-port", "0", "--tessera-port", "0", "--users", path("users.toml"), "--tls", path("gateway")];
options.push("--access-log", path("access.log"));
const env = { ...process.env, SSL_CERT_FILE: path("provider.crt") };
const gateway = spawn("synod", ["gateway", "--json", ...options], { env, stdio: ["ignore", "pipe", "inherit"] });
process.on("exit", () => gateway.kill());
const { url, tessera_url } = JSON.parse(await once(gateway.stdout, "data"));
gateway.stdout.destroy();
gateway.unref();

const bearer = (token) => (token ? { authorization: `Bearer ${token}` } : {});
const body = (method) => JSON.stringify({ jsonrpc: "2.0", id: 1, method, params: [SIGNED] });

async function call(token, method = "eth_chainId") {
  const { status, result, error } = await post(url, ca, bearer(token), body(method));
  return `${status} ${result ?? error.message}`;
}

async function eventually(pattern, attempt) {
  let outcome;
  for (let attempts = 0; attempts < 150 && !pattern.test((outcome = await attempt().catch(String))); attempts++) await setTimeout(200);
  assert.match(outcome, pattern);
}

test("only valid tokens of a listed group are accepted", async () => {
  const [header, claims, signature] = (await logIn("guest")).split(".");
  const encode = (value) => Buffer.from(JSON.stringify(value)).toString("base64url");
  const changed = (part, change) => encode({ ...JSON.parse(Buffer.from(part, "base64url")), ...change });
  const promoted = changed(claims, { groups: ["traders"] });
  const symmetric = `${changed(header, { alg: "HS256" })}.${promoted}`;
  for (const [token, expected] of [
    [await logIn("trader"), /^200 0x/],
    [undefined, /^401 log in/],
    [await logIn("late"), /^401 .* has expired/],
    [await logIn("trader", "urn:other"), /^401 .* another audience/],
    [await logIn("foreign"), /^401 .* another issuer/],
    [await logIn("early"), /^401 .* not valid yet/],
    [await logIn("endless"), /^401 .* lacks one of the claims/],
    [await logIn("bound"), /^401 .* bound to a key/],
    [await logIn("guest"), /^403 no rule/],
    [`${header}.${promoted}.${signature}`, /^401 .* signature is invalid/],
    [`${changed(header, { alg: "none" })}.${promoted}.`, /^401 /],
    [`${symmetric}.${createHmac("sha256", providerKey.export({ type: "spki", format: "pem" })).update(symmetric).digest("base64url")}`, /^401 /],
  ]) {
    assert.match(await call(token), expected);
  }
  assert.match((await post(`${url}/${await logIn("trader")}`, ca, {}, body("eth_chainId"))).result, /^0x/);
});

test("probes need no login", async () => {
  const [response] = await once(request(`${url}/readiness`, { ca, agent: false }).end(), "response");
  assert.deepEqual([response.statusCode, await json(response)], [200, { status: "UP" }]);
});

test("claims decide the methods and the accounts", async () => {
  assert.match(await call(await logIn("reader")), /^200 0x/);
  assert.match(await call(await logIn("reader"), "eth_blockNumber"), /^403 this user may not call eth_blockNumber/);
  assert.match(await call(await logIn("colleague"), "eth_sendRawTransaction"), /^403 this user may not send/);
  assert.match(await call(await logIn("trader"), "eth_sendRawTransaction"), /^200 .*chain/);
  const payload = JSON.stringify({ payload: "", from: btoa("a".repeat(32)) });
  const store = async (token) => (await post(`${tessera_url}/storeraw`, ca, bearer(token), payload)).status;
  assert.deepEqual([await store(), await store(await logIn("reader")), await store(await logIn("trader"))], [401, 403, 200]);
});

async function open(token) {
  const socket = new WebSocket(url.replace("http", "ws"), { ca, headers: bearer(token) });
  await once(socket, "open");
  const ask = async (message) => {
    socket.send(message);
    const { result, error } = JSON.parse((await once(socket, "message"))[0]);
    return result ?? error.message;
  };
  return { socket, ask };
}

const SUBSCRIBE = JSON.stringify({ id: 1, method: "eth_subscribe", params: ["newHeads"] });

test("the rules apply to each message on a WebSocket", async () => {
  await assert.rejects(open(), /401/);
  const { socket, ask } = await open(await logIn("reader"));
  assert.match(await ask(body("eth_chainId")), /^0x/);
  assert.match(await ask(body("eth_blockNumber")), /may not call eth_blockNumber/);
  assert.match(await ask(SUBSCRIBE), /may not call eth_subscribe/);
  socket.close();
});

test("one user cannot take the filters of others", async () => {
  const install = async (user, count) => {
    const batch = JSON.stringify(Array(count).fill({ id: 1, method: "eth_newBlockFilter" }));
    return (await post(url, ca, bearer(await logIn(user)), batch))[count - 1];
  };
  assert.match((await install("colleague", 700)).error.message, /too many filters/);
  assert.match((await install("trader", 1)).result, /^0x/);
});

test("rules, keys and certificates change without a restart", async () => {
  const old = await logIn("trader");
  const { socket, ask } = await open(old);
  assert.match(await ask(SUBSCRIBE), /^0x/);
  writeRules("guests");
  newProviderKey();
  ca = newCertificate("gateway").cert;
  await eventually(/^200 0x/, async () => call(await logIn("guest")));
  assert.match(await call(await logIn("reader")), /^403 no rule/);
  assert.match(await call(old), /^401 the key of the access token is unknown/);
  // The next block must not reach a subscriber whose token has ended.
  const closed = once(socket, "close");
  execFileSync("synod", ["bench", "erc20", "--transactions", "1"], { stdio: "pipe" });
  assert.match(String((await closed)[1]), /the login has ended/);
});

test("the access log names the users and their refusals, but no token or transaction", () => {
  const text = readFileSync(path("access.log"), "utf8");
  // Each JWT begins with these letters.
  assert.ok(!text.includes("eyJ") && !text.includes(SIGNED.slice(2, 40)) && !text.includes(SENDER.slice(2)));
  const lines = text.trim().split("\n").map((line) => JSON.parse(line));
  const seen = new Set(lines.map(({ front, user, methods, reason }) => JSON.stringify([front, user, methods, reason])));
  for (const expected of [
    ["ethereum", "trader", { eth_sendRawTransaction: 1 }, null],
    ["ethereum", "colleague", { eth_sendRawTransaction: 1 }, "rules"],
    ["ethereum", "colleague", { eth_newBlockFilter: 700 }, null],
    ["ethereum", "guest", {}, "rules"],
    ["ethereum", null, {}, "login"],
    ["tessera", "reader", { eth_sendRawPrivateTransaction: 1 }, "rules"],
    ["websocket", null, {}, "login"],
    ["websocket", "reader", { eth_subscribe: 1 }, "rules"],
  ]) {
    assert.ok(seen.has(JSON.stringify(expected)), JSON.stringify(expected));
  }
});
