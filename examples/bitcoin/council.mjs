// The council's recovery. All nodes are off and their ledgers are gone: this has only the first descriptor, the council's keys, and bitcoind.
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { core, derive, mine, synod, unspent } from "./programs.mjs";

/** @type {{secret: string, known: string}[]} */
const council = JSON.parse(readFileSync("council.json", "utf8"));
const recipient = derive(`wpkh(${council[0].known}/1/*)`, 0);

console.log("\n== The network has stopped. The council finds the vault's last key on the chain");
/** @type {{txid: string, blockhash: string}[]} */
const marks = core("scantxoutset", "start", [synod("bitcoin", "beacon", "--descriptor", "vault.txt").trim()]).unspents;
writeFileSync("announcements.txt", marks.map(({ txid, blockhash }) => core("getrawtransaction", txid, 0, blockhash)).join("\n"));
const { keys } = JSON.parse(synod("bitcoin", "keys", "--json", "--descriptor", "vault.txt", "--transactions", "announcements.txt"));
const { descriptor, wallet_policy } = keys.at(-1);
writeFileSync("key.txt", descriptor);
console.log(`${keys.length} keys, for the wallet policy ${wallet_policy.template}`);

console.log("\n== Two members of the council sign for all its coins");
writeFileSync("coins.json", JSON.stringify(core("scantxoutset", "start", [{ desc: descriptor, range: 999 }])));
const written = JSON.parse(synod("bitcoin", "recover", "--json", "--descriptor", "key.txt", "--coins", "coins.json", "--to", recipient, "--fee-rate", "10"));
const signed = council.slice(1).map(({ secret, known }) =>
  core("descriptorprocesspsbt", written.psbt, [descriptor.split("#")[0].replace(known, secret)]).psbt);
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
