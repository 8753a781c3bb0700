//! The rules of contracts: the optional views `canReadEvent` and `canReadTx` of `contracts/ISynodAccess.sol`.
//!
//! A contract may also have a table of [access rules](crate::access_rules). If it has both, both must allow a read, except that
//! `canReadEvent` does not bind the parties of a transaction, and neither binds a regulator.
//!
//! Rules run on the latest committed state, so a revocation also covers earlier records. A rule allows a read by
//! returning its own selector, as in ERC-1271. Every other outcome denies it.

use alloy_primitives::{Address, B256, Log, Selector, TxKind, U256, fixed_bytes};
use revm::context::TxEnv;
use revm::context::result::{ExecutionResult, ResultAndState};

use super::error::{RpcError, too_much};
use super::reader::Reader;
use super::scratch::Scratch;
use super::viewer::Viewer;
use crate::access_rules::caller::Caller;
use crate::access_rules::gate::{Gate, Initiator};
use crate::access_rules::table::{Place, Subject, Words};
use crate::error::{RunError, StateError};
use crate::execution::evm::{self, PERMUTATIONS_MAX, Purpose};
use crate::execution::guarded::{self, CAN_READ_EVENT, CAN_READ_TX, RULE_CALLER};
use crate::execution::marks::Marks;
use crate::execution::precompiles::Precompiles;
use crate::formats::block::block_env;
use crate::formats::live_header::next_header;
use crate::formats::parties::Parties;
use crate::meter;

/// Asks the recipient of a transaction whether `viewer` may read it.
///
/// A contract without this rule denies. Inputs often pass through such contracts, for example wallets and routers, on
/// their way to one that has rules.
pub(super) fn can_read_tx(reader: &Reader<'_>, viewer: Viewer, parties: &Parties) -> Result<bool, RpcError> {
    if code_hash(reader, parties.recipient)?.is_none() {
        return Ok(false);
    }
    let arguments = [account(viewer), word(parties.selector), parties.sender.into_word(), viewer.actor.0.into()];
    let outcome = call(reader, viewer, parties.recipient, *CAN_READ_TX, &arguments)?;
    Ok(returns(&outcome, word(*CAN_READ_TX)))
}

/// How a viewer is related to the transaction of a log.
#[derive(Clone, Copy)]
pub(super) enum Relation {
    /// It has submitted or sent the transaction of this account. Only a table can hide a log from it.
    Own {
        sender: Address,
    },
    /// It has simulated the transaction.
    Simulated,
    Foreign,
}

