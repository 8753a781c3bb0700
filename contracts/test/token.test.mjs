// ConfidentialERC20. Alice, Bob and Eve belong to different organisations.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { writeFileSync } from "node:fs";
import { test } from "node:test";
import { getRules, nameReader } from "@synod/contracts";
import { ContractFactory, ZeroAddress } from "ethers";
import {
  actorId, artifacts, confirmed, deployOpen, identity, member, newUsers, provider, reverts, startGateway, synod, until,
} from "./network.mjs";

const TOMORROW = new Date(Date.now() + 86_400_000);

const [alice, bob, eve] = await newUsers();
const anonymous = { wallet: provider(eve.gateway) };

/** Alice mints 1,000 tokens and sends 7 to Bob. `as(user)` is the token as that user sees it. */
async function setUp() {
  const token = await deployOpen("RegulatedToken", alice);
  const { hash } = await confirmed(token.transfer(bob.address, 7));
  const as = (user) => token.connect(user.wallet);
  const amounts = async (user, event) => (await as(user).queryFilter(event, 0)).map(({ args }) => args.value);
  return { token, hash, as, amounts };
}

test("a balance is hidden from other accounts", async () => {
  const { as } = await setUp();
  assert.equal(await as(bob).balanceOf(bob.address), 7n);
  for (const user of [alice, eve, anonymous]) await reverts(as(user).balanceOf(bob.address), "ReadDenied");
  await reverts(as(anonymous).balanceOf(ZeroAddress), "ReadDenied");
  assert.equal(await as(anonymous).symbol(), "REG");
});

test("only the parties read transfers and mints", async () => {
  const { amounts } = await setUp();
  for (const [user, expected] of [[alice, [1000n, 7n]], [bob, [7n]], [eve, []], [anonymous, []]]) {
    assert.deepEqual(await amounts(user, "Transfer"), expected);
  }
});

test("only the parties read an allowance", async () => {
  const { token, as, amounts } = await setUp();
  await confirmed(token.approve(bob.address, 50));
  for (const user of [alice, bob]) {
    assert.equal(await as(user).allowance(alice.address, bob.address), 50n);
    assert.deepEqual(await amounts(user, "Approval"), [50n]);
  }
  for (const user of [eve, anonymous]) {
    await reverts(as(user).allowance(alice.address, bob.address), "ReadDenied");
    assert.deepEqual(await amounts(user, "Approval"), []);
  }
});

test("the owner reads the transfers of a spender", async () => {
  const { token, as, amounts } = await setUp();
  await confirmed(token.approve(bob.address, 50));
  await confirmed(as(bob).transferFrom(alice.address, eve.address, 20));
  assert.deepEqual(await amounts(alice, "Transfer"), [1000n, 7n, 20n]);
  assert.equal(await token.allowance(alice.address, bob.address), 30n);
  assert.equal(await as(eve).balanceOf(eve.address), 20n);
});

test("errors show a balance only to its owner", async () => {
  const { token, as } = await setUp();
  await confirmed(token.approve(bob.address, 5000));
  await reverts(token.transfer.staticCall(bob.address, 5000), "ERC20InsufficientBalance");
  await reverts(as(bob).transferFrom.staticCall(alice.address, bob.address, 5000), "InsufficientBalance");
  for (const amount of [1, 5000]) {
    await reverts(as(eve).transferFrom.staticCall(alice.address, eve.address, amount), "ERC20InsufficientAllowance");
  }
});

test("the supply is hidden until it is published", async () => {
  const { token, as } = await setUp();
  for (const user of [alice, anonymous]) await reverts(as(user).totalSupply(), "ReadDenied");
  await confirmed(token.publishSupply());
  assert.equal(await as(anonymous).totalSupply(), 1000n);
});

