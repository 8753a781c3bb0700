#!/usr/bin/env bash
# Runs a Hardhat test that sets the time, in a sandbox with --dev, on both chains.
# shellcheck source=../reader.bash
source "$(dirname "$0")/../reader.bash"

echo '{}' >package.json
# token.sh covers Hardhat 3.
npm install --no-audit --no-fund hardhat@2
echo 'module.exports = { networks: { dev: { url: process.env.SYNOD_RPC_URL } } };' >hardhat.config.js
mkdir test
cat >test/time.js <<'JS'
const assert = require("node:assert/strict");
const { provider } = require("hardhat").network;

it("sets the time", async () => {
  await provider.send("evm_setNextBlockTimestamp", [4_000_000_000]);
  await provider.send("evm_mine");
  const block = await provider.send("eth_getBlockByNumber", ["latest", false]);
  assert.equal(Number(block.timestamp), 4_000_000_000);
});
JS
follow develop/unit-tests '--dev --exec' --dev '--dev --rpc-port 0' | tee hardhat.txt
grep '1 passing' hardhat.txt
follow develop/unit-tests '@foundry-rs/anvil' --dev '--dev --rpc-port 0' | tee hardhat.txt
grep '1 passing' hardhat.txt
