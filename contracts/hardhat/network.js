// What the plugin does for one of Hardhat's HTTP networks, in both versions of Hardhat.
import { walletAccount } from "../provider/logins.js";
import { Router } from "../provider/router.js";
import { deployCreateX, isAskingForCreateX } from "./createx.js";
import { Deployments } from "./deployments.js";
import { cancelEndAtExit, endAtExit } from "./exit.js";
import { nameRefusedFunction } from "./refusals.js";

/**
 * @import { Account, Call } from "../provider/logins.js"
 * @import { Connect, Transport } from "../provider/router.js"
 * @import { Artifacts, Keccak } from "./refusals.js"
 *
 * @typedef {object} Settings
 * @property {string} name The network's name in the configuration.
 * @property {string} url
 * @property {number} [chainId]
 * @property {Record<string, string>} headers
 * @property {Connect} connect
 * @property {Transport} wallet Lists Hardhat's accounts and signs for them, so the plugin never sees a key.
 * @property {string} root The project's folder.
 * @property {boolean} hasIgnition
 * @property {ConstructorParameters<typeof Deployments>[0]} synod That key of the configuration.
 * @property {Artifacts} artifacts
 * @property {() => Promise<Keccak>} loadKeccak
 */

/** @type {Set<string>} Hardhat 3 can open many connections to one network. */
const said = new Set();

export class Network {
  #settings;
  #deployments;
  /** @type {Transport | Promise<Transport> | undefined} */
  #gateway;
  #logins = () => this.router.logins.tokens().map((token) => ({ url: this.router.urlWith(token), headers: this.#settings.headers }));

  /** @param {Settings} settings */
  constructor(settings) {
    const { name, url, chainId, headers, connect, wallet } = settings;
    this.#settings = settings;
    this.#deployments = new Deployments(settings.synod, settings.artifacts, settings.loadKeccak);
    const accounts = () => {
      endAtExit(this.#logins);
      return accountsOf(wallet);
    };
    this.router = new Router({
      url,
      chainId,
      headers,
      connect,
      accounts,
      skipsUnlocked: true,
      // The server's own chain ID is left out of the hint, because a user would copy it.
      onChainIdMissing: (host) =>
        sayOnce(`warning: no account is logged in at ${host}, so reads omit confidential data\nhint: add chainId to the network ${name} in Hardhat's configuration`),
      onLoggingIn: (count, host, chain) => sayOnce(`Synod: logging ${count} ${count === 1 ? "account" : "accounts"} in at ${host}, chain ID ${chain}`),
    });
  }

  /**
   * @param {Call} call
   * @param {() => Promise<unknown>} asConfigured Sends the call as Hardhat would without the plugin.
   */
  async request(call, asConfigured) {
    const { url, connect, root, hasIgnition, artifacts, loadKeccak } = this.#settings;
    try {
      const result = await this.withDeployments(call, () => this.router.request(call, asConfigured));
      if (result === "0x" && hasIgnition && isAskingForCreateX(call) && (await this.router.isSynod())) {
        return await deployCreateX(await connect(url), root);
      }
      return result;
    } catch (error) {
      if (error instanceof Error) await nameRefusedFunction(error, artifacts, loadKeccak);
      throw error;
    }
  }

  /**
   * Sends a call, and protects or opens what it deploys. Other chains have no access rules.
   * @param {Call} call
   * @param {() => Promise<unknown>} send
   */
  async withDeployments({ method }, send) {
    const isSending = method === "eth_sendTransaction" || method === "eth_sendRawTransaction";
    const mayDeploy = isSending || method === "eth_getTransactionReceipt";
    if (!mayDeploy || this.#deployments.isEmpty || !(await this.router.isSynod())) return send();
    this.#gateway ??= this.#settings.connect(this.#settings.url);
    const gateway = await this.#gateway;
    if (isSending) return this.#deployments.send(gateway, send);
    const receipt = await send();
    if (receipt) await this.#deployments.noteReceipt(gateway, Object(receipt));
    return receipt;
  }

  /** Ends the logins. */
  async close() {
    await this.router.logins.end();
    cancelEndAtExit(this.#logins);
  }
}

/** @param {string} text */
function sayOnce(text) {
  if (!said.has(text)) console.warn(text);
  said.add(text);
}

/**
 * @param {Transport} wallet
 * @returns {Promise<Account[]>}
 */
async function accountsOf(wallet) {
  const addresses = /** @type {string[]} */ (await wallet.request({ method: "eth_accounts", params: [] }));
  /** @type {Promise<unknown>} A hardware wallet shows one message at a time. */
  let previous = Promise.resolve();
  /** @param {Call} call */
  const send = (call) => {
    const signed = previous.then(() => wallet.request(call));
    previous = signed.catch(() => {});
    return signed;
  };
  return addresses.map((address) => walletAccount(address, send));
}
