//! `synod_getEventProof`: the path from one event to the root that `synod_attestEvents` has put into the ledger.

use super::error::RpcError;
use super::json::Json;
use super::params::{Params, Quantity64, Word};
use super::reader::Reader;
use super::visible::{Visible, VisibleReceipt};
use crate::access::event_tree::{BlockTree, Peaks, range_path};
use crate::block::Position;
use crate::event_proof::EventProof;

/// The work of hashing one event into the tree of its block.
const EVENT_GAS: u64 = 3_000;

/// Writes the proof, or null if the viewer reads no such restricted event.
///
/// The parameters are the transaction's hash, the `logIndex` that the viewer sees, and the result of `synod_attestEvents`. Without the
/// second, the proof is for the first event that has one. Without the third, it leads to the latest root.
pub(super) fn get_event_proof(reader: &Reader<'_>, params: &Params<'_>, json: &mut Json) -> Result<(), RpcError> {
    let Word(hash) = params.required(0)?;
    let log_index = params.optional::<Quantity64>(1)?.map(|Quantity64(index)| index);
    let latest = Peaks::read(reader.store.view, reader.store.maps)?.count;
    let count = params.optional::<Quantity64>(2)?.map_or(latest, |Quantity64(count)| count);
    if count > latest {
        return Err(RpcError::invalid_params("the third parameter is not a result of synod_attestEvents"));
    }
    let visible = reader.visible()?;
    let proof = match visible.receipt(hash)? {
        Some(receipt) => visible.padded(|| prove(&visible, &receipt, log_index, count))?,
        None => None,
    };
    json.serialized(&proof, super::ANSWER_BYTES_MAX).ok_or_else(super::too_large)
}

fn prove(
    visible: &Visible<'_>,
    found: &VisibleReceipt,
    log_index: Option<u64>,
    count: u64,
) -> Result<Option<EventProof>, RpcError> {
    let (reader, header) = (visible.reader, &found.block.header);
    let Some((mut tree, index)) = BlockTree::of_closed(&reader.store, header)? else { return Ok(None) };
    let whole = reader.receipt(Position { block: header.number, index: found.index })?;

    // The visible logs are a part of all logs, in the same order. Equal logs are either all visible or all hidden.
    let mut shown = found.receipt.logs.iter().zip(&found.log_indexes).peekable();
    let event = whole.logs.iter().enumerate().find_map(|(place, log)| {
        let (_, shown_index) = shown.next_if(|(next, _)| *next == log)?;
        log_index.is_none_or(|wanted| wanted == *shown_index).then(|| tree.event(found.index, &whole, place))?
    });
    let Some(event) = event else { return Ok(None) };
    if index >= count {
        return Err(RpcError::invalid_params(
            "the event is newer than that attestation; call synod_attestEvents again",
        ));
    }
    for place in 0..found.block.transactions {
        let receipt = reader.receipt(Position { block: header.number, index: place })?;
        super::simulate::check_gas(reader)?;
        reader.spend_gas(receipt.logs.iter().map(|log| EVENT_GAS + log.data.data.len() as u64).sum());
        tree.add(place, &receipt);
    }
    let (_, mut path) = tree.climb(Some(event.leaf()));
    path.extend(range_path(&reader.store, index, count)?);
    Ok(Some(event.proof(reader.name, &path)))
}
