// The scenario that each Ethereum tool must pass on a confidential network.
//
// The sender deploys a confidential token and transfers 7 units, without a login. The recipient and the outsider belong to
// two other organisations and use the URLs of their logins.
//
// A tool is an object with these functions. Amounts are decimal strings, and hidden objects are null.
//   deploy(url, key)                        the token's address
//   transfer(url, key, token, to, amount)   waits for the receipt; {hash, blockNumber}
//   watch(url, token)                       {poll, stop}; `poll` returns the amounts of all transfers since the start
//   read(url, query)                        {symbol, balance, amounts, sender, receipt: {from, logs}, inBlock}
import assert from "node:assert/strict";
import { ZeroAddress } from "ethers";
import { artifacts, confirmed, newUsers, openToAll, reach, until } from "../../../contracts/test/network.mjs";

export const { abi, bytecode } = artifacts.Deposit;

const MINTED = String(10n ** 24n);

export async function check(tool) {
  const [sender, recipient, outsider] = await newUsers();
  const token = await tool.deploy(sender.gateway, sender.key);
  await openToAll(token, sender);
  const transfer = (user, amount) => tool.transfer(sender.gateway, sender.key, token, user.address, amount);
  const watchers = await Promise.all([sender.gateway, recipient.url, outsider.url].map((url) => tool.watch(url, token)));
  try {
    const { hash, blockNumber } = await transfer(recipient, "7");
    await reach(blockNumber);

    const nothing = { symbol: "DEP", balance: null, amounts: [], sender: null, receipt: null, inBlock: false };
    const own = { sender: sender.address, receipt: { from: sender.address, logs: 1 }, inBlock: true };
    const blank = { sender: ZeroAddress, receipt: { from: ZeroAddress, logs: 1 }, inBlock: true };
    const readers = [
      ["the sender", sender.gateway, { amounts: [MINTED, "7"], ...own }],
      ["the recipient", recipient.url, { balance: "7", amounts: ["7"], ...blank }],
      ["the recipient without a login", recipient.gateway, {}],
      ["the outsider", outsider.url, {}],
    ];
    for (const [reader, url, visible] of readers) {
      const account = [recipient, outsider].find((user) => user.url === url)?.address;
      const found = await tool.read(url, { token, hash, blockNumber, holder: recipient.address, account });
      assert.deepEqual({ reader, ...found }, { reader, ...nothing, ...visible });
    }

    // Events arrive in order. So when the outsider gets this transfer, its watcher has skipped the first one.
    await transfer(outsider, "1");
    for (const [index, expected] of [["7", "1"], ["7"], ["1"]].entries()) {
      const { poll } = watchers[index];
      await until(async () => {
        // ethers polls its filters only after it notices a new block.
        await confirmed(outsider.wallet.sendTransaction({ to: outsider.address }));
        return (await poll()).includes(expected.at(-1));
      });
      assert.deepEqual(await poll(), expected);
    }
  } finally {
    for (const watcher of watchers) await watcher.stop?.();
  }
}

/** A handler for `catch` that turns one expected error into null. */
export function nullIf(pattern) {
  return (error) => {
    if (!pattern.test(`${error.name} ${error.message} ${error.revert?.name}`)) throw error;
    return null;
  };
}
