//! What tools read to prepare a transaction for a live instance: the pending block, and `eth_fillTransaction`.

use std::rc::Rc;

use alloy_consensus::{EMPTY_ROOT_HASH, TxType};
use alloy_eips::eip2718::Encodable2718 as _;
use alloy_eips::eip7702::constants::PER_EMPTY_ACCOUNT_COST;
use alloy_primitives::keccak256;
use revm::context::TxEnv;
use synod_types::Seqno;

use super::call_object::CallObject;
use super::error::RpcError;
use super::estimate::estimate_gas;
use super::json::Json;
use super::params::{BlockId, Quantity64};
use super::reader::Reader;
use super::render::{self, Transactions};
use super::simulation::check_gas;
use crate::chain::gas_cap;
use crate::error::StateError;
use crate::formats::block::{Ancestor, Block};
use crate::formats::block_extras::BlockExtras;
use crate::formats::live_header::next_header;

/// The block in which calls run. It is empty, because readers see no transaction before its commit.
pub(super) fn pending_block(reader: &Reader<'_>, json: &mut Json) -> Result<(), RpcError> {
    let latest = latest(reader)?;
    let mut header = next_header(
        reader.instance,
        &reader.store.in_seconds(Ancestor::from(&*latest)),
        reader.now,
        latest.header.mix_hash,
    );
    header.withdrawals_root = Some(EMPTY_ROOT_HASH);
    let extras = BlockExtras { withdrawals: Some(Vec::new()), ..BlockExtras::default() };
    Ok(render::block(json, reader.instance, &Block::empty(header, Seqno::default(), extras), &Transactions::Pending)?)
}

/// `eth_fillTransaction`: adds the nonce, gas, fees and chain ID that are missing. The signature is zero.
pub(super) fn fill_transaction(reader: &Reader<'_>, object: CallObject, json: &mut Json) -> Result<(), RpcError> {
    check_gas(reader)?;
    // A nonce is public, so `from` needs no proof.
    let (instance, (proven, unproven)) = (reader.instance, object.sender(object.logged_in_viewer(reader)?)?);
    let sender = unproven.unwrap_or(proven);
    let nonce = match object.nonce {
        Some(Quantity64(nonce)) => nonce,
        None => reader.state(BlockId::Latest)?.account(sender)?.unwrap_or_default().nonce,
    };
    let gas = match object.gas {
        Some(Quantity64(gas)) if gas <= instance.limits.gas_limit => gas,
        Some(Quantity64(gas)) if gas_cap(reader.store.view, instance, gas).is_some() => gas,
        Some(_) => {
            return Err(RpcError::server(format!("intrinsic gas too high: at most {}", instance.limits.gas_limit)));
        }
        None => estimate_gas(reader, object.clone(), BlockId::Latest, Default::default())?,
    };
    // The gas that the transaction gets bounds the work on its authorizations.
    let tx = object.clone().tx_env(instance, sender, gas.min(instance.limits.gas_limit), reader.store.meter)?;
    let tx = TxEnv { gas_limit: gas, ..tx };
    reader.spend_gas(tx.authorization_list.len() as u64 * PER_EMPTY_ACCOUNT_COST);
    let header = &latest(reader)?.header;
    let envelope = object.unsigned(instance, &tx, nonce, instance.fork_at(header.number + 1, header.timestamp))?;
    if envelope.is_legacy() && tx.tx_type != TxType::Legacy as u8 {
        return Err(RpcError::invalid_params(
            "use maxFeePerGas instead of gasPrice with an access list or authorizations",
        ));
    }
    let raw = envelope.encoded_2718();
    json.object(|json| {
        json.name("raw").data(&raw);
        json.name("tx").object(|json| render::transaction_members(json, &envelope, (keccak256(&raw), sender), 0));
    });
    Ok(())
}

fn latest(reader: &Reader<'_>) -> Result<Rc<Block>, RpcError> {
    Ok(reader.block_or_stand_in(BlockId::Latest)?.ok_or(StateError::Damaged("head"))?)
}
