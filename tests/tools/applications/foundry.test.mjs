// cast and forge with the URL that synod-login prints, and with keystores.
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { test } from "node:test";
import { protect } from "@synod/contracts";
import { gateway, holder, inspect, registrar, run, scratch } from "./network.mjs";

writeFileSync(`${scratch}/password`, "sesame");
async function keystoreOf(name, { privateKey }) {
  await run("cast", ["wallet", "import", name, "--keystore-dir", scratch, "--private-key", privateKey, "--unsafe-password", "sesame"]);
  return ["--keystore", `${scratch}/${name}`, "--password-file", `${scratch}/password`];
}
const asRegistrar = await keystoreOf("registrar", registrar);
const asHolder = await keystoreOf("holder", holder);

const [url] = (await run("node_modules/@synod/contracts/synod-login", [...asRegistrar, ...asHolder])).split("\n");
const foundry = (program, ...args) => run(program, args, { env: { ETH_RPC_URL: url, FOUNDRY_ROOT: ".", FOUNDRY_BROADCAST: `${scratch}/broadcast` } });
const protectToken = (address) => protect(gateway, address, { readers: [registrar.address] });

test("forge create deploys, and cast sends and calls as two accounts", async () => {
  const created = await foundry("forge", "create", "contracts/Share.sol:Share", "--broadcast", ...asRegistrar, "--constructor-args", registrar.address);
  const [, token] = /Deployed to: (\w+)/.exec(created);
  await protectToken(token);
  await foundry("cast", "send", ...asRegistrar, token, "issue(address,uint256)", holder.address, "7");
  // The estimate runs the call, so cast sends nothing that would fail.
  await assert.rejects(foundry("cast", "send", ...asHolder, token, "transfer(address,uint256)", registrar.address, "8"), /Failed to estimate gas/);
  assert.equal(await foundry("cast", "call", "--from", holder.address, token, "balanceOf(address)(uint256)", holder.address), "7\n");
  assert.equal((await inspect(token)).target, token);
});

test("forge script names the alternative where accounts have ether", async () => {
  const script = ["script", "forge/Scripts.sol:Scripts", "--rpc-url", "synod", "--broadcast", ...asRegistrar];
  await assert.rejects(foundry("forge", ...script, "--sig", "deploy(address)", registrar.address), /is hidden.*use forge create/s);
});
