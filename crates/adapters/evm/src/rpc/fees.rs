//! Fee queries of tools. Gas is free on live instances.

use alloy_consensus::Header;
use alloy_eips::eip1559::BaseFeeParams;
use alloy_primitives::U256;

use super::error::RpcError;
use super::json::Json;
use super::params::{BlockId, Params};
use super::reader::Reader;
use super::visible::Visible;
use crate::chain::{blob_gas_price, effective_gas_price};
use crate::error::StateError;
use crate::formats::block::Block;
use crate::formats::hex::Number;
use crate::formats::signed;

/// The most blocks of one answer: what geth gives.
const BLOCKS_MAX: u64 = 1_024;
/// The most percentiles of one request: what geth takes.
const PERCENTILES_MAX: usize = 100;

/// `eth_feeHistory`.
pub(crate) fn fee_history(reader: &Reader<'_>, params: &Params<'_>, json: &mut Json) -> Result<(), RpcError> {
    // Some tools write the count as a number, some as a quantity.
    let (Number(count), newest) = (params.required::<Number<u64>>(0)?, params.required(1)?);
    let percentiles = params.optional::<Vec<f64>>(2)?.filter(|percentiles| !percentiles.is_empty());
    check(percentiles.as_deref().unwrap_or_default())?;
    let head = reader.store.head()?.unwrap_or_default();
    let newest = reader.number(newest)?;
    if newest > head {
        return Err(RpcError::server(format!("request beyond head block: requested {newest}, head {head}")));
    }
    let count = count.min(BLOCKS_MAX).min(newest.saturating_add(1));
    let oldest = newest - count.saturating_sub(1);
    // The method may return fewer blocks than requested, and `oldestBlock` shows that. If `newest` is not available, the loop fails.
    let oldest = match reader.retention.check_available_from(oldest) {
        Ok(()) => oldest,
        Err(StateError::Pruned { first_available }) => first_available.min(newest),
        Err(other) => return Err(other.into()),
    };
    let mut blocks = Vec::new();
    for number in oldest..=newest {
        blocks.extend(reader.block_for_wallets(BlockId::Number(number))?.filter(|_| count > 0));
    }

    let rewards = match &percentiles {
        Some(percentiles) => {
            Some(blocks.iter().map(|block| rewards(reader, block, percentiles)).collect::<Result<Vec<_>, _>>()?)
        }
        None => None,
    };
    let next = blocks.last().and_then(|block| next_base_fee(&block.header));
    let next = if reader.instance.is_live() { 0 } else { next.unwrap_or_default() };
    let base_fees = blocks.iter().map(|block| block.header.base_fee_per_gas.unwrap_or_default());
    let ratio = |used: u64, limit: u64| if limit == 0 { 0.0 } else { used as f64 / limit as f64 };
    json.object(|json| {
        json.name("oldestBlock").quantity(blocks.first().map_or(oldest, |block| block.header.number));
        json.name("baseFeePerGas").array(base_fees.chain([next]), Json::quantity);
        json.name("gasUsedRatio").array(&blocks, |json, block| {
            json.raw(&ratio(block.header.gas_used, block.header.gas_limit).to_string());
        });
        json.name("baseFeePerBlobGas").array(0..=blocks.len(), |json, _| json.quantity(0));
        json.name("blobGasUsedRatio").array(&blocks, |json, _| json.raw("0"));
        if let Some(rewards) = rewards {
            json.name("reward").array(rewards, |json, rewards| {
                json.array(rewards, |json, reward| json.quantity256(U256::from(reward)))
            });
        }
    });
    Ok(())
}

/// The priority fees per gas in a block: for each percentile, that of the transaction at this share of the block's gas,
/// in ascending order of fees.
fn rewards(reader: &Reader<'_>, block: &Block, percentiles: &[f64]) -> Result<Vec<u128>, RpcError> {
    if reader.instance.is_live_at(block.header.number) || block.transactions == 0 {
        return Ok(vec![0; percentiles.len()]);
    }
    let base_fee = block.header.base_fee_per_gas.unwrap_or_default();
    let transactions = Visible::of(reader)?.transactions(block)?;
    let mut paid = Vec::with_capacity(transactions.len());
    for ((_, stored, _), receipt) in
        transactions.iter().zip(reader.store.receipts(block.header.number, block.transactions))
    {
        let (envelope, receipt) =
            (signed::decode(&stored.raw).map_err(|_| StateError::Damaged("transaction"))?, receipt?);
        reader.count_read(receipt.logs.iter().map(|log| log.data.data.len()).sum())?;
        let price = effective_gas_price(&envelope, &block.header, reader.instance);
        paid.push((price.saturating_sub(u128::from(base_fee)), receipt.gas_used));
    }
    paid.sort_unstable();
    let at = |percentile: &f64| {
        let share = (block.header.gas_used as f64 * percentile / 100.0) as u64;
        let mut used = 0;
        let reaches = |(_, gas): &&(u128, u64)| {
            used += gas;
            used >= share
        };
        paid.iter().find(reaches).or(paid.last()).map_or(0, |(reward, _)| *reward)
    };
    Ok(percentiles.iter().map(at).collect())
}

/// The base fee after the block with this header (EIP-1559).
pub(super) fn next_base_fee(header: &Header) -> Option<u64> {
    match header.base_fee_per_gas {
        // Imported headers may contain any value. alloy's sum would overflow here.
        Some(fee) if fee > u64::MAX / 2 => Some(fee),
        _ => header.next_block_base_fee(BaseFeeParams::ethereum()),
    }
}

fn check(percentiles: &[f64]) -> Result<(), RpcError> {
    if percentiles.len() > PERCENTILES_MAX {
        return Err(RpcError::invalid_params(format!(
            "invalid reward percentile: over the query limit {PERCENTILES_MAX}"
        )));
    }
    let ascending = percentiles.windows(2).all(|pair| pair[0] <= pair[1]);
    if !ascending || percentiles.iter().any(|percentile| !(0.0..=100.0).contains(percentile)) {
        return Err(RpcError::invalid_params("invalid reward percentile: percentiles ascend from 0 to 100"));
    }
    Ok(())
}

/// The price of gas to offer: nothing on a live instance, the base fee on a historic one.
pub(crate) fn gas_price(reader: &Reader<'_>) -> Result<u64, RpcError> {
    let block = reader.block_for_wallets(BlockId::Latest)?.filter(|_| !reader.instance.is_live());
    Ok(block.and_then(|block| block.header.base_fee_per_gas).unwrap_or_default())
}

/// The base fee of the next block: zero on a live instance, and before London.
pub(super) fn base_fee(reader: &Reader<'_>) -> Result<u64, RpcError> {
    let block = reader.block_for_wallets(BlockId::Latest)?.filter(|_| !reader.instance.is_live());
    Ok(block.and_then(|block| next_base_fee(&block.header)).unwrap_or_default())
}

/// The price of blob gas in the latest block; zero before Cancun.
pub(super) fn blob_base_fee(reader: &Reader<'_>) -> Result<U256, RpcError> {
    let block = reader.block_for_wallets(BlockId::Latest)?;
    Ok(block.and_then(|block| blob_gas_price(&block.header, reader.instance)).unwrap_or_default())
}
