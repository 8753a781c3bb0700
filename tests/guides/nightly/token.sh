#!/usr/bin/env bash
# Tests and deploys a protected token with Hardhat 3, from an empty folder.
# shellcheck source=../reader.bash
source "$(dirname "$0")/../reader.bash"

export HARDHAT_DISABLE_TELEMETRY=true HARDHAT_IGNITION_CONFIRM_DEPLOYMENT=true
mkdir -p token/{contracts,scripts,test}
cd token
follow develop/hardhat 'npm init' /path/to/synod "$REPOSITORY"

# Hardhat would download a compiler.
npm install solc@0.8.28
compiler='{ version: "0.8.28", path: "'$PWD'/node_modules/solc/soljson.js" }'
block develop/hardhat '// hardhat.config.js' '"0.8.28"' "{ profiles: { default: $compiler, production: $compiler } }" >hardhat.config.js
for file in contracts/Deposit.sol rules.js test/deposit.js scripts/deploy.js scripts/rival.js; do
    block develop/hardhat "// $file" >$file
done

follow develop/hardhat 'hardhat test' --dev '--dev --rpc-port 0' | tee test.txt
grep '1 passing' test.txt

follow_in_background develop/hardhat '--participants 2' sandbox 'sandbox --dir net --rpc-port 0' >sandbox.log
enter_sandbox
follow develop/hardhat 'export MNEMONIC' >first.txt
follow develop/hardhat 'export MNEMONIC' >second.txt
deployed=$(grep '^TOKEN=' first.txt)
grep --line-regexp "$deployed" second.txt
eval "$deployed"

take_port rival_port
follow_in_background develop/hardhat 'synod gateway' 8546 "${rival_port:?}"
eventually curl --silent --output /dev/null "http://127.0.0.1:$rival_port"
follow develop/hardhat 'node scripts/rival.js' 8546 "$rival_port" | tee rival.txt
grep --line-regexp 'events: 0' rival.txt
grep '^balance: access rules' rival.txt

# Faulty rules must not replace those in force.
cp rules.js rules.good
sed --in-place 's/\["holder"\]/["everyone"]/' rules.js
fails_with 'leak: mintedFor' npx hardhat run --network consortium scripts/deploy.js
synod contract show "$TOKEN" | grep 'mintedFor(address holder): holder'
mv rules.good rules.js

# A transparent network must stop the script before it mints.
rm -r ignition/deployments
fails_with 'the policy is transparent' synod sandbox --policy transparent --rpc-port 0 --exec 'npx hardhat run --network consortium scripts/deploy.js'
