#!/usr/bin/env bash
# Three nodes under protocol 3.
# shellcheck source=recorder.bash
source "$(dirname "$0")/recorder.bash"

found 3 3
write_basics
stop_network
