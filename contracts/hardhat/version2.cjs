// The plugin for Hardhat 2. It wraps the HTTP provider, so the requests of all other providers pass through it.

/**
 * The parts of Hardhat's types that the plugin uses. The package does not depend on Hardhat.
 * @typedef {{ method: string, params?: unknown }} Call
 * @typedef {{ request(call: Call): Promise<unknown> }} Provider
 * @typedef {{ url?: string, chainId?: number, httpHeaders: Record<string, string>, timeout: number }} NetworkConfig
 * @typedef {{ networks: Record<string, NetworkConfig>, paths: { root: string, artifacts: string }, ignition?: unknown, synod?: object }} Config
 * @typedef {{ network: { name: string, provider: Provider } }} Environment
 */

/**
 * Loads a module of Hardhat. If this package is a link to another folder, only the project can resolve it.
 * @param {string} path
 */
function hardhat(path) {
  return require(require.resolve(`hardhat/${path}`, { paths: [process.cwd(), __dirname] }));
}

const context = hardhat("internal/context").HardhatContext.getHardhatContext();
if (!context.providerExtenders) throw new Error("@synod/contracts/hardhat needs Hardhat 2.16 or later\nhint: npm install hardhat@2");

/** @type {Environment | undefined} */
let environment;
hardhat("config").extendEnvironment((/** @type {Environment} */ created) => {
  environment = created;
});

// `extendProvider` would append. A plugin that signs, as for a Ledger, must wrap this one, in whichever order they are loaded.
context.providerExtenders.unshift(extend);

/**
 * @param {Provider} provider
 * @param {Config} config
 * @param {string} name
 */
async function extend(provider, config, name) {
  const { url, chainId, httpHeaders: headers, timeout } = config.networks[name];
  if (name === "hardhat" || url === undefined) return provider;
  const { Network } = await import("./network.js");
  const { HttpProvider } = hardhat("internal/core/providers/http");
  const { applyProviderWrappers } = hardhat("internal/core/providers/construction");
  const { Artifacts } = hardhat("internal/artifacts");
  const network = new Network({
    name,
    url,
    chainId,
    headers,
    connect: (target) => new HttpProvider(target, name, headers, timeout),
    // Only the complete provider knows the accounts of other plugins.
    wallet: environment?.network.name === name ? environment.network.provider : applyProviderWrappers(provider, config.networks[name], []),
    root: config.paths.root,
    hasIgnition: config.ignition !== undefined,
    synod: config.synod,
    artifacts: new Artifacts(config.paths.artifacts),
    loadKeccak: async () => hardhat("internal/util/keccak").keccak256,
  });
  const wrapper = new (hardhat("plugins").ProviderWrapper)(provider);
  wrapper.request = (/** @type {Call} */ call) => network.request(call, () => provider.request(call));
  return wrapper;
}
