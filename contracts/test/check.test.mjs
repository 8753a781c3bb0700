// The check of access rules, from a deployment script and from the command. Alice, Bob and Eve belong to different organisations.
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import { CheckError, check, getRules, prepareRules, protect, request } from "@synod/contracts";
import { artifacts, deploy, identity, newUsers } from "./network.mjs";

const [alice, bob, eve] = await newUsers();
const erc20 = { readers: [bob.address] };
const leaky = { ...erc20, functions: { "isLarge(address)": ["everyone"] } };
const folder = mkdtempSync(join(tmpdir(), "synod-check-"));
after(() => rmSync(folder, { recursive: true }));

/**
 * Runs `synod contract` as an organisation.
 * @param {number} organisation
 * @param {string[]} args
 * @returns {{status: number | null, stdout: string, stderr: string}}
 */
function contract(organisation, ...args) {
  return spawnSync("synod", ["contract", ...args, "--identity", identity(organisation)], { encoding: "utf8" });
}

/**
 * Stores the leaky rules without a check, as an upgrade or a constructor could bring them about.
 * @param {string} target
 */
async function storeLeak(target) {
  await request(alice.gateway, "access_setRules", [target, (await prepareRules(alice.gateway, target, leaky)).rules]);
}

test("a script stores no leak, and passes the corrected rules", async () => {
  const { target } = await deploy("TellingToken", alice);
  await assert.rejects(protect(alice.gateway, target, leaky, { abi: artifacts.TellingToken }), (error) => {
    assert.ok(error instanceof CheckError, error);
    assert.match(error.message, /are not stored\nleak: isLarge\(address\): its result depends on .*\n {2}call: isLarge\(holder\)\n {2}hint: /);
    assert.match(error.message, /accept: \{ "isLarge\(address\)": "REASON" \}/);
    assert.deepEqual(error.report.findings.map(({ kind }) => kind), ["leak"]);
    return true;
  });
  assert.equal((await getRules(alice.gateway, target)).source, "deployment");

  await storeLeak(target);
  await assert.rejects(check(alice.gateway, target), /fail their check\nleak: isLarge/);

  await protect(alice.gateway, target, { functions: { "isLarge(address holder)": ["holder"] } });
  assert.deepEqual((await check(alice.gateway, target)).findings, []);
  assert.deepEqual((await check(bob.url, target)).findings, []);
  for (const url of [bob.gateway, eve.url]) await assert.rejects(check(url, target), { name: "RpcError", code: -32001 });
  const pasted = { readers: [alice.key] };
  for (const args of [[alice.key], [target, { rules: pasted }]]) await assert.rejects(check(alice.gateway, ...args), /so it was not sent/);
});

test("protect and check fail on a finding, and show prints it", async () => {
  const { target } = await deploy("TellingToken", alice);
  const finding = /^leak: isLarge\(address\): .*\n {2}call: isLarge\(holder\)\n {2}hint: .*\n.* --accept 'isLarge\(address\)=REASON'\n\n.* 1 finding\. /m;
  for (const further of [["--dry-run"], []]) {
    const { status, stdout } = contract(1, "protect", target, "--open", "isLarge(address)", ...further);
    assert.equal(status, 1);
    assert.match(stdout, finding);
    assert.doesNotMatch(stdout, /is protected/);
  }
  assert.equal((await getRules(alice.gateway, target)).source, "deployment");

  await storeLeak(target);
  const [shown, checked] = [contract(1, "show", target), contract(1, "check", target)];
  assert.deepEqual([shown.status, checked.status], [0, 1]);
  for (const { stdout } of [shown, checked]) assert.match(stdout, finding);
  assert.match(checked.stderr, /has 1 finding\nhint: /);
  const { ok, findings } = JSON.parse(contract(1, "check", target, "--json").stdout);
  assert.deepEqual([ok, findings[0].call.text], [false, "isLarge(holder)"]);

  const [foreign, refused] = [contract(3, "show", target), contract(3, "check", target)];
  assert.deepEqual([foreign.status, refused.status, refused.stdout], [0, 1, ""]);
  assert.match(foreign.stdout, /The rules were not checked: only a reader or the manager/);
  assert.equal(JSON.parse(contract(3, "show", target, "--json").stdout).check, null);

  assert.match(contract(1, "protect", target, "--accept", "isLarge(address)=REASON").stderr, /your own reason/);
  assert.match(contract(1, "protect", target, "--accept", "isLarge(address)=large holders are public").stdout, /is protected/);
  assert.equal(contract(1, "check", target).status, 0);
});

test("the command takes an ABI or an artifact, and refuses other files", async () => {
  const { target } = await deploy("TellingToken", alice);
  await protect(alice.gateway, target, erc20);
  const file = join(folder, "abi.json");
  for (const content of [artifacts.TellingToken, artifacts.TellingToken.abi]) {
    writeFileSync(file, JSON.stringify(content));
    assert.match(contract(1, "check", target, "--abi", file).stdout, /retire\(uint256 amount\): holders cannot call it/);
  }
  writeFileSync(file, "no JSON");
  const { status, stderr } = contract(1, "check", target, "--abi", file);
  assert.equal(status, 1);
  assert.match(stderr, /contains no ABI: .+\nhint: /);
});
