#!/usr/bin/env bash
# Runs all tests: ./test.sh [OPTIONS OF cargo test, or part of a test's name]. For one crate: cargo test -p CRATE.
# First installs the Debian packages that they need, and pinned npm and Python packages below target/tools. Without options,
# it uses cargo-nextest if that is installed, which is faster. It ends with a list of what was skipped.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")"

install_packages() {
    local missing=() program package
    while read -r program package; do
        command -v "$program" >/dev/null || [ -f "$program" ] || missing+=("$package")
    done <crates/testing/tools/debian.txt
    # Debian's python3 comes without the means to make a virtual environment.
    ! command -v python3 >/dev/null || python3 -c 'import ensurepip' 2>/dev/null || missing+=(python3-venv)
    [ ${#missing[@]} -gt 0 ] || return 0

    local install="apt-get install -q -y --no-install-recommends ${missing[*]}"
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
}
install_packages
# apt may have removed a package that conflicts with a new one, such as qemu-utils from the backports.
hash -r
install_packages

target=${CARGO_TARGET_DIR:-target}
mkdir -p "$target"
target=$(cd "$target" && pwd)
export SYNOD_SKIPPED=$target/skipped.txt
: >"$SYNOD_SKIPPED"
trap 'kill $(jobs -p) 2>/dev/null || true; [ ! -s "$SYNOD_SKIPPED" ] || { printf "\nSkipped:\n"; sort -u "$SYNOD_SKIPPED"; }' EXIT

if [ $# -gt 0 ] || ! command -v cargo-nextest >/dev/null; then
    cargo test --locked --workspace "$@"
    exit
fi

cargo build --locked --quiet --package synod-tools --example install
"$target/debug/examples/install" &
tools=$!
cargo metadata --locked --format-version 1 >"$target/metadata.json"
cargo nextest list --locked --workspace --list-type binaries-only --message-format json >"$target/binaries.draft"
# From here on, nextest needs cargo no more, so .ci/run can use it.
mv "$target/binaries.draft" "$target/binaries.json"
wait $tools

# The tests of the profile `computing` depend on no clock. They take the processor time that the others leave while they wait.
export SYNOD_BIN=${SYNOD_BIN:-$target/debug/synod}
nextest=(cargo nextest run --binaries-metadata "$target/binaries.json" --cargo-metadata "$target/metadata.json")
nice -n 19 "${nextest[@]}" --profile computing >"$target/computing.log" 2>&1 &
computing=$!
status=0
"${nextest[@]}" --profile waiting || status=$?
wait $computing || status=$?
cat "$target/computing.log"
cargo test --locked --workspace --doc || status=$?
# .ci/run holds this lock while it builds beside the tests.
flock "$target/busy.lock" true
"${nextest[@]}" --profile alone || status=$?
if [ $status != 0 ]; then
    # Thousands of lines follow a failure, so the start of each is repeated.
    awk -F '"' '/<testcase / { name = $4 " " $2 } /<(failure|error) / { print "\nFailed: " name; left = 4 } left-- > 0' \
        target/nextest/{waiting,computing,alone}/junit.xml | cut -c 1-400
fi
exit $status
