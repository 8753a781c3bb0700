// The bundler Alto estimates and sends the operations of a smart account (ERC-4337) that pays in a protected token.
import assert from "node:assert/strict";
import { test } from "node:test";
import { login } from "@synod/contracts";
import { toSimpleSmartAccount } from "permissionless/accounts";
import { createPublicClient, erc20Abi, http } from "viem";
import { createBundlerClient } from "viem/account-abstraction";
import { privateKeyToAccount } from "viem/accounts";
import { localhost } from "viem/chains";
import { confirmed, deploy, freePort, gateway, holder, inspect, payee, protectedShare, readJson, registrar, start, until } from "./network.mjs";

const published = (name) => readJson(`node_modules/@account-abstraction/contracts/artifacts/${name}.json`);

test("Alto creates an account with its first payment, and sends a second one", async (t) => {
  const entryPoint = await deploy(published("EntryPoint"));
  const factory = await deploy(published("SimpleAccountFactory"), entryPoint.target);
  const token = await protectedShare();

  const port = await freePort();
  const options = {
    "rpc-url": (await login(gateway, registrar)).url,
    port,
    entrypoints: entryPoint.target,
    "executor-private-keys": registrar.privateKey,
    "utility-private-key": registrar.privateKey,
    "is-gas-free-chain": true,
    "block-time": 200,
    // The safe mode needs a tracer in JavaScript.
    "safe-mode": false,
    "balance-override": false,
    "code-override-support": false,
  };
  const client = createPublicClient({ chain: localhost, transport: http(gateway), pollingInterval: 100 });
  const owner = privateKeyToAccount(holder.privateKey);
  const account = await toSimpleSmartAccount({ client, owner, factoryAddress: factory.target, entryPoint: { address: entryPoint.target, version: "0.7" } });
  // From here on, only Alto may use the registrar's nonces.
  await confirmed(token.transfer(account.address, 50));

  const args = Object.entries(options).map(([name, value]) => `--${name}=${value}`);
  const output = start(t, "node", ["--require", "./loopback.cjs", "node_modules/@pimlico/alto/esm/cli/alto.js", "run", ...args]);
  await until(() => output() && fetch(`http://127.0.0.1:${port}/health`).catch(() => false));

  const bundler = createBundlerClient({ account, client, transport: http(`http://127.0.0.1:${port}`, { timeout: 120_000 }), pollingInterval: 100 });
  for (const amount of [4n, 8n]) {
    const calls = [{ to: token.target, abi: erc20Abi, functionName: "transfer", args: [payee.address, amount] }];
    const hash = await bundler.sendUserOperation({ calls, maxFeePerGas: 0n, maxPriorityFeePerGas: 0n });
    assert.equal((await bundler.waitForUserOperationReceipt({ hash })).success, true);
  }
  assert.equal(await (await inspect(token.target)).balanceOf(payee.address), 12n);
});
