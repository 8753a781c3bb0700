// The issuer deploys the market, and protects each contract before it holds confidential data.
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { check, getRules, protect } from "../../contracts/index.js";
import { confirmed, deploy, ethers } from "./contracts.mjs";
import { say, show, variables } from "./network.mjs";

/** @import { Contract, Safe, User } from "./contracts.mjs" */

/**
 * @typedef {object} Market
 * @property {Contract} bond The ERC-3643 token.
 * @property {Contract} cash The ERC-20 token.
 * @property {Contract} settlement Delivers one token against the other.
 * @property {Contract} registry Decides who may hold the bond.
 * @property {Contract} storage The investors' identities and countries.
 * @property {Contract} topics The claims that an investor needs.
 * @property {Contract} issuers The trusted issuers of such claims.
 * @property {Contract} claimIssuer Confirms that the issuer has checked an investor.
 * @property {Contract} compliance
 */

/** The topic of the claim that the issuer knows its customer. */
export const KYC_TOPIC = 1;

/** Germany, in ISO 3166-1. */
const COUNTRY = 276;

/** The scheme of a claim with an ECDSA signature, in ERC-735. */
const ECDSA_SCHEME = 1;

/**
 * @param {User} issuer
 * @param {Safe} safe It becomes the owner and the agent, and gets all cash.
 * @returns {Promise<Market>}
 */
export async function deployMarket(issuer, safe) {
  /** @type {(name: string, ...args: unknown[]) => Promise<Contract>} */
  const initialised = async (name, ...args) => {
    const contract = await deploy(issuer, name);
    await confirmed(contract.init(...args));
    return contract;
  };
  const storage = await initialised("IdentityRegistryStorage");
  const topics = await initialised("ClaimTopicsRegistry");
  const issuers = await initialised("TrustedIssuersRegistry");
  const registry = await initialised("IdentityRegistry", issuers, topics, storage);
  const compliance = await initialised("ModularCompliance");
  const bond = await initialised("Token", registry, compliance, "Bond 2031", "BOND", 0, ethers.ZeroAddress);
  const claimIssuer = await deploy(issuer, "ClaimIssuer", issuer.address);
  const cash = await deploy(issuer, "ERC20PresetFixedSupply", "Euro", "EUR", ethers.parseEther("10000000"), safe.address);
  const settlement = await deploy(issuer, "DVDTransferManager");

  await confirmed(storage.bindIdentityRegistry(registry));
  await confirmed(topics.addClaimTopic(KYC_TOPIC));
  await confirmed(issuers.addTrustedIssuer(claimIssuer, [KYC_TOPIC]));
  await confirmed(registry.addAgent(safe.address));
  await confirmed(bond.addAgent(safe.address));
  for (const contract of [storage, topics, issuers, registry, compliance, bond, settlement]) {
    await confirmed(contract.transferOwnership(safe.address));
  }
  Object.assign(variables, { BOND: bond.target, CASH: cash.target, SETTLEMENT: settlement.target, REGISTRY: registry.target });
  return { bond, cash, settlement, registry, storage, topics, issuers, claimIssuer, compliance };
}

/**
 * @param {Market} market
 * @returns {[Contract, Contract][]} Each helper of the ERC-3643 suite, with the contract that calls it.
 */
export function callersInSuite({ bond, registry, storage, topics, issuers, compliance }) {
  return [[registry, bond], [compliance, bond], [storage, registry], [topics, registry], [issuers, registry]];
}

/**
 * Protects the settlement contract and the tokens with the command, and the rest of the suite from this script.
 * @param {User} issuer
 * @param {Safe} safe
 * @param {Market} market
 */
export async function protectMarket(issuer, safe, market) {
  const template = readFileSync(new URL("settlement.toml", import.meta.url), "utf8");
  writeFileSync("settlement.toml", template.replace(/\$([A-Z]+)/g, (_, name) => variables[name]));
  await show("synod contract protect $SETTLEMENT --rules settlement.toml");
  await show("synod contract protect $CASH --reader $SETTLEMENT", /.* is protected .*/);

  // Each contract of the suite admits the issuer, and the contract that calls it.
  const { bond, claimIssuer } = market;
  for (const [contract, caller] of callersInSuite(market)) {
    // The bond has no rules yet, which causes a warning. The assertion below shows that none remains.
    await protect(issuer.gateway, contract.target, { readers: [safe.address, caller.target] }, { onWarning() {} });
  }
  // The identity of each investor checks the signature of a new claim.
  const functions = { "isClaimValid(address, uint256, bytes, bytes)": ["everyone"] };
  await protect(issuer.gateway, claimIssuer.target, { readers: [issuer.address], functions });
  say("the script has protected the six other contracts of the suite, with protect() of @synod/contracts");

  await show("synod contract protect $BOND --reader $SAFE --reader $SETTLEMENT", /.* is protected .*/);
  const { warnings } = await getRules(issuer.gateway, bond.target);
  assert.deepEqual(warnings.filter((warning) => warning.includes("access rules")), [], "a contract of the suite has no rules");

  await show("synod contract check $BOND");
  for (const contract of Object.values(market)) await check(issuer.gateway, contract.target);
  say("all nine contracts pass check() of @synod/contracts");
}

/**
 * An investor deploys and protects its identity, and adds the issuer's claim. Then the Safe registers it.
 * @param {User} investor
 * @param {User} issuer
 * @param {Safe} safe
 * @param {Market} market
 * @returns {Promise<Contract>} The identity.
 */
export async function admitInvestor(investor, issuer, safe, { registry, claimIssuer }) {
  const identity = await deploy(investor, "Identity", investor.address, false);
  await protect(investor.gateway, identity.target, { readers: [investor.address, registry.target] });

  const data = ethers.toUtf8Bytes("professional investor");
  const claim = ethers.AbiCoder.defaultAbiCoder().encode(["address", "uint256", "bytes"], [identity.target, KYC_TOPIC, data]);
  const signature = await issuer.wallet.signMessage(ethers.getBytes(ethers.keccak256(claim)));
  await confirmed(identity.addClaim(KYC_TOPIC, ECDSA_SCHEME, claimIssuer, signature, data, ""));
  await safe.execute(registry, "registerIdentity", investor.address, identity.target, COUNTRY);
  return identity;
}
