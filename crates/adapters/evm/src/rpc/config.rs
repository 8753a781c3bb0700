//! `eth_config` (EIP-7910): the rules of the latest block.

use alloy_eips::eip2124::ForkHash;
use alloy_eips::eip2935::HISTORY_STORAGE_ADDRESS;
use alloy_eips::eip4788::BEACON_ROOTS_ADDRESS;
use alloy_eips::eip7002::WITHDRAWAL_REQUEST_PREDEPLOY_ADDRESS;
use alloy_eips::eip7251::CONSOLIDATION_REQUEST_PREDEPLOY_ADDRESS;
use alloy_primitives::Address;
use revm::handler::EthPrecompiles;
use revm::primitives::hardfork::SpecId;
use serde_json::{Map, Value, json};

use super::error::RpcError;
use super::json::Json;
use super::params::BlockId;
use super::reader::Reader;
use crate::formats::fork::{Activation, blob_params};

const SYSTEM_CONTRACTS: [(&str, Address); 4] = [
    ("BEACON_ROOTS_ADDRESS", BEACON_ROOTS_ADDRESS),
    ("CONSOLIDATION_REQUEST_PREDEPLOY_ADDRESS", CONSOLIDATION_REQUEST_PREDEPLOY_ADDRESS),
    ("HISTORY_STORAGE_ADDRESS", HISTORY_STORAGE_ADDRESS),
    ("WITHDRAWAL_REQUEST_PREDEPLOY_ADDRESS", WITHDRAWAL_REQUEST_PREDEPLOY_ADDRESS),
];

/// Writes the configuration. No later fork is scheduled: a vote takes effect in the next block.
pub(super) fn config(reader: &Reader<'_>, json: &mut Json) -> Result<(), RpcError> {
    let block = |id| reader.block_or_stand_in(id)?.ok_or_else(|| RpcError::server("header not found"));
    // With a horizon, the earliest block changes over time, and would give another fork ID.
    let genesis = block(if reader.retention.horizon().is_some() { BlockId::Number(0) } else { BlockId::Earliest })?;
    let head = block(BlockId::Latest)?;
    let fork = reader.instance.fork_at(head.header.number, head.header.timestamp);

    // EIP-2124 counts each number and time once, and none from genesis.
    let (mut id, mut latest, mut time) = (ForkHash::from(genesis.hash), 0, 0);
    for (activation, _) in reader.instance.forks.all().iter().filter(|(_, earlier)| *earlier <= fork) {
        let (Activation::Block(from) | Activation::Time(from)) = *activation;
        if std::mem::replace(&mut latest, from) != from {
            id += from;
        }
        time = if matches!(activation, Activation::Time(_)) { from } else { 0 };
    }
    let text = |address: &Address| Value::from(format!("{address:#x}"));
    let precompiles = EthPrecompiles::new(fork).precompiles.inner().iter();
    let precompiles: Map<_, _> = precompiles.map(|(address, it)| (it.id().name().to_owned(), text(address))).collect();
    let mut contracts = Map::new();
    for (name, address) in SYSTEM_CONTRACTS {
        contracts.extend(reader.store.account(address)?.map(|_| (name.to_owned(), text(&address))));
    }
    let blobs = fork.is_enabled_in(SpecId::CANCUN).then(|| blob_params(fork)).map(|blobs| {
        json!({"baseFeeUpdateFraction": blobs.update_fraction, "max": blobs.max_blob_count, "target": blobs.target_blob_count})
    });
    let current = json!({
        "activationTime": time, "blobSchedule": blobs, "chainId": format!("{:#x}", reader.instance.chain_id),
        "forkId": alloy_primitives::hex::encode_prefixed(id.0), "precompiles": precompiles, "systemContracts": contracts,
    });
    json.raw(&json!({"current": current, "next": null, "last": null}).to_string());
    Ok(())
}
