//! The rules of contracts: the optional views `canReadEvent` and `canReadTx` of `contracts/ISynodAccess.sol`.
//!
//! A contract may also have a table of [access rules](crate::access_rules). If it has both, both must allow a read, except that
//! `canReadEvent` does not bind the parties of a transaction, and neither binds a regulator.
//!
//! Rules run on the latest committed state, so a revocation also covers earlier records. A rule allows a read by
//! returning its own selector, as in ERC-1271. Every other outcome denies it. A change of code alone
//! [opens no earlier event](super::emitters).

use std::rc::Rc;

use alloy_primitives::{Address, B256, Log, Selector, TxKind, U256, fixed_bytes};
use revm::context::TxEnv;
use revm::context::result::{ExecutionResult, ResultAndState};
use synod_kv::State;
use synod_types::{Digest, Seqno};

use super::emitters::{self, Probe};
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
use crate::state::store::Store;

/// Asks the recipient of a transaction whether `viewer` may read it.
///
/// A contract without this rule denies. Inputs often pass through such contracts, for example wallets and routers, on
/// their way to one that has rules.
pub(super) fn can_read_tx(reader: &Reader<'_>, viewer: Viewer, parties: &Parties) -> Result<bool, RpcError> {
    if code_hash(&reader.store, parties.recipient)?.is_none() {
        return Ok(false);
    }
    let arguments = [account(viewer), word(parties.selector), parties.sender.into_word(), viewer.actor.0.into()];
    let outcome = call(reader, reader.store, viewer, parties.recipient, *CAN_READ_TX, &arguments)?;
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

/// How a log was emitted.
#[derive(Clone, Copy)]
pub(super) struct Emission {
    /// See [`guarded`].
    pub(super) is_guarded: bool,
    /// The ledger transaction; `None` in a simulation.
    pub(super) seqno: Option<Seqno>,
}

/// Whether `viewer` may read `log`.
pub(super) fn can_read_log(
    reader: &Reader<'_>,
    viewer: Viewer,
    relation: Relation,
    log: &Log,
    emission: Emission,
) -> Result<bool, RpcError> {
    let records = reader.store.records();
    let Some(options) = records.options()? else {
        return Ok(matches!(relation, Relation::Own { .. }) || can_read_event(reader, viewer, log, emission)?);
    };
    let mut caller = Caller::new(viewer.account, reader.now.seconds()).of(viewer.actor, &options.regulators);
    if caller.regulates(records, log.address)? {
        return Ok(true);
    }
    for table in tables_of(reader, log.address, emission)?.into_iter().flatten() {
        if !is_admitted_by_table(reader, table, &mut caller, relation, log)? {
            return Ok(false);
        }
    }
    if matches!(relation, Relation::Own { .. }) || can_read_event(reader, viewer, log, emission)? {
        return Ok(true);
    }
    // A named reader stands in for the account in a topic.
    let words = Words { topics: log.topics(), data: &[] };
    for holder in (1..=3).filter_map(|index| words.account(Place::Topic(index))) {
        let as_holder = Viewer { account: Some(holder), ..viewer };
        if caller.reads_for(records, holder)? && can_read_event(reader, as_holder, log, emission)? {
            return Ok(true);
        }
    }
    Ok(false)
}

/// The tables that must all admit the reader of a log: the emitter's own one, or else those of its present code and of the code that it ran.
fn tables_of(reader: &Reader<'_>, emitter: Address, emission: Emission) -> Result<[Option<Digest>; 2], StateError> {
    let store = &reader.store;
    if let Some(table) = store.records().own_table(emitter)? {
        return Ok([Some(table), None]);
    }
    let present_code = store.running_code_hash(emitter)?;
    let earlier_code = code_at(reader, emitter, emission)?;
    let earlier_table = if earlier_code == present_code { None } else { store.table_of_code(earlier_code)? };
    Ok([store.table_of_code(present_code)?, earlier_table])
}

/// The hash of the code that `emitter` ran at the end of the log's transaction.
fn code_at(reader: &Reader<'_>, emitter: Address, emission: Emission) -> Result<Option<B256>, StateError> {
    match emission.seqno {
        Some(seqno) => reader.emitters.borrow_mut().code_after(&reader.store, emitter, seqno),
        None => reader.store.running_code_hash(emitter),
    }
}

/// Whether `table` admits `caller` as a reader of `log`.
///
/// A table also binds the sender. Otherwise, a rival could pay one unit of a token that logs the recipient's new total. The submitter has seen the signed
/// transaction, so it reads what the sender may. Tools thus get the logs of their own receipts without a login.
fn is_admitted_by_table(
    reader: &Reader<'_>,
    table: Digest,
    caller: &mut Caller,
    relation: Relation,
    log: &Log,
) -> Result<bool, RpcError> {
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

/// Asks the contract that has emitted `log` whether `viewer` may read it. A contract that neither has nor had this rule allows it.
fn can_read_event(reader: &Reader<'_>, viewer: Viewer, log: &Log, emission: Emission) -> Result<bool, RpcError> {
    if !emission.is_guarded && is_public(reader, viewer, log.address, emission)? {
        return Ok(true);
    }
    // A proxy keeps its code in an upgrade, and its new rule counts. But other code at the same address is another contract.
    if code_at(reader, log.address, emission)? != reader.store.running_code_hash(log.address)? {
        return Ok(false);
    }
    let arguments = event_arguments(viewer, log.topics());
    let outcome = call(reader, reader.store, viewer, log.address, *CAN_READ_EVENT, &arguments)?;
    Ok(returns(&outcome, word(*CAN_READ_EVENT)))
}

/// Whether `emitter` has no `canReadEvent`, and had none at the end of the log's transaction.
fn is_public(reader: &Reader<'_>, viewer: Viewer, emitter: Address, emission: Emission) -> Result<bool, RpcError> {
    let known = reader.emitters.borrow().latest_probes.get(&emitter).cloned();
    let latest = match known {
        Some(latest) => latest,
        None => Rc::new(probe(reader, reader.store, viewer, emitter)?),
    };
    reader.emitters.borrow_mut().latest_probes.insert(emitter, Rc::clone(&latest));
    let Some(seqno) = emission.seqno.filter(|_| latest.is_public) else { return Ok(latest.is_public) };

    let last_used = reader.emitters.borrow().earlier_probes.get(&emitter).cloned();
    for known in last_used.into_iter().chain([latest]) {
        check_gas(reader)?;
        reader.spend_gas(known.slot_count() as u64 * EARLIER_SLOT_GAS);
        if reader.emitters.borrow_mut().held_after(&reader.store, &known, seqno)? {
            return Ok(known.is_public);
        }
    }
    let earlier = Rc::new(probe(reader, emitters::after(&reader.store, seqno), viewer, emitter)?);
    reader.emitters.borrow_mut().earlier_probes.insert(emitter, Rc::clone(&earlier));
    Ok(earlier.is_public)
}

/// Whether `contract` has no `canReadEvent`.
pub(super) fn has_public_events(reader: &Reader<'_>, viewer: Viewer, contract: Address) -> Result<bool, RpcError> {
    Ok(probe(reader, reader.store, viewer, contract)?.is_public)
}

/// Finds out whether `contract` lacks `canReadEvent` in the state `store`.
///
/// The result of a call cannot show that: a missing function reverts like a failing one. ERC-165 alone would publish the
/// events of a developer who has forgotten it. So this also searches for the selector in all code that a call reaches,
/// which covers proxies.
fn probe(reader: &Reader<'_>, store: Store<'_, State>, viewer: Viewer, contract: Address) -> Result<Probe, RpcError> {
    let mut probe = Probe::default();
    let own_code = code_hash(&store, contract)?;
    probe.note_code(contract, own_code);
    // Code that no longer exists may have had rules.
    if own_code.is_none() || contains_rule(reader, &store, contract)? {
        return Ok(probe);
    }
    let viewer = Viewer { account: None, ..viewer };
    let outcome = call(reader, store, viewer, contract, *CAN_READ_EVENT, &event_arguments(viewer, &[]))?;
    probe.note_call(&outcome.state);
    for reached in outcome.state.into_keys().filter(|reached| *reached != contract) {
        if contains_rule(reader, &store, reached)? {
            return Ok(probe);
        }
    }
    let mut supports = |interface| -> Result<bool, RpcError> {
        let outcome = call(reader, store, viewer, contract, SUPPORTS_INTERFACE, &[word(interface)])?;
        probe.note_call(&outcome.state);
        Ok(returns(&outcome, U256::ONE.into()))
    };
    let declares_rule = supports(*CAN_READ_EVENT ^ *CAN_READ_TX)? && !supports(INVALID_INTERFACE)?;
    probe.is_public = !declares_rule;
    Ok(probe)
}

fn contains_rule(reader: &Reader<'_>, store: &Store<'_, State>, contract: Address) -> Result<bool, RpcError> {
    let Some(hash) = code_hash(store, contract)? else { return Ok(false) };
    check_gas(reader)?;
    let code = store.code(hash)?;
    reader.spend_gas(code.len() as u64);
    Ok(guarded::contains_rule(&code))
}

fn code_hash(store: &Store<'_, State>, address: Address) -> Result<Option<B256>, StateError> {
    Ok(store.account(address)?.and_then(|account| account.code_hash))
}

/// Calls a view on the accounts and the storage of `state`, and drops what it writes.
fn call(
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

/// The gas for finding the earlier value of a slot. A proxy has one or two slots that decide whether its events are public.
const EARLIER_SLOT_GAS: u64 = 500;

/// The gas of a contract's rule, including its input: some forty reads of storage, or 0.1 ms.
const RULE_GAS_MAX: u64 = 100_000;

/// Rules cost a multiple of this, and ordinary ones exactly this. A reader can measure the cost with a rule of its own in
/// the same search, and the exact gas depends on hidden topics.
const RULE_GAS_STEP: u64 = 20_000;

/// What the EVM charges for a signature and for storing a transaction. A rule has neither.
const INTRINSIC_GAS: u64 = 21_000;
