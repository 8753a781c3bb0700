//! `eth_estimateGas`.
//!
//! Tools rely on an estimate for two things: a gas limit, and an error instead of a transaction that would fail. On a confidential instance,
//! a node must not run a call as a `from` that is not proven, because a rival would learn whether that account can afford a payment.
//! Refusing all such estimates would stop every tool that has no login from sending. So from revision 4 on:
//!
//! 1. The estimate fails if public facts say so: the table does not admit `from`, or the call fails before it looks at its sender.
//! 2. Otherwise, it is *untried*: an ample gas limit, whose last digits mark it. Gas is free, so the excess costs nothing.
//! 3. The signed transaction proves its sender. If it fails with such a limit, `eth_sendRawTransaction` returns the error that the
//!    estimate could not. So a tool that does not wait for the receipt still learns of the failure.

use alloy_primitives::{Address, B256, TxKind};
use revm::context::result::{ExecutionResult, HaltReason, ResultGas};

use super::call_object::CallObject;
use super::error::RpcError;
use super::overrides::Overrides;
use super::params::BlockId;
use super::reader::Reader;
use super::refusals;
use super::simulation::{Simulation, TRANSFER_GAS};
use crate::access_rules::caller::Caller;
use crate::access_rules::gate::Frame;
use crate::execution::registry;
use crate::formats::abi;

/// The allowed overestimate in thousandths, as in geth. It also covers small differences from the later transaction.
const ESTIMATE_ERROR_PER_MILLE: u64 = 15;

/// The additional gas of the callee in a call with value.
const CALL_STIPEND: u64 = 2_300;

/// The last five digits of an untried estimate. People choose other ones, and they survive the margin of web3.py, which adds 100,000.
const UNTRIED_MARK: u64 = 50_521;
const UNTRIED_MARK_MODULUS: u64 = 100_000;

/// A gas limit slightly above the minimum for success.
pub(crate) fn estimate_gas(
    reader: &Reader<'_>,
    object: CallObject,
    block: BlockId,
    overrides: Overrides,
) -> Result<u64, RpcError> {
    let simulation = Simulation::new(reader, object, block, overrides, reader.instance.limits.gas_limit)?;
    let estimate = match simulation.unproven() {
        Some(from) => estimate_unproven(&simulation, from),
        None => search(&simulation),
    };
    estimate.map_err(|error| refusals::explain(reader, error))
}

/// Whether a transaction with this gas limit has it from an untried estimate.
pub(super) const fn is_untried(gas_limit: u64) -> bool {
    gas_limit % UNTRIED_MARK_MODULUS == UNTRIED_MARK
}

/// The error for the committed transaction with this hash, whose estimate [was untried](is_untried); `None` if it has succeeded.
///
/// The submitter could read the status from the receipt. The reason is only for the sender.
pub(super) fn failure_of_untried(reader: &Reader<'_>, hash: B256) -> Option<RpcError> {
    if !reader.instance.is_confidential() || !reader.has_revision_4() {
        return None;
    }
    // The transaction is committed, so a limit of the batch must not turn its hash into another error.
    let at = reader.store.position(hash).ok()??;
    let receipt = reader.store.receipt(at).ok()??;
    if receipt.success {
        return None;
    }
    Some(RpcError::reverted(abi::revert_data(&format!(
        "the transaction {hash} has failed, and has used its nonce. Its estimate could not try it, because the sender had not logged in; \
         log in with synod_login to get the reason before you send"
    ))))
}

fn estimate_unproven(simulation: &Simulation<'_>, from: Address) -> Result<u64, RpcError> {
    // Nodes refuse a payment that its sender cannot afford, so it cannot fail later.
    if simulation.is_plain_transfer()? {
        return Ok(TRANSFER_GAS);
    }
    // Tools add a margin, and the result must stay within the limit.
    let half = simulation.reader.instance.limits.gas_limit / 2;
    let most = simulation.tx.gas_limit;
    if !simulation.reader.has_revision_4() {
        return Ok(most.min(half));
    }
    let ample = most.min(marked(half));
    // A new contract's address and the effect of an authorization depend on the sender too, though no instruction reads it.
    if let TxKind::Call(to) = simulation.tx.kind
        && simulation.tx.authorization_list.is_empty()
    {
        check_table(simulation, from, to)?;
        match simulation.ask(most) {
            Ok(result) => {
                // An eighth more covers what each call retains (EIP-150).
                let spent = gas_of(result, most)?.total_gas_spent();
                let needed = most.min(spent + spent / 8);
                if needed > ample {
                    return Ok(needed);
                }
            }
            Err(error) if error.is_sender_unproven() => {}
            Err(error) => return Err(error),
        }
    }
    Ok(ample)
}

/// Refuses a call that the table of `to` does not allow for `from`, as far as that is public.
fn check_table(simulation: &Simulation<'_>, from: Address, to: Address) -> Result<(), RpcError> {
    let store = simulation.reader.store;
    let (Some(gate), Some(code_hash)) = (simulation.gate()?, store.running_code_hash(to)?) else { return Ok(()) };
    let code = store.code(code_hash)?;
    // The registry decides its calls itself. Its table is only for its events.
    if registry::is_registry(to, code.original_byte_slice()) {
        return Ok(());
    }
    let input = &simulation.tx.data;
    let frame = Frame { is_outermost: true, contract: to, code_hash, code: code.original_byte_slice(), input };
    let Some(table) = gate.table_for(&frame)? else { return Ok(()) };
    let mut caller = Caller::unproven(from, simulation.reader.now.seconds())
        .of(simulation.reader.actor.id, &gate.options.regulators);
    match gate.check(&mut caller, table, &frame)? {
        None => Ok(()),
        Some(refusal) => Err(refusals::of_unproven(simulation.reader, refusal, from, to)),
    }
}

/// The highest number up to `gas` that has the mark. A `gas` below the mark stays as it is.
fn marked(gas: u64) -> u64 {
    match gas.checked_sub(UNTRIED_MARK) {
        Some(above_mark) => gas - above_mark % UNTRIED_MARK_MODULUS,
        None => gas,
    }
}

fn search(simulation: &Simulation<'_>) -> Result<u64, RpcError> {
    let mut high = simulation.tx.gas_limit;
    if simulation.is_plain_transfer()? && high >= TRANSFER_GAS {
        simulation.ask(TRANSFER_GAS)?;
        return Ok(TRANSFER_GAS);
    }
    let gas = gas_of(simulation.ask(high)?, high)?;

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

/// The gas of a run that has succeeded with `gas_limit`, or why it has failed.
fn gas_of(result: ExecutionResult, gas_limit: u64) -> Result<ResultGas, RpcError> {
    match result {
        ExecutionResult::Success { gas, .. } => Ok(gas),
        ExecutionResult::Revert { output, .. } => Err(RpcError::reverted(output)),
        ExecutionResult::Halt { reason: HaltReason::OutOfGas(_), .. } => {
            Err(RpcError::server(format!("gas required exceeds allowance ({gas_limit})")))
        }
        ExecutionResult::Halt { reason, .. } => Err(RpcError::halted(&reason)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_mark_never_raises_an_estimate() {
        assert_eq!([15_000_000, 150_521, 150_520, 50_520].map(marked), [14_950_521, 150_521, 50_521, 50_520]);
        assert!(is_untried(14_950_521 + 100_000) && !is_untried(15_000_000));
    }
}
