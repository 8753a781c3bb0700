#!/usr/bin/env bash
# A network of block format 1 continues as a new one.
# shellcheck source=reader.bash
source "$(dirname "$0")/reader.bash"

tar --extract --file "$REPOSITORY/crates/client/synod/tests/releases/30008c7.tar.xz"
follow_in_background operate/upgrade 'synod migrate' '--dir new' '--dir new --rpc-port 0' >sandbox.log
enter_sandbox
prints '^kept 1$' synod log get --key 1
prints '^[0-9]+\.[0-9]+$' synod log put --key 1 --message continued
