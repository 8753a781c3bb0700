//! Headers, blocks, transactions and receipts in Ethereum's own encodings.

use alloy_rlp::Encodable;

use super::error::{RpcError, too_large};
use super::json::{Json, is_too_large};
use super::params::Params;
use super::reader::Reader;
use super::trie;
use super::visible::{TransactionId, Visible, VisibleReceipt, indexed};
use crate::formats::block::{Block, BlockItem};
use crate::formats::hex::Word;

/// Writes the result of one of these methods, and refuses all others.
pub(super) fn answer(reader: &Reader<'_>, method: &str, params: &Params<'_>, json: &mut Json) -> Result<(), RpcError> {
    let bytes = match method {
        "debug_getRawHeader" => reader.block(params.required(0)?)?.map(|block| alloy_rlp::encode(&block.header)),
        "debug_getRawBlock" => reader.block(params.required(0)?)?.map(|it| block(reader, &it)).transpose()?,
        "debug_getRawReceipts" => return receipts(reader, params, json),
        "debug_getRawTransaction" | "eth_getRawTransactionByHash" => {
            transaction(reader, Some(TransactionId::Hash(params.required::<Word>(0)?.0)))?
        }
        "eth_getRawTransactionByBlockNumberAndIndex" | "eth_getRawTransactionByBlockHashAndIndex" => {
            transaction(reader, indexed(reader, params)?)?
        }
        _ => return Err(RpcError::method_unknown(method)),
    };
    json.data_or_null(bytes);
    Ok(())
}

fn transaction(reader: &Reader<'_>, id: Option<TransactionId>) -> Result<Option<Vec<u8>>, RpcError> {
    let Some(id) = id else { return Ok(None) };
    Ok(Visible::of(reader)?.transaction(id)?.filter(|found| !found.is_blank).map(|found| found.stored.raw.into()))
}

/// The block with the transactions that the viewer may read.
fn block(reader: &Reader<'_>, block: &Block) -> Result<Vec<u8>, RpcError> {
    if block.extras.uncles_hash().is_none() {
        return Err(RpcError::server("the import has only the hashes of this block's uncles"));
    }
    let transactions = Visible::of(reader)?.transactions(block)?;
    let transactions: Vec<_> = transactions.iter().map(|(_, stored, _)| BlockItem(&stored.raw)).collect();
    let mut parts: Vec<&dyn Encodable> = vec![&block.header, &transactions, &block.extras.uncles];
    parts.extend(block.extras.withdrawals.as_ref().map(|withdrawals| withdrawals as &dyn Encodable));
    let mut out = Vec::new();
    alloy_rlp::encode_list::<_, dyn Encodable>(&parts, &mut out);
    Ok(out)
}

/// Their purpose is to check a block's root, which needs all of them.
fn receipts(reader: &Reader<'_>, params: &Params<'_>, json: &mut Json) -> Result<(), RpcError> {
    reader.check_sees_all("debug_getRawReceipts")?;
    let Some(block) = reader.block(params.required(0)?)? else {
        json.null();
        return Ok(());
    };
    let visible = Visible::of(reader)?;
    json.list(|json| {
        visible.receipts(&block, |VisibleReceipt { receipt, stored, .. }| {
            let (raw, root) = (stored.unwrap_or_default().raw, trie::receipt_root(reader, &block, &receipt)?);
            json.data(&receipt.encode_2718(&raw, root, &receipt.bloom()));
            if is_too_large(json) { Err(too_large()) } else { Ok(()) }
        })
    })
}
