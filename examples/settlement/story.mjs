// From the issue of a bond to a trade and a coupon. ./run starts it in a sandbox, in the directory with the organisations' keys.
import assert from "node:assert/strict";
import { copyFileSync, readFileSync, writeFileSync } from "node:fs";
import { setTimeout } from "node:timers/promises";
import { nameReader } from "../../contracts/index.js";
import { confirmed, connect, deploy, ethers, newSafe, newUser, orRefused, refusal } from "./contracts.mjs";
import { admitInvestor, deployMarket, protectMarket } from "./market.mjs";
import { actorId, decide, run, say, show, startGateway, stopGateways, variables } from "./network.mjs";
import { askForPosition, askThroughSafe, offerUnlistedToken, searchLogs } from "./rival.mjs";

/** @import { Contract, Receipt, User } from "./contracts.mjs" */

const SELLER_BONDS = 5_000n;
const BUYER_BONDS = 200n;
const TRADED_BONDS = 1_000n;
const PRICE = ethers.parseEther("991250");
const COUPON_PER_BOND = ethers.parseEther("31.25");

/** Nodes treat a state as old once it has been replaced for longer than this. */
const RECENT_STATE_SECONDS = 30;
const DAY_SECONDS = 86_400;

process.on("exit", stopGateways);

const issuer = await newUser(/** @type {string} */ (process.env.SYNOD_RPC_URL));
const seller = await newUser(await startGateway("seller"));
const buyer = await newUser(await startGateway("buyer"));
const rival = await newUser(await startGateway("rival"));
Object.assign(variables, { SELLER: seller.address, BUYER: buyer.address, RIVAL: rival.address });

say("== The issuer deploys a Safe, T-REX and an ERC-20 as their makers publish them, and protects them");
const safe = await newSafe(issuer);
variables.SAFE = safe.address;
const market = await deployMarket(issuer, safe);
const { bond, cash, settlement } = market;
await protectMarket(issuer, safe, market);

say("\n== The Safe admits two investors and issues the bond");
const sellerIdentity = await admitInvestor(seller, issuer, safe, market);
await admitInvestor(buyer, issuer, safe, market);
await safe.execute(bond, "batchMint", [seller.address, buyer.address], [SELLER_BONDS, BUYER_BONDS]);
await safe.execute(bond, "unpause");
await safe.execute(cash, "transfer", buyer.address, PRICE);
// The rival has a token too, which only its own organisation can use.
const unlisted = await deploy(rival, "ERC20PresetFixedSupply", "Points", "PTS", 700, rival.address);
const recordBlock = (await unlisted.deploymentTransaction().wait()).blockNumber;
await confirmed(unlisted.burn(1));
say(`the seller holds ${SELLER_BONDS} bonds and the buyer ${BUYER_BONDS} in block ${recordBlock}, the coupon's record date`);

say("\n== The seller offers 1,000 bonds for 991,250 EUR, and the buyer settles");
const trade = await settle();
variables.TRADE = trade.hash;
const payment = await findPayment(trade);

say("\n== Members admit a regulator, for three contracts and 90 days");
const regulator = await admitRegulator();

say("\n== The seller names its own organisation as its reader, so that its back office needs no login");
await nameBackOffice();

say("\n== The seller proves the payment, although the buyer has sent the transaction");
await provePayment();

say("\n== The rival tries to learn the seller's position");
await show("synod contract show $BOND --identity rival", /A rival sees:.*/s);
await askForPosition(rival, market, { address: seller.address, identity: sellerIdentity, position: SELLER_BONDS - TRADED_BONDS });
await askThroughSafe(rival, market, safe, seller.address);
await offerUnlistedToken(rival, market, unlisted, seller.address);

say("\n== The Safe pays the coupon to the holders of the record date");
await waitUntilOld(recordBlock);
const coupons = await payCoupon();
await searchLogs(rival, market, [PRICE, ...coupons]);

say("\n== What each organisation sees");
await compareViews();
stopGateways();

