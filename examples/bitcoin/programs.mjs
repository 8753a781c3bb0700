// The programs that both parts of the example use. ./run starts them in a directory that has bitcoind's data.
import { execFileSync } from "node:child_process";
import { resolve } from "node:path";
import { fileURLToPath } from "node:url";

/**
 * @param {string[]} args
 * @returns {string} The standard output. An error has the rest.
 */
export function synod(...args) {
  return execFileSync("synod", args, { encoding: "utf8", stdio: "pipe" });
}

/**
 * Shows and runs a block of commands from docs/src/develop/bitcoin.md.
 * @param {string} text Only that block contains it.
 * @param {Record<string, string>} values What to write in place of the guide's placeholders.
 * @returns {string} The standard output.
 */
export function followGuide(text, values = {}) {
  const blocks = fileURLToPath(new URL("../../tests/guides/blocks.py", import.meta.url));
  let commands = execFileSync(blocks, ["print", "develop/bitcoin", text], { encoding: "utf8" });
  for (const [placeholder, value] of Object.entries(values)) commands = commands.replaceAll(placeholder, value);
  process.stdout.write(commands.replace(/^\b/gm, "$ "));
  // Without this option, the commands would reach the user's own Bitcoin Core.
  commands = commands.replaceAll("bitcoin-cli", 'bitcoin-cli -datadir="$PWD/bitcoind"');
  return execFileSync("bash", ["-euo", "pipefail", "-c", commands], { encoding: "utf8", stdio: "pipe" });
}

/**
 * Calls bitcoind.
 * @param {unknown[]} args
 * @returns {ReturnType<typeof JSON.parse>} A text, or JSON.
 */
export function core(...args) {
  const words = args.map((arg) => (typeof arg === "string" ? arg : JSON.stringify(arg)));
  const output = execFileSync("bitcoin-cli", [`-datadir=${resolve("bitcoind")}`, ...words], { encoding: "utf8", stdio: "pipe" });
  return /^[[{]/.test(output) ? JSON.parse(output) : output.trim();
}

/**
 * Mines the transactions of the mempool.
 * @param {number} count
 */
export function mine(count) {
  core("generatetodescriptor", count, "raw(51)");
}

/**
 * @param {string} descriptor With or without a checksum.
 * @param {number} number
 * @returns {string} The address with this number, as bitcoind derives it.
 */
export function derive(descriptor, number) {
  return core("deriveaddresses", core("getdescriptorinfo", descriptor).descriptor, [number, number])[0];
}

/**
 * @param {string} address
 * @returns {number} The satoshis in its unspent outputs.
 */
export function unspent(address) {
  return Math.round(core("scantxoutset", "start", [`addr(${address})`]).total_amount * 1e8);
}
