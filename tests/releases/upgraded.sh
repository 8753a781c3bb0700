#!/usr/bin/env bash
# A co-signed network of protocol 5 that has moved on to protocol 7, Ethereum's revision 4 and hybrid keys.
# shellcheck source=recorder.bash
source "$(dirname "$0")/recorder.bash"

found 4 5 'cosigning = true'
write_basics
count 40
stop_network
configure snapshot_interval_mib 1 net/node-*
start_network

decide_action set_protocol $'number = 7\n[[action]]\naction = "set_segment_size"\nbytes = 16384'
synod constitution show --adapter evm | jq '.revision = 4' >settings.json
decide_action set_adapter $'name = "evm"\nsettings_file = "settings.json"'
# Below protocol 7, the proposals have lost their encryption keys.
for number in 1 2 3; do decide "net/members/member-$number.share.toml"; done
have_all_parties_keys() { synod node status --json | jq -e '.hybrid_keys.missing == []'; }
eventually have_all_parties_keys
decide_action set_hybrid_keys 'value = true'

write_message 7 upgraded
count 20
confirm_snapshot
stop_network
# The other nodes must compute the same state and segments from the ledger.
rm net/node-[!1]/ledger/*.sealed
