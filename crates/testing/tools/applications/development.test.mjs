// The plugin on the chain of `synod sandbox --dev --policy confidential`.
import assert from "node:assert/strict";
import { test } from "node:test";
import { request } from "@synod/contracts";
import { createProvider } from "@synod/contracts/provider";
import { hardhat3 } from "./hardhat3.mjs";
import { confirmed, connect, gateway, holder, mnemonic, protectedShare, run } from "./network.mjs";

const token = await protectedShare();
await confirmed(token.transfer(holder.address, 9));

test("accounts that the chain lacks log in, also after time travel", async () => {
  await request(gateway, "evm_increaseTime", [90 * 86_400]);
  await request(gateway, "evm_mine");
  const env = { GATEWAY: gateway, MNEMONIC: mnemonic, TOKEN: token.target };
  const read = ["run", "--no-compile", "--network", "consortium"];
  assert.match(await run("node_modules/.bin/hardhat", [...read, "read.cjs"], { env }), /^balances 491,9; events 2\nSynod: logging 20 accounts in at .*\n$/);
  assert.match(await hardhat3([...read, "read.js"], env), /^balances 491,9; events 2\n/);
});

test("unlocked accounts sign no login", async (t) => {
  const unlocked = await connect(gateway).getSigner();
  const signatures = t.mock.method(unlocked, "signMessage").mock;
  const provider = createProvider(gateway, unlocked);
  const data = token.interface.encodeFunctionData("balanceOf", [unlocked.address]);
  assert.equal(Number(await provider.request({ method: "eth_call", params: [{ from: unlocked.address, to: token.target, data }, "latest"] })), 0);
  assert.equal(signatures.callCount(), 0);
});