test("a regulator reads everything until it is removed", async () => {
  const { token, hash, as, amounts } = await setUp();
  const { blockNumber } = await confirmed(token.setRegulator(eve.address));
  assert.equal(await as(eve).totalSupply(), 1000n);
  assert.deepEqual(await amounts(eve, "Transfer"), [1000n, 7n]);
  assert.equal((await eve.wallet.provider.getTransaction(hash)).from, alice.address);

  await confirmed(token.setRegulator(ZeroAddress));
  await reverts(as(eve).balanceOf(bob.address), "ReadDenied");
  assert.deepEqual(await amounts(eve, "Transfer"), []);
  assert.equal(await eve.wallet.provider.getTransaction(hash), null);
  assert.equal(await as(eve).balanceOf(bob.address, { blockTag: blockNumber }), 7n, "the README states this limit");
});

test("a spender reads a balance up to its allowance", async () => {
  const { token, as } = await setUp();
  for (const [allowance, expected] of [[50, 50n], [5000, 993n]]) {
    await confirmed(token.approve(eve.address, allowance));
    assert.equal(await as(eve).balanceOf(alice.address), expected);
  }
  await reverts(as(eve).balanceOf(bob.address), "ReadDenied");
  await confirmed(token.approve(eve.address, 0));
  await reverts(as(eve).balanceOf(alice.address), "ReadDenied");
});

test("a named reader reads for one holder, and only directly", async () => {
  const { token, as, amounts } = await setUp();
  const meter = await deployOpen("GasMeter", eve);
  await confirmed(token.approve(bob.address, 50));
  const name = async (reader, expiry) => confirmed(bob.wallet.provider.getTransaction(await nameReader(bob.wallet, reader, expiry)));

  for (const [reader, user] of [[eve.address, eve], [actorId(identity(3)), anonymous]]) {
    await name(reader, TOMORROW);
    assert.equal(await as(user).balanceOf(bob.address), 7n);
    assert.equal(await as(user).allowance(alice.address, bob.address), 50n);
    assert.equal(await as(user).allowance(bob.address, alice.address), 0n);
    assert.deepEqual(await amounts(user, "Transfer"), [7n]);
    await reverts(as(user).balanceOf(alice.address), "ReadDenied");
    await reverts(as(user).totalSupply(), "ReadDenied");

    const { data } = await token.balanceOf.populateTransaction(bob.address);
    const [isAnswered] = await meter.connect(user.wallet).measure.staticCall(token.target, data, 100_000);
    assert.equal(isAnswered, false, "a contract that the reader calls");

    await assert.rejects(name(reader, 3600), /more than a day in the past/);
    await name(reader, new Date(Date.now() - 3_600_000));
    await reverts(as(user).balanceOf(bob.address), "ReadDenied");
  }
});

test("a regulator of the instance reads the tokens in its scope", async () => {
  const [inScope, outOfScope] = [await setUp(), await setUp()];
  const regulator = { wallet: provider(await startGateway(member(3))) };
  voteForAccess({ regulators: { [actorId(member(3))]: { contracts: [inScope.token.target], until: "2100-01-01T00:00:00Z" } } });
  await until(() => inScope.as(regulator).totalSupply().catch(() => false));

  assert.equal(await inScope.as(regulator).totalSupply(), 1000n);
  assert.equal(await inScope.as(regulator).balanceOf(bob.address), 7n);
  assert.equal(await inScope.as(regulator).allowance(alice.address, bob.address), 0n);
  await reverts(outOfScope.as(regulator).balanceOf(bob.address), "ReadDenied");
  await reverts(outOfScope.as(regulator).totalSupply(), "ReadDenied");
});

test("constant gas does not show balances", async () => {
  const token = await deployOpen("RegulatedToken", alice);
  assert.equal((await getRules(alice.gateway, token.target)).constantGas, true);
  await assertGasHidesBalances(token, await deployOpen("GasMeter", alice), bob.wallet, confirmed);
});

