// What the tests share: the confidential sandbox that `run` has started, its accounts, and the compiled contracts.
import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, readFileSync } from "node:fs";
import { createServer } from "node:net";
import { setTimeout } from "node:timers/promises";
import { promisify } from "node:util";
import { login, protect } from "@synod/contracts";
import { Contract, ContractFactory, HDNodeWallet, JsonRpcProvider, Wallet } from "ethers";

/** Only failing tests wait this long. */
const WAIT_MS_MAX = 180_000;

export const gateway = process.env.SYNOD_RPC_URL;
export const mnemonic = Wallet.createRandom().mnemonic.phrase;

/** The sandbox removes this folder at its end. */
export const scratch = `${process.env.SYNOD_DIR}/scratch`;
mkdirSync(scratch, { recursive: true });

export const connect = (url) => new JsonRpcProvider(url, 1337, { cacheTimeout: -1, pollingInterval: 100, staticNetwork: true });

/** The first accounts of the mnemonic. They send without a login. */
export const [registrar, holder, payee] = [0, 1, 2].map((index) => {
  return HDNodeWallet.fromPhrase(mnemonic, "", `m/44'/60'/0'/0/${index}`).connect(connect(gateway));
});

export const readJson = (path) => JSON.parse(readFileSync(path, "utf8"));
export const share = readJson("artifacts/contracts/Share.sol/Share.json");

export const confirmed = async (transaction) => (await transaction).wait();

export async function deploy({ abi, bytecode }, ...args) {
  return (await new ContractFactory(abi, bytecode, registrar).deploy(...args)).waitForDeployment();
}

/** A token of which the registrar holds 500 units, and reads all. Its organisation is no reader, so that one gateway suffices to test refusals. */
export async function protectedShare() {
  const token = await deploy(share, registrar.address);
  await protect(gateway, token.target, { readers: [registrar.address] });
  return token;
}

/** The token at this address as the registrar reads it, after checking that it is closed to a reader without a login. */
export async function inspect(address) {
  await assert.rejects(new Contract(address, share.abi, connect(gateway)).balanceOf(registrar.address), /access rules/);
  return new Contract(address, share.abi, connect((await login(gateway, registrar)).url));
}

/** Runs a program, and returns all its output. */
export async function run(program, args, { env, cwd, input } = {}) {
  const running = promisify(execFile)(program, args, { cwd, env: { ...process.env, ...env } });
  running.child.stdin.end(input);
  const { stdout, stderr } = await running.catch((error) => assert.fail(`${error.message}\n${error.stdout}`));
  return stdout + stderr;
}

/** Starts a program that ends with the test. Returns a function for its output so far, which fails if the program has. */
export function start(t, program, args, { env, cwd } = {}) {
  const child = spawn(program, args, { cwd, env: { ...process.env, ...env }, stdio: ["ignore", "pipe", "pipe"] });
  t.after(() => child.kill("SIGKILL"));
  let output = "";
  for (const stream of [child.stdout, child.stderr]) stream.on("data", (chunk) => (output += chunk));
  return () => {
    assert.ok(!child.exitCode, `${program} has failed:\n${output}`);
    return output;
  };
}

/** Starts another gateway, and returns its URL. */
export async function startGateway(t, args, env) {
  const output = start(t, "synod", ["gateway", "--json", "--rpc-port", "0", ...args], { env });
  return (await until(() => /"url": ?"([^"]+)"/.exec(output())))[1];
}

/** Waits until `condition` returns something, and returns that. */
export async function until(condition) {
  const deadline = Date.now() + WAIT_MS_MAX;
  for (;;) {
    const found = await condition();
    if (found) return found;
    assert.ok(Date.now() < deadline, `timed out waiting for ${condition}`);
    await setTimeout(100);
  }
}

/** For tools that do not tell which port they have got. */
export async function freePort() {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address();
  await once(server.close(), "close");
  return String(port);
}
