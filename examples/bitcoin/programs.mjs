// The programs that both parts of the example use. ./run starts them in a directory that has bitcoind's data.
import { execFileSync } from "node:child_process";
import { resolve } from "node:path";

/**
 * @param {string[]} args
 * @returns {string} The standard output. An error has the rest.
 */
export function synod(...args) {
  return execFileSync("synod", args, { encoding: "utf8", stdio: "pipe" });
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
