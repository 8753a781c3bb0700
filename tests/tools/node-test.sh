#!/usr/bin/env bash
# Runs DIRECTORY/*.test.mjs in a temporary project that has installed @synod/contracts from its tarball.
#
#   node-test.sh TOOLS DIRECTORY
#
# TOOLS is the folder of `synod_tools::npm`. The project is created inside it, so Node.js finds the pinned packages there.
# DIRECTORY is relative to the repository.
set -euo pipefail

SYNOD_REPOSITORY=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
export SYNOD_REPOSITORY
tools=$(cd "$1" && pwd)
project=$(mktemp -d "$tools/project.XXXXXX")
trap 'rm -rf "$project"' EXIT
export PATH=$tools/node_modules/.bin:$PATH

cd "$SYNOD_REPOSITORY"
for directory in contracts/test "$2"; do cp -r --parents "$directory" "$project"; done
cd "$project"
echo '{}' >package.json
npm install --offline --no-audit --no-fund --loglevel error "./$(npm pack --silent "$SYNOD_REPOSITORY/contracts")"

# The timeout ends a test that hangs, together with its gateways.
for file in "$2"/*.test.mjs; do timeout 600 node --test-reporter spec "$file"; done
