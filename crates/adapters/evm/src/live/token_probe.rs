//! Tries a contract before members name it as the token for bitcoin. Nothing is stored.

use alloy_primitives::{Address, B256, TxKind, keccak256};
use revm::context::TxEnv;
use revm::context::result::{ExecutionResult, ResultAndState};
use synod_bridge::Probe;
use synod_kv::State;
use synod_types::{ActorId, Time};

use super::{bonds, mints};
use crate::access::submitter::NODES_SENDER;
use crate::access_rules::gate::{Gate, Initiator};
use crate::error::{RunError, StateError};
use crate::execution::evm::{self, PERMUTATIONS_MAX, Purpose};
use crate::execution::marks::Marks;
use crate::execution::precompiles::Precompiles;
use crate::formats::block::block_env;
use crate::formats::instance::Instance;
use crate::formats::live_header::next_header;
use crate::meter::Meter;
use crate::state::code_cache::CodeCache;
use crate::state::maps::Maps;
use crate::state::store::{self, Store};

/// The reason against the contract, if there is one.
///
/// A token may be paused, or may accept only listed accounts. So it suffices that it refuses the mint of another account as `SynodBitcoin`
/// does. Any other contract must record a mint of the nodes, and of no other account.
pub(crate) fn objection(state: &State, codes: &CodeCache, probe: &Probe) -> Result<Option<String>, StateError> {
    let name = &probe.instance;
    let token = Address::from(probe.address);
    let Some(instance) = store::instance(state, name)?.filter(Instance::is_live) else {
        return Ok(Some(format!("the token's instance {name:?} does not exist, or is not live")));
    };
    if !bonds::is_contract(state, name, token) {
        return Ok(Some(format!("the token {token:#x} has no code on instance {name}")));
    }
    let maps = Maps::of(name, &instance);
    let store = Store { view: state, maps: &maps, codes, meter: &Meter::default(), before: None };
    if let Some(outcome) = try_mint(&instance, store, token, OTHER_ACCOUNT, Initiator::Nodes)?
        && let ExecutionResult::Revert { output, .. } = outcome.result
        && output[..] == keccak256("CallerIsNotTheNodes()")[..4]
    {
        return Ok(None);
    }
    // Access rules apply only to the calls of organisations.
    let by_anyone = try_mint(&instance, store, token, OTHER_ACCOUNT, Initiator::Organisation(ActorId::default()))?;
    if by_anyone.is_some_and(|outcome| outcome.result.is_success()) {
        return Ok(Some(format!(
            "the token {token:#x} accepts a mint from any account, which could then empty the vault"
        )));
    }
    if let Some(outcome) = try_mint(&instance, store, token, NODES_SENDER, Initiator::Nodes)?
        && outcome.result.is_success()
        && outcome.state.values().any(|account| account.changed_storage_slots().next().is_some())
    {
        return Ok(None);
    }
    Ok(Some(format!(
        "the token {token:#x} does not mint for the nodes; name a contract that derives from SynodBitcoin"
    )))
}

/// `None` if the instance does not run such a call.
fn try_mint(
    instance: &Instance,
    store: Store<'_, State>,
    token: Address,
    caller: Address,
    initiator: Initiator,
) -> Result<Option<ResultAndState>, StateError> {
    let header = next_header(instance, &store.latest()?, Time(0), B256::ZERO);
    let gate = Gate::new(store.records(), initiator, header.timestamp)?;
    let cfg = evm::rules(instance, &header, Purpose::Question);
    let call = TxEnv {
        caller,
        kind: TxKind::Call(token),
        gas_limit: PROBE_GAS_MAX,
        data: mints::input(OTHER_ACCOUNT, 1, u64::MAX).into(),
        chain_id: Some(instance.chain_id),
        ..TxEnv::default()
    };
    let block = block_env(&header, cfg.spec);
    let precompiles = Precompiles::new(cfg.spec);
    let marks = Marks::new(store.meter, PERMUTATIONS_MAX, gate);
    match evm::run(store.database(), cfg, block, precompiles, call, marks).0 {
        Ok(outcome) => Ok(Some(outcome)),
        Err(RunError::Database(error)) => Err(error),
        Err(_) => Ok(None),
    }
}

/// An account without a key.
const OTHER_ACCOUNT: Address = Address::repeat_byte(0x51);

/// The most gas of a trial mint: some thirty times that of a usual one.
const PROBE_GAS_MAX: u64 = 3_000_000;
