#!/usr/bin/env bash
# A sole node in an emulated VM, whose disk has its ledger, a snapshot, history and a payload.
# shellcheck source=recorder.bash
source "$(dirname "$0")/recorder.bash"

found 1
decide_action set_segment_size 'bytes = 16384'
write_message 7 before
stop_network
configure snapshot_interval_mib 1 net/node-1
configure disk_reserve_mib 50 net/node-1

synod image build --out image
synod image run --image image --dir net/node-1 --accelerator tcg --disk-gib 1 --memory-mib 1024 --processors 1 >machine.log 2>&1 &
machine=$!
await_voters 1
synod gateway --rpc-port 0 --json >gateway.json &
eventually test -s gateway.json
SYNOD_RPC_URL=$(jq -r .url gateway.json)
write_basics
count 40
confirm_snapshot
stop $machine
grep 'the node ended: exit status: 0' machine.log

# The settings on the disk name the ledger's former directory, which the VM ignores. Spaces keep the size of their JSON.
python3 - <<'PYTHON'
import os

path = f'"{os.getcwd()}/net/node-1/ledger"'.encode()
with open("net/node-1/disk", "r+b") as disk:
    settings = disk.read(2 << 20)
    disk.seek(0)
    disk.write(settings.replace(path, b'"ledger"'.ljust(len(path))))
PYTHON
sed -i "s|$PWD/||" net/node-1/ledger/refused
rm -f net/node-1/{monitor,pid}
