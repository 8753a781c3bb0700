#!/usr/bin/env bash
# The tutorial, and then a token, a bond, an imported chain and an API key in its network.
# shellcheck source=reader.bash
source "$(dirname "$0")/reader.bash"

follow_in_background start/tutorial 'synod sandbox' net 'net --rpc-port 0' >sandbox.log
enter_sandbox
synod log put --key 8 --message 'I was here'
status_with_one_leader() {
    local status
    status=$(synod node status --json) && jq -e 'select([.nodes[] | select(.role == "leader")] | length == 1)' <<<"$status"
}
follow start/tutorial 'kill -9' 'synod node status --json' 'eventually status_with_one_leader' \
    'synod node status' 'eventually synod node status'
await_voters 3
follow start/tutorial 'cast send' >payment.txt
printf '1\nnull\n' | diff - payment.txt

BYTECODE=$(jq -r .Token.bytecode "$SYNOD_NPM/contracts.json")
export BYTECODE TO=0x0000000000000000000000000000000000000042
follow develop/ethereum 'balanceOf' >transfer.txt
grep -x 7 transfer.txt
follow develop/ethereum 'contract protect'
follow develop/ethereum 'receipt verify' '0x…' "$(awk '$1 == "transactionHash" { print $2 }' transfer.txt)"

# Members require this amount, with this notice in seconds.
require_bond() {
    local rule="instance = 'main', token = '$TOKEN', amount = '$1', notice_seconds = $2, fund = '$TO'"
    printf '[[action]]\naction = "set_bond"\nvalue = { %s }\n' "$rule" >bond.toml
    decide bond.toml
}
require_bond 100 3600
eventually prints deadline synod node bonds --json
DIGEST=$(synod node bonds --json | jq -r '.missing[0].key')
export DIGEST AMOUNT=100 PRIVATE_KEY=$KEY
follow govern/bonds 'lock(bytes32)'
eventually prints '"locked"' synod node bonds --json
require_bond 0 1
eventually cast call "$BONDS" 'payOut(bytes32)' "$DIGEST"
follow govern/bonds 'payOut'
prints '^0$' cast call "$TOKEN" 'balanceOf(address)(uint256)' "$BONDS"

node "$SYNOD_NPM/old-chain.mjs" qbft 5 3 >chain.json
follow develop/import 'evm import' --instance '--identity net/members/member-1 --instance'
decide continue.toml
eventually prints "$(jq -r .head chain.json)" cast block 3 --field hash --rpc-url "$SYNOD_RPC_URL/old"

mkdir -p contracts node_modules/@synod
ln -s "$REPOSITORY/contracts" node_modules/@synod/contracts
block develop/sources 'contract Dollar' >contracts/Dollar.sol
node "$SYNOD_NPM/compile.mjs"
prints '^0x.' jq -r .Dollar.bytecode contracts.json >/dev/null

# No contract asks this source, so the nodes never connect to it.
cat >proposal.toml <<'TOML'
[[action]]
action = "approve_source"
name = "rates"
origin = "https://localhost"
paths = ["/v1/"]
askers = ["evm/main"]
roots_file = "net/members/member-1.crt"
TOML
echo 'Bearer abc123' >key.txt
follow develop/sources 'source credential' api.example.org localhost
decide proposal.toml

stop_all
follow start/tutorial 'ledger verify' >disk.txt
grep -x 'not found' disk.txt
