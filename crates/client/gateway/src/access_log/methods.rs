//! What a request asks for, without any of its content.

use std::collections::BTreeMap;

use synod_evm::jsonrpc::{Body, Request};

/// The methods of one request. Their names are those of the rules for users.
#[derive(Default)]
pub(crate) struct Asked {
    /// How often the request calls each. So the line of a batch is short. Empty if the gateway has refused before it knew them.
    pub(super) methods: BTreeMap<String, u32>,
    /// Whether the request uses the organisation's rights as an auditor.
    pub(super) as_auditor: bool,
}

impl Asked {
    /// One method. Its name must come from the gateway, never from the client.
    pub(crate) fn method(name: &str) -> Self {
        Self { methods: [(name.to_owned(), 1)].into(), as_auditor: false }
    }

    /// The methods in a JSON-RPC body for `endpoint`. A client can put anything into a name, so other names than the known ones are hidden.
    pub(crate) fn json_rpc(endpoint: &str, body: &[u8]) -> Self {
        let mut counts = BTreeMap::<&str, u32>::new();
        match Body::parse(body) {
            Ok(body) => {
                for item in body.items {
                    let name =
                        Request::parse(item).map_or(MALFORMED, |request| known(&request.method).unwrap_or(UNKNOWN));
                    *counts.entry(name).or_default() += 1;
                }
            }
            Err(_) => *counts.entry(MALFORMED).or_default() += 1,
        }
        let methods = counts.into_iter().map(|(name, count)| (name.to_owned(), count)).collect();
        Self { methods, as_auditor: endpoint.ends_with("/audit") }
    }
}

fn known(name: &str) -> Option<&'static str> {
    JSON_RPC_METHODS.split(' ').find(|known| *known == name)
}

const UNKNOWN: &str = "unknown";
const MALFORMED: &str = "malformed";

/// The methods that the nodes or the gateway answer.
const JSON_RPC_METHODS: &str = "\
    access_checkRules access_getRules access_prepareRules access_setManager access_setRules debug_getRawBlock \
    debug_getRawHeader debug_getRawReceipts debug_getRawTransaction debug_traceBlockByHash debug_traceBlockByNumber \
    debug_traceCall debug_traceTransaction eea_sendRawTransaction eth_accounts eth_baseFee eth_blobBaseFee \
    eth_blockNumber eth_call eth_capabilities eth_chainId eth_coinbase eth_config eth_createAccessList eth_estimateGas eth_feeHistory \
    eth_fillTransaction eth_gasPrice eth_getBalance eth_getBlockByHash eth_getBlockByNumber eth_getBlockReceipts \
    eth_getBlockTransactionCountByHash eth_getBlockTransactionCountByNumber eth_getCode \
    eth_getContractPrivacyMetadata eth_getFilterChanges eth_getFilterLogs eth_getHeaderByHash eth_getHeaderByNumber \
    eth_getLogs eth_getProof eth_getRawTransactionByBlockHashAndIndex eth_getRawTransactionByBlockNumberAndIndex \
    eth_getRawTransactionByHash eth_getStorageAt eth_getStorageValues eth_getTransactionByBlockHashAndIndex \
    eth_getTransactionByBlockNumberAndIndex eth_getTransactionByHash eth_getTransactionCount \
    eth_getTransactionReceipt eth_getUncleByBlockHashAndIndex eth_getUncleByBlockNumberAndIndex \
    eth_getUncleCountByBlockHash eth_getUncleCountByBlockNumber eth_hashrate eth_maxPriorityFeePerGas eth_mining \
    eth_newBlockFilter eth_newFilter eth_newPendingTransactionFilter eth_sendRawPrivateTransaction \
    eth_sendRawTransaction eth_sendRawTransactionSync eth_simulateV1 eth_subscribe eth_syncing eth_uninstallFilter \
    eth_unsubscribe net_listening net_peerCount net_version priv_call priv_createPrivacyGroup \
    priv_deletePrivacyGroup priv_findPrivacyGroup priv_getCode priv_getEeaTransactionCount priv_getFilterChanges \
    priv_getFilterLogs priv_getLogs priv_getPrivacyPrecompileAddress priv_getPrivateTransaction \
    priv_getTransactionCount priv_getTransactionReceipt priv_newFilter priv_subscribe priv_uninstallFilter \
    priv_unsubscribe synod_attestEvents synod_getAudits synod_getEventProof synod_getSeqno synod_login synod_nonce \
    synod_publishedIds synod_revoke txpool_content txpool_contentFrom txpool_inspect txpool_status \
    web3_clientVersion web3_sha3";

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;

    use super::*;

    /// Names in the sources that no client can call: notifications, and examples of tests.
    const OTHERS: [&str; 4] = ["eth_subscription", "priv_subscription", "eth_unheardOf", "eth_unknown"];

    fn check_sources(folder: &Path, pattern: &regex_lite::Regex) -> usize {
        let mut count = 0;
        for path in fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()) {
            if path.is_dir() {
                count += check_sources(&path, pattern);
                continue;
            }
            for found in pattern.captures_iter(&String::from_utf8_lossy(&fs::read(&path).unwrap())) {
                let name = &found[1];
                assert!(known(name).is_some() || OTHERS.contains(&name), "add {name} of {path:?} to JSON_RPC_METHODS");
                count += 1;
            }
        }
        count
    }

    #[test]
    fn every_method_of_the_sources_is_known() {
        let pattern =
            regex_lite::Regex::new(r#""((?:access|debug|eea|eth|net|priv|synod|txpool|web3)_[A-Za-z0-9]+)""#).unwrap();
        for folder in ["src/ethereum", "../../adapters/evm/src"] {
            assert!(check_sources(&Path::new(env!("CARGO_MANIFEST_DIR")).join(folder), &pattern) > 0);
        }
    }
}
