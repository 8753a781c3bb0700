// Unit tests of the market's contracts, on a development chain. `./run test` starts them.
import assert from "node:assert/strict";
import { after, before, beforeEach, describe, test } from "node:test";
import { login, nameReader, protect } from "../../contracts/index.js";
import { confirmed, deploy, ethers, refusal } from "./contracts.mjs";
import { callersInSuite, deployMarket, KYC_TOPIC } from "./market.mjs";

/** @import { Contract, User } from "./contracts.mjs" */

const BONDS = 5_000n;
const TRADED = 1_000n;
const PRICE = ethers.parseEther("991250");
const DAY_SECONDS = 86_400;

const url = /** @type {string} */ (process.env.SYNOD_RPC_URL);
// Each request leaves at once, and none is answered from a cache that a revert has outdated.
const PROVIDER_OPTIONS = { cacheTimeout: -1, batchMaxCount: 1, pollingInterval: 10, staticNetwork: true };
const chain = new ethers.JsonRpcProvider(url, undefined, PROVIDER_OPTIONS);
const isSynod = (await chain.send("web3_clientVersion", [])).includes("synod");
/** @type {User[]} */
const [issuer, seller, buyer, rival, auditor] = (await chain.listAccounts()).map((/** @type {any} */ wallet) => ({ address: wallet.address, wallet }));

const market = await deployMarket(issuer, /** @type {any} */ (issuer));
const { bond, cash, settlement } = market;
await admit(seller);
await admit(buyer);
await confirmed(bond.mint(seller.address, BONDS));
await confirmed(bond.unpause());
await confirmed(cash.transfer(buyer.address, PRICE));

describe("settlement", () => {
  startEachFromSnapshot();

  test("bonds and cash change hands together", async () => {
    await take(await offer());
    assert.deepEqual(await holdings(seller), [BONDS - TRADED, PRICE]);
    assert.deepEqual(await holdings(buyer), [TRADED, 0n]);
  });

  test("an offer is taken only once", async () => {
    const id = await offer();
    await take(id);
    await refusal(take(id), /transfer ID does not exist/);
  });

  test("a cancelled offer cannot be taken", async () => {
    const id = await offer();
    await confirmed(settlement.connect(seller.wallet).cancelDVDTransfer(id));
    await refusal(take(id), /transfer ID does not exist/);
  });

  test("a rival neither takes nor cancels an offer", async () => {
    const id = await offer();
    await refusal(settlement.connect(rival.wallet).takeDVDTransfer(id), /transfer has to be done by the counterpart/);
    await refusal(settlement.connect(rival.wallet).cancelDVDTransfer(id), /not allowed to cancel/);
  });

  test("no bond moves without the cash", async () => {
    const id = await offer();
    await confirmed(cash.connect(buyer.wallet).transfer(rival.address, 1));
    await refusal(take(id), /Not enough tokens/);
    assert.deepEqual(await holdings(seller), [BONDS, 0n]);
  });

  test("no cash moves while the bond is paused", async () => {
    const id = await offer();
    await confirmed(bond.pause());
    await refusal(take(id), /paused/);
    assert.deepEqual(await holdings(buyer), [0n, PRICE]);
  });

  test("only admitted investors get bonds", async () => {
    await refusal(bond.connect(seller.wallet).transfer(rival.address, 1), /Transfer not possible/);
    await admit(rival);
    await confirmed(bond.connect(seller.wallet).transfer(rival.address, 1));
    assert.deepEqual(await holdings(rival), [1n, 0n]);
  });

  test("frozen bonds stay with their holder", async () => {
    await confirmed(bond.freezePartialTokens(seller.address, BONDS));
    await refusal(bond.connect(seller.wallet).transfer(buyer.address, 1), /Insufficient Balance/);
  });
});