/// Whether `viewer` may read `log`.
pub(super) fn can_read_log(
    reader: &Reader<'_>,
    viewer: Viewer,
    relation: Relation,
    log: &Log,
    is_guarded: bool,
) -> Result<bool, RpcError> {
    let records = reader.store.records();
    let Some(options) = records.options()? else {
        return Ok(matches!(relation, Relation::Own { .. }) || can_read_event(reader, viewer, log, is_guarded)?);
    };
    let mut caller = Caller::new(viewer.account, reader.now.seconds()).of(viewer.actor, &options.regulators);
    if caller.regulates(records, log.address)? {
        return Ok(true);
    }
    if !is_admitted_by_table(reader, &mut caller, relation, log)? {
        return Ok(false);
    }
    if matches!(relation, Relation::Own { .. }) || can_read_event(reader, viewer, log, is_guarded)? {
        return Ok(true);
    }
    // A named reader stands in for the account in a topic.
    let words = Words { topics: log.topics(), data: &[] };
    for holder in (1..=3).filter_map(|index| words.account(Place::Topic(index))) {
        let as_holder = Viewer { account: Some(holder), ..viewer };
        if caller.reads_for(records, holder)? && can_read_event(reader, as_holder, log, is_guarded)? {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Whether the emitter of `log` has no table, or one that admits `caller`.
///
/// A table also binds the sender. Otherwise, a rival could pay one unit of a token that logs the recipient's new total. The submitter has seen the signed
/// transaction, so it reads what the sender may. Tools thus get the logs of their own receipts without a login.
fn is_admitted_by_table(
    reader: &Reader<'_>,
    caller: &mut Caller,
    relation: Relation,
    log: &Log,
) -> Result<bool, RpcError> {
    let Some(table) = reader.store.table_of(log.address)? else { return Ok(true) };
    if matches!(relation, Relation::Own { .. }) {
        // With gas, a callee could emit so many logs that the sender cannot read its receipt.
        reader.count_read(0)?;
    } else {
        check_gas(reader)?;
        reader.spend_gas(TABLE_GAS);
    }
    let records = reader.store.records();
    let rule = records.rule(table, Subject::of_log(log.topics()))?;
    let words = Words { topics: log.topics(), data: &log.data.data };
    let is_admitted = |caller: &mut Caller| caller.is_admitted(records, (log.address, table), &rule, words);
    Ok(match relation {
        Relation::Own { .. } | Relation::Simulated if rule.admits_sender => true,
        Relation::Own { sender } => {
            is_admitted(caller)? || is_admitted(&mut Caller::new(Some(sender), reader.now.seconds()))?
        }
        Relation::Simulated | Relation::Foreign => is_admitted(caller)?,
    })
}

/// Asks the contract that has emitted `log` whether `viewer` may read it. A contract without this rule allows it,
/// unless the log [`is_guarded`](guarded).
fn can_read_event(reader: &Reader<'_>, viewer: Viewer, log: &Log, is_guarded: bool) -> Result<bool, RpcError> {
    if !is_guarded {
        let known = reader.public_contracts.borrow().get(&log.address).copied();
        let is_public = known.map_or_else(|| has_public_events(reader, viewer, log.address), Ok)?;
        reader.public_contracts.borrow_mut().insert(log.address, is_public);
        if is_public {
            return Ok(true);
        }
    }
    let outcome = call(reader, viewer, log.address, *CAN_READ_EVENT, &event_arguments(viewer, log.topics()))?;
    Ok(returns(&outcome, word(*CAN_READ_EVENT)))
}

/// Whether `contract` has no `canReadEvent`.
///
/// The result of a call cannot show that: a missing function reverts like a failing one. ERC-165 alone would publish the
/// events of a developer who has forgotten it. So this also searches for the selector in all code that a call reaches,
/// which covers proxies.
pub(super) fn has_public_events(reader: &Reader<'_>, viewer: Viewer, contract: Address) -> Result<bool, RpcError> {
    // Code that no longer exists may have had rules.
    if code_hash(reader, contract)?.is_none() || contains_rule(reader, contract)? {
        return Ok(false);
    }
    let viewer = Viewer { account: None, ..viewer };
    let probe = call(reader, viewer, contract, *CAN_READ_EVENT, &event_arguments(viewer, &[]))?;
    for reached in probe.state.into_keys().filter(|reached| *reached != contract) {
        if contains_rule(reader, reached)? {
            return Ok(false);
        }
    }
    let supports = |interface| -> Result<bool, RpcError> {
        let outcome = call(reader, viewer, contract, SUPPORTS_INTERFACE, &[word(interface)])?;
        Ok(returns(&outcome, U256::ONE.into()))
    };
    Ok(!supports(*CAN_READ_EVENT ^ *CAN_READ_TX)? || supports(INVALID_INTERFACE)?)
}

fn contains_rule(reader: &Reader<'_>, contract: Address) -> Result<bool, RpcError> {
    let Some(hash) = code_hash(reader, contract)? else { return Ok(false) };
    check_gas(reader)?;
    let code = reader.store.code(hash)?;
    reader.spend_gas(code.len() as u64);
    Ok(guarded::contains_rule(&code))
}

fn code_hash(reader: &Reader<'_>, address: Address) -> Result<Option<B256>, StateError> {
    Ok(reader.store.account(address)?.and_then(|account| account.code_hash))
}

/// Calls a view, and drops what it writes.
fn call(
    reader: &Reader<'_>,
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
    let scratch = Scratch::new(*store, viewer);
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

fn check_gas(reader: &Reader<'_>) -> Result<(), RpcError> {
    if reader.gas_left.get() > 0 { Ok(()) } else { Err(too_much()) }
}

fn returns(outcome: &ResultAndState, expected: B256) -> bool {
    matches!(&outcome.result, ExecutionResult::Success { output, .. } if output.data()[..] == expected[..])
}

/// `(reader, topic0, topics, org)` in the ABI's encoding: the array follows the four words of the head.
fn event_arguments(viewer: Viewer, topics: &[B256]) -> Vec<B256> {
    let (offset, count) = (U256::from(4 * size_of::<B256>()), U256::from(topics.len()));
    let topic0 = topics.first().copied().unwrap_or_default();
    [&[account(viewer), topic0, offset.into(), viewer.actor.0.into(), count.into()], topics].concat()
}

/// The argument `reader`. Without a login, it is an address without a key, made from the actor's ID. The zero address
/// would match unset fields, and the sender of every minted token.
fn account(viewer: Viewer) -> B256 {
    viewer.account.unwrap_or_else(|| Address::from_word(viewer.actor.0.into())).into_word()
}

fn word(selector: Selector) -> B256 {
    B256::right_padding_from(selector.as_slice())
}

/// The function of ERC-165, and the interface that a contract with this function must deny.
const SUPPORTS_INTERFACE: Selector = fixed_bytes!("01ffc9a7");
const INVALID_INTERFACE: Selector = fixed_bytes!("ffffffff");

/// The gas for the lookups of one log in a table of access rules. It is constant, because their number depends on hidden topics.
const TABLE_GAS: u64 = 4_000;

/// The gas of a contract's rule, including its input: some forty reads of storage, or 0.1 ms.
const RULE_GAS_MAX: u64 = 100_000;

/// Rules cost a multiple of this, and ordinary ones exactly this. A reader can measure the cost with a rule of its own in
/// the same search, and the exact gas depends on hidden topics.
const RULE_GAS_STEP: u64 = 20_000;

/// What the EVM charges for a signature and for storing a transaction. A rule has neither.
const INTRINSIC_GAS: u64 = 21_000;
