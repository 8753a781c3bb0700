// SynodAccess. Alice, Bob and Eve belong to different organisations.
import assert from "node:assert/strict";
import { test } from "node:test";
import { request } from "@synod/contracts";
import { ZeroAddress, ZeroHash, toBeHex } from "ethers";
import { actorId, confirmed, deployOpen, identity, newUsers, provider, reverts } from "./network.mjs";

const [alice, bob, eve] = await newUsers();
const mailbox = await deployOpen("Mailbox", alice);

test("a rule for events does not expose the transaction", async () => {
  const { hash } = await confirmed(mailbox.post(bob.address, "hello"));
  const texts = async (user) => (await mailbox.connect(user.wallet).queryFilter("Message", 0)).map(({ args }) => args.text);
  assert.deepEqual(await texts(bob), ["hello"]);
  assert.deepEqual(await texts(eve), []);
  assertBlanked(await request(bob.url, "eth_getTransactionByHash", [hash]));
  assert.equal(await request(eve.url, "eth_getTransactionByHash", [hash]), null);
});

test("rules can name an organisation, a function and a sender", async () => {
  const bulletin = await deployOpen("Bulletin", alice, `0x${actorId(identity(2))}`);
  const { hash } = await confirmed(bulletin.announce());
  const events = (user) => bulletin.connect(provider(user.gateway)).queryFilter("Announced", 0);
  assert.equal((await events(bob)).length, 1);
  assert.equal((await events(eve)).length, 0);

  const read = (user, hash) => request(user.gateway, "eth_getTransactionByHash", [hash]);
  assert.equal((await read(bob, hash)).from, alice.address.toLowerCase());
  assert.equal(await read(eve, hash), null);
  assert.equal(await read(bob, (await confirmed(bulletin.draft())).hash), null);
  assertBlanked(await read(bob, (await confirmed(bulletin.connect(eve.wallet).announce())).hash));
});

test("users cannot evaluate the rules", async () => {
  const rules = [
    [mailbox.canReadEvent, [bob.address, ZeroHash, [ZeroHash, toBeHex(bob.address, 32)], ZeroHash]],
    [mailbox.canReadTx, [bob.address, "0x00000000", alice.address, ZeroHash]],
  ];
  for (const [rule, args] of rules) {
    await reverts(rule(...args), "CallerIsNotNode");
    const asNode = { ...(await rule.populateTransaction(...args)), from: toBeHex(0xc0c0, 20) };
    for (const url of [eve.gateway, eve.url]) {
      await assert.rejects(request(url, "eth_call", [asNode, "latest"]), { code: -32001 });
    }
  }
});

/** The reader of an event gets its transaction without the sender, the recipient and the input. */
function assertBlanked({ from, to, input }) {
  assert.deepEqual({ from, to, input }, { from: ZeroAddress, to: ZeroAddress, input: "0x" });
}
