// Protects or opens each contract that the project deploys, as the key `synod.contracts` of its configuration says.
//
// The request that sends the deployment returns only afterwards. So a script, a test or a module of Ignition can use the contract at once.
import { CheckError, open, protect } from "../index.js";
import { CREATEX } from "./createx.js";

/**
 * @import { Rules } from "../index.js"
 * @import { Transport } from "../provider/router.js"
 * @import { Artifact, Artifacts, Keccak } from "./refusals.js"
 *
 * @typedef {"protect" | keyof typeof OPENINGS | Rules} Choice
 * @typedef {{ name: string, choice: Choice, artifact: Artifact }} Configured
 * @typedef {{ address: string, topics: string[] }} Log
 * @typedef {{ status: string, to: string | null, contractAddress: string | null, logs: Log[], transactionHash: string }} Receipt
 */

const CREATE2_PROXY = "0x4e59b44847b379578588920ca78fbf26c0b4956c";

/** The slots of ERC-1967, which every actor may read. */
const IMPLEMENTATION_SLOT = "0x360894a13ba1a3210667c828492db98dca3e2076cc3735a920a3ca505d382bbc";
const BEACON_SLOT = "0xa3f0ad74e5423aebfd80d3ef4346578335a9a72aeaee59ff6cb3582b35133d50";

/** The selector of a beacon's `implementation()`. */
const IMPLEMENTATION = "0x5c60da1b";

/** The events with which CreateX names a new contract. */
const CREATION_EVENTS = ["ContractCreation(address)", "ContractCreation(address,bytes32)"];

export class Deployments {
  #choices;
  #artifacts;
  #loadKeccak;
  /** @type {Set<string>} The transactions that had no receipt when they were sent, because they waited for an earlier nonce. */
  #waiting = new Set();

  /**
   * @param {{ contracts?: Record<string, Choice> } | undefined} config The key `synod` of the configuration.
   * @param {Artifacts} artifacts
   * @param {() => Promise<Keccak>} loadKeccak
   */
  constructor(config, artifacts, loadKeccak) {
    this.#choices = choicesOf(config);
    this.#artifacts = artifacts;
    this.#loadKeccak = loadKeccak;
  }

  get isEmpty() {
    return this.#choices.length === 0;
  }

  /**
   * Sends a transaction, and applies the configuration to the contracts that it creates.
   * @param {Transport} gateway
   * @param {() => Promise<unknown>} send
   */
  async send(gateway, send) {
    // A misspelt name must fail before anything is deployed.
    const configured = await this.#readArtifacts();
    const hash = String(await send());
    const receipt = await gateway.request({ method: "eth_getTransactionReceipt", params: [hash] });
    if (receipt) await this.#apply(gateway, /** @type {Receipt} */ (receipt), configured);
    else this.#waiting.add(hash);
    return hash;
  }

  /**
   * Applies the configuration if this is the receipt of a transaction that has waited.
   * @param {Transport} gateway
   * @param {Receipt} receipt
   */
  async noteReceipt(gateway, receipt) {
    if (this.#waiting.delete(receipt.transactionHash)) await this.#apply(gateway, receipt, await this.#readArtifacts());
  }

  /** @returns {Promise<Configured[]>} */
  #readArtifacts() {
    return Promise.all(this.#choices.map(async ([name, choice]) => ({ name, choice, artifact: await this.#artifacts.readArtifact(name) })));
  }

  /**
   * @param {Transport} gateway
   * @param {Receipt} receipt
   * @param {Configured[]} configured
   */
  async #apply(gateway, receipt, configured) {
    if (BigInt(receipt.status) !== 1n) return;
    for (const address of await this.#createdBy(gateway, receipt)) {
      const implementation = await implementationOf(gateway, address);
      const code = String(await gateway.request({ method: "eth_getCode", params: [implementation ?? address, "latest"] }));
      const found = configured.find(({ artifact }) => isBuildOf(artifact, code));
      if (!found) continue;
      try {
        await this.#refuseTwins(found, code, configured);
        await applyChoice(gateway, address, found);
      } catch (cause) {
        const hint = "correct synod.contracts in Hardhat's configuration and deploy again, or run synod contract protect";
        throw new Error(`${found.name} is deployed at ${address}, but its configuration was not applied: ${Object(cause).message}\nhint: ${hint}`, { cause });
      }
    }
  }

