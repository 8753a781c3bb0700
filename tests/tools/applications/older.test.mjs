// The plugins on release 0.2.0, where a login covers one account.
import assert from "node:assert/strict";
import { test } from "node:test";
import { login } from "@synod/contracts";
import { hardhat3 } from "./hardhat3.mjs";
import { confirmed, deploy as deployContract, gateway, holder, mnemonic, registrar, run, share } from "./network.mjs";

const MODULE = "ignition/modules/Issue.js";

// The package sets rules only on current nodes. In this sandbox, `synod` is the released program.
const token = await deployContract(share, registrar.address);
await run("synod", ["contract", "protect", token.target, "--preset", "erc20", "--reader", registrar.address]);
await confirmed(token.transfer(holder.address, 9));
const env = { GATEWAY: gateway, MNEMONIC: mnemonic, TOKEN: token.target, OLDER_NODES: "true" };

const versions = [
  [2, (args) => run("node_modules/.bin/hardhat", args, { env }), "read.cjs"],
  [3, (args) => hardhat3(args, env), "read.js"],
];
for (const [version, hardhat, script] of versions) {
  test(`Hardhat ${version} calls as each account, and warns that logs are those of the first`, async () => {
    const output = await hardhat(["run", "--no-compile", "--network", "consortium", script]);
    assert.match(output, /balances 491,9; events 2/);
    assert.match(output, /warning: a login covers one account/);
    const deploy = (strategy) => hardhat(["ignition", "deploy", MODULE, "--network", "consortium", "--strategy", strategy, "--deployment-id", strategy + version]);
    assert.match(await deploy("basic"), /successfully deployed/);
    await assert.rejects(deploy("create2"), /hint: members set "revision": 4/);
  });
}

test("a login of several accounts fails with a hint", async () => {
  await assert.rejects(login(gateway, [registrar, holder]), /hint: upgrade the gateway/);
});

test("synod-login fails with that hint too", async () => {
  const keys = { ETH_RPC_URL: gateway, FIRST: registrar.privateKey, SECOND: holder.privateKey };
  const args = ["--private-key-env", "FIRST", "--private-key-env", "SECOND"];
  await assert.rejects(run("node_modules/@synod/contracts/synod-login", args, { env: keys }), /hint: upgrade the gateway/);
});