// Anvil has Ethereum's prices and no registry, like an instance of revision 2.
test("Ethereum's gas does not show balances, without a registry", async (context) => {
  const chain = provider(await startAnvil(context));
  const [issuer, holder, outsider] = await chain.listAccounts();
  const mined = async (transaction) => (await transaction).wait();
  const create = async ({ abi, bytecode }) => (await new ContractFactory(abi, bytecode, issuer).deploy()).waitForDeployment();
  const token = await create(artifacts.RegulatedToken);
  await assertGasHidesBalances(token, await create(artifacts.GasMeter), holder, mined);

  assert.equal(await token.connect(holder).balanceOf(holder.address), 7n);
  await reverts(token.connect(outsider).balanceOf(holder.address), "ReadDenied");
  await reverts(token.connect(outsider).allowance(issuer.address, holder.address), "ReadDenied");
  await reverts(token.connect(outsider).totalSupply(), "ReadDenied");
});

/** `token` is new, and connected to its issuer. `holder` is a signer without tokens. `wait` waits for a transaction. */
async function assertGasHidesBalances(token, meter, holder, wait) {
  const issuer = token.runner.address;
  const encode = (name, ...args) => token.interface.encodeFunctionData(name, args);
  // Asserts that a call uses the same gas for each account. Returns whether it succeeds.
  const compare = async (accounts, name, rest, limit = 100_000) => {
    const measure = async (account) => [...(await meter.measure.staticCall(token.target, encode(name, account, ...rest), limit))];
    const [first, second] = await Promise.all(accounts.map(measure));
    assert.deepEqual(first, second, `${name} with ${limit} gas`);
    return first[0];
  };
  const compareAtLowestLimit = async (accounts, name, rest) => {
    assert.equal(await compare(accounts, name, rest), true);
    for (let [low, high] = [0, 100_000]; high - low > 1; ) {
      const limit = Math.floor((low + high) / 2);
      [low, high] = (await compare(accounts, name, rest, limit)) ? [low, limit] : [limit, high];
    }
  };

  await wait(token.transfer(holder.address, 7));
  await wait(token.transfer(meter.target, 10));
  const holderAndEmpty = [holder.address, eve.address];
  assert.equal(await compare(holderAndEmpty, "balanceOf", []), false);
  assert.equal(await compare(holderAndEmpty, "transferFrom", [issuer, 0]), true);
  await compareAtLowestLimit(holderAndEmpty, "transfer", [1]);

  // The meter becomes a spender. The issuer's balance is above the allowance, and the holder's is below it.
  await wait(token.approve(meter.target, 50));
  await wait(token.connect(holder).approve(meter.target, 50));
  await compareAtLowestLimit([issuer, holder.address], "balanceOf", []);

  const readAfterPaying = async (recipient) => [
    ...(await meter.measureAfter.staticCall(token.target, encode("transfer", recipient, 1), encode("balanceOf", holder.address))),
  ];
  const afterOwnPayment = await readAfterPaying(holder.address);
  assert.equal(afterOwnPayment[0], true);
  assert.deepEqual(afterOwnPayment, await readAfterPaying(issuer), "the gas shows who was paid");
}

/** Members replace the setting `access` of the instance. */
function voteForAccess(access) {
  const settings = synod("constitution", "show", "--adapter", "evm");
  settings.instances[0].access = access;
  writeFileSync("evm.json", JSON.stringify(settings));
  writeFileSync("access.toml", '[[action]]\naction = "set_adapter"\nname = "evm"\nsettings_file = "evm.json"\n');
  const { proposal } = synod("proposal", "submit", "access.toml", "--identity", member(1));
  for (const number of [1, 2]) synod("ballot", "submit", String(proposal), "accept", "--identity", member(number));
}

/** Starts anvil for the duration of a test, and returns its URL. */
async function startAnvil(context) {
  const anvil = spawn("anvil", ["--port", "0"], { stdio: ["ignore", "pipe", "inherit"] });
  context.after(() => anvil.kill());
  let output = "";
  anvil.stdout.on("data", (chunk) => {
    output += chunk;
  });
  const listening = () => /Listening on (\S+)\n/.exec(output);
  await until(listening);
  return `http://${listening()[1]}`;
}
