#!/usr/bin/env bash
# Three nodes that have deleted their old blocks and history. Members have then removed the retention period.
# shellcheck source=recorder.bash
source "$(dirname "$0")/recorder.bash"

found 3
decide_action set_segment_size 'bytes = 16384'
stop_network
configure snapshot_interval_mib 1 net/node-*
start_network
write_message 1 first
deleted=$txid
write_payload
questions=$(cat questions)
count 40
# These calls will be deleted.
echo "$questions" >questions
decide_action begin_epoch
confirm_snapshot
begin_file
confirm_snapshot
last_file=$(synod log put --key 2 --message padded)
begin_file

# Succeeds once all nodes have deleted the padding, and have confirmed the horizon. That needs further writes.
has_deleted() {
    pad 1
    get /node/status | jq -e ".retention | .unconfirmed == [] and .oldest_remaining >= ${last_file#*.}"
}
decide_action set_retention 'value = { period_seconds = 1, wait_seconds = 5 }'
eventually has_deleted
decide_action set_retention
eventually has_deleted

write_message 3 kept
ask_for_receipt
count 2
ask "synod receipt get $deleted 2>&1 | grep --only-matching --max-count=1 Deleted"
ask "rpc eth_getBlockByNumber '\"0x1\", false' | jq -e .error.code"
stop_network