/** @returns {Promise<Receipt>} The transaction that delivers the bonds and pays the price. */
async function settle() {
  await confirmed(bond.connect(seller.wallet).approve(settlement, TRADED_BONDS));
  await confirmed(settlement.connect(seller.wallet).initiateDVDTransfer(bond, TRADED_BONDS, buyer.address, cash, PRICE));
  assert.deepEqual(await settlement.connect(rival.wallet).queryFilter("DVDTransferInitiated", 0), []);

  const [offer] = await settlement.connect(buyer.wallet).queryFilter("DVDTransferInitiated", 0);
  await confirmed(cash.connect(buyer.wallet).approve(settlement, offer.args.token2Amount));
  const receipt = await confirmed(settlement.connect(buyer.wallet).takeDVDTransfer(offer.args.transferID));
  say(`bonds and cash have changed hands in one transaction, in block ${receipt.blockNumber}`);
  return receipt;
}

/**
 * Finds the payment as the seller's indexer would: it joins the event to its transaction and its block.
 * @param {Receipt} trade
 * @returns {Promise<{index: number}>} The event.
 */
async function findPayment({ hash, blockNumber }) {
  const [event] = await cash.connect(seller.wallet).queryFilter(cash.filters.Transfer(null, seller.address), blockNumber);
  assert.equal(event.args.value, PRICE);
  const transaction = await event.getTransaction();
  assert.equal(transaction.hash, hash);
  assert.equal(transaction.data, "0x", "the seller does not see the buyer's input");
  assert.deepEqual((await seller.wallet.provider.getBlock(blockNumber, true)).transactions, [hash]);
  assert.deepEqual((await rival.wallet.provider.getBlock(blockNumber, true)).transactions, []);
  return event;
}

/** @returns {Promise<any>} A provider at the regulator's gateway. The organisation itself reads, so it needs no account. */
async function admitRegulator() {
  const until = new Date(Date.now() + 90 * DAY_SECONDS * 1000).toISOString().replace(/\.\d+/, "");
  const scope = { contracts: [bond.target, cash.target, settlement.target], until };
  const settings = JSON.parse((await run("synod constitution show --adapter evm")).stdout);
  variables.REGULATOR = await actorId("regulator");
  settings.instances[0].access = { regulators: { [variables.REGULATOR]: scope } };
  writeFileSync("evm.json", JSON.stringify(settings));
  copyFileSync(new URL("regulator.toml", import.meta.url), "regulator.toml");
  await decide("regulator.toml");

  const provider = connect(await startGateway("regulator"));
  assert.equal(await bond.connect(provider).totalSupply(), SELLER_BONDS + BUYER_BONDS);
  await refusal(market.registry.connect(provider).investorCountry(seller.address));
  const wallet = ethers.Wallet.createRandom(provider);
  await assert.rejects(wallet.sendTransaction({ to: wallet.address, gasLimit: 100_000 }), /may only read/);
  say("the regulator reads the bond, but no contract outside its scope, and sends no transaction");
  return provider;
}

async function nameBackOffice() {
  const backOffice = bond.connect(connect(seller.gateway));
  await refusal(backOffice.balanceOf(seller.address));
  await nameReader(seller.wallet, await actorId("seller"), new Date(Date.now() + 30 * DAY_SECONDS * 1000));
  assert.equal(await backOffice.balanceOf(seller.address), SELLER_BONDS - TRADED_BONDS);
  await refusal(backOffice.balanceOf(buyer.address));
  say("for 30 days, the seller's gateway reads the seller's position, and no other");
}

async function provePayment() {
  /** @param {User} user */
  const status = async ({ gateway, token }) => (await fetch(`${gateway}/v1/ethereum/main/receipts/${trade.hash}?login=${token}`)).status;
  assert.deepEqual([await status(buyer), await status(seller), await status(rival)], [200, 200, 404]);
  await assert.rejects(run(`synod receipt event $TRADE --log-index ${payment.index} --identity rival`), /no such restricted event/);

  await show(`synod receipt event $TRADE --log-index ${payment.index} --identity seller --out payment.json`);
  copyFileSync(`${process.env.SYNOD_DIR}/service.crt`, "service.crt");
  // Without the network file, the command cannot reach a node.
  const proven = await show("env -u SYNOD_NODES synod receipt verify payment.json --service service.crt", /proves that.*data +\w+/s);
  const price = ethers.toBeHex(PRICE, 32);
  assert.ok(proven.includes(cash.target.toLowerCase()) && proven.includes(price), "the receipt proves the price in cash");

  writeFileSync("altered.json", readFileSync("payment.json", "utf8").replace(price, ethers.toBeHex(2n * PRICE, 32)));
  const { code, stderr } = await run("synod receipt verify altered.json --service service.crt").catch((error) => error);
  assert.equal(code, 1, "an altered receipt must be refused");
  say(`with twice the price: ${stderr.split("\n")[0]}`);
}

