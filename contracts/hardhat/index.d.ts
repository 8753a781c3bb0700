/**
 * Logs the accounts of Hardhat's networks in at Synod. It does nothing on other chains.
 *
 * With Hardhat 3, add it to `plugins`. With Hardhat 2, `require("@synod/contracts/hardhat")` is enough.
 */
declare const plugin: {
  id: string;
  npmPackage: string;
  hookHandlers: { network: () => Promise<{ default: () => Promise<Record<never, never>> }> };
};

export default plugin;
