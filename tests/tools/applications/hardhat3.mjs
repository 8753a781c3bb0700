// Runs Hardhat 3 in the folder node22.
import { resolve } from "node:path";
import { mnemonic, run, scratch } from "./network.mjs";

export const NODE_22 = resolve("conda/bin/node");

export function hardhat3(args, env, input) {
  // The keystore lies in the folder for configurations.
  const all = { MNEMONIC: mnemonic, XDG_CONFIG_HOME: `${scratch}/config`, ...env };
  return run(NODE_22, ["node_modules/.bin/hardhat", ...args], { cwd: "node22", env: all, input });
}
