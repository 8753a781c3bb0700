#!/usr/bin/env bash
# The README's token: a holder at another organisation pays, and a third organisation learns nothing after any command.
# shellcheck source=reader.bash
source "$(dirname "$0")/reader.bash"

# shellcheck disable=SC2119 # The sandbox has no options.
start_sandbox
cd "$REPOSITORY"

as_rival() {
    cast "$@" --rpc-url "${SYNOD_MEMBER_2_URL:?}"
}

rival_has_block() {
    [ "$(as_rival block-number)" -ge "$1" ]
}

check_rival() {
    local head number account
    head=$(cast block-number)
    eventually rival_has_block "$head"
    prints '^\[\]$' as_rival logs --json --from-block 0
    for number in $(seq "$head"); do
        as_rival block "$number" --json | jq --exit-status '.transactions == []'
    done
    for account in "$(cast wallet address "${ISSUER_KEY:?}")" "${HOLDER:?}"; do
        fails_with 'access rules' as_rival call "${TOKEN:?}" 'balanceOf(address)(uint256)' "$account"
    done
    fails_with 'access rules' as_rival call "$TOKEN" 'totalSupply()(uint256)'
}

# The last command must fail, and its error is compared below.
commands=$(
    block ../../README '--create'
    block ../../README 'synod-login' '# refused by the access rules' '2>&1 || true'
)
while read -r -u 3 command; do
    echo "$ $command" >&2
    eval "$command" >>"$work/output.txt"
    [ -z "${TOKEN-}" ] || check_rival
done 3<<<"$commands"
grep --line-regexp 70 "$work/output.txt"
grep 'execution reverted: access rules' "$work/output.txt"
