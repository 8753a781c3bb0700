# Each script beside this file writes a small network with a released `synod`, for the tests in `migration::scenarios`. They run it in
# a folder whose directory `net` has the keys of three members and three participants, and pack that directory afterwards.
# SYNOD_NPM is the folder with `cast`. The script leaves the network stopped, and lists commands in the file `questions`. Later
# versions must repeat their output.
# shellcheck source=../guides/reader.bash
source "$(dirname "${BASH_SOURCE[0]}")/../guides/reader.bash"

export SYNOD_DIR=$PWD/net SYNOD_NODES=$PWD/net/network.json
owners=(member-1 member-2 member-3 participant-3)

# Founds and starts a network: found NODES [PROTOCOL] [LINES OF ITS SETTINGS]
found() {
    local role number slot
    {
        printf '[network]\nname = "recorded"\n%s\n[settings]\n%s\n' "${2:+protocol = $2}" "${3-}"
        for role in member participant; do
            for number in 1 2 3; do
                printf '[[%s]]\nname = "%s"\ncertificate_file = "%s"\n' $role $role-$number net/${role}s/$role-$number.crt
            done
        done
        for slot in $(seq "$1"); do
            printf '[[node]]\nslot = %s\nname = "node-%s"\nowner = "%s"\n' "$slot" "$slot" "${owners[slot - 1]}"
            printf 'address = "node-%s.sandbox.invalid:7000"\n' "$slot"
        done
        printf "[[adapter]]\nname = '%s'\nsettings = '%s'\n" log '' payloads '{"quota_mib": 1}' \
            evm '{"instances": [{"name": "main", "chain_id": 1337}], "policy": "transparent"}'
    } >constitution.toml
    start_network --constitution constitution.toml --identity net/participants/participant-1
    for number in 1 2 3; do decide "net/members/member-$number.share.toml"; done
}

start_network() {
    : >sandbox.log
    start_sandbox "$@"
    sandbox=$!
}

stop_network() {
    stop "$sandbox"
}

# Has the members accept one action: decide_action NAME [FIELDS]
decide_action() {
    printf '[[action]]\naction = "%s"\n%s\n' "$1" "${2-}" >proposal.toml
    decide proposal.toml
}

# Sets a key in the node.toml of these nodes: configure KEY VALUE DIRECTORY...
configure() {
    local node
    for node in "${@:3}"; do sed -i -e "1i $1 = $2" -e "/^$1 = /d" "$node/node.toml"; done
}

# Adds a command to the questions. It may use the functions `rpc` and `member`, as those of `migration::answers` do.
ask() {
    printf '%s\n' "$*" >>"$work/questions"
}

# Writes a message, and keeps its receipt: write_message KEY TEXT. Sets `txid`.
write_message() {
    txid=$(synod log put --key "$1" --message "$2")
    synod receipt get "$txid" --out "net/$1.cose"
    ask "synod log get --key $1"
    local verify="--key $1 --message $2 --service service.crt --json | jq -e '{txid, write_set, claims, proves} | select(.txid)'"
    ask "synod node service --out service.crt >/dev/null; synod receipt verify net/$1.cose $verify; rm service.crt"
}

# The nodes still issue the receipt of the last message.
ask_for_receipt() {
    ask "synod receipt get $txid --out $txid.cose >/dev/null; synod node service --out service.crt >/dev/null;" \
        "synod receipt verify $txid.cose --service service.crt --json | jq -e '{txid, write_set} | select(.txid)'; rm service.crt $txid.cose"
}

write_payload() {
    local holders=(--holder member-1)
    [ ! -d net/node-2 ] || holders+=(--holder member-2)
    echo content >file
    synod payload put file "${holders[@]}" >net/payload
    # shellcheck disable=SC2016 # The shell of the question expands it.
    ask 'member 1 payload get "$(cat net/payload)"'
}

# Sends a transaction from the first development account, and prints its receipt.
send() {
    cast send --json --rpc-url "$SYNOD_RPC_URL" --mnemonic 'test test test test test test test test test test test junk' "$@"
}

# Calls a contract this often. Each call raises its counter, and emits and returns the new value. Asks for the last call.
count() {
    local receipt block
    : "${counter:=$(send --create 0x725f54600101805f555f523360205fa160205ff35f526013600df3 | jq -er .contractAddress)}"
    for _ in $(seq "$1"); do receipt=$(send "$counter"); done
    block=$(jq -e .blockNumber <<<"$receipt")
    ask "rpc eth_getBlockByNumber '$block, true'"
    ask "rpc eth_getTransactionReceipt '$(jq -e .transactionHash <<<"$receipt")'"
    ask "rpc eth_call '{\"to\": \"$counter\"}, $block'"
}

# Messages, a payload, calls and a decision, of which the first ones are under earlier keys.
write_basics() {
    write_message 1 first
    ask_for_receipt
    write_payload
    count 2
    decide_action begin_epoch
    write_message 3 second
    ask "synod proposal show 1 --json | jq -e '{status} | select(.status)'"
}

newest_snapshot() {
    find "$1/ledger" -name 'snapshot_*.sealed' | sort | tail -n 1
}

# Prints a path of the API of node 1: get PATH
get() {
    curl --silent --fail --noproxy '*' --cacert net/service.crt --cert net/members/member-1.crt --key net/members/member-1.key \
        "$(jq -r '.nodes[0].url' net/network.json)$1"
}

confirmed_snapshot() {
    get /node/metrics | sed -n 's/^synod_state_confirmed_entry //p'
}

# Writes until the ledger confirms a further snapshot. That takes the smallest interval, 1 MiB, which no archive can compress.
confirm_snapshot() {
    local earlier
    earlier=$(confirmed_snapshot)
    for _ in $(seq 20); do pad 40000; done
    until [ "$(confirmed_snapshot)" != "$earlier" ]; do
        pad 8000
        sleep 0.2
    done
    # The next block marks the one with the digest as committed.
    pad 1
}

pad() {
    synod log put --key 2 --message "$(head -c "$1" /dev/zero | tr '\0' x)" >/dev/null
}

# Lets all nodes continue in a new file of the ledger. They would do that only after 33 MiB, which is too much for the repository.
begin_file() {
    pad 1
    stop_network
    "$REPOSITORY/tests/releases/begin-file.py" net/node-*/ledger
    start_network
}
