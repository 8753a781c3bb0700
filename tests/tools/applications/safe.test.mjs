// Safe's protocol kit creates a Safe of two owners, and pays from it in a protected token.
import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { test } from "node:test";
import Safe, { estimateSafeTxGas } from "@safe-global/protocol-kit";
import { login, loginSafe } from "@synod/contracts";
import { ZeroAddress, ZeroHash, concat } from "ethers";
import { confirmed, gateway, holder, inspect, payee, protectedShare, readJson, registrar } from "./network.mjs";

/** This predeployed factory gives Safe's published builds the addresses that the kit knows. */
const SINGLETON_FACTORY = "0x914d7Fec6aaC8cd542e72Bca78B30650d45643d7";
const BUILDS = "node_modules/@safe-global/safe-contracts/build/artifacts/contracts";
const NEEDED = /(^|\/)(Safe|SafeL2|SafeProxyFactory|CompatibilityFallbackHandler|MultiSend|MultiSendCallOnly|SimulateTxAccessor|SignMessageLib)\.json$/;

for (const file of readdirSync(BUILDS, { recursive: true }).filter((name) => NEEDED.test(name))) {
  await confirmed(registrar.sendTransaction({ to: SINGLETON_FACTORY, data: concat([ZeroHash, readJson(`${BUILDS}/${file}`).bytecode]) }));
}

const owners = [holder, payee];
const provider = (await login(gateway, owners)).url;
const safeAccountConfig = { owners: owners.map(({ address }) => address), threshold: 2 };
const predicted = await Safe.init({ provider, signer: holder.privateKey, predictedSafe: { safeAccountConfig } });
const safeAddress = await predicted.getAddress();
const { to, data } = await predicted.createSafeDeploymentTransaction();
await confirmed(holder.sendTransaction({ to, data }));

test("two owners with one login sign and execute a batch", async () => {
  const token = await protectedShare();
  await confirmed(token.transfer(safeAddress, 100));
  const [first, second] = await Promise.all(owners.map((owner) => Safe.init({ provider, signer: owner.privateKey, safeAddress })));
  assert.deepEqual(await first.getOwners(), safeAccountConfig.owners);

  const payment = ({ address }) => ({ to: token.target, value: "0", data: token.interface.encodeFunctionData("transfer", [address, 35]) });
  const batch = await first.signTransaction(await first.createTransaction({ transactions: owners.map(payment) }));
  const { hash } = await second.executeTransaction(batch);
  assert.equal((await registrar.provider.waitForTransaction(hash)).status, 1);
  assert.equal(await (await inspect(token.target)).balanceOf(safeAddress), 30n);
});

test("the Safe's own login reads its settings, and estimates", async () => {
  const safe = await Safe.init({ provider: (await loginSafe(gateway, safeAddress, owners)).url, signer: holder.privateKey, safeAddress });
  assert.equal(await safe.getGuard(), ZeroAddress);
  assert.notEqual(await safe.getFallbackHandler(), ZeroAddress);
  assert.deepEqual(await safe.getModules(), []);
  const token = await protectedShare();
  const approval = { to: token.target, value: "0", data: token.interface.encodeFunctionData("approve", [payee.address, 1]) };
  const safeTxGas = await estimateSafeTxGas(safe, await safe.createTransaction({ transactions: [approval] }));
  assert.ok(Number(safeTxGas) > 0);

  // With this limit for the inner call, the approval must succeed.
  const limited = await safe.createTransaction({ transactions: [approval], options: { safeTxGas } });
  const other = await Safe.init({ provider, signer: payee.privateKey, safeAddress });
  await registrar.provider.waitForTransaction((await other.executeTransaction(await safe.signTransaction(limited))).hash);
  assert.equal(await (await inspect(token.target)).allowance(safeAddress, payee.address), 1n);
});
