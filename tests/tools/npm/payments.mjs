// Many senders pay one wei again and again with ethers, which chooses the nonces.
// Prints for each way of sending how many payments were reported, how many arrived, and why others were refused.
// Usage: SYNOD_RPC_URL=… node payments.mjs OWNER_KEY SENDERS PAYMENTS
import { JsonRpcProvider, NonceManager, Wallet, hexlify, randomBytes } from "ethers";

const [ownerKey, senderCount, paymentCount] = [process.argv[2], Number(process.argv[3]), Number(process.argv[4])];
const provider = new JsonRpcProvider(process.env.SYNOD_RPC_URL);
// As it comes, ethers may sign two payments within 250 ms with one nonce.
const uncached = new JsonRpcProvider(process.env.SYNOD_RPC_URL, undefined, { cacheTimeout: -1 });
const payments = [...Array(paymentCount).keys()];

// One account funds all senders without waiting in between.
const owner = new NonceManager(new Wallet(ownerKey, provider));
const senders = [...Array(senderCount)].map(() => new Wallet(hexlify(randomBytes(32)), provider));
await Promise.all(senders.map((sender) => owner.sendTransaction({ to: sender.address, value: 1_000_000n })));

/** What becomes of the payments that `send` makes for each sender. */
async function pay(send) {
  const to = hexlify(randomBytes(20));
  const refusals = {};
  const pays = (signer) => signer.sendTransaction({ to, value: 1n }).then(
    (sent) => sent.hash,
    ({ code, error, shortMessage }) => {
      const reason = error?.message ?? `${code}: ${shortMessage}`;
      refusals[reason] = (refusals[reason] ?? 0) + 1;
    },
  );
  const hashes = (await Promise.all(senders.map((sender) => send(sender, pays)))).flat().filter(Boolean);
  return { reported: hashes.length, arrived: Number(await provider.getBalance(to)), refusals };
}

/** Pays again once the last payment is reported. */
async function inTurn(sender, pays) {
  const hashes = [];
  for (const _ of payments) hashes.push(await pays(sender));
  return hashes;
}

const saw = {
  inTurn: await pay(inTurn),
  inTurnUncached: await pay((sender, pays) => inTurn(sender.connect(uncached), pays)),
  // All at once, with nonces that ethers counts.
  counted: await pay((sender, pays) => {
    const counting = new NonceManager(sender);
    return Promise.all(payments.map(() => pays(counting)));
  }),
  // All at once: ethers signs the same payment many times, and it can be made once.
  atOnce: await pay((sender, pays) => Promise.all(payments.map(() => pays(sender)))),
};
console.log(JSON.stringify(saw));
// ethers may keep a timer after provider.destroy(), and the process would not end.
process.exit();
