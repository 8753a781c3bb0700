#!/usr/bin/env bash
# Tests the example of an adapter with Cargo, holds its auction, and founds a network with it.
# shellcheck source=../reader.bash
source "$(dirname "$0")/../reader.bash"

export CARGO_TARGET_DIR=$SYNOD_BUILDS
cd "$REPOSITORY"
cargo test --locked --manifest-path examples/auction/Cargo.toml
follow develop/adapters 'cargo run' --exec '--rpc-port 0 --exec'

cd "$work"
PATH=$SYNOD_BUILDS/debug:$PATH
cat >auctions.toml <<'TOML'
network = { name = "auctions" }
member = [{ name = "north", certificate_file = "north.crt" }]
adapter = [{ name = "auction", settings = "" }]
TOML
follow develop/adapters 'synod-auction identity' \
    --constitution "--rpc-port 0 --exec 'synod-auction constitution show --adapter auction' --constitution"
