#!/usr/bin/env bash
# Installs the newest client of Besu and GoQuorum, and sends the guide's private transaction.
# shellcheck source=../reader.bash
source "$(dirname "$0")/../reader.bash"

declare second_port third_port
take_port second_port
take_port third_port
start_sandbox --participants 3
follow develop/privacy-groups '.parties'
echo '{}' >package.json
follow develop/privacy-groups 'synod gateway' 8546 "$second_port" 8547 "$third_port"
for port in "$second_port" "$third_port"; do eventually curl --silent --output /dev/null "127.0.0.1:$port"; done

block develop/privacy-groups 'waitForTransactionReceipt' \
    8546/ "$second_port/" 8547/ "$third_port/" '"8545"' "\"${SYNOD_RPC_URL##*:}\"" >send.js
node send.js >results.txt
printf '0x%064x\n0x\n' 42 | diff - results.txt

follow develop/privacy-groups 'mkdir goquorum'
prints 'ethereumjs-util@6.1.0 overridden' npm ls ethereumjs-util
