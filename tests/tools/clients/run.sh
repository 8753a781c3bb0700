#!/usr/bin/env bash
# Tests the JSON API from other languages, in the environment of `synod sandbox --exec`.
#
#   run.sh TOOLS python|typescript    builds that package of clients/, installs it into an empty project, and tests it there
#   run.sh TOOLS feed                 kills the example of the change feed, its gateway and the leader
#   run.sh TOOLS schemathesis [OPTIONS]
#
# TOOLS is the folder of `synod_tools::clients`, or for schemathesis that of `synod_tools::sawtooth`. Nothing is downloaded.
# SYNOD_EVERY_BYTE=1 alters each byte of a receipt to all other values, and not only its bits.
set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
SYNOD_REPOSITORY=$(cd "$here/../../.." && pwd)
export SYNOD_REPOSITORY
tools=$(cd "$1" && pwd)
work=$(mktemp -d)
gateways=()
trap 'kill "${gateways[@]}" 2>/dev/null || true; wait; rm -rf "$work"' EXIT
cd "$work"

# Starts a gateway with all parts and a token, and exports its URL: start_gateway N gives MEMBER_N_URL.
start_gateway() {
    local line
    mkfifo "ready-$1"
    synod gateway --json --rpc-port 0 --identity "$SYNOD_DIR/members/member-$1" --token-file "token-$1" \
        --allow-origin '*' --api nodes,receipts,log,payloads,governance,signing,feed >"ready-$1" &
    gateways+=($!)
    read -r line <"ready-$1"
    export "MEMBER_$1_URL=$(jq -r .url <<<"$line")"
}

# Issues NAME.crt under member 1, for the key in NAME.key.
issue() {
    local member=$SYNOD_DIR/members/member-1
    printf 'basicConstraints=CA:false\nkeyUsage=digitalSignature\n' >extensions
    openssl req -new -key "$1.key" -subj "/CN=$1" |
        openssl x509 -req -CA "$member.crt" -CAkey "$member.key" -set_serial $RANDOM -extfile extensions -out "$1.crt" 2>/dev/null
    cat "$member.crt" >>"$1.crt"
}

# What the tests of both packages need, in $FIXTURES and in the environment.
prepare() {
    export FIXTURES=$work
    start_gateway 1
    start_gateway 2
    openssl ecparam -genkey -name prime256v1 -out ES256.key
    openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-384 -out ES384.key
    openssl genpkey -algorithm ED25519 -out EdDSA.key
    for name in ES256 ES384 EdDSA; do issue $name; done
    synod bench transfer --transactions 1 >/dev/null 2>&1
    # Empty blocks follow, so the latest one may have no transaction.
    ETHEREUM_HASH=$(curl -sS -d '{"jsonrpc": "2.0", "id": 1, "method": "eth_getBlockByNumber", "params": ["0x1", false]}' \
        "$SYNOD_RPC_URL" | jq -er '.result.transactions[0]')
    export ETHEREUM_HASH
}

# Runs the examples of the manual and of the package's README in a second network, whose certificate becomes other.crt.
# run_examples PACKAGE LANGUAGE EXTENSION PROGRAM
run_examples() {
    local blocks="/^\`\`\`$2\$/,/^\`\`\`\$/{/^\`\`\`/!p}"
    sed -n "$blocks" "$SYNOD_REPOSITORY/docs/src/develop/clients.md" >"manual.$3"
    sed -n "$blocks" "$SYNOD_REPOSITORY/clients/$1/README.md" >"readme.$3"
    test -s "manual.$3"
    test -s "readme.$3"
    synod sandbox --nodes 1 --participants 0 \
        --exec "$4 manual.$3 && $4 readme.$3 && cp \"\$SYNOD_DIR/service.crt\" '$FIXTURES/other.crt'"
}

install_python() {
    local pip=("$tools/venv/bin/python" -m pip --disable-pip-version-check) offline=(--quiet --no-index --find-links "$tools/wheels")
    "${pip[@]}" wheel "${offline[@]}" --no-deps --wheel-dir dist "$SYNOD_REPOSITORY/clients/python"
    python3 -m venv --without-pip venv
    "${pip[@]}" --python venv/bin/python install "${offline[@]}" --no-compile dist/*.whl
    ls dist
}

test_feed() {
    install_python
    start_gateway 2
    venv/bin/python -B "$here/feed.py"
}

test_python() {
    install_python
    prepare
    run_examples python python py venv/bin/python
    timeout 300 venv/bin/python -B -m unittest discover --verbose --start-directory "$SYNOD_REPOSITORY/clients/python/tests"
    timeout 300 synod sandbox --nodes 1 \
        --exec "venv/bin/python -B -m unittest discover --verbose --start-directory '$SYNOD_REPOSITORY/clients/python/tests/confidential'"
}

test_typescript() {
    local package=$SYNOD_REPOSITORY/clients/typescript
    export PATH=$tools/node_modules/.bin:$PATH PLAYWRIGHT=$tools/node_modules/playwright-core/index.mjs
    mkdir -p repository/{clients/typescript,docs/src/reference} project
    cp -r "$package"/{src,package.json,tsconfig.json,README.md,LICENSE} repository/clients/typescript
    cp "$SYNOD_REPOSITORY/docs/src/reference/openapi.json" repository/docs/src/reference
    ln -s "$tools/node_modules" repository/node_modules
    npm run --silent --prefix repository/clients/typescript generate >/dev/null
    diff -u "$package/src/openapi.ts" repository/clients/typescript/src/openapi.ts ||
        { echo "hint: run npm install && npm run generate in clients/typescript" >&2; exit 1; }
    npm pack --loglevel error ./repository/clients/typescript
    npm pack --silent --ignore-scripts "$tools"/node_modules/{cborg,openapi-fetch,openapi-typescript-helpers} >/dev/null
    prepare

    cd project
    echo '{"type": "module"}' >package.json
    npm install --offline --no-audit --no-fund --loglevel error ../*.tgz
    cp "$package"/test/* "$here/generated.ts" .
    run_examples typescript js js node
    openapi-typescript "$SYNOD_RPC_URL/openapi.json" --default-non-nullable=false --output api.ts >/dev/null
    tsc --strict --module nodenext --target es2022 --allowJs --checkJs --skipLibCheck --outDir built \
        --types node --typeRoots "$tools/node_modules/@types" generated.ts manual.js readme.js
    node built/generated.js
    timeout 300 node --test-reporter spec client.test.js
    timeout 300 node --test-reporter spec certified.test.js
}

test_schemathesis() {
    start_gateway 1
    SCHEMATHESIS_HOOKS=$here/explained.py PYTHONDONTWRITEBYTECODE=1 timeout 600 "$tools/venv/bin/schemathesis" run \
        "$MEMBER_1_URL/openapi.json" --checks all --continue-on-failure --request-timeout 60 \
        --suppress-health-check too_slow "$@"
}

"test_$2" "${@:3}"
