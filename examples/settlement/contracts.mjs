// Accounts, and the contracts as their makers publish them on npm. Nothing here is compiled or changed.
import assert from "node:assert/strict";
import { createRequire } from "node:module";
import { login, loginSafe } from "../../contracts/index.js";

// Unlike `import`, this searches NODE_PATH, where ./run installs the packages.
const load = createRequire(import.meta.url);
export const ethers = load("ethers");

/** @typedef {any} Contract A contract of ethers. Its methods depend on its ABI. */
/** @typedef {any} Provider A provider of ethers. */
/** @typedef {any} Receipt A transaction's receipt in ethers. */

/**
 * An account that is logged in at the gateway of its organisation.
 * @typedef {object} User
 * @property {string} address
 * @property {string} gateway The gateway's URL, without the login.
 * @property {string} token The login.
 * @property {any} wallet A wallet of ethers that uses the login.
 */

/**
 * @typedef {object} Safe
 * @property {string} address
 * @property {Contract} handler The functions of its fallback handler.
 * @property {any} reader Calls and queries as the Safe, with the login of its owner.
 * @property {(contract: Contract, name: string, ...args: unknown[]) => Promise<Receipt>} execute Sends a transaction from the Safe.
 */

/** How a node refuses a call. */
const ACCESS_REFUSED = /access rules: /;

const T_REX = "@tokenysolutions/t-rex/artifacts/contracts";
const ONCHAIN_ID = "@onchain-id/solidity/artifacts/contracts";
const SAFE = "@safe-global/safe-contracts/build/artifacts/contracts";

/** @type {Record<string, string>} */
const FOLDERS = {
  ClaimIssuer: `${ONCHAIN_ID}/ClaimIssuer.sol`,
  ClaimTopicsRegistry: `${T_REX}/registry/implementation/ClaimTopicsRegistry.sol`,
  CompatibilityFallbackHandler: `${SAFE}/handler/CompatibilityFallbackHandler.sol`,
  DVDTransferManager: `${T_REX}/DVD/DVDTransferManager.sol`,
  ERC20PresetFixedSupply: "@openzeppelin/contracts/build/contracts",
  Identity: `${ONCHAIN_ID}/Identity.sol`,
  IdentityRegistry: `${T_REX}/registry/implementation/IdentityRegistry.sol`,
  IdentityRegistryStorage: `${T_REX}/registry/implementation/IdentityRegistryStorage.sol`,
  ModularCompliance: `${T_REX}/compliance/modular/ModularCompliance.sol`,
  SafeL2: `${SAFE}/SafeL2.sol`,
  SafeProxyFactory: `${SAFE}/proxies/SafeProxyFactory.sol`,
  SimulateTxAccessor: `${SAFE}/accessors/SimulateTxAccessor.sol`,
  Token: `${T_REX}/token/Token.sol`,
  TrustedIssuersRegistry: `${T_REX}/registry/implementation/TrustedIssuersRegistry.sol`,
};

/**
 * @param {string} url
 * @returns {Provider}
 */
export function connect(url) {
  // Without the cache, ethers asks for a new nonce for each transaction.
  const options = { cacheTimeout: -1, pollingInterval: 100, staticNetwork: true };
  return new ethers.JsonRpcProvider(url, undefined, options);
}

/**
 * @param {string} gateway
 * @returns {Promise<User>} A new account. Gas is free, so it needs no ether.
 */
export async function newUser(gateway) {
  const key = new ethers.Wallet(ethers.hexlify(ethers.randomBytes(32)));
  const { url, token } = await login(gateway, key);
  return { address: key.address, gateway, token, wallet: key.connect(connect(url)) };
}

/**
 * @param {User} user Its organisation becomes the manager of the contract's access rules.
 * @param {string} name
 * @param {unknown[]} args
 * @returns {Promise<Contract>}
 */
export async function deploy(user, name, ...args) {
  const { abi, bytecode } = load(`${FOLDERS[name]}/${name}.json`);
  const contract = await new ethers.ContractFactory(abi, bytecode, user.wallet).deploy(...args);
  return contract.waitForDeployment();
}

/**
 * @param {Promise<{wait(): Promise<Receipt>}>} transaction
 * @returns {Promise<Receipt>} Throws if the transaction reverts.
 */
export async function confirmed(transaction) {
  return (await transaction).wait();
}

/**
 * Deploys a Safe with one owner, who logs in as the Safe (ERC-1271).
 * @param {User} owner
 * @returns {Promise<Safe>}
 */
export async function newSafe(owner) {
  const singleton = await deploy(owner, "SafeL2");
  const factory = await deploy(owner, "SafeProxyFactory");
  const handler = await deploy(owner, "CompatibilityFallbackHandler");
  const none = ethers.ZeroAddress;
  const setup = singleton.interface.encodeFunctionData("setup", [[owner.address], 1, none, "0x", handler.target, none, 0, none]);
  const { logs } = await confirmed(factory.createProxyWithNonce(singleton, setup, 0));
  const address = logs[0].address;
  const safe = singleton.attach(address);
  const session = await loginSafe(owner.gateway, address, [owner.wallet]);

  /** @type {Safe["execute"]} */
  const execute = async (contract, name, ...args) => {
    // A plain call without ether, and without a refund of gas.
    const fields = [contract.target, 0, contract.interface.encodeFunctionData(name, args), 0, 0, 0, 0, none, none];
    const hash = await safe.getTransactionHash(...fields, await safe.nonce());
    return confirmed(safe.execTransaction(...fields, owner.wallet.signingKey.sign(hash).serialized));
  };
  return { address, handler: handler.attach(address), reader: new ethers.VoidSigner(address, connect(session.url)), execute };
}

/**
 * The result of a call, or "refused" if the caller lacks the right. Any other error ends the story.
 * @template T
 * @param {Promise<T>} call
 * @returns {Promise<T | "refused">}
 */
export function orRefused(call) {
  return call.catch((error) => {
    if (!ACCESS_REFUSED.test(reasonOf(error))) throw error;
    return /** @type {const} */ ("refused");
  });
}

/**
 * @param {Promise<unknown>} call It must fail.
 * @param {RegExp} expected Its reason must match this.
 * @returns {Promise<string>} The reason.
 */
export async function refusal(call, expected = ACCESS_REFUSED) {
  const reason = await call.then((result) => assert.fail(`the call was not refused, and returned ${result}`), reasonOf);
  assert.match(reason, expected);
  return reason;
}

/**
 * @param {{reason?: string, info?: {error?: {message: string}}, message: string}} error An error of ethers.
 * @returns {string} The reason of the revert, or else the node's message.
 */
function reasonOf(error) {
  return error.reason ?? error.info?.error?.message ?? error.message;
}
