// The plugin for Hardhat 3, which loads the hooks when a task first uses a network.
export default {
  id: "synod",
  npmPackage: "@synod/contracts",
  hookHandlers: { network: () => import("./version3.js") },
};
