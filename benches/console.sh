#!/usr/bin/env bash
# Measures the memory and the CPU time of a gateway's console beside 1,000 transfers a second: without pages, with one, with fifty,
# and while fifty people also reload the page of the ledger every five seconds.
#
#     synod sandbox --exec 'bash benches/console.sh'
set -euo pipefail
seconds=20
work=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null; rm -rf "$work"' EXIT

synod bench erc20 --rate 1000 --duration $((5 * seconds)) --json >/dev/null &
synod gateway --console --rpc-port 0 --json >"$work/gateway" &
gateway=$!
until url=$(grep -o 'http[^"]*/console/[^"]*' "$work/gateway"); do sleep 0.1; done

ticks() { awk '{ print $14 + $15 }' "/proc/$gateway/stat"; }

reload() {
    for _ in $(seq $((seconds / 5))); do
        curl --silent --show-error --fail --output /dev/null "${url}ledger"
        sleep 5
    done
}

# measure PAGES RELOADERS
measure() {
    local clients=() before
    rm -f "$work"/page-*
    before=$(ticks)
    for page in $(seq "$1"); do
        curl --silent --max-time $seconds "${url}events" >"$work/page-$page" &
        clients+=($!)
    done
    for _ in $(seq "$2"); do
        reload &
        clients+=($!)
    done
    sleep $((seconds - 1))
    resident=$(($(ps -o rss= -p $gateway) / 1024))
    sleep 1
    awk -v ticks=$(($(ticks) - before)) -v total=$((seconds * $(getconf CLK_TCK))) -v text="$1 pages, $2 reload: $resident MB" \
        'BEGIN { printf "%s, %.1f %% of a core", text, 100 * ticks / total }'
    for client in "${clients[@]}"; do wait "$client" || [ $? = 28 ]; done  # 28: the time is up
    echo ", $(cat /dev/null "$work"/page-* 2>/dev/null | grep -c '^data:' || true) updates"
}

measure 0 0
measure 1 0
measure 50 0
measure 50 50
