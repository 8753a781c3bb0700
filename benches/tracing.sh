#!/usr/bin/env bash
# The rate of one actor's transfers: alone, and while fifty clients of another actor trace, simulate and subscribe.
#
#     synod sandbox --participants 2 --exec 'bash benches/tracing.sh [PAIRS [LOAD...]]'
#
# Needs the npm packages of the tests. tracing.mjs describes the loads. Each line is one pair of runs; the last line of a load has the
# median of its ratios, and the ratio of its sums. Single runs vary much, because nodes write snapshots.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
cd "$here/../target/tools/npm"
pairs=${1:-9}
loads=${*:2}

rate() { synod bench erc20 --batch 100 --depth 20 --duration 4 --json | jq '.committed_per_s'; }

pair() {
    alone=$(rate)
    exec 4< <(exec node "$here/tracing.mjs" "$url" "$1")
    clients=$!
    read -r _ <&4
    beside=$(rate)
    kill $clients
    jq -c --argjson alone "$alone" --argjson beside "$beside" '{$alone, $beside, ratio: ($beside / $alone * 100 | round / 100)} + .' <&4
}

exec 3< <(exec synod gateway --json --rpc-port 0 --identity "$SYNOD_DIR/participants/participant-2")
trap "kill $!" EXIT
url=$(head -1 <&3 | jq -r .url)
for load in ${loads:-paced unpaced heavy}; do
    for _ in $(seq "$pairs"); do pair "$load"; done | tee >(cat >&2) |
        jq -cs --arg load "$load" '{$load, median: (map(.ratio) | sort | .[length / 2 | floor]), sums: ((map(.beside) | add) / (map(.alone) | add))}'
done
