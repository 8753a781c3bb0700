#!/usr/bin/env bash
# Builds Sawtooth's own processor, and commits a batch with the guide's Python client.
# shellcheck source=../reader.bash
source "$(dirname "$0")/../reader.bash"

PATH=$PATH:$CARGO_INSTALL_ROOT/bin
declare rest_port
take_port rest_port
[ "$EUID" != 0 ] || replacements+=('sudo ' '')

start_sandbox --nodes 1
follow develop/sawtooth 'sawtooth-intkey' 'apt-get install' 'apt-get install --yes' 'port 8008' "port $rest_port"
eventually curl --silent --fail "127.0.0.1:$rest_port/readiness"

sed -n "s/:8008/:$rest_port/; /^import hashlib/,/^print/p" "$REPOSITORY/docs/src/develop/sawtooth.md" >set.py
prints COMMITTED venv/bin/python set.py
follow develop/sawtooth '--batch' :8008 ":$rest_port"
