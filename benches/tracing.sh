#!/usr/bin/env bash
# The rate of one actor's transfers: alone, and while fifty clients of another actor trace, simulate and subscribe.
#
#     synod sandbox --participants 2 --exec 'bash benches/tracing.sh'
#
# Needs the npm packages of the tests. The clients pause for a second between requests, and then not at all.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
cd "$here/../target/tools/npm"

rate() { synod bench erc20 --batch 100 --depth 20 --duration 6 --json | jq -c '{committed_per_s, errors}'; }

exec 3< <(exec synod gateway --json --rpc-port 0 --identity "$SYNOD_DIR/participants/participant-2")
trap "kill $!" EXIT
url=$(head -1 <&3 | jq -r .url)
for pause in 1000 0 1000 0 1000 0; do
    echo "alone: $(rate)"
    exec 4< <(exec node "$here/tracing.mjs" "$url" $pause)
    clients=$!
    read -r _ <&4
    beside=$(rate)
    kill $clients
    echo "pause $pause ms: $beside $(cat <&4)"
done
