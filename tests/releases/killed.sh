#!/usr/bin/env bash
# Four co-signers of protocol 5, killed at once under load. net/acknowledged has the key and the transaction of each acknowledged write.
# shellcheck source=recorder.bash
source "$(dirname "$0")/recorder.bash"

found 4 5 'cosigning = true'
write_basics
stop_network

# A sandbox would start the nodes again.
nodes=()
for node in net/node-*; do
    synod node run --dir "$node" 2>"$node/log" &
    nodes+=($!)
done
await_voters 4

write() {
    local txid
    txid=$(synod log put --key "$1" --message "message $1") && echo "$1 $txid" >>net/acknowledged
}

write_from() {
    local key=$1
    while [ ! -e killed ] && write "$key"; do key=$((key + 1)); done
}

writers=()
for first_key in 1000 2000 3000 4000 5000 6000; do
    write_from $first_key &
    writers+=($!)
done
has_enough_writes() { [ "$(wc -l <net/acknowledged)" -ge 100 ]; }
eventually has_enough_writes
# Nodes acknowledge a write before the ledger has its certificate, so the last one needs the voters' locks.
write 7000
kill -KILL "${nodes[@]}"
touch killed
wait "${writers[@]}"
