#!/usr/bin/env bash
# Installs the packages for Python and TypeScript from a copy of their sources.
# shellcheck source=../reader.bash
source "$(dirname "$0")/../reader.bash"

git -C "$REPOSITORY" ls-files clients | tar --create --directory "$REPOSITORY" --files-from - | tar --extract
python3 -m venv venv
PATH=$PWD/venv/bin:$PATH
echo '{}' >package.json
# `run` turns npm's scripts off, but the package's own script prepack compiles it.
follow develop/clients 'pip install' PATH "$PWD" 'npm pack' 'npm pack --ignore-scripts=false'

for language in python:py js:mjs; do
    sed -n "/^\`\`\`${language%:*}\$/,/^\`\`\`/{/^\`\`\`/!p}" "$REPOSITORY/docs/src/develop/clients.md" >"example.${language#*:}"
done
for command in 'python example.py' 'node example.mjs'; do
    follow develop/clients 'synod sandbox' --exec '--rpc-port 0 --exec' 'python example.py' "$command" >output.txt
    grep -x sold output.txt
done
