// The logins of several accounts at one gateway. Each begins when it is first needed, and is replaced before it expires.
import { login } from "../index.js";

/**
 * @typedef {{ method: string, params?: unknown }} Call
 * @typedef {(token: string, call: Call) => Promise<unknown>} Send Sends a call with this login, or without one if the token is empty.
 * @typedef {{ address: string, signer: import("../index.js").Signer }} Account
 * @typedef {{ token: string, renewAt: number }} Login
 */

/** A login is replaced after this part of its lifetime. The rest is for requests in flight, and for carrying filters over. */
const RENEW_AFTER = 0.75;

/** Each login sends three requests at once, and a gateway limits the requests that a user has in flight. */
const CONCURRENT_LOGINS_MAX = 4;

export class Logins {
  #url;
  #send;
  #options;
  /** @type {Map<Account, Login>} */
  #current = new Map();
  /** @type {Map<Account, Promise<Login>>} */
  #beginning = new Map();
  /** @type {Map<string, number>} The expiry of each token. One that was replaced or forgotten may still be valid. */
  #expiries = new Map();

  /**
   * @param {string} url
   * @param {Send} send
   * @param {() => import("../index.js").LoginOptions} options
   */
  constructor(url, send, options) {
    this.#url = url;
    this.#send = send;
    this.#options = options;
  }

  /**
   * The tokens of these accounts, in their order.
   * @param {Account[]} accounts
   */
  async tokensOf(accounts) {
    const logins = [];
    for (let start = 0; start < accounts.length; start += CONCURRENT_LOGINS_MAX) {
      const group = accounts.slice(start, start + CONCURRENT_LOGINS_MAX);
      logins.push(...(await Promise.all(group.map((account) => this.#loginOf(account)))));
    }
    return logins.map(({ token }) => token);
  }

  /** The tokens of all logins that may still be valid. */
  tokens() {
    this.#dropExpired();
    return [...this.#expiries.keys()];
  }

  /**
   * Stops using the logins in a joined token, because the network has refused one of them.
   * @param {string} joined
   */
  forget(joined) {
    for (const [account, { token }] of this.#current) {
      if (joined.includes(token)) this.#current.delete(account);
    }
  }

  /** Ends all logins. One that the gateway cannot end expires by itself. */
  async end() {
    await Promise.allSettled(this.#beginning.values());
    const tokens = this.tokens();
    this.#current.clear();
    this.#expiries.clear();
    await Promise.allSettled(tokens.map((token) => this.#send(token, { method: "synod_revoke", params: [] })));
  }

  #dropExpired() {
    for (const [token, expiry] of this.#expiries) {
      if (expiry <= Date.now()) this.#expiries.delete(token);
    }
  }

  /** @param {Account} account */
  async #loginOf(account) {
    const current = this.#current.get(account);
    if (current && Date.now() < current.renewAt) return current;
    let beginning = this.#beginning.get(account);
    if (!beginning) {
      beginning = this.#begin(account).finally(() => this.#beginning.delete(account));
      this.#beginning.set(account, beginning);
    }
    return beginning;
  }

  /** @param {Account} account */
  async #begin(account) {
    const began = Date.now();
    const gateway = { request: (/** @type {Call} */ call) => this.#send("", call) };
    try {
      const { token, expires } = await login(this.#url, account.signer, { ...this.#options(), gateway });
      const begun = { token, renewAt: began + (expires.getTime() - began) * RENEW_AFTER };
      this.#current.set(account, begun);
      this.#dropExpired();
      this.#expiries.set(token, expires.getTime());
      return begun;
    } catch (cause) {
      throw new Error(`cannot log ${account.address} in at Synod: ${Object(cause).message}`, { cause });
    }
  }
}

/**
 * One account of an EIP-1193 wallet. Its logins stay with this address, whichever account the user selects later.
 * @param {string} address
 * @param {(call: Call) => Promise<unknown>} send
 * @returns {Account}
 */
export function walletAccount(address, send) {
  const request = async (/** @type {Call} */ call) => (call.method === "eth_requestAccounts" ? [address] : send(call));
  return { address, signer: { request } };
}
