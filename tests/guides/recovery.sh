#!/usr/bin/env bash
# Members back a network up, have it audited, lose all nodes, and recover.
# shellcheck source=reader.bash
source "$(dirname "$0")/reader.bash"

add_hosts rescue
on_host rescue
start_sandbox --nodes 3
copy_identity net/members/member-1 bank
copy_identity net/members/member-2 port
replacements+=(/backup/node-1 copy-1 DIR copy-1 'synod verify node' 'eventually synod verify node')

follow operate/backup 'share new'
accept 1 bank port
follow operate/backup 'share new' bank port
accept 2 bank port
synod identity new --name Eve --out eve
block govern/audit 'grant_auditor' '"administration"' '"both"' >auditor.toml
decide auditor.toml
txid=$(synod log put --key 70 --message sold)

cp net/service.crt .
follow concepts/ledger 'receipt get' 2.14 "$txid"
follow operate/backup 'constitution show'
follow concepts/attestation 'synod verify node'
synod verify node "$(jq -r '.nodes[0].url' "$SYNOD_NODES")"
follow concepts/attestation 'verify bundle' trusted.toml constitution-saved.toml \
    2030-01-01T12:00:00Z "$(date --utc --date tomorrow +%FT%TZ)"

backup_has_message() {
    synod backup copy-2 --node net/node-1 && prints sold synod audit decrypt copy-2 --key eve.key
}
eventually backup_has_message
follow operate/backup 'synod backup /backup' '--node node' '--node net/node-1'
stop_all
follow operate/backup 'share backup'

# A torn write that ends in a zero byte looks like tampering, until the operator follows operate/troubleshooting.md.
chunks=(net/node-1/ledger/*.chunk)
truncate -s -1 "${chunks[-1]}"
truncate -s +1 "${chunks[-1]}"
fails_with 'end mark changed' synod ledger verify net/node-1/ledger
truncate -s -1 "${chunks[-1]}"
synod ledger verify net/node-1/ledger 2>&1 | grep 'torn write'
rm -r net/node-*

follow govern/audit 'ledger verify'
follow govern/audit 'ledger audit'
follow govern/audit 'audit decrypt' >decrypted.txt
grep sold decrypted.txt
synod identity new --name Court --out court
follow govern/audit 'audit share' --out '--yes --out' eve court
follow govern/audit 'audit share' --out '--yes --out' eve court bank port
synod audit decrypt copy-1 --key court.key --share bank.json --share port.json 2>summary.txt
grep -E 'of epochs? 3\b' summary.txt
rm bank.json port.json

follow operate/recovery 'recover plan'
follow operate/recovery 'recover approve' --out '--yes --out'
follow operate/recovery 'recover approve' --out '--yes --out' port bank
follow_in_background operate/recovery 'synod node run'
jq ".nodes = [{id: 4, url: \"https://127.0.0.1:${client_port[rescue]}\"}]" "$SYNOD_NODES" >network.json
mv network.json "$SYNOD_NODES"
eventually prints sold synod log get --key 70
