import type { Rules } from "../index.js";

/** The key `synod` of Hardhat's configuration. */
export interface SynodConfig {
  /** By the name of a contract, what happens once it or its proxy is deployed. Other contracts stay closed. */
  contracts?: Record<string, "protect" | "open" | "open, created public" | "open, created closed" | Rules>;
}

/**
 * Logs the accounts of Hardhat's networks in at Synod, and protects or opens the contracts that the project deploys. It does nothing on other chains.
 *
 * With Hardhat 3, add it to `plugins`. With Hardhat 2, `require("@synod/contracts/hardhat")` is enough.
 */
declare const plugin: {
  id: string;
  npmPackage: string;
  hookHandlers: { network: () => Promise<{ default: () => Promise<Record<never, never>> }> };
};

export default plugin;
