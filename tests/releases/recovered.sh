#!/usr/bin/env bash
# A network that has lost its three nodes, and was recovered from a backup with two share keys.
# shellcheck source=recorder.bash
source "$(dirname "$0")/recorder.bash"

found 3
write_basics
decide_action rotate_service_identity
write_message 7 saved
synod backup backup --node net/node-1
synod log put --key 8 --message lost
stop_network
rm -r net/node-*

take_port client
take_port peer
synod node init --dir net/node-4 --name rescue --owner net/members/member-1.crt --address node-4.sandbox.invalid:7000 \
    --client-address "127.0.0.1:${client:?}" --peer-address "127.0.0.1:${peer:?}" >rescue.toml
synod recover plan --ledger backup --node rescue.toml --out plan.json
for member in member-1 member-2; do
    synod recover approve plan.json --ledger backup --identity net/members/$member --share-key net/members/$member.share \
        --out $member.json --yes
done
synod recover finish plan.json --ledger backup --dir net/node-4 member-{1,2}.json
jq --arg url "https://127.0.0.1:$client" '.nodes = [{id: 4, url: $url, dir: "node-4"}]' net/network.json >network.json
mv network.json net

start_network
write_message 9 recovered
ask_for_receipt
ask "synod log get --key 8 2>&1 | grep --only-matching 'no message'"
decide_action begin_epoch
count 2
stop_network
