//! The calls with which a node asks a contract for its [rules](super::rules).

use alloy_primitives::{Address, B256, Selector, TxKind, U256};
use revm::context::TxEnv;
use revm::context::result::{ExecutionResult, ResultAndState};
use synod_kv::State;

use super::error::{RpcError, too_much};
use super::reader::Reader;
use super::scratch::Scratch;
use super::viewer::Viewer;
use crate::access_rules::gate::{Gate, Initiator};
use crate::error::RunError;
use crate::execution::evm::{self, PERMUTATIONS_MAX, Purpose};
use crate::execution::guarded::RULE_CALLER;
use crate::execution::marks::Marks;
use crate::execution::precompiles::Precompiles;
use crate::formats::block::block_env;
use crate::formats::live_header::next_header;
use crate::meter;
use crate::state::store::Store;

/// Calls a view on the accounts and the storage of `state`, and drops what it writes.
pub(super) fn call(
    reader: &Reader<'_>,
    state: Store<'_, State>,
    viewer: Viewer,
    contract: Address,
    selector: Selector,
    arguments: &[B256],
) -> Result<ResultAndState, RpcError> {
    check_gas(reader)?;
    let (instance, store) = (reader.instance, &reader.store);
    let header = next_header(instance, &store.latest()?, reader.now, B256::ZERO);
    let fork = instance.fork_at(header.number, header.timestamp);
    let tx = TxEnv {
        caller: RULE_CALLER,
        kind: TxKind::Call(contract),
        gas_limit: INTRINSIC_GAS + RULE_GAS_MAX,
        data: selector.into_iter().chain(arguments.iter().flat_map(|word| word.0)).collect(),
        chain_id: Some(instance.chain_id),
        ..TxEnv::default()
    };
    let scratch = Scratch::new(state, viewer);
    let cfg = evm::rules(instance, &header, Purpose::Question);
    let meter = store.meter;
    meter.take();
    let (block, precompiles) = (block_env(&header, fork), Precompiles::new(fork));
    let marks = Marks::new(meter, PERMUTATIONS_MAX, Gate::new(store.records(), Initiator::Nodes, header.timestamp)?);
    let (outcome, _) = evm::run(scratch.database(), cfg, block, precompiles, tx, marks);
    reader.spend_gas((meter.take().saturating_sub(INTRINSIC_GAS) + meter::CALL_GAS).next_multiple_of(RULE_GAS_STEP));
    outcome.map_err(|error| match error {
        RunError::Database(error) => error.into(),
        _ => RpcError::server("the node cannot evaluate the rules of contracts"),
    })
}

/// What a reader pays for one [`call`].
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Price {
    /// Its work, in steps of [`RULE_GAS_STEP`].
    ByWork,
    /// One such step for any work up to ten steps. Only precompiles and loops of hashes take a rule beyond that, and then it pays for the rest.
    ///
    /// Secrecy comes before the exact price here, and a request may do ten times the work that it pays for. The price of the costliest
    /// rule would leave a reader a tenth of the events for each request, and a few logs would exceed the padding of a lookup.
    Ordinary,
}

impl Price {
    /// Runs `call`, and refunds the gas that it has spent beyond this price.
    pub(super) fn charge<T>(self, reader: &Reader<'_>, call: impl FnOnce() -> T) -> T {
        let gas_before = reader.gas_left.get();
        let outcome = call();
        if self == Self::Ordinary {
            reader.gas_left.update(|gas_left| after_refund(gas_before, gas_left));
        }
        outcome
    }
}

/// The gas that a reader has after a call at the [ordinary](Price::Ordinary) price.
fn after_refund(gas_before: u64, gas_left: u64) -> u64 {
    let spent = gas_before - gas_left;
    gas_left + spent.saturating_sub(RULE_GAS_STEP).min(REFUND_GAS_MAX)
}

pub(super) fn check_gas(reader: &Reader<'_>) -> Result<(), RpcError> {
    if reader.gas_left.get() > 0 { Ok(()) } else { Err(too_much()) }
}

pub(super) fn returns(outcome: &ResultAndState, expected: B256) -> bool {
    matches!(&outcome.result, ExecutionResult::Success { output, .. } if output.data()[..] == expected[..])
}

/// `(reader, topic0, topics, org)` in the ABI's encoding: the array follows the four words of the head.
pub(super) fn event_arguments(viewer: Viewer, topics: &[B256]) -> Vec<B256> {
    let (offset, count) = (U256::from(4 * size_of::<B256>()), U256::from(topics.len()));
    let topic0 = topics.first().copied().unwrap_or_default();
    [&[account(viewer), topic0, offset.into(), viewer.actor.0.into(), count.into()], topics].concat()
}

/// The argument `reader`. Without a login, it is an address without a key, made from the actor's ID. The zero address
/// would match unset fields, and the sender of every minted token.
pub(super) fn account(viewer: Viewer) -> B256 {
    viewer.account.unwrap_or_else(|| Address::from_word(viewer.actor.0.into())).into_word()
}

pub(super) fn word(selector: Selector) -> B256 {
    B256::right_padding_from(selector.as_slice())
}

/// The gas of a contract's rule, including its input: some forty reads of storage, or 0.1 ms.
const RULE_GAS_MAX: u64 = 100_000;

/// Rules cost a multiple of this, and ordinary ones exactly this. A reader can measure the cost with a rule of its own in
/// the same search, and the exact gas depends on hidden topics.
const RULE_GAS_STEP: u64 = 20_000;

/// The most work of one rule for which a reader does not pay. Precompiles count twenty times their gas, so [`RULE_GAS_MAX`] alone would
/// let a request do a hundred times the work that it pays for.
const REFUND_GAS_MAX: u64 = 9 * RULE_GAS_STEP;

/// What the EVM charges for a signature and for storing a transaction. A rule has neither.
const INTRINSIC_GAS: u64 = 21_000;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_refund_hides_the_gas_of_a_rule_up_to_a_limit() {
        let gas = 10_000_000;
        for (work, price) in [(0, 0), (20_000, 20_000), (200_000, 20_000), (2_000_000, 1_820_000)] {
            assert_eq!(gas - after_refund(gas, gas - work), price, "{work}");
        }
    }
}
