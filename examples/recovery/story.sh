#!/usr/bin/env bash
# How three organisations lose all nodes of a network, and continue it from a copy.
#
#   bash examples/recovery/story.sh
#
# Needs `synod` in PATH. Starts a network of its own in a temporary directory, destroys it, and ends with status 0 once the
# recovered network works. docs/src/operate/recovery.md explains each step.
set -euo pipefail

work=$(mktemp -d)
nodes=()
finish() {
    [ "${#nodes[@]}" -eq 0 ] || kill "${nodes[@]}" 2>/dev/null || true
    wait 2>/dev/null || true
    rm -rf "$work"
}
trap finish EXIT
cd "$work"

chapter() { printf '\n== %s\n' "$*"; }

fail() {
    printf 'the recovery failed: %s\n' "$*" >&2
    exit 1
}

# Prints a command, and runs it. Its own output may go to a file.
exec 3>&1
run() {
    printf '$ %s\n' "$*" >&3
    "$@"
}

chapter "A network of three organisations works, and an operator copies two ledgers"
cat >before.sh <<'SCRIPT'
set -euo pipefail
synod log put --key 1 --message "the price is 42"
synod bench log --connections 1 --depth 100 --duration 2 >bench.txt 2>&1 &
load=$!
sleep 0.5
mkdir copies
cp -r "$SYNOD_DIR/node-1/ledger" copies/older
synod log put --key 4 --message "written between the copies"
sleep 0.5
synod backup copies/newer --node "$SYNOD_DIR/node-2"
wait "$load"
lost=$(synod log put --key 2 --message "written after the copies")
synod receipt get "$lost" --out lost.cose
SCRIPT
synod sandbox --dir net --exec 'bash before.sh' 2>sandbox.txt || { cat sandbox.txt >&2; fail "no network"; }
members=$PWD/net/members

chapter "All machines burn down; the copies and the keys of the members remain"
rm -rf net/node-1 net/node-2 net/node-3

chapter "The first organisation prepares a new node"
client=${RECOVERY_CLIENT_PORT:-18104}
peer=${RECOVERY_PEER_PORT:-18204}
run synod node vouch --dir rescue --issuer "$members/member-1"
run synod node init --dir rescue --name rescue --owner "$members/member-1.crt" --address "127.0.0.1:$client" \
    --client-address "127.0.0.1:$client" --peer-address "127.0.0.1:$peer" >rescue.toml
run synod recover plan --ledger copies/older --ledger copies/newer --node rescue.toml --out recovery.json 2>plan.txt ||
    { cat plan.txt >&2; fail "no plan"; }
cat plan.txt
grep -q 'copies/older is older' plan.txt || fail "the older copy was not named"

chapter "Two of three members approve it, each on its own machine"
for n in 1 2; do
    run synod recover approve recovery.json --ledger copies/newer --identity "$members/member-$n" --share-key "$members/member-$n.share" \
        --out "member-$n.json" --yes
done

chapter "The new node continues the ledger"
if synod recover finish recovery.json --ledger copies/newer --dir rescue member-1.json 2>refused.txt; then
    fail "one of three organisations was enough"
fi
run synod recover finish recovery.json --ledger copies/newer --dir rescue member-1.json member-2.json
synod node run --dir rescue 2>rescue.txt &
nodes+=($!)
participant=$PWD/net/participants/participant-1
cat >network.json <<JSON
{
  "service_certificate": "$PWD/net/service.crt",
  "identity": {"certificate": "$participant.crt", "key": "$participant.key"},
  "nodes": [{"id": 4, "url": "https://127.0.0.1:$client"}]
}
JSON
export SYNOD_NODES=$PWD/network.json
run synod log get --key 1
run synod log put --key 3 --message "business goes on"

chapter "A receipt names what was lost"
run synod receipt verify lost.cose --service net/service.crt.before-* --key 2 --message "written after the copies"
if synod log get --key 2 2>/dev/null; then
    fail "the copies contained it"
fi

chapter "Every audit checks the approvals again"
run synod node auditor-key --dir rescue --out auditor.key
run synod ledger audit rescue --key auditor.key | tail -n 1
