// The council's recovery. All nodes are off and their ledgers are gone: this has only the first descriptor, the council's keys, and bitcoind.
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { core, derive, followGuide, mine, synod, unspent } from "./programs.mjs";

/** @type {{secret: string, known: string}[]} */
const council = JSON.parse(readFileSync("council.json", "utf8"));
const recipient = derive(`wpkh(${council[0].known}/1/*)`, 0);

console.log("\n== The network has stopped. The council finds the vault's last key on the chain");
const descriptors = followGuide("bitcoin beacon").trim().split("\n");
assert.equal(descriptors.length, 2);
const descriptor = descriptors[1];
writeFileSync("key.txt", descriptor);
const { keys } = JSON.parse(synod("bitcoin", "keys", "--json", "--descriptor", "vault.txt"));
console.log(`${descriptors.length} keys, for the wallet policy ${keys[0].wallet_policy.template}`);

console.log("\n== Two members of the council sign for all its coins");
followGuide("bitcoin recover", { ADDRESS: recipient });
const psbt = readFileSync("council.psbt", "utf8").trim();
const options = ["--descriptor", "key.txt", "--coins", "coins.json", "--to", recipient, "--fee-rate", "10"];
const written = JSON.parse(synod("bitcoin", "recover", "--json", "--range", "20000", ...options));
assert.equal(written.psbt, psbt);
const signed = council.slice(1).map(({ secret, known }) =>
  core("descriptorprocesspsbt", psbt, [descriptor.split("#")[0].replace(known, secret)]).psbt);
assert.equal(core("finalizepsbt", signed[0]).complete, false);
const { hex } = core("finalizepsbt", core("combinepsbt", signed));

const stopped = Math.floor(Date.now() / 1000);
for (const hours of [0, 167, 169]) {
  core("setmocktime", stopped + hours * 3600 + 600);
  mine(11);
  const [verdict] = core("testmempoolaccept", [hex]);
  console.log(`after ${hours} hours, bitcoind says: ${verdict["reject-reason"] ?? "allowed"}`);
  assert.equal(verdict["reject-reason"], hours < 168 ? "non-BIP68-final" : undefined);
}
core("sendrawtransaction", hex);
mine(1);
assert.equal(unspent(recipient), written.value);
console.log(`the council has recovered ${written.value / 1e8} BTC`);
