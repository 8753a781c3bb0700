// Hardhat 2 with the plugin: Ignition, OpenZeppelin's upgrades and hardhat-deploy.
import assert from "node:assert/strict";
import { createRequire } from "node:module";
import { test } from "node:test";
import { getRules, protect } from "@synod/contracts";
import { gateway, inspect, mnemonic, payee, readJson, registrar, run, scratch } from "./network.mjs";

Object.assign(process.env, { GATEWAY: gateway, MNEMONIC: mnemonic, HARDHAT_NETWORK: "consortium" });
process.env.MANIFEST_DEFAULT_DIR = `${scratch}/manifest`;

const hardhat = (args, env) => run("node_modules/.bin/hardhat", args, { env });

/** The plugin has protected the token at its deployment. Now the registrar takes the place of its organisation. */
async function protectToken(address) {
  assert.equal((await getRules(gateway, address)).rules.preset, "erc20");
  await protect(gateway, address, { readers: [registrar.address] }, { replace: true });
}

const { ethers, upgrades } = createRequire(import.meta.url)("hardhat");

test("reading the code of CreateX does not deploy it", async () => {
  assert.equal(await ethers.provider.send("eth_getCode", ["0xba5Ed099633D3B313e4D5F7bdc1305d3c28ba5Ed", "latest"]), "0x");
});

for (const strategy of ["basic", "create2"]) {
  test(`Ignition sends as two accounts, with the strategy ${strategy}`, async () => {
    const output = await hardhat(["ignition", "deploy", "ignition/modules/Issue.js", "--strategy", strategy, "--deployment-id", strategy]);
    assert.equal(/Deployed CreateX/.test(output), strategy === "create2");
    const address = readJson(`ignition/deployments/${strategy}/deployed_addresses.json`)["Issue#Share"];
    await protectToken(address);
    assert.equal(await (await inspect(address)).balanceOf(payee.address), 15n);
  });
}

test("hardhat-deploy upgrades a protected proxy, and deploys to a fixed address", async () => {
  await hardhat(["deploy", "--no-compile"], { IMPLEMENTATION: "Fund" });
  const [treasury, share] = ["Treasury", "Share"].map((name) => readJson(`deployments/consortium/${name}.json`).address);
  await protectToken(treasury);
  await protectToken(share);
  await hardhat(["deploy", "--no-compile"], { IMPLEMENTATION: "NextFund" });
  assert.equal(await (await inspect(treasury)).symbol(), "NEW");
  assert.equal(await (await inspect(share)).balanceOf(registrar.address), 500n);
});

const polling = () => ({ pollingInterval: 100 });

/** Protects the proxy, and checks that `upgrade` replaces its code and keeps its data. */
async function checkUpgrade(proxy, upgrade) {
  await proxy.waitForDeployment();
  await protectToken(proxy.target);
  const fund = await inspect(proxy.target);
  assert.equal(await fund.symbol(), "OLD");
  await upgrade();
  assert.deepEqual([await fund.symbol(), await fund.balanceOf(registrar.address)], ["NEW", 500n]);
}

for (const [kind, name] of [["uups", "UupsFund"], ["transparent", "Fund"]]) {
  test(`OpenZeppelin's plugin upgrades a protected ${kind} proxy`, async () => {
    const proxy = await upgrades.deployProxy(await ethers.getContractFactory(name), [registrar.address], { kind, ...polling() });
    await checkUpgrade(proxy, async () => upgrades.upgradeProxy(proxy, await ethers.getContractFactory(`Next${name}`), polling()));
  });
}

test("OpenZeppelin's plugin upgrades the beacon of a protected proxy", async () => {
  const factory = await ethers.getContractFactory("Fund");
  const beacon = await upgrades.deployBeacon(factory, polling());
  const proxy = await upgrades.deployBeaconProxy(beacon, factory, [registrar.address], polling());
  await checkUpgrade(proxy, async () => upgrades.upgradeBeacon(beacon, await ethers.getContractFactory("NextFund"), polling()));
});
