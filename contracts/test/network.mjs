// Starts a gateway for each of three participants of the confidential sandbox in SYNOD_DIR.
import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { setTimeout } from "node:timers/promises";
import { login, open, request } from "@synod/contracts";
import { Contract, ContractFactory, JsonRpcProvider, Wallet } from "ethers";

/** Only failing tests wait this long. */
const WAIT_MS_MAX = 60_000;

// The test files of a project share the compiled contracts.
if (!existsSync("artifacts.json")) await import("./compile.mjs");
export const artifacts = JSON.parse(readFileSync("artifacts.json", "utf8"));

/** The URLs of the gateways. */
export const gateways = await Promise.all([1, 2, 3].map((number) => startGateway(identity(number))));

/** A new account at each gateway, logged in. */
export function newUsers() {
  return Promise.all(gateways.map(async (gateway) => {
    const key = Wallet.createRandom().privateKey;
    const { address, url } = await login(gateway, new Wallet(key));
    return { address, key, gateway, url, wallet: new Wallet(key, provider(url)) };
  }));
}

export function provider(url) {
  return new JsonRpcProvider(url, undefined, { cacheTimeout: -1, pollingInterval: 100, batchMaxCount: 1, staticNetwork: true });
}

export async function deploy(name, user, ...args) {
  const { abi, bytecode } = artifacts[name];
  const contract = await new ContractFactory(abi, bytecode, user.wallet).deploy(...args);
  await confirmed(contract.deploymentTransaction());
  return new Contract(contract.target, abi, user.wallet);
}

/** Deploys a contract whose own code decides who reads. */
export async function deployOpen(name, user, ...args) {
  const contract = await deploy(name, user, ...args);
  await openToAll(contract.target, user);
  return contract;
}

/** Opens a contract of `user`, and waits until all gateways know that. */
export async function openToAll(address, user) {
  await open(user.gateway, address);
  await confirmed(user.wallet.sendTransaction({ to: user.address }));
}

/** Waits until all gateways have the block of `transaction`, and returns the receipt. */
export async function confirmed(transaction) {
  const receipt = await (await transaction).wait();
  await reach(receipt.blockNumber);
  return receipt;
}

/** Waits until all gateways have this block. Otherwise, data could seem hidden only because a node lags. */
export async function reach(blockNumber) {
  for (const gateway of gateways) {
    await until(async () => BigInt(await request(gateway, "eth_blockNumber")) >= BigInt(blockNumber));
  }
}

export async function until(condition) {
  const deadline = Date.now() + WAIT_MS_MAX;
  while (!(await condition())) {
    assert.ok(Date.now() < deadline, `timed out waiting for ${condition}`);
    await setTimeout(50);
  }
}

/** Asserts that a call through ethers reverts with this custom error. */
export function reverts(call, name) {
  return assert.rejects(call, (error) => error.revert?.name === name);
}

export function identity(number) {
  return `${process.env.SYNOD_DIR}/participants/participant-${number}`;
}

export function member(number) {
  return `${process.env.SYNOD_DIR}/members/member-${number}`;
}

/** Runs a command with `--json`, and returns its output. */
export function synod(...args) {
  return JSON.parse(execFileSync("synod", [...args, "--json"], { stdio: "pipe" }));
}

/** The ID of the actor with the identity at `path`. */
export function actorId(path) {
  return synod("identity", "show", `${path}.crt`).certificates[0].id;
}

/** Starts a gateway for the identity at `path`, and returns its URL. */
export async function startGateway(path) {
  const args = ["gateway", "--json", "--manage", "--rpc-port", "0", "--identity", path];
  const gateway = spawn("synod", args, { stdio: ["ignore", "pipe", "inherit"] });
  process.on("exit", () => gateway.kill());
  gateway.unref();
  let output = "";
  for await (const chunk of gateway.stdout) {
    output += chunk;
    if (output.endsWith("}\n")) return JSON.parse(output).url;
  }
  throw new Error(`the gateway of ${path} did not start`);
}
