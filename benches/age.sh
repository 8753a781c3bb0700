#!/usr/bin/env bash
# Fills one network with log writes and ERC-20 transfers. Then measures a restart, reads of history beside writes, and a join under load.
#
#     benches/age.sh DIR [WRITES [TRANSFERS]]
#
# With the defaults, this takes ten minutes and 35 GB in DIR.
set -euo pipefail
dir=$1 writes=${2:-10000000} transfers=${3:-2000000}

memory() {
    for pid in $(synod node status --json | grep -o '"pid":[0-9]*' | cut -d: -f2); do
        ps -o rss= -p "$pid" --ppid "$pid" | awk '{ kib += $1 } END { printf "%d MB  ", kib / 1024 }'
    done
    echo resident, with the workers
}

fill() {
    synod bench log --connections 8 --depth 200 --transactions "$writes" --duration 900 --json
    memory
    synod bench erc20 --batch 100 --depth 20 --transactions "$transfers" --duration 900 --json
    memory
}

history() {
    for rate in 200 1000; do
        echo "history beside $rate writes/s"
        synod bench log --rate $rate --connections 2 --depth 1000 --duration 14 --json >/dev/null &
        synod bench history --rate 1000 --connections 8 --depth 50 --duration 10 --json
        wait
    done
}

join() {
    cp "$SYNOD_NODES" "$dir/four.json"
    synod node join --dir "$dir/node-4" --like "$dir/node-3" --id 4 --name node-4 --owner "$dir/members/member-1.crt" \
        --address 127.0.0.1:8104 --client-address 127.0.0.1:8104 --peer-address 127.0.0.1:8204 \
        --add-to "$dir/four.json" >"$dir/add-node.toml"
    synod bench erc20 --rate 1000 --duration 100 --json &
    local load=$!
    sleep 5
    synod proposal submit "$dir/add-node.toml" --identity "$dir/members/member-1" >/dev/null
    for member in 1 2; do synod ballot submit 1 accept --identity "$dir/members/member-$member" >/dev/null 2>&1; done
    SECONDS=0
    synod node run --dir "$dir/node-4" >"$dir/node-4.log" 2>&1 &
    trap "kill $!" EXIT
    until grep -q '^ *4 .*follower' <(synod node status --nodes "$dir/four.json" 2>/dev/null); do sleep 0.5; done
    echo "the fourth node follows after $SECONDS s"
    until grep -q 'the ledger is complete' "$dir/node-4.log"; do sleep 0.5; done
    echo "it has the whole ledger after $SECONDS s"
    wait $load
}

if [ -n "${PHASES:-}" ]; then
    for phase in $PHASES; do $phase; done
    exit
fi
PHASES=fill synod sandbox --dir "$dir" --exec "bash $0 $*"
du -sh "$dir/node-1"
time synod sandbox --dir "$dir" --exec true
PHASES="history join" synod sandbox --dir "$dir" --exec "bash $0 $*"