/**
 * A real record date is days in the past. This waits until the chain's own time has made the block's state an old one.
 * @param {number} blockNumber
 */
async function waitUntilOld(blockNumber) {
  const { provider } = issuer.wallet;
  const replaced = (await provider.getBlock(blockNumber + 1)).timestamp;
  const secondsLeft = async () => replaced + RECENT_STATE_SECONDS + 1 - (await provider.getBlock("latest")).timestamp;
  for (let seconds = await secondsLeft(); seconds > 0; seconds = await secondsLeft()) {
    await setTimeout(seconds * 1000);
    // An idle chain creates no blocks.
    await confirmed(issuer.wallet.sendTransaction({ to: issuer.address }));
  }
}

/** @returns {Promise<bigint[]>} The amounts. */
async function payCoupon() {
  const atRecordDate = { blockTag: recordBlock };
  const amounts = [];
  for (const [holder, expected] of /** @type {const} */ ([[seller, SELLER_BONDS], [buyer, BUYER_BONDS]])) {
    const position = await bond.connect(safe.reader).balanceOf(holder.address, atRecordDate);
    assert.equal(position, expected);
    amounts.push(position * COUPON_PER_BOND);
    await safe.execute(cash, "transfer", holder.address, position * COUPON_PER_BOND);
    say(`${holder.address} held ${position} bonds, and gets ${ethers.formatEther(position * COUPON_PER_BOND)} EUR`);
  }
  await refusal(bond.connect(rival.wallet).balanceOf(seller.address, atRecordDate));
  assert.equal(await unlisted.balanceOf(rival.address, atRecordDate), 700n, "a closed token has old balances too");

  // The owner's login as the Safe also shows the Safe's own cash, and the payment with which it was funded.
  const treasury = cash.connect(safe.reader);
  const [funding, ...others] = await treasury.queryFilter(cash.filters.Transfer(null, safe.address), 0);
  assert.deepEqual(others, []);
  assert.equal(await treasury.balanceOf(safe.address), BigInt(funding.args.value) - PRICE - amounts[0] - amounts[1]);
  return amounts;
}

async function compareViews() {
  const readers = { seller: seller.wallet, buyer: buyer.wallet, regulator, rival: rival.wallet };
  /** @type {(contract: Contract, filter: unknown, field: string) => Promise<string>} */
  const euros = async (contract, filter, field) => {
    const event = (await contract.queryFilter(filter, 0)).at(-1);
    return event ? ethers.formatEther(event.args[field]).replace(/\.0$/, "") : "no event";
  };
  /** @type {{label: string, read: (reader: unknown) => Promise<unknown>, expected: string[]}[]} */
  const rows = [
    {
      label: "seller's bonds",
      read: (reader) => bond.connect(reader).balanceOf(seller.address),
      expected: ["4000", "refused", "4000", "refused"],
    },
    {
      label: "at the record date",
      read: (reader) => bond.connect(reader).balanceOf(seller.address, { blockTag: recordBlock }),
      expected: ["5000", "refused", "5000", "refused"],
    },
    {
      label: "buyer's bonds",
      read: (reader) => bond.connect(reader).balanceOf(buyer.address),
      expected: ["refused", "1200", "1200", "refused"],
    },
    {
      label: "price of the offer",
      read: (reader) => euros(settlement.connect(reader), "DVDTransferInitiated", "token2Amount"),
      expected: ["991250", "991250", "991250", "no event"],
    },
    {
      label: "seller's coupon",
      read: (reader) => euros(cash.connect(reader), cash.filters.Transfer(safe.address, seller.address), "value"),
      expected: ["156250", "no event", "156250", "no event"],
    },
  ];
  /** @type {(label: string, cells: string[]) => void} */
  const print = (label, cells) => say(label.padEnd(18) + cells.map((cell) => cell.padStart(11)).join(""));
  print("", Object.keys(readers));
  for (const { label, read, expected } of rows) {
    const seen = [];
    for (const reader of Object.values(readers)) seen.push(String(await orRefused(read(reader))));
    print(label, seen);
    assert.deepEqual(seen, expected, label);
  }
}
