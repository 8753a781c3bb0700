// A gateway's filter belongs to the login that has created it. This carries filters over to the next login, without a gap or a duplicate.

/**
 * @import { Call, Send } from "./logins.js"
 *
 * @typedef {object} Filter
 * @property {Call} creation
 * @property {string} token The login of the gateway's filter.
 * @property {unknown} id The ID of the gateway's filter.
 * @property {unknown[]} unreported Changes that were fetched from an earlier filter.
 * @property {Set<string>} fetched The last changes of the earlier filter, which its successor may repeat.
 */

const CREATIONS = ["eth_newFilter", "eth_newBlockFilter", "eth_newPendingTransactionFilter"];
const USES = ["eth_getFilterChanges", "eth_getFilterLogs", "eth_uninstallFilter"];

/** A client that never uninstalls its filters must not fill the memory. Gateways keep fewer. */
const FILTERS_MAX = 16_384;

export class Filters {
  #send;
  /** @type {Map<unknown, Filter>} By the first ID, which the client keeps using. */
  #filters = new Map();

  /** @param {Send} send */
  constructor(send) {
    this.#send = send;
  }

  /**
   * Sends any call with this login.
   * @type {Send}
   */
  async send(token, call) {
    if (CREATIONS.includes(call.method)) return this.#create(token, call);
    const id = canonical(Array.isArray(call.params) ? call.params[0] : undefined);
    const filter = USES.includes(call.method) ? this.#filters.get(id) : undefined;
    if (!filter) return this.#send(token, call);

    if (call.method === "eth_uninstallFilter") {
      this.#filters.delete(id);
      return this.#use(filter, call.method);
    }
    if (filter.token !== token) await this.#carryOver(filter, token);
    if (call.method === "eth_getFilterLogs") return this.#use(filter, call.method);
    await this.#fetchChanges(filter);
    return filter.unreported.splice(0);
  }

  /** @type {Send} */
  async #create(token, creation) {
    const id = await this.#send(token, creation);
    this.#filters.set(canonical(id), { creation, token, id, unreported: [], fetched: new Set() });
    if (this.#filters.size > FILTERS_MAX) this.#filters.delete(this.#filters.keys().next().value);
    return id;
  }

  /**
   * Creates the successor before it empties the old filter, so that each block reaches at least one of them.
   * @param {Filter} filter
   * @param {string} token
   */
  async #carryOver(filter, token) {
    const id = await this.#send(token, filter.creation);
    // A response may hold only a part of the changes.
    while ((await this.#fetchChanges(filter)) > 0);
    const old = { ...filter };
    Object.assign(filter, { token, id, fetched: new Set(filter.unreported.map((change) => JSON.stringify(change))) });
    // The gateway removes an unused filter by itself.
    await this.#use(old, "eth_uninstallFilter").catch(() => {});
  }

  /**
   * Returns the number of changes in the response.
   * @param {Filter} filter
   */
  async #fetchChanges(filter) {
    const changes = /** @type {unknown[]} */ (await this.#use(filter, "eth_getFilterChanges"));
    filter.unreported = filter.unreported.concat(changes.filter((change) => !filter.fetched.has(JSON.stringify(change))));
    return changes.length;
  }

  /**
   * @param {Filter} filter
   * @param {string} method
   */
  async #use({ token, id }, method) {
    try {
      return await this.#send(token, { method, params: [id] });
    } catch (error) {
      if (!hasLoginEnded(error)) throw error;
      // With this code, libraries create a new filter.
      throw Object.assign(new Error("filter not found: its login has ended"), { code: -32000 });
    }
  }
}

/**
 * An ID is a quantity, so neither leading zeros nor the case of its digits matter.
 * @param {unknown} id
 */
function canonical(id) {
  return typeof id === "string" ? id.toLowerCase().replace(/^0x0+/, "0x") : id;
}

/** @param {unknown} error */
export function hasLoginEnded(error) {
  const { code, message } = Object(error);
  return code === -32001 && /login token/.test(message);
}