  /**
   * Without the compiler's metadata, two contracts can have the same code. One of them must not get the choice for the other.
   * @param {Configured} found
   * @param {string} code
   * @param {Configured[]} configured
   */
  async #refuseTwins(found, code, configured) {
    for (const name of await this.#artifacts.getAllFullyQualifiedNames()) {
      if (!isBuildOf(await this.#artifacts.readArtifact(name), code)) continue;
      const { choice } = configured.find(({ artifact }) => `${artifact.sourceName}:${artifact.contractName}` === name) ?? {};
      if (JSON.stringify(choice) !== JSON.stringify(found.choice)) throw new Error(`${name} has the same code, but not the same configuration`);
    }
  }

  /**
   * The contracts that a transaction has created: directly, through the CREATE2 proxy, or through CreateX.
   * @param {Transport} gateway
   * @param {Receipt} receipt
   * @returns {Promise<string[]>}
   */
  async #createdBy(gateway, { contractAddress, to, logs, transactionHash }) {
    if (contractAddress) return [contractAddress];
    const deployer = to?.toLowerCase();
    if (deployer !== CREATEX && deployer !== CREATE2_PROXY) return [];
    const keccak = await this.#loadKeccak();
    const hash = async (/** @type {Uint8Array} */ bytes) => Buffer.from(await keccak(bytes)).toString("hex");
    if (deployer === CREATEX) {
      const topics = await Promise.all(CREATION_EVENTS.map(async (event) => `0x${await hash(Buffer.from(event))}`));
      const creations = logs.filter((log) => log.address.toLowerCase() === CREATEX && topics.includes(log.topics[0]));
      return creations.map((log) => addressIn(log.topics[1]));
    }
    // The input is the salt and then the init code. EIP-1014 defines the address.
    const { input } = Object(await gateway.request({ method: "eth_getTransactionByHash", params: [transactionHash] }));
    const salt = input.slice(2, 66);
    const codeHash = await hash(Buffer.from(input.slice(66), "hex"));
    return [addressIn(await hash(Buffer.from(`ff${CREATE2_PROXY.slice(2)}${salt}${codeHash}`, "hex")))];
  }
}

/** The choices that make a contract public, each with its options for `open`. A factory needs one of the last two. */
const OPENINGS = /** @type {const} */ ({
  open: {},
  "open, created public": { created: "public" },
  "open, created closed": { created: "closed" },
});

/**
 * @param {Choice} choice
 * @returns {choice is keyof typeof OPENINGS}
 */
function isOpening(choice) {
  return typeof choice === "string" && Object.hasOwn(OPENINGS, choice);
}

/**
 * @param {{ contracts?: Record<string, Choice> } | undefined} config
 * @returns {[string, Choice][]}
 */
function choicesOf(config) {
  const { contracts = {}, ...others } = config ?? {};
  const hint = 'write it as in synod: { contracts: { Token: "protect", Oracle: "open" } }';
  const [unknown] = Object.keys(others);
  if (unknown) throw new TypeError(`Hardhat's configuration has the unknown key synod.${unknown}\nhint: ${hint}`);
  const choices = Object.entries(contracts);
  for (const [name, choice] of choices) {
    const isRules = typeof choice === "object" && choice !== null && !Array.isArray(choice);
    if (choice !== "protect" && !isOpening(choice) && !isRules) {
      const words = ["protect", ...Object.keys(OPENINGS)].map((word) => `"${word}"`).join(", ");
      throw new TypeError(`synod.contracts.${name} must be ${words} or an object with rules\nhint: ${hint}`);
    }
  }
  return choices;
}

/**
 * @param {Transport} gateway
 * @param {string} address
 * @param {Configured} configured
 */
async function applyChoice(gateway, address, { name, choice, artifact }) {
  try {
    if (isOpening(choice)) await open(gateway, address, OPENINGS[choice]);
    else await protect(gateway, address, choice === "protect" ? undefined : choice, { abi: artifact.abi });
  } catch (error) {
    // The choice is meant for the proxies, which a later transaction deploys.
    if (error instanceof CheckError && error.report.findings.some(({ kind }) => kind === "implementation")) return;
    throw error;
  }
  console.warn(`Synod: ${name} at ${address} is ${isOpening(choice) ? "open to everyone" : "protected"}`);
}

/**
 * The contract whose code a proxy of ERC-1967 runs; `undefined` for other contracts.
 * @param {Transport} gateway
 * @param {string} address
 */
async function implementationOf(gateway, address) {
  const read = async (/** @type {string} */ slot) => String(await gateway.request({ method: "eth_getStorageAt", params: [address, slot, "latest"] }));
  const implementation = await read(IMPLEMENTATION_SLOT);
  if (BigInt(implementation) !== 0n) return addressIn(implementation);
  const beacon = await read(BEACON_SLOT);
  if (BigInt(beacon) === 0n) return undefined;
  return addressIn(String(await gateway.request({ method: "eth_call", params: [{ to: addressIn(beacon), data: IMPLEMENTATION }, "latest"] })));
}

/**
 * Whether `code` is that of the artifact. The artifact has a word of zeros for each immutable value, and a placeholder for each library.
 * @param {Artifact} artifact
 * @param {string} code
 */
function isBuildOf({ deployedBytecode }, code) {
  if (code === "0x" || deployedBytecode?.length !== code.length) return false;
  let filled = deployedBytecode;
  for (const gap of deployedBytecode.matchAll(/(?<=7f)0{64}|__\$\w{34}\$__/g)) {
    const end = gap.index + gap[0].length;
    filled = filled.slice(0, gap.index) + code.slice(gap.index, end) + filled.slice(end);
  }
  return filled === code;
}

/** @param {string} word */
function addressIn(word) {
  return `0x${word.slice(-40)}`;
}
