//! Requests that do not depend on the latest block. Committed blocks never change, so even a node without a leader can answer them.
//!
//! Such a node lacks the blocks and transactions since then, as an Ethereum node does while it syncs.

use serde::Deserialize;
use serde_json::value::RawValue;
use synod_evm::jsonrpc::{Body, Request};

/// Whether no request in `body` depends on the latest block. A false negative only makes the request need a leader.
pub(crate) fn is_settled(body: &[u8]) -> bool {
    if body.len() > SETTLED_BODY_BYTES_MAX {
        return false;
    }
    let Ok(body) = Body::parse(body) else { return false };
    body.items.iter().all(|item| Request::parse(item).is_ok_and(|request| is_settled_request(&request)))
}

fn is_settled_request(request: &Request<'_>) -> bool {
    let parameter = |place: usize| {
        let parameters: Vec<&RawValue> = serde_json::from_str(request.params?.get()).ok()?;
        parameters.get(place).copied()
    };
    match &*request.method {
        "eth_chainId" | "eth_accounts" | "eth_syncing" | "net_version" | "net_listening" | "net_peerCount"
        | "web3_clientVersion" | "web3_sha3" => true,
        "eth_getTransactionByHash" | "eth_getTransactionReceipt" | "debug_traceTransaction" => true,
        "eth_getBlockByNumber"
        | "eth_getBlockByHash"
        | "eth_getBlockReceipts"
        | "eth_getBlockTransactionCountByNumber"
        | "eth_getBlockTransactionCountByHash"
        | "eth_getTransactionByBlockNumberAndIndex"
        | "eth_getTransactionByBlockHashAndIndex"
        | "debug_traceBlockByNumber"
        | "debug_traceBlockByHash" => parameter(0).is_some_and(names_a_block),
        "eth_getBalance" | "eth_getTransactionCount" | "eth_getCode" | "eth_call" => {
            parameter(1).is_some_and(names_a_block)
        }
        "eth_getStorageAt" | "eth_getProof" => parameter(2).is_some_and(names_a_block),
        // Not `eth_getLogs`: a range that ends after a node's last block would lack logs without an error.
        _ => false,
    }
}

/// Whether `parameter` is the number or the hash of a block, also in the form of EIP-1898.
fn names_a_block(parameter: &RawValue) -> bool {
    #[derive(Deserialize)]
    #[serde(untagged)]
    enum Block {
        Text(String),
        Object {
            #[serde(rename = "blockNumber", alias = "blockHash")]
            block: String,
        },
    }
    match serde_json::from_str(parameter.get()) {
        Ok(Block::Text(block) | Block::Object { block }) => block.starts_with("0x") || block == "earliest",
        Err(_) => false,
    }
}

/// The largest body that is examined, in bytes. The thread that serves all users parses it.
const SETTLED_BODY_BYTES_MAX: usize = 16 << 10;

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_named_blocks_and_constants_are_settled() {
        let chain_id = json!({"id": 1, "method": "eth_chainId"});
        for (method, params, expected) in [
            ("eth_getBalance", json!(["0x72", "0x5"]), true),
            ("eth_getBalance", json!(["0x72", {"blockHash": "0xab", "requireCanonical": true}]), true),
            ("eth_getBalance", json!(["0x72", {"blockNumber": "latest"}]), false),
            ("eth_getBalance", json!(["0x72", "latest"]), false),
            ("eth_getBalance", json!(["0x72"]), false),
            ("eth_getStorageAt", json!(["0x72", "0x0"]), false),
            ("eth_getBlockByNumber", json!(["earliest", false]), true),
            ("eth_getBlockByNumber", json!(["finalized", false]), false),
            ("eth_blockNumber", json!([]), false),
            ("eth_sendRawTransaction", json!(["0x02"]), false),
        ] {
            let request = json!({"id": 2, "method": method, "params": params});
            for body in [json!([chain_id, request]), request] {
                assert_eq!(is_settled(body.to_string().as_bytes()), expected, "{body}");
            }
        }
    }
}
