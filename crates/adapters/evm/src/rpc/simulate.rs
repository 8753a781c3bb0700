//! `eth_call`, `eth_estimateGas` and `eth_createAccessList`: simulated transactions.
//!
//! On a confidential instance, contracts protect their views with `msg.sender`, so a caller must prove its `from`. Tools
//! also send `from` without any proof. Such a call runs from an [address without a key](super::viewer::Viewer::default_sender),
//! and is refused if a contract looks at the sender. Such an estimate is a constant, because gas is free.

use alloy_consensus::TxType;
use alloy_eips::eip2930::AccessList;
use alloy_primitives::Bytes;
use revm::context::result::ExecutionResult;
use revm::primitives::hardfork::SpecId;
use revm_inspectors::access_list::AccessListInspector;

use super::call_object::CallObject;
use super::error::RpcError;
use super::multicall::KeepSender;
use super::overrides::Overrides;
use super::params::{BlockId, Quantity64};
use super::reader::Reader;
use super::record_date;
use super::simulation::{Simulation, TRANSFER_GAS, call_gas_max, is_recent, output};

/// The allowed overestimate in thousandths, as in geth. It also covers small differences from the later transaction.
const ESTIMATE_ERROR_PER_MILLE: u64 = 15;

/// `eth_call`: the output of the call.
pub(crate) fn call(
    reader: &Reader<'_>,
    object: CallObject,
    block: BlockId,
    overrides: Overrides,
) -> Result<Bytes, RpcError> {
    if is_at_record_date(reader, block)? {
        return record_date::call(reader, object, block);
    }
    let simulation = Simulation::new(reader, object, block, overrides, call_gas_max(reader.instance))?;
    let mut keep_sender = KeepSender::of(&simulation)?;
    output(if keep_sender.is_enabled { simulation.view(Some(&mut keep_sender))? } else { simulation.view(None)? })
}

/// Whether the state after the block `id` is too old for an ordinary call of this reader, and the instance has access rules.
fn is_at_record_date(reader: &Reader<'_>, id: BlockId) -> Result<bool, RpcError> {
    let is_restricted = reader.viewer().is_ok_and(|viewer| !viewer.sees_all);
    if !is_restricted || matches!(id, BlockId::Latest | BlockId::Pending) {
        return Ok(false);
    }
    Ok(reader.store.records().options()?.is_some() && !is_recent(reader, id)?)
}

/// `eth_estimateGas`: a gas limit slightly above the minimum for success.
pub(crate) fn estimate_gas(
    reader: &Reader<'_>,
    object: CallObject,
    block: BlockId,
    overrides: Overrides,
) -> Result<u64, RpcError> {
    let simulation = Simulation::new(reader, object, block, overrides, reader.instance.limits.gas_limit)?;
    let mut high = simulation.tx.gas_limit;
    if simulation.unproven().is_some() {
        // Tools add a margin, and the result must stay within the limit.
        let ample = high.min(reader.instance.limits.gas_limit / 2);
        return Ok(if simulation.is_plain_transfer()? { TRANSFER_GAS } else { ample });
    }
    if simulation.is_plain_transfer()? && high >= TRANSFER_GAS {
        simulation.ask(TRANSFER_GAS)?;
        return Ok(TRANSFER_GAS);
    }
    let gas = match simulation.ask(high)? {
        ExecutionResult::Success { gas, .. } => gas,
        ExecutionResult::Revert { output, .. } => return Err(RpcError::reverted(output)),
        ExecutionResult::Halt { reason: revm::context::result::HaltReason::OutOfGas(_), .. } => {
            return Err(RpcError::server(format!("gas required exceeds allowance ({high})")));
        }
        ExecutionResult::Halt { reason, .. } => return Err(RpcError::halted(&reason)),
    };

    // Less than the used gas never suffices. Refunds, and the 64th that each call retains (EIP-150), may require more.
    let mut low = gas.tx_gas_used().saturating_sub(1);
    let likely = (gas.total_gas_spent() + CALL_STIPEND).saturating_mul(64) / 63;
    if likely < high {
        if simulation.succeeds(likely)? { high = likely } else { low = likely }
    }
    // Each iteration halves the gap or better, so there are at most 64.
    while low + 1 < high && (high - low) * 1_000 > high * ESTIMATE_ERROR_PER_MILLE {
        // The minimum is usually close to the used gas, so try low values first.
        let middle = (low + (high - low) / 2).min(low.saturating_mul(2).max(1));
        if simulation.succeeds(middle)? { high = middle } else { low = middle }
    }
    Ok(high)
}

/// `eth_createAccessList`: the accounts and slots that the call uses, and its result with that list.
pub(super) fn create_access_list(
    reader: &Reader<'_>,
    object: CallObject,
    block: BlockId,
    overrides: Overrides,
) -> Result<(AccessList, ExecutionResult), RpcError> {
    let nonce = object.nonce;
    let mut simulation = Simulation::new(reader, object, block, overrides, call_gas_max(reader.instance))?;
    // The nonce decides the address of a new contract.
    if let Some(Quantity64(nonce)) = nonce {
        simulation.scratch.change(simulation.tx.caller)?.info.nonce = nonce;
    }
    // The list changes the gas, which may change the path. Each round uses gas of the batch, so this ends.
    loop {
        let mut inspector = AccessListInspector::new(simulation.tx.access_list.clone());
        let result = simulation.inspect(&mut inspector)?.result;
        let list = inspector.into_access_list();
        if list == simulation.tx.access_list || !simulation.cfg.spec.is_enabled_in(SpecId::BERLIN) {
            return Ok((list, result));
        }
        simulation.tx.access_list = list;
        simulation.tx.tx_type = simulation.tx.tx_type.max(TxType::Eip2930 as u8);
    }
}

/// The additional gas of the callee in a call with value.
const CALL_STIPEND: u64 = 2_300;
