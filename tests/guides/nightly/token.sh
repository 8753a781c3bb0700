#!/usr/bin/env bash
# Tests and deploys a protected token with Hardhat 3, from an empty folder.
# shellcheck disable=SC2119 # The sandbox has no options.
# shellcheck source=../reader.bash
source "$(dirname "$0")/../reader.bash"

export HARDHAT_DISABLE_TELEMETRY=true HARDHAT_IGNITION_CONFIRM_DEPLOYMENT=true HARDHAT_IGNITION_CONFIRM_RESET=true
mkdir -p token/{contracts,ignition/modules,scripts,test}
cd token
follow develop/hardhat 'npm init' /path/to/synod "$REPOSITORY"

# Hardhat would download a compiler.
npm install solc@0.8.28
compiler='{ version: "0.8.28", path: "'$PWD'/node_modules/solc/soljson.js" }'
block develop/hardhat '// hardhat.config.js' '"0.8.28"' "{ profiles: { default: $compiler, production: $compiler } }" >hardhat.config.js
for file in contracts/Deposit.sol test/deposit.js ignition/modules/Deposit.js scripts/rival.js; do
    block develop/hardhat "// $file" >$file
done

follow develop/hardhat 'hardhat test' --dev '--dev --rpc-port 0' | tee test.txt
grep '1 passing' test.txt

start_sandbox
follow develop/hardhat 'export MNEMONIC'
TOKEN=$(jq -r '.[]' ignition/deployments/chain-1337/deployed_addresses.json)
synod contract show "$TOKEN" | grep 'mintedFor(address holder): holder'

follow develop/hardhat 'node scripts/rival.js' | tee rival.txt
grep --line-regexp 'events: 0' rival.txt
grep '^balance: access rules' rival.txt

# A transparent network must stop the module before it mints.
deploy='npx hardhat ignition deploy --reset --network consortium ignition/modules/Deposit.js'
fails_with 'the policy is transparent' synod sandbox --policy transparent --rpc-port 0 --exec "$deploy"

# So must faulty rules.
sed --in-place 's/\["holder"\]/["everyone"]/' hardhat.config.js
fails_with 'leak: mintedFor' bash -c "$deploy"
