#!/usr/bin/env bash
# Three nodes under protocol 2.
# shellcheck source=recorder.bash
source "$(dirname "$0")/recorder.bash"

found 3 2
write_basics
stop_network
