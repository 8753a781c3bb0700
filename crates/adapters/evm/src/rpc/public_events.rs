//! Finds out whether a contract lacks `canReadEvent`, so that its events need no consent: now, and when it emitted a log.

use std::collections::BTreeSet;
use std::rc::Rc;

use alloy_primitives::{Address, B256, Selector, U256, fixed_bytes};
use revm::context::result::ResultAndState;
use synod_kv::State;
use synod_types::Seqno;

use super::emitters::{self, Probe};
use super::error::RpcError;
use super::reader::Reader;
use super::rule_calls::{call, check_gas, event_arguments, returns, word};
use super::viewer::Viewer;
use crate::error::StateError;
use crate::execution::guarded::{self, CAN_READ_EVENT, CAN_READ_TX};
use crate::state::log_index::Item;
use crate::state::store::Store;

/// Whether `emitter` has no `canReadEvent`, and had none after the transaction `seqno`. A simulation has no seqno.
pub(super) fn is_public(
    reader: &Reader<'_>,
    viewer: Viewer,
    emitter: Address,
    seqno: Option<Seqno>,
) -> Result<bool, RpcError> {
    let latest = latest_probe(reader, viewer, emitter)?;
    let Some(seqno) = seqno else { return Ok(latest.is_public) };
    if !latest.is_public {
        return Ok(false);
    }
    if let Some(&(judged, was_public)) = reader.emitters.borrow().last_verdicts.get(&emitter)
        && judged == seqno
    {
        return Ok(was_public);
    }
    let was_public = was_public(reader, viewer, latest, seqno)?;
    reader.emitters.borrow_mut().last_verdicts.insert(emitter, (seqno, was_public));
    Ok(was_public)
}

/// A block such that [`is_public`] holds for all logs of `emitter` from that block up to `to`. It is `to + 1` if none is known.
///
/// The result depends on the last change of the code and the slots that the probe has read, such as the upgrade of a proxy. The cost of
/// [`is_public`] shows for each log whether it is older than that change. This search looks only at blocks with logs, so it shows no more.
pub(super) fn public_from(
    reader: &Reader<'_>,
    viewer: Viewer,
    emitter: Address,
    (from, to): (u64, u64),
) -> Result<u64, RpcError> {
    let store = &reader.store;
    let probe = latest_probe(reader, viewer, emitter)?;
    if !probe.is_public || needs_call_for_each_transaction(reader, &probe)? {
        return Ok(to + 1);
    }
    // A binary search. The probe has held for all logs from `high` on, and the result is at least `low`.
    let mut low = from;
    let mut high = to + 1;
    let mut step_count = 0;
    while low < high {
        // Most contracts have not changed since their first log, or since the logs of their constructor.
        let guess = if step_count < 2 { low } else { low.midpoint(high) };
        step_count += 1;
        reader.count_read(0)?;
        let Some((number, _)) = Item::Address(emitter).first_entry(store.view, store.maps, (guess, high - 1))? else {
            high = guess;
            continue;
        };
        let block = reader.block_at(number)?.ok_or(StateError::Damaged("block"))?;
        if probe.has_held_since(store, block.begins)? {
            high = guess;
        } else {
            low = number + 1;
        }
    }
    Ok(high)
}

fn latest_probe(reader: &Reader<'_>, viewer: Viewer, emitter: Address) -> Result<Rc<Probe>, RpcError> {
    if let Some(known) = reader.emitters.borrow().latest_probes.get(&emitter) {
        return Ok(Rc::clone(known));
    }
    let latest = Rc::new(probe(reader, reader.store, viewer, emitter)?);
    reader.emitters.borrow_mut().latest_probes.insert(emitter, Rc::clone(&latest));
    Ok(latest)
}

/// Whether the contract of the `latest` probe had public events after the transaction `seqno`.
fn was_public(reader: &Reader<'_>, viewer: Viewer, latest: Rc<Probe>, seqno: Seqno) -> Result<bool, RpcError> {
    let emitter = latest.contract;
    let last_used = reader.emitters.borrow().earlier_probes.get(&emitter).cloned();
    for known in last_used.into_iter().chain([latest]) {
        if applies_after(reader, viewer, &known, seqno)? {
            return Ok(known.is_public);
        }
    }
    let earlier = Rc::new(probe(reader, emitters::after(&reader.store, seqno), viewer, emitter)?);
    reader.emitters.borrow_mut().earlier_probes.insert(emitter, Rc::clone(&earlier));
    Ok(earlier.is_public)
}

/// Whether `probe` would have had the same result after the transaction `seqno`.
fn applies_after(reader: &Reader<'_>, viewer: Viewer, probe: &Probe, seqno: Seqno) -> Result<bool, RpcError> {
    check_gas(reader)?;
    if !reader.emitters.borrow_mut().held_after(&reader.store, probe, seqno)? {
        return Ok(false);
    }
    if !needs_call_for_each_transaction(reader, probe)? {
        return Ok(true);
    }
    let outcome = ask_rule(reader, emitters::after(&reader.store, seqno), viewer, probe.contract)?;
    let reached: BTreeSet<Address> = outcome.state.into_keys().collect();
    Ok(reached == probe.reached)
}

/// Whether only a call on the earlier state shows that `probe` applies to it.
///
/// The proxies of ERC-3643 ask another contract for their code. Their own table keeps restricting their events, whatever that answers.
/// A call for each of their transactions would make a search five times as expensive.
fn needs_call_for_each_transaction(reader: &Reader<'_>, probe: &Probe) -> Result<bool, StateError> {
    Ok(probe.reads_other_storage && reader.store.records().own_table(probe.contract)?.is_none())
}

fn ask_rule(
    reader: &Reader<'_>,
    store: Store<'_, State>,
    viewer: Viewer,
    contract: Address,
) -> Result<ResultAndState, RpcError> {
    let viewer = Viewer { account: None, ..viewer };
    call(reader, store, viewer, contract, *CAN_READ_EVENT, &event_arguments(viewer, &[]))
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
    let mut probe = Probe::new(contract);
    let own_code = code_hash(&store, contract)?;
    probe.note_code(contract, own_code);
    // Code that no longer exists may have had rules.
    if own_code.is_none() || contains_rule(reader, &store, contract)? {
        return Ok(probe);
    }
    let outcome = ask_rule(reader, store, viewer, contract)?;
    probe.note_call(&outcome.state);
    probe.reached = outcome.state.keys().copied().collect();
    for reached in outcome.state.into_keys().filter(|reached| *reached != contract) {
        if contains_rule(reader, &store, reached)? {
            return Ok(probe);
        }
    }
    let viewer = Viewer { account: None, ..viewer };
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

/// The function of ERC-165, and the interface that a contract with this function must deny.
const SUPPORTS_INTERFACE: Selector = fixed_bytes!("01ffc9a7");
const INVALID_INTERFACE: Selector = fixed_bytes!("ffffffff");
