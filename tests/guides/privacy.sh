#!/usr/bin/env bash
# Logins, auditors, party keys and access rules in a confidential network.
# Its members get notified and switch on co-signatures.
# shellcheck source=reader.bash
source "$(dirname "$0")/reader.bash"

follow_in_background develop/confidential-contracts 'synod sandbox' --participants '--rpc-port 0 --participants' >sandbox.log
enter_sandbox
declare gateway_port webhook_port token
take_port gateway_port
replacements+=(8546 "$gateway_port")
follow_in_background develop/confidential-contracts 'synod gateway'
eventually test -s second.token
second_url=http://127.0.0.1:$gateway_port/$(cat second.token)
eventually cast chain-id --rpc-url "$second_url"

take_port webhook_port
node --eval 'http.createServer((request, response) => request.on("end", () => response.end()).pipe(process.stdout))
    .listen(process.argv[1], "127.0.0.1")' "$webhook_port" >events.txt &
eventually curl --silent "http://127.0.0.1:$webhook_port"
follow_in_background govern/vote 'gov watch' 9000 "$webhook_port" --json '--json --after 0'

export KEY=0xac0974bec39a17e36ba4a6b4d238ff944bacb478cbed5efcae784d7bf4f2ff80
follow develop/confidential-contracts 'synod_login' >balance.txt
grep -xE '[1-9][0-9]+' balance.txt
cast rpc synod_revoke --rpc-url "$ETH_RPC_URL/t/$token"
eventually fails_with 'was revoked' cast balance "$(cast wallet address "$KEY")" --rpc-url "$ETH_RPC_URL/t/$token"
cast logs --from-block 0 --rpc-url "$second_url/main/audit" && exit 1
follow develop/confidential-contracts '.auditors' 'cast logs' 'eventually cast logs'
party=$(openssl rand -base64 32)
follow develop/privacy-groups '.parties' 'BULeR8JyUWhiuuCMU/HLA0Q5pzkYT+cHII3ZKBey3Bo=' "$party"
synod constitution show --adapter evm | grep --fixed-strings "$party"
eventually grep accepted events.txt

issuer=$(cast wallet address "$KEY")
bytecode=$(jq -r .Token.bytecode "$SYNOD_NPM/contracts.json")
contract=$(cast send --json --rpc-url "$SYNOD_RPC_URL" --private-key "$KEY" --create "$bytecode" | jq -r .contractAddress)
read_as_rival() {
    cast call --rpc-url "$second_url" "$contract" 'balanceOf(address)(uint256)' "$issuer"
}
eventually fails_with 'access rules:' read_as_rival
follow develop/access-rules 'contract protect' ADDRESS "$contract"
eventually fails_with 'access rules:' read_as_rival
prints '^A rival sees' synod contract show "$contract"
# The printed rules include optional functions of the preset, which this token lacks.
synod contract show "$contract" --rules >printed.toml
synod contract protect "$contract" --rules printed.toml
printf 'preset = "erc20"\n[events]\n"Transfer(address, address, uint256)" = []\n' >unindexed.toml
fails_with '^indexed: Transfer' synod contract protect "$contract" --rules unindexed.toml
follow develop/access-rules 'contract open' ADDRESS "$contract --yes"
eventually prints '^[1-9]' read_as_rival

# The block is a transcript: drop its prompts, and compare its output.
shown='co-signed by 3 of 3 voters'
follow govern/cosigning 'safe.toml' '$ ' '' "$shown" '' >certified.txt
grep -x "$shown" certified.txt
