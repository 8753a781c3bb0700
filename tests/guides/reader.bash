# Follows guides as a reader does. Each script beside this file takes its commands from the manual, and adds what the prose
# between them asks for. `./test.sh --all guides::` runs each in an empty directory, with free ports in SYNOD_PORTS.
set -Eeuo pipefail
shopt -s inherit_errexit
shopt -u patsub_replacement 2>/dev/null || true

guides=$(dirname "$(realpath "${BASH_SOURCE[0]}")")
export REPOSITORY=$guides/../..
work=$PWD
[ -z "${SYNOD_NPM-}" ] || PATH=$SYNOD_NPM/node_modules/@foundry-rs/cast-linux-amd64/bin:$PATH
read -r -a free_ports <<<"$SYNOD_PORTS"
# Pairs of a text in the manual and its replacement, for all later blocks.
replacements=()
wait_seconds_max=120
declare -A client_port peer_port

trap 'echo "error: ${BASH_SOURCE[0]}:$LINENO failed: $BASH_COMMAND" >&2' ERR
trap stop_all EXIT

# Prints the block of a page that contains TEXT: block PAGE TEXT [OLD NEW]...
block() {
    local text
    text=$("$guides/blocks.py" print "$1" "$2")
    set -- "${@:3}" "${replacements[@]}"
    while [ $# != 0 ]; do
        if [ $# -gt ${#replacements[@]} ] && [[ $text != *"$1"* ]]; then
            echo "error: the block no longer contains $1" >&2
            return 1
        fi
        text=${text//"$1"/$2}
        shift 2
    done
    printf '%s\n' "$text"
}

# Runs that block. Never call this in a condition, where the shell ignores all failures but the last.
follow() {
    local commands
    commands=$(block "$@")
    printf '$ %s\n' "$commands" >&2
    eval "$commands"
}

# Runs that block, and leaves its last command running.
follow_in_background() {
    local commands
    commands=$(block "$@")
    printf '$ %s &\n' "$commands" >&2
    eval "$commands &"
}

stop() {
    kill "$1" 2>/dev/null || true
    wait "$1" || true
}

stop_all() {
    local job
    for job in $(jobs -p | tac); do stop "$job"; done
}

# Repeats a command until it succeeds.
eventually() {
    local deadline=$((SECONDS + wait_seconds_max))
    until "$@"; do
        [ $SECONDS -lt $deadline ] || return 1
        sleep 0.5
    done
}

# Whether a command succeeds, and prints a line that matches: prints PATTERN COMMAND...
prints() {
    local output
    output=$("${@:2}") && grep -E -- "$1" <<<"$output"
}

# Whether a command fails, and prints a line that matches: fails_with PATTERN COMMAND...
fails_with() {
    local output
    ! output=$("${@:2}" 2>&1) && grep -E -- "$1" <<<"$output"
}

# Sets the variable with this name to a free port.
take_port() {
    printf -v "$1" %s "${free_ports[0]}"
    free_ports=("${free_ports[@]:1}")
}

# Gives each of these hosts of the manual a directory, and two ports of this machine.
add_hosts() {
    local name
    for name; do
        mkdir -p "$work/$name"
        take_port "client_port[$name]"
        take_port "peer_port[$name]"
        replacements+=("$name.example.org:7000" "127.0.0.1:${client_port[$name]}")
        replacements+=("$name.example.org:7001" "127.0.0.1:${peer_port[$name]}")
    done
}

# Continues on this host. The first replacement of a text is the one that applies.
on_host() {
    cd "$work/$1"
    replacements=(0.0.0.0:7000 "127.0.0.1:${client_port[$1]}" 0.0.0.0:7001 "127.0.0.1:${peer_port[$1]}" "${replacements[@]}")
}

# Runs the `export` line of the sandbox that writes to sandbox.log.
enter_sandbox() {
    eventually grep --quiet '^stop with' sandbox.log
    eval "$(grep --only-matching 'export .*' sandbox.log)"
}

start_sandbox() {
    synod sandbox --dir net --rpc-port 0 "$@" >sandbox.log &
    enter_sandbox
}

# Copies the files of an identity: copy_identity FROM TO
copy_identity() {
    cp "$1.crt" "$2.crt"
    cp "$1.key" "$2.key"
}

# Has these members accept a proposal: accept NUMBER IDENTITY...
accept() {
    local member
    for member in "${@:3}"; do synod ballot submit "$1" accept --identity "$member"; done
    prints ' accepted at ' synod ballot submit "$1" accept --identity "$2"
}

# Has the members of a sandbox accept the proposal in this file.
decide() {
    local number
    number=$(synod proposal submit "$1" --identity "$SYNOD_DIR/members/member-1" --json | jq .proposal)
    accept "$number" "$SYNOD_DIR"/members/member-{1,2}
}

# Waits until this many nodes of the network file lead or follow.
await_voters() {
    eventually has_voters "$1"
}

has_voters() {
    [ "$(synod node status | grep -cE '^ *[0-9]+ +(follower|leader) ')" = "$1" ]
}
