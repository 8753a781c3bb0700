#!/usr/bin/env bash
# Tools that fork the state of a confidential instance without ether can use new contracts, but not the storage of existing ones.
# shellcheck source=../reader.bash
source "$(dirname "$0")/../reader.bash"

echo '{}' >package.json
npm install --no-audit --no-fund @foundry-rs/{anvil,cast,forge}-linux-amd64 solc
for tool in anvil cast forge; do
    chmod +x node_modules/@foundry-rs/$tool-linux-amd64/bin/$tool
    PATH=$PWD/node_modules/@foundry-rs/$tool-linux-amd64/bin:$PATH
done
# Forge would download a native compiler. This gives the compiler from npm the same interface.
cat >solc <<'JS'
#!/usr/bin/env node
const solc = require("solc");
const isVersion = process.argv.includes("--version");
console.log(isVersion ? `Version: ${solc.version()}` : solc.compile(require("node:fs").readFileSync(0, "utf8")));
JS
chmod +x solc
printf '[profile.default]\nsolc = "%s"\noffline = true\nevm_version = "cancun"\nno_storage_caching = true\n' "$PWD/solc" >foundry.toml
cat >Deploy.sol <<'SOLIDITY'
// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

interface Cheats {
    function startBroadcast() external;
}

contract Counter {
    uint256 public count;

    function increment() external {
        count += 1;
    }
}

contract Deploy {
    function run() external {
        Cheats(address(uint160(uint256(keccak256("hevm cheat code"))))).startBroadcast();
        new Counter().increment();
    }

    function read(Counter counter) external view returns (uint256) {
        return counter.count();
    }
}
SOLIDITY

start_sandbox --nodes 1
synod constitution show --adapter evm | jq '.instances += [{"name": "no-ether", "chain_id": 1338}]' >evm.json
printf '[[action]]\naction = "set_adapter"\nname = "evm"\nsettings_file = "evm.json"\n' >proposal.toml
decide proposal.toml
SYNOD_RPC_URL=${SYNOD_RPC_URL%/}/no-ether
eventually cast chain-id --rpc-url "$SYNOD_RPC_URL"
script=(forge script Deploy.sol:Deploy --rpc-url "$SYNOD_RPC_URL")
"${script[@]}" --broadcast --private-key "$(jq -r '.[0].private_key' net/accounts.json)"
counter=$(jq -r '.receipts[0].contractAddress' broadcast/Deploy.sol/*/run-latest.json)
prints '^1$' cast call "$counter" 'count()(uint256)' --rpc-url "$SYNOD_RPC_URL"
fails_with 'the storage of contracts is hidden' "${script[@]}" --sig 'read(address)' "$counter"

declare fork_port
take_port fork_port
anvil --fork-url "$SYNOD_RPC_URL" --no-storage-caching --port "$fork_port" >anvil.log &
eventually fails_with 'the storage of contracts is hidden' cast storage "$counter" 0 --rpc-url "http://127.0.0.1:$fork_port"
