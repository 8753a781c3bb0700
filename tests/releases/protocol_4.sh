#!/usr/bin/env bash
# Three nodes under protocol 4.
# shellcheck source=recorder.bash
source "$(dirname "$0")/recorder.bash"

found 3 4
write_basics
stop_network
