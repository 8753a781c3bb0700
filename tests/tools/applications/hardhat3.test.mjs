// Hardhat 3 with the plugin: Ignition, configuration variables and the keystore.
import assert from "node:assert/strict";
import { test } from "node:test";
import { getRules, protect } from "@synod/contracts";
import { hardhat3 } from "./hardhat3.mjs";
import { confirmed, gateway, holder, inspect, payee, protectedShare, readJson, registrar } from "./network.mjs";

for (const strategy of ["basic", "create2"]) {
  test(`Ignition sends as two accounts, with the strategy ${strategy}`, async () => {
    const options = ["--network", "consortium", "--strategy", strategy, "--deployment-id", strategy];
    await hardhat3(["ignition", "deploy", "ignition/modules/Issue.js", ...options], { GATEWAY: gateway });
    const address = readJson(`hardhat3/ignition/deployments/${strategy}/deployed_addresses.json`)["Issue#Share"];
    assert.equal((await getRules(gateway, address)).rules.preset, "erc20");
    await protect(gateway, address, { readers: [registrar.address] }, { replace: true });
    assert.equal(await (await inspect(address)).balanceOf(payee.address), 15n);
  });
}

test("keys from a variable and the keystore read, and a refusal names its function", async () => {
  const token = await protectedShare();
  await confirmed(token.transfer(holder.address, 9));
  // With any of these variables, Hardhat assumes CI, and ignores its keystores.
  const signs = ["CI", "CONTINUOUS_INTEGRATION", "GITHUB_ACTIONS", "BUILD_NUMBER", "CODEBUILD_BUILD_NUMBER", "RUN_ID", "NOW", "DEPLOYMENT_ID"];
  const withoutCi = Object.fromEntries(signs.map((name) => [name, undefined]));
  const env = { ...withoutCi, HARDHAT_DISABLE_TELEMETRY: "true", GATEWAY: gateway, TOKEN: token.target, FIRST_KEY: registrar.privateKey };
  await hardhat3(["keystore", "set", "--dev", "SECOND_KEY"], env, `${holder.privateKey}\n`);
  const output = await hardhat3(["run", "--no-compile", "--network", "keys", "read.js"], env);
  assert.match(output, /balances 491,9; events 2/);
  assert.match(output, /access rules: .*votesOf\(address\)/s);
  assert.doesNotMatch(output, /\/t\/\w/);
  await assert.rejects(hardhat3(["run", "--no-compile", "--network", "keys", "read.js"], { ...env, CHAIN_ID: "5" }), /chain ID 1337 instead of 5|HHE708/);
});

test("Ignition runs on Hardhat's own network as without the plugin", async () => {
  assert.match(await hardhat3(["ignition", "deploy", "ignition/modules/Issue.js", "--strategy", "create2"]), /successfully deployed/);
});
