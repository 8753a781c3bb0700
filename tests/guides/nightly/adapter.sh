#!/usr/bin/env bash
# Builds the example of an adapter with Cargo, and holds its auction.
# shellcheck source=../reader.bash
source "$(dirname "$0")/../reader.bash"

export CARGO_TARGET_DIR=$SYNOD_BUILDS
cd "$REPOSITORY"
follow develop/adapters 'cargo run' --exec '--rpc-port 0 --exec'
