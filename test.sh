#!/usr/bin/env bash
# Runs all tests: ./test.sh [OPTIONS OF cargo test, or part of a test's name]. For one crate: cargo test -p CRATE.
# First installs the Debian packages that they need. The tests themselves install pinned npm and Python packages below
# target/tools.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")"

missing=()
while read -r program package; do
    command -v "$program" >/dev/null || [ -f "$program" ] || missing+=("$package")
done <crates/testing/tools/debian.txt
# Debian's python3 comes without the means to make a virtual environment.
! command -v python3 >/dev/null || python3 -c 'import ensurepip' 2>/dev/null || missing+=(python3-venv)

if [ ${#missing[@]} -gt 0 ]; then
    install="apt-get install -q -y --no-install-recommends ${missing[*]}"
    if [ "$(id -u)" = 0 ]; then
        apt-get update -q
        DEBIAN_FRONTEND=noninteractive $install
    elif command -v sudo >/dev/null; then
        echo "the tests need: ${missing[*]}" >&2
        sudo apt-get update -q
        sudo DEBIAN_FRONTEND=noninteractive $install
    else
        echo "error: the tests need: ${missing[*]}" >&2
        echo "hint: as root, run: $install" >&2
        exit 1
    fi
fi

cargo test --locked --workspace "$@"
