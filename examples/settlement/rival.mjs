// A third bank tries to learn a position. Each attempt must fail because of an access rule, and not by accident.
import assert from "node:assert/strict";
import { confirmed, deploy, ethers, refusal } from "./contracts.mjs";
import { KYC_TOPIC } from "./market.mjs";
import { say } from "./network.mjs";

/** @import { Contract, Safe, User } from "./contracts.mjs" */
/** @import { Market } from "./market.mjs" */

const MULTICALL3 = "0xcA11bde05977b3631167028862bE2a173976CA11";
const MULTICALL3_ABI = ["function tryAggregate(bool, (address, bytes)[]) view returns ((bool, bytes)[])"];

/**
 * The rival's own contract. Its input is an address as one word, and the input for that address. It logs what the call returns.
 * It is written in opcodes, so that the example needs no compiler.
 */
const REPORTER = ethers.concat([
  "0x60198060095f395ff3", // The constructor returns the 25 bytes that follow.
  "0x365f5f37", // Copy the input to memory.
  "0x5f5f6020360360205f5f515af150", // Call the address in the first word with the rest.
  "0x3d5f5f3e", // Copy the result or the error to memory.
  "0x3d5fa0", // Log it.
]);

/**
 * Asks the contracts directly, and through contracts that call for others.
 * @param {User} rival
 * @param {Market} market
 * @param {{address: string, identity: Contract, position: bigint}} holder
 */
export async function askForPosition(rival, market, holder) {
  const bond = market.bond.connect(rival.wallet);
  say(`balanceOf: ${await refusal(bond.balanceOf(holder.address))}`);
  await refusal(bond.totalSupply());
  await refusal(market.cash.connect(rival.wallet).balanceOf(holder.address));

  await refusal(market.registry.connect(rival.wallet).investorCountry(holder.address));
  await refusal(market.storage.connect(rival.wallet).storedInvestorCountry(holder.address));
  await refusal(holder.identity.connect(rival.wallet).getClaimIdsByTopic(KYC_TOPIC));
  say("the supply, cash balances, and investors' countries and claims: refused");

  /** @param {bigint} guess */
  const estimate = (guess) => refusal(bond.transferFrom.estimateGas(holder.address, rival.address, guess));
  assert.equal(await estimate(holder.position), await estimate(holder.position + 1n));
  say("estimates of transferFrom: the same refusal for a right and a wrong guess");

  const question = bond.interface.encodeFunctionData("balanceOf", [holder.address]);
  const multicall = new ethers.Contract(MULTICALL3, MULTICALL3_ABI, rival.wallet);
  const [[, batched]] = await multicall.tryAggregate(false, [[bond.target, question]]);
  assertRefusal(batched);
  const report = await deployReporter(rival);
  assertRefusal(await report(bond.target, question));
  // The reporter does report what an open function returns.
  const symbol = await report(bond.target, bond.interface.encodeFunctionData("symbol"));
  assert.equal(bond.interface.decodeFunctionResult("symbol", symbol)[0], "BOND");
  say("Multicall3, and a transaction to its own contract: refused");
}

/**
 * Asks the Safe, which may read every position and its own cash, for the preview of a transaction.
 * @param {User} rival
 * @param {Market} market
 * @param {Safe} safe
 * @param {string} holder
 */
export async function askThroughSafe(rival, { bond, cash }, safe, holder) {
  const accessor = await deploy(rival, "SimulateTxAccessor");
  const report = await deployReporter(rival);
  for (const [token, account] of [[bond, holder], [cash, safe.address]]) {
    const question = token.interface.encodeFunctionData("balanceOf", [account]);
    const preview = accessor.interface.encodeFunctionData("simulate", [token.target, 0, question, 0]);
    await refusal(safe.handler.connect(rival.wallet).simulate.staticCall(accessor, preview));
    assertRefusal(await report(safe.address, safe.handler.interface.encodeFunctionData("simulate", [accessor.target, preview])));
  }
  say("a preview by the issuer's Safe, in a call and in a transaction: refused");
}

/**
 * Makes offers with a token that the rules of the settlement contract do not list, on either side.
 * @param {User} rival
 * @param {Market} market
 * @param {Contract} unlisted
 * @param {string} taker
 */
export async function offerUnlistedToken(rival, { bond, cash, settlement }, unlisted, taker) {
  const offer = settlement.connect(rival.wallet).initiateDVDTransfer;
  await refusal(offer(bond, 0, taker, unlisted, 0), /not listed/);
  say(`an offer with its own token: ${await refusal(offer(unlisted, 0, taker, cash, 0), /not listed/)}`);
  // With listed tokens, the same offer is accepted.
  await offer.staticCall(bond, 0, taker, cash, 0);
}

/**
 * Reads all logs of the chain.
 * @param {User} rival
 * @param {Market} market
 * @param {bigint[]} payments No log may contain these amounts. SafeL2 logs the input of each of its transactions.
 */
export async function searchLogs(rival, market, payments) {
  /** @type {{address: string, data: string}[]} */
  const logs = await rival.wallet.provider.getLogs({ fromBlock: 0 });
  assert.notEqual(logs.length, 0, "the rival reads its own logs");
  for (const [name, contract] of Object.entries(market)) {
    assert.ok(logs.every((log) => log.address !== contract.target), `the rival reads a log of the contract ${name}`);
  }
  for (const amount of payments) {
    const digits = ethers.toBeHex(amount, 32).slice(2);
    assert.ok(logs.every((log) => !log.data.includes(digits)), `a log shows the rival the amount ${amount}`);
  }
  say("the rival finds neither the price nor a coupon in the logs of the whole chain");
}

/**
 * @param {User} rival
 * @returns {Promise<(contract: string, input: string) => Promise<string>>} Makes a call in a transaction, and returns its output.
 */
async function deployReporter({ wallet }) {
  const { contractAddress } = await confirmed(wallet.sendTransaction({ data: REPORTER }));
  return async (contract, input) => {
    const data = ethers.concat([ethers.zeroPadValue(contract, 32), input]);
    const { logs } = await confirmed(wallet.sendTransaction({ to: contractAddress, data, gasLimit: 500_000 }));
    return logs[0].data;
  };
}

/** @param {string} output The data of a revert. */
function assertRefusal(output) {
  assert.match(new ethers.Interface([]).parseError(output)?.args[0] ?? output, /^access rules: /);
}
