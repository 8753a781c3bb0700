// A holder indexes a protected token through its own organisation. Another organisation sends the payments.
import assert from "node:assert/strict";
import { test } from "node:test";
import { login } from "@synod/contracts";
import { confirmed, connect, freePort, holder, payee, protectedShare, run, scratch, start, startGateway, until } from "./network.mjs";

const amountsIn = (output) => [...output.matchAll(/^amount (\d+)$/gm)].map(([, amount]) => Number(amount));

/** Returns the settings of an indexer for the blocks of these receipts. */
async function holderSettings(t, token, receipts) {
  const { url } = await login(await startGateway(t, ["--identity", `${process.env.SYNOD_DIR}/participants/participant-2`]), holder);
  const last = receipts.at(-1).blockNumber;
  await until(async () => (await connect(url).getBlockNumber()) >= last);
  return { GATEWAY: url, TOKEN: token.target.toLowerCase(), FIRST_BLOCK: receipts[0].blockNumber, LAST_BLOCK: last };
}

const subsquid = async (env) => amountsIn(await run("node", ["--require", "./loopback.cjs", "subsquid.cjs"], { env }));

const token = await protectedShare();
const payments = [];
for (const [to, amount] of [[holder, 3], [payee, 4], [holder, 5]]) payments.push(await confirmed(token.transfer(to.address, amount)));

test("Subsquid finds the holder's payments, also with receipts and traces", async (t) => {
  const env = await holderSettings(t, token, payments);
  assert.deepEqual(await subsquid(env), [3, 5]);
  assert.deepEqual(await subsquid({ ...env, TRACES: "yes" }), [3, 5]);
});

test("Ponder finds the holder's payments", async (t) => {
  const env = { ...(await holderSettings(t, token, payments)), DATABASE: `${scratch}/ponder` };
  const args = ["../node_modules/.bin/ponder", "start", "--schema", "test", "--hostname", "127.0.0.1", "--port", await freePort()];
  const output = start(t, process.execPath, args, { cwd: "hardhat3/ponder", env });
  await until(() => amountsIn(output()).includes(5));
  assert.deepEqual(amountsIn(output()), [3, 5]);
});

test("Subsquid finds the last event of a coupon to 2,100 holders", async (t) => {
  const bond = await protectedShare();
  const coupon = await confirmed(bond.payCoupon(holder.address, 2100, { gasLimit: 30_000_000 }));
  assert.deepEqual(await subsquid(await holderSettings(t, bond, [coupon])), [1]);
});
