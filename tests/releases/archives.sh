#!/usr/bin/env bash
# Node 1 has an archive and a backup in a bucket, and node 2 has both in directories. archive.env leads to the bucket.
# shellcheck source=recorder.bash
source "$(dirname "$0")/recorder.bash"

found 3
decide_action set_segment_size 'bytes = 16384'
# The first file never moves.
begin_file
write_basics
count 40
begin_file

stop_network
configure snapshot_interval_mib 1 net/node-*
configure snapshots_kept 1 net/node-*
configure unarchived_mib 0 net/node-{1,2}
cp archive.env net/node-1
configure archive '"s3://bank/archive"' net/node-1
mkdir net/node-2/archive
configure archive '"archive"' net/node-2
start_network
confirm_snapshot

has_archived() {
    [ "$(find net/node-1/ledger -name '*.chunk' | wc -l)" = 2 ] && [ -n "$(find net/node-2/ledger -type l)" ]
}
eventually has_archived
mapfile -t variables <archive.env
env "${variables[@]}" synod backup s3://bank/backup --node net/node-1
synod backup net/backup --node net/node-2
stop_network

for file in net/node-2/archive/*.chunk; do ln --symbolic --force "../archive/${file##*/}" net/node-2/ledger; done
rm net/node-3/ledger/*.sealed
report="--json >report; jq '{transactions, last_signed}' report"
ask "synod ledger verify net/backup $report"
ask "set -a; . net/node-1/archive.env; synod ledger verify s3://bank/backup $report"
