// ConfidentialERC20. Alice, Bob and Eve belong to different organisations.
import assert from "node:assert/strict";
import { test } from "node:test";
import { ZeroAddress } from "ethers";
import { confirmed, deploy, newUsers, provider, reverts } from "./network.mjs";

const [alice, bob, eve] = await newUsers();
const anonymous = { wallet: provider(eve.gateway) };

/** Alice mints 1,000 tokens and sends 7 to Bob. `as(user)` is the token as that user sees it. */
async function setUp() {
  const token = await deploy("RegulatedToken", alice);
  const { hash } = await confirmed(token.transfer(bob.address, 7));
  const as = (user) => token.connect(user.wallet);
  const amounts = async (user, event) => (await as(user).queryFilter(event, 0)).map(({ args }) => args.value);
  return { token, hash, as, amounts };
}

test("only the owner reads a balance", async () => {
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

test("gas does not show whether an account holds tokens", async () => {
  const { token } = await setUp();
  const meter = await deploy("GasMeter", alice);
  await confirmed(token.transfer(meter.target, 10));
  // Bob holds tokens, and Eve does not. Returns whether the call succeeded.
  const compare = async (name, rest, limit) => {
    const data = (user) => token.interface.encodeFunctionData(name, [user.address, ...rest]);
    const measure = async (user) => [...(await meter.measure.staticCall(token.target, data(user), limit))];
    const [holder, other] = await Promise.all([bob, eve].map(measure));
    assert.deepEqual(holder, other, `${name} with ${limit} gas`);
    return holder[0];
  };
  assert.equal(await compare("balanceOf", [], 100_000), false);
  assert.equal(await compare("transferFrom", [alice.address, 0], 100_000), true);
  assert.equal(await compare("transfer", [1], 100_000), true);

  // Search for the lowest sufficient gas limit.
  for (let [low, high] = [0, 100_000]; high - low > 1; ) {
    const limit = Math.floor((low + high) / 2);
    [low, high] = (await compare("transfer", [1], limit)) ? [low, limit] : [limit, high];
  }
});
