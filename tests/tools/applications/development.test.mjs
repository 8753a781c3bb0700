// The plugin on the chain of `synod sandbox --dev`.
import assert from "node:assert/strict";
import { test } from "node:test";
import { login, request } from "@synod/contracts";
import { createProvider } from "@synod/contracts/provider";
import { zeroPadValue } from "ethers";
import { hardhat3 } from "./hardhat3.mjs";
import { confirmed, connect, gateway, holder, mnemonic, protectedShare, registrar, run } from "./network.mjs";

const UNLOCKED_MNEMONIC = `${"test ".repeat(11)}junk`;

const token = await protectedShare();
await confirmed(token.transfer(holder.address, 9));

const [owner, rival] = await Promise.all([0, 1].map((index) => connect(gateway).getSigner(index)));
const other = `${gateway}/as/member-2`;
// Another organisation submits these, because the sandbox's own reads all that is sent to it.
const paid = await protectedShare();
const payer = paid.connect(registrar.connect(connect(other)));
await confirmed(payer.transfer(owner.address, 1));
await confirmed(payer.transfer(rival.address, 2));

test("accounts that the chain lacks log in, also after time travel", async () => {
  await request(gateway, "evm_increaseTime", [90 * 86_400]);
  await request(gateway, "evm_mine");
  const env = { GATEWAY: gateway, MNEMONIC: mnemonic, TOKEN: token.target };
  const read = ["run", "--no-compile", "--network", "consortium"];
  assert.match(await run("node_modules/.bin/hardhat", [...read, "read.cjs"], { env }), /^balances 491,9; events 2\nSynod: logging 20 accounts in at .*\n$/);
  assert.match(await hardhat3([...read, "read.js"], env), /^balances 491,9; events 2\n/);
});

test("the provider reads as its signers at each path", async () => {
  const logs = { method: "eth_getLogs", params: [{ address: paid.target, fromBlock: "0x0", topics: [null, zeroPadValue(registrar.address, 32)] }] };
  for (const url of [gateway, `${gateway}/as/member-3`]) {
    assert.deepEqual((await createProvider(url, rival).request(logs)).map(({ data }) => Number(data)), [2]);
  }
});

test("the plugin skips the logins of unlocked accounts only at the plain URL", async () => {
  const read = (url) => {
    const env = { GATEWAY: url, MNEMONIC: UNLOCKED_MNEMONIC, TOKEN: paid.target };
    return run("node_modules/.bin/hardhat", ["run", "--no-compile", "--network", "consortium", "read.cjs"], { env });
  };
  assert.match(await read(gateway), /^balances 1,2; events \d\n$/);
  for (const url of [`${gateway}/as/member-3`, (await login(gateway, rival)).url]) {
    assert.match(await read(url), /^balances 1,2; events \d\nSynod: logging 20 accounts/);
  }
});
