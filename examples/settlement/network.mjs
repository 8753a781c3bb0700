// The organisations' side of the story: commands, gateways and votes. Each organisation has NAME.crt and NAME.key in this directory.
import { exec, spawn } from "node:child_process";
import { createInterface } from "node:readline";
import { promisify } from "node:util";

/**
 * Addresses and hashes by name. Commands get them as variables, and the story prints the names instead of the digits.
 * @type {Record<string, string>}
 */
export const variables = {};

/** @type {import("node:child_process").ChildProcess[]} */
const gateways = [];

/** @param {string} text */
export function say(text) {
  let named = text.trimEnd();
  for (const [name, value] of Object.entries(variables)) {
    named = named.replace(new RegExp(value, "gi"), () => `$${name}`);
  }
  if (named !== "") console.log(named);
}

/**
 * Runs a line of shell, and throws if it fails. Without --identity, synod acts as the issuer.
 * @param {string} line
 * @returns {Promise<{stdout: string, stderr: string}>}
 */
export function run(line) {
  return promisify(exec)(line, { env: { ...process.env, ...variables } });
}

/**
 * Like `run`, but prints the line, its warnings and its output.
 * @param {string} line
 * @param {RegExp} excerpt The part of the output to print.
 * @returns {Promise<string>} That part.
 */
export async function show(line, excerpt = /.*/s) {
  console.log(`$ ${line}`);
  const { stdout, stderr } = await run(line);
  const found = stdout.match(excerpt);
  if (!found) throw new Error(`the output does not match ${excerpt}: ${stdout}`);
  say(stderr + found[0]);
  return found[0];
}

/**
 * @param {string} organisation
 * @returns {Promise<string>} The ID of its actor.
 */
export async function actorId(organisation) {
  const { stdout } = await run(`synod identity show ${organisation}`);
  return stdout.split(" ")[0];
}

/**
 * @param {string} organisation
 * @returns {Promise<string>} The URL of its new gateway.
 */
export async function startGateway(organisation) {
  const options = ["--identity", organisation, "--rpc-port", "0", "--api", "receipts", "--manage", "--json"];
  const gateway = spawn("synod", ["gateway", ...options], { stdio: ["ignore", "pipe", "pipe"] });
  gateways.push(gateway);
  let messages = "";
  gateway.stderr.on("data", (chunk) => {
    messages += chunk;
  });
  let printed = "";
  for await (const line of createInterface({ input: gateway.stdout })) {
    printed += line;
    if (line.endsWith("}")) return JSON.parse(printed).url;
  }
  throw new Error(`the gateway of the ${organisation} did not start: ${messages}`);
}

export function stopGateways() {
  for (const gateway of gateways) gateway.kill();
}

/** @param {string} file A proposal, which three of the four members accept. */
export async function decide(file) {
  const { proposal } = JSON.parse((await run(`synod proposal submit ${file} --json`)).stdout);
  await run(`synod ballot submit ${proposal} accept --identity issuer`);
  await run(`synod ballot submit ${proposal} accept --identity seller`);
  await show(`synod ballot submit ${proposal} accept --identity buyer`);
}
