#!/usr/bin/env bash
# Compares two networks under the same load, in turn: one begins an epoch every second, the other none.
#
#     benches/epochs.sh [PAIRS]
#
# Prints the CPU of all nodes for each transaction at full load, and the longest wait for a commit at 10,000 writes/s.
set -euo pipefail
pairs=${1:-8}
dir=$(mktemp -d)
sandboxes=()
trap 'kill "${sandboxes[@]}"; wait; rm -rf "$dir"' EXIT

for network in with without; do
    synod sandbox --dir "$dir/$network" --rpc-port 0 >/dev/null 2>&1 &
    sandboxes+=($!)
    until synod log put --nodes "$dir/$network/network.json" --key 1 --message ready >/dev/null 2>&1; do sleep 0.2; done
done

export SYNOD_NODES=$dir/with/network.json
cat >"$dir/epochs.toml" <<'END'
[[action]]
action = "set_epochs"
value = { length_seconds = 1, key_lifetime_seconds = 2 }
END
synod proposal submit "$dir/epochs.toml" --identity "$dir/with/members/member-1" >/dev/null
for member in 1 2; do synod ballot submit 1 accept --identity "$dir/with/members/member-$member" >/dev/null 2>&1; done

bench() { synod bench log --nodes "$dir/$1/network.json" --connections 1 --depth 1000 --duration 4 --json "${@:2}" 2>/dev/null; }
for _ in $(seq "$pairs"); do
    for network in with without; do
        { bench $network; bench $network --rate 10000; } | python3 -c '
import json, sys
full, steady = map(json.loads, sys.stdin)
cpu, waits = sum(full["cpu_s"]["nodes"]) / full["transactions"], steady["quorum_commit_ms"]
print("%-8s %6.2f µs of CPU   p99 %5.1f ms   longest %5.1f ms" % (sys.argv[1], cpu * 1e6, waits["p99"], waits["max"]))' $network
    done
done
echo "epochs: $(synod ledger show "$dir/with/node-1" | grep -ci 'epoch')"
