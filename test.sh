#!/usr/bin/env bash
# Builds and runs the tests. They share their libraries with `cargo run --release`.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")"

usage() {
    cat <<'TEXT'
Usage: ./test.sh [OPTIONS] [FILTER...]

Runs the quick tests, which need only Rust and a C compiler. With filters, runs only the tests whose package or name
contains one of them, such as synod-ledger or faults::

Options:
  --all            Add the long tests and those with outside tools, and install the tools that the chosen tests need.
                   With a filter, also add the nightly tests that it matches
  --without-quick  With --all, leave out the quick tests
  --nightly        Run only the nightly tests: emulated machines, and the costliest others
  --ignored        With --all and a filter, run the tests that are marked #[ignore], one at a time
  --list           Build the tests, print the chosen ones and their tools, and run none
  --show-output    Print the output of passed tests too
  -h, --help       Print this text
TEXT
}

refuse() {
    printf 'error: %s\nhint: run ./test.sh --help\n' "$1" >&2
    exit 2
}

# The options are checked here, because the build takes minutes.
for argument; do
    case $argument in
    -h | --help) usage && exit ;;
    --all | --without-quick | --nightly | --ignored | --list | --show-output | [!-]*) ;;
    "") refuse "a filter is empty" ;;
    *) refuse "unknown option $argument" ;;
    esac
    if [[ $argument = --without-quick || $argument = --ignored ]] && [[ " $* " != *" --all "* ]]; then
        refuse "$argument needs --all"
    fi
done
if [[ " $* " = *" --nightly "* && " $* " = *" --all "* ]]; then
    refuse "--nightly and --all exclude each other"
fi
if [[ " $* " = *" --ignored "* && " $* " != *" --list "* && ! " $*" =~ \ [^-] ]]; then
    refuse "--ignored needs a filter, because some of these tests take hours"
fi
for program in cargo cc; do
    command -v $program >/dev/null ||
        { printf 'error: %s is not in PATH\nhint: install Rust 1.100 or later, and a C compiler\n' $program >&2 && exit 2; }
done

source tests/tools/build.sh
build_tests
exec "$tests/release/synod-runner" --build "$tests/build.json" --plan crates/testing/plan.txt --times "$tests/times.txt" "$@"
