#!/usr/bin/env bash
# Installs the program from a repository's URL, and from a clone.
# shellcheck source=../reader.bash
source "$(dirname "$0")/../reader.bash"

cd "$REPOSITORY"
follow start/install 'cargo install' URL "$(printf %q "file://$PWD")"
prints '^synod ' "$CARGO_INSTALL_ROOT/bin/synod" --version
