// viem and wagmi with the provider that keeps accounts logged in.
import assert from "node:assert/strict";
import { test } from "node:test";
import { createProvider } from "@synod/contracts/provider";
import { createConfig, readContract, simulateContract, waitForTransactionReceipt, writeContract } from "@wagmi/core";
import { createWalletClient, custom, publicActions } from "viem";
import { privateKeyToAccount } from "viem/accounts";
import { localhost as chain } from "viem/chains";
import { gateway, holder, protectedShare, registrar, share } from "./network.mjs";

const [first, second] = [registrar, holder].map(({ privateKey }) => privateKeyToAccount(privateKey));
const transport = custom(createProvider(gateway, [first, second]));

test("viem simulates, sends and reads as two accounts", async () => {
  const token = { address: (await protectedShare()).target, abi: share.abi };
  const client = createWalletClient({ chain, transport, pollingInterval: 100 }).extend(publicActions);
  const issue = { ...token, functionName: "issue", args: [second.address, 6n] };
  await assert.rejects(client.simulateContract({ ...token, account: second, functionName: "transfer", args: [first.address, 1n] }), /ERC20InsufficientBalance/);
  const { request } = await client.simulateContract({ ...issue, account: first });
  await client.waitForTransactionReceipt({ hash: await client.writeContract(request) });
  assert.equal(await client.readContract({ ...token, account: second, functionName: "balanceOf", args: [second.address] }), 6n);
  await assert.rejects(client.readContract({ ...token, account: second, functionName: "balanceOf", args: [first.address] }), /access rules/);
});

test("wagmi simulates, sends and reads", async () => {
  const token = { address: (await protectedShare()).target, abi: share.abi };
  const config = createConfig({ chains: [chain], transports: { [chain.id]: transport }, pollingInterval: 100 });
  const { request } = await simulateContract(config, { ...token, account: first, functionName: "transfer", args: [second.address, 2n] });
  await waitForTransactionReceipt(config, { hash: await writeContract(config, request) });
  assert.equal(await readContract(config, { ...token, account: second, functionName: "balanceOf", args: [second.address] }), 2n);
});
