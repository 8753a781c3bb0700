// The network hooks for Hardhat 3.
//
// A plugin's hook runs before Hardhat's own handlers. Their estimates go through the connection's provider, and so come back here.
import { createRequire } from "node:module";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { Network } from "./network.js";

/**
 * The parts of Hardhat's types that the plugin uses. The package does not depend on Hardhat.
 * @import { Transport } from "../provider/router.js"
 * @typedef {{ jsonrpc: "2.0", id: number | string, method: string, params?: unknown }} Request
 * @typedef {{ result: unknown } | { error: { code: number, message: string, data?: unknown } }} Response
 * @typedef {{ type: string, url: { getUrl(): Promise<string> }, httpHeaders: Record<string, string>, timeout: number, from?: string, chainId?: number }} Config
 * @typedef {{ networkName: string, networkConfig: Config, provider: Transport }} Connection
 * @typedef {{ config: { paths: { root: string }, ignition?: unknown }, userConfig: { synod?: object }, artifacts: import("./refusals.js").Artifacts }} Context
 */

export default async function createHooks() {
  /** @type {WeakMap<Connection, Promise<Network>>} */
  const networks = new WeakMap();
  return {
    /**
     * @param {Context} context
     * @param {Connection} connection
     * @param {Request} request
     * @param {(context: Context, connection: Connection, request: Request) => Promise<Response>} next
     */
    async onRequest(context, connection, request, next) {
      if (connection.networkConfig.type !== "http") return next(context, connection, request);
      const opening = networks.get(connection) ?? open(context, connection);
      networks.set(connection, opening);
      const network = await opening;

      const isCall = request.method === "eth_call" || request.method === "eth_estimateGas";
      const call = isCall && (await network.router.mayNeedLogin(request.method)) ? await withSender(connection, request) : request;
      const envelope = { jsonrpc: "2.0", id: request.id };
      const asConfigured = async () => resultOf(await next(context, connection, request));
      try {
        // Hardhat's own handlers complete and sign a transaction.
        if (request.method === "eth_sendTransaction") return { ...envelope, result: await network.withDeployments(call, asConfigured) };
        return { ...envelope, result: await network.request(call, asConfigured) };
      } catch (error) {
        // Hardhat and other plugins expect an error response as a value.
        const { code, message, data } = Object(error);
        if (!Number.isInteger(code)) throw error;
        return { ...envelope, error: { code, message, data } };
      }
    },

    /**
     * @param {Context} context
     * @param {Connection} connection
     * @param {(context: Context, connection: Connection) => Promise<void>} next
     */
    async closeConnection(context, connection, next) {
      await (await networks.get(connection))?.close();
      return next(context, connection);
    },
  };
}

/**
 * @param {Context} context
 * @param {Connection} connection
 */
async function open({ config, userConfig, artifacts }, { networkName, networkConfig, provider }) {
  const { chainId, httpHeaders: headers, timeout } = networkConfig;
  // Hardhat does not export the class, which brings its timeouts, proxies and errors.
  /** @type {{ create(settings: object): Promise<Transport> }} */
  const HttpProvider = Object(provider.constructor);
  return new Network({
    name: networkName,
    url: await networkConfig.url.getUrl(),
    chainId,
    headers,
    connect: (url) => HttpProvider.create({ url, networkName, extraHeaders: headers, timeout }),
    wallet: provider,
    root: config.paths.root,
    hasIgnition: config.ignition !== undefined,
    synod: userConfig.synod,
    artifacts,
    async loadKeccak() {
      const hardhat = createRequire(join(config.paths.root, "package.json")).resolve("hardhat");
      const crypto = createRequire(hardhat).resolve("@nomicfoundation/hardhat-utils/crypto");
      return (await import(pathToFileURL(crypto).href)).keccak256;
    },
  });
}

/**
 * Adds the default sender, as Hardhat's own handler would do later.
 * @param {Connection} connection
 * @param {Request} request
 */
async function withSender({ networkConfig, provider }, request) {
  const [call, ...rest] = Array.isArray(request.params) ? request.params : [];
  if (typeof call !== "object" || call === null || call.from !== undefined) return request;
  const from = networkConfig.from ?? /** @type {string[]} */ (await provider.request({ method: "eth_accounts" }))[0];
  return { ...request, params: [{ ...call, from }, ...rest] };
}

/** @param {Response} response */
function resultOf(response) {
  if ("error" in response) throw Object.assign(new Error(response.error.message), response.error);
  return response.result;
}
