#!/usr/bin/env bash
# An auction in a running sandbox: `synod-auction sandbox --exec examples/auction/story.sh`. Needs curl and jq.
set -euo pipefail
cd "${SYNOD_DIR:?run this with synod-auction sandbox --exec}"

# Member N sends a request to node N: request N METHOD PATH [BODY].
request() {
    local node
    node=$(jq --raw-output ".nodes[$1 - 1].url" network.json)
    curl --silent --show-error --fail-with-body --max-time 30 --noproxy '*' --cacert service.crt \
        --cert "members/member-$1.crt" --key "members/member-$1.key" \
        --write-out '\n' --request "$2" --data "${4:-}" "$node/app/auction/$3"
}

seconds=5
echo "member 1 opens an auction for $seconds seconds; member 2 bids 70, and member 3 bids 100"
request 1 PUT 1 $seconds
request 2 POST 1/bids 70
request 3 POST 1/bids 100
sleep $seconds
result=$(request 1 POST 1/close)
echo "$result"
[ "$(jq .price <<<"$result")" = 70 ]

echo "an auditor executes the ledger again, with the same adapter"
synod-auction ledger replay node-1
