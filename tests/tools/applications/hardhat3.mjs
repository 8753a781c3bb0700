// Runs Hardhat 3 in the folder hardhat3.
import { mnemonic, run, scratch } from "./network.mjs";

export function hardhat3(args, env, input) {
  // The keystore lies in the folder for configurations.
  const all = { MNEMONIC: mnemonic, XDG_CONFIG_HOME: `${scratch}/config`, ...env };
  return run(process.execPath, ["node_modules/.bin/hardhat", ...args], { cwd: "hardhat3", env: all, input });
}
