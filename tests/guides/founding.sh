#!/usr/bin/env bash
# Three organisations found a network with invitations, and admit a fourth.
# shellcheck source=reader.bash
source "$(dirname "$0")/reader.bash"

add_hosts north south east west
for name in north south east west; do
    on_host $name
    ports="--client-port ${client_port[$name]} --peer-port ${peer_port[$name]}"
    follow operate/found 'network apply' south.example.org "127.0.0.1 $ports" south $name
done

on_host north
cp ../{south,east,west}/*.application.toml .
cp -r . ../production
follow operate/found 'network found' --name '--chain-id 4242 --name'
for name in south east north; do
    on_host $name
    follow_in_background operate/found 'network accept' harbours '--yes ../north/harbours'
done
eventually test -f network.json
SYNOD_NODES=network.json await_voters 3
follow operate/found 'synod doctor' 'synod doctor' 'eventually synod doctor'
eventually synod doctor --dir node

follow operate/found 'network invite'
synod network accept --dir ../west --join --yes west-1.invitation.toml &
accept 1 desk ../south/desk
synod network accept --yes --no-run west-1.invitation.toml
await_voters 4

synod constitution show >trusted.toml
follow_in_background operate/gateway '--rpc-port 8545' 8545 '0 --constitution trusted.toml' >gateway.log 2>&1
url=$(eventually grep -om1 'http://127.0.0.1:[0-9]*' gateway.log)
prints '"result":"0x1092"' curl --silent --json '{"jsonrpc": "2.0", "id": 1, "method": "eth_chainId"}' "$url/$(cat gateway-*.token)"
follow_in_background develop/console 'synod gateway' --console '--console --rpc-port 0' >console.log 2>&1
eventually grep --quiet 'http://.*/console/' console.log

cd ../production
sed "s/MEASUREMENT/$(synod measure)/" "$REPOSITORY/examples/constitutions/production.toml" >production.toml
follow operate/choose 'network found'
test -s production.invitation.toml
