#!/usr/bin/env bash
# Builds the program that can be told to lie, and lets its leader equivocate.
# shellcheck source=../reader.bash
source "$(dirname "$0")/../reader.bash"

export CARGO_TARGET_DIR=$SYNOD_BUILDS
manifest=$REPOSITORY/Cargo.toml
# The build takes longer than a sandbox may take to start.
cargo build --manifest-path "$manifest" --features synod-daemon/adversary
follow_in_background govern/accountability 'SYNOD_TEST_ADVERSARY' \
    'cargo run' "cargo run --manifest-path ${manifest@Q}" --dir '--rpc-port 0 --dir' >sandbox.log
enter_sandbox
leader=$(synod node status --json | jq '.nodes[] | select(.role == "leader").id')
echo equivocate >"net/$leader"
synod log put --key 1 --message hello

reports_ejection() {
    { synod node status 2>&1 || true; } | grep -i eject
}
eventually reports_ejection
