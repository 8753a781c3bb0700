#!/usr/bin/env bash
# A network is founded step by step. It gains a node, renews a node's key, and loses a node.
# shellcheck source=reader.bash
source "$(dirname "$0")/reader.bash"

add_hosts north south east west
printf '[network]\nname = "harbours"\n[[adapter]]\nname = "log"\nsettings = ""\n' >north/constitution.toml
for name in north south east west; do
    on_host $name
    follow operate/found-by-hand 'identity new' north $name
    printf '[[member]]\nname = "%s"\ncertificate_file = "../%s.crt"\n' $name $name/$name >>../north/constitution.toml
done
members=("$work"/{north/north,south/south,east/east})
for name in south east north; do
    on_host $name
    follow operate/found-by-hand 'node vouch' north $name
done
cp ../south/south.toml ../east/east.toml .
follow operate/found-by-hand 'constitution check'
follow operate/found-by-hand '--node south.toml' >founded.txt
network=$(grep -oEm1 '[0-9a-f]{64}' founded.txt)
replacements+=('5f0c…3344' "$network")

for name in south east north; do
    on_host $name
    sed -i '/^network = /d; /^\[peers\]/d' node/node.toml
    block operate/found-by-hand '[peers]' >>node/node.toml
    follow_in_background operate/run 'synod node run --dir node'
done
north_node=$!
export SYNOD_NODES=$PWD/net/network.json
await_voters 3
follow operate/found-by-hand 'constitution diff'
synod log put --key 1 --message moored

on_host west
sed -n '/^    new=/,/pubout/p' "$REPOSITORY/docs/src/internals/releases.md" | sh -e
synod release sign "$(synod measure)" --svn 1 --key signer.key --certificates signer.crt --out release.cose
follow operate/nodes 'node vouch' network.json "$SYNOD_NODES" \
    '> add' '--peer 3=east.example.org:7001 --release release.cose > add'
grep --quiet "$(od -An -v -tx1 release.cose | tr -d " \n")" add-node.toml
jq ".nodes += [{id: 4, url: \"https://127.0.0.1:${client_port[west]}\"}]" "$SYNOD_NODES" >network.json
mv network.json "$SYNOD_NODES"
eventually fails_with 'node 4 may still be waiting for a vote' synod node status
accept 1 "${members[@]}"
for name in north south east; do echo "4 = \"127.0.0.1:${peer_port[west]}\"" >>"../$name/node/node.toml"; done
await_voters 4

# The node stops by itself once members have accepted its new key.
restart_north() {
    wait "$north_node" || true
    synod node run --dir node 2> >(tee --append north.log >&2) &
    north_node=$!
    await_voters 4
}

on_host north
follow operate/nodes 'node renew'
accept 2 "${members[@]}"
restart_north

# These two run with the same build. .ci/upgrade changes the program too.
follow operate/upgrade 'node renew'
accept 3 "${members[@]}"
restart_north
stop "$north_node"
follow operate/upgrade 'node reseal'
restart_north

block operate/nodes 'remove_node' >removal.toml
synod proposal submit removal.toml --identity north
accept 4 "${members[@]}"
eventually grep --quiet 'this node was removed' north.log
eventually prints moored synod log get --key 1
