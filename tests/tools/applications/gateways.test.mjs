// Both plugins and synod-login at gateways that need a credential of their own, and on chains that need no login.
import assert from "node:assert/strict";
import { generateKeyPairSync, sign } from "node:crypto";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:https";
import { test } from "node:test";
import { hardhat3 } from "./hardhat3.mjs";
import { confirmed, freePort, holder, mnemonic, protectedShare, run, scratch, start, startGateway, until } from "./network.mjs";

const token = await protectedShare();
await confirmed(token.transfer(holder.address, 9));

const hardhat2 = (args, env) => run("node_modules/.bin/hardhat", args, { env: { MNEMONIC: mnemonic, ...env } });
const READ = ["run", "--no-compile", "--network", "consortium"];

async function checkTools(url, authorization) {
  const env = { GATEWAY: url, TOKEN: token.target, HEADERS: JSON.stringify({ Authorization: authorization }) };
  assert.match(await hardhat2([...READ, "read.cjs"], env), /^balances 491,9; events 2\nSynod: logging 20 accounts in at .*\n$/);
  assert.match(await hardhat3([...READ, "read.js"], env), /^balances 491,9; events 2\n/);

  const foundry = { ETH_RPC_URL: url, ETH_RPC_HEADERS: authorization && `Authorization: ${authorization}`, KEY: holder.privateKey };
  const [ETH_RPC_URL] = (await run("node_modules/@synod/contracts/synod-login", ["--private-key-env", "KEY"], { env: foundry })).split("\n");
  const call = ["call", token.target, "balanceOf(address)(uint256)", holder.address];
  assert.equal(await run("cast", call, { env: { ...foundry, ETH_RPC_URL } }), "9\n");
}

/** Starts the part of an OpenID provider that a gateway asks. Returns its URL, and a function that makes a user's header. */
async function startIssuer(t) {
  const files = ["-keyout", `${scratch}/issuer.key`, "-out", `${scratch}/issuer.crt`];
  const subject = ["-subj", "/CN=issuer", "-addext", "subjectAltName=IP:127.0.0.1", "-addext", "basicConstraints=CA:FALSE"];
  await run("openssl", ["req", "-x509", "-newkey", "rsa:2048", "-nodes", ...files, ...subject]);
  const { publicKey, privateKey } = generateKeyPairSync("rsa", { modulusLength: 2048 });
  const server = createServer({ key: readFileSync(files[1]), cert: readFileSync(files[3]) }, ({ url }, response) => {
    const keys = [{ ...publicKey.export({ format: "jwk" }), kid: "1", alg: "RS256", use: "sig" }];
    response.end(JSON.stringify(url === "/keys" ? { keys } : { issuer, jwks_uri: `${issuer}/keys` }));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close());
  const issuer = `https://127.0.0.1:${server.address().port}`;
  const headerOf = (sub) => {
    const parts = [{ alg: "RS256", kid: "1" }, { iss: issuer, aud: "synod", sub, exp: Math.floor(Date.now() / 1000) + 3600 }];
    const signed = parts.map((part) => Buffer.from(JSON.stringify(part)).toString("base64url")).join(".");
    return `Bearer ${signed}.${sign("sha256", Buffer.from(signed), privateKey).toString("base64url")}`;
  };
  return { issuer, headerOf };
}

test("logins work behind a gateway's own token", async (t) => {
  await checkTools(await startGateway(t, ["--token-file", `${scratch}/token`]));
});

test("logins work beside a user's access token, if the rules allow them", async (t) => {
  const { issuer, headerOf } = await startIssuer(t);
  const rules = [
    '{ claims = {}, methods = ["eth_*"] }',
    '{ claims = { sub = "developer" }, methods = ["synod_nonce", "synod_login", "synod_revoke", "web3_sha3"] }',
  ];
  writeFileSync(`${scratch}/users.toml`, `issuer = "${issuer}"\naudience = "synod"\nrule = [${rules}]`);
  const url = await startGateway(t, ["--users", `${scratch}/users.toml`], { SSL_CERT_FILE: `${scratch}/issuer.crt` });
  await checkTools(url, headerOf("developer"));

  const env = { GATEWAY: url, TOKEN: token.target, HEADERS: JSON.stringify({ Authorization: headerOf("guest") }) };
  await assert.rejects(hardhat2([...READ, "read.cjs"], env), /hint: ask its operator to allow synod_nonce/);
  await assert.rejects(hardhat3([...READ, "read.js"], env), /hint: ask its operator to allow synod_nonce/);
});

test("the plugins sign no login for anvil", async (t) => {
  const port = await freePort();
  const output = start(t, "anvil", ["--port", port, "--mnemonic", mnemonic]);
  await until(() => output().includes("Listening"));
  const env = { GATEWAY: `http://127.0.0.1:${port}` };
  const deploy = (id) => ["ignition", "deploy", "ignition/modules/Issue.js", "--network", "consortium", "--deployment-id", id];
  assert.match(await hardhat2(deploy("second"), env), /successfully deployed/);
  assert.match(await hardhat3(deploy("third"), env), /successfully deployed/);
  assert.doesNotMatch(output(), /synod_login|web3_sha3/);
});
