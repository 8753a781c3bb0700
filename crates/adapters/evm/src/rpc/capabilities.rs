//! `eth_capabilities` (execution-apis): the blocks from which a node serves each kind of data.

use super::error::RpcError;
use super::json::Json;
use super::params::BlockId;
use super::reader::Reader;
use super::trie;

/// Writes the capabilities. They have no `deleteStrategy`, because that counts blocks, and a retention period is a time.
pub(super) fn capabilities(reader: &Reader<'_>, json: &mut Json) -> Result<(), RpcError> {
    let head = reader.block_or_stand_in(BlockId::Latest)?.ok_or_else(|| RpcError::server("header not found"))?;
    // An idle instance loses even its latest block, but keeps the state after it.
    let oldest_state = reader.number(BlockId::Earliest)?;
    let oldest_block = oldest_state.max(reader.retention.first_available()?);
    json.object(|json| {
        json.name("head").object(|json| {
            json.name("number").quantity(head.header.number);
            json.name("hash").data(head.hash.as_slice());
        });
        resource(json.name("state"), Some(oldest_state));
        for name in ["tx", "logs", "receipts", "blocks"] {
            resource(json.name(name), Some(oldest_block));
        }
        resource(json.name("stateproofs"), trie::is_available(reader).then_some(oldest_block));
    });
    Ok(())
}

/// A kind of data without an `oldest_block` is disabled.
fn resource(json: &mut Json, oldest_block: Option<u64>) {
    json.object(|json| {
        json.name("disabled").raw(if oldest_block.is_none() { "true" } else { "false" });
        if let Some(number) = oldest_block {
            json.name("oldestBlock").quantity(number);
        }
    });
}
