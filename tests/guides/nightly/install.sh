#!/usr/bin/env bash
# Installs the program from a repository's URL, and from a clone. Then starts the README's sandbox.
# shellcheck source=../reader.bash
source "$(dirname "$0")/../reader.bash"

# The last step needs root and iproute2, so fail before the builds without them.
unshare --net ip link set lo up

export CARGO_TARGET_DIR=$SYNOD_BUILDS
cd "$REPOSITORY"
follow start/install 'cargo install' URL "$(printf %q "file://$PWD")"
prints '^synod ' "$CARGO_INSTALL_ROOT/bin/synod" --version

# The sandbox listens on a fixed port, so it gets a network of its own.
cargo build --release
unshare --net sh -c 'ip link set lo up && exec cargo run --release' >"$work/sandbox.log" &
eventually grep '^Ethereum JSON-RPC   http://127.0.0.1:8545' "$work/sandbox.log"