describe("who may read", { skip: !isSynod && "anvil has no access rules" }, () => {
  before(async () => {
    for (const [contract, caller] of callersInSuite(market)) await protect(url, contract.target, { readers: [caller.target] });
    await protect(url, bond.target, { readers: [issuer.address, settlement.target] });
    await protect(url, cash.target, { readers: [settlement.target] });
  });
  startEachFromSnapshot();

  test("after a trade, each party reads only its own position", async () => {
    await take(await offer());
    const asBuyer = await loggedIn(buyer);
    assert.equal(await bond.connect(asBuyer).balanceOf(buyer.address), TRADED);
    for (const token of [bond, cash]) await refusal(token.connect(asBuyer).balanceOf(seller.address));
  });

  test("the parties see the transfers of a trade, and a rival sees none", async () => {
    const before = await chain.getBlockNumber();
    await take(await offer());
    for (const [user, count] of /** @type {[User, number][]} */ ([[seller, 1], [buyer, 1], [rival, 0]])) {
      const reader = await loggedIn(user);
      for (const token of [bond, cash]) assert.equal((await token.connect(reader).queryFilter("Transfer", before + 1)).length, count);
    }
  });

  test("an auditor's right ends at its date", async () => {
    const asAuditor = await loggedIn(auditor);
    const position = () => bond.connect(asAuditor).balanceOf(seller.address);
    await refusal(position());
    const until = (await chain.getBlock("latest")).timestamp + 30 * DAY_SECONDS;
    await nameReader(seller.wallet, auditor.address, until);
    await chain.send("evm_mine", [until - 1]);
    assert.equal(await position(), BONDS);
    await chain.send("evm_mine", [until]);
    await refusal(position());
  });
});

function startEachFromSnapshot() {
  /** @type {string | undefined} */
  let snapshot;
  beforeEach(async () => {
    if (snapshot) await chain.send("evm_revert", [snapshot]);
    snapshot = await chain.send("evm_snapshot", []);
  });
  // The last test of a group must leave nothing for the next group.
  after(() => snapshot && chain.send("evm_revert", [snapshot]));
}

/**
 * The plain URL adds the rights of the sandbox's organisation, which has submitted all transactions. member-2 has no rights of its own.
 * @param {User} user
 * @returns {Promise<any>} A provider that reads only what the user may read.
 */
async function loggedIn(user) {
  const session = await login(`${url}/as/member-2`, user.wallet);
  return new ethers.JsonRpcProvider(session.url, undefined, PROVIDER_OPTIONS);
}

/** @param {User} investor It gets an identity with the issuer's claim. */
async function admit(investor) {
  const identity = await deploy(investor, "Identity", investor.address, false);
  const claim = ethers.AbiCoder.defaultAbiCoder().encode(["address", "uint256", "bytes"], [identity.target, KYC_TOPIC, "0x"]);
  const signature = await issuer.wallet.signMessage(ethers.getBytes(ethers.keccak256(claim)));
  await confirmed(identity.addClaim(KYC_TOPIC, 1, market.claimIssuer, signature, "0x", ""));
  await confirmed(market.registry.registerIdentity(investor.address, identity, 276));
}

/** @returns {Promise<string>} The ID of the seller's offer to the buyer. */
async function offer() {
  await confirmed(bond.connect(seller.wallet).approve(settlement, TRADED));
  const { logs } = await confirmed(settlement.connect(seller.wallet).initiateDVDTransfer(bond, TRADED, buyer.address, cash, PRICE));
  return logs[0].args.transferID;
}

/** @param {string} id */
async function take(id) {
  await confirmed(cash.connect(buyer.wallet).approve(settlement, PRICE));
  await confirmed(settlement.connect(buyer.wallet).takeDVDTransfer(id));
}

/**
 * @param {User} user
 * @returns {Promise<bigint[]>} Its bonds and its cash, as it reads them itself.
 */
function holdings(user) {
  return Promise.all([bond, cash].map((/** @type {Contract} */ token) => token.connect(user.wallet).balanceOf(user.address)));
}
