//! The storage slots that a viewer may read directly. All others are for the contract's own code.

use alloy_eips::eip2935::HISTORY_STORAGE_ADDRESS;
use alloy_primitives::{Address, U256, uint};
use synod_kv::State;

use super::error::RpcError;
use super::reader::Reader;
use super::rule_calls::check_gas;
use crate::access_rules::caller::Caller;
use crate::access_rules::table::{Subject, Words};
use crate::error::StateError;
use crate::formats::abi;
use crate::formats::proxy_slots::PROXY_SLOTS;
use crate::state::store::Store;

/// The work of asking a table about one login, as gas.
const DECISION_GAS: u64 = 10_000;

/// The word in a slot of `state`, for `eth_getStorageAt`.
///
/// A hidden slot is an error. A tool that forks the state would take a zero for the truth, and report that the contract reverts.
pub(super) fn read(
    reader: &Reader<'_>,
    state: &Store<'_, State>,
    address: Address,
    slot: U256,
) -> Result<U256, RpcError> {
    if reader.viewer()?.sees_all || SAFE_SLOTS.contains(&slot) && may_read_safe(reader, address)? {
        return Ok(state.slot(address, slot)?);
    }
    public(state, address, slot)?.ok_or_else(|| {
        let remedy = if SAFE_SLOTS.contains(&slot) {
            "for the guard and the fallback handler of a Safe, log in as the Safe or as one of its readers"
        } else {
            "call a view, or send without a local simulation"
        };
        RpcError::unauthorized(format!("the storage of contracts is hidden on a confidential network; {remedy}"))
    })
}

/// The word in a slot that every actor may read; `None` if the slot is hidden.
pub(super) fn public(state: &Store<'_, State>, address: Address, slot: U256) -> Result<Option<U256>, StateError> {
    if PROXY_SLOTS.contains(&slot) || address == HISTORY_STORAGE_ADDRESS {
        return state.slot(address, slot).map(Some);
    }
    // An account that has ended its delegation (EIP-7702) keeps its storage, and has a nonce. Any other account without code has never run.
    let account = state.account(address)?.unwrap_or_default();
    if account.code_hash.is_some() || account.nonce > 0 {
        return Ok(None);
    }
    Ok(Some(state.slot(address, slot)?).filter(U256::is_zero))
}

/// Whether the table of `safe` lets the viewer call `getStorageAt`, with which a Safe returns any of its slots.
fn may_read_safe(reader: &Reader<'_>, safe: Address) -> Result<bool, RpcError> {
    let records = reader.store.records();
    let (Some(table), Some(options)) = (reader.store.table_of(safe)?, records.options()?) else { return Ok(false) };
    let function = Subject::Function(abi::selector("getStorageAt(uint256,uint256)").0);
    let rule = records.rule(table, Some(function))?;
    for viewer in reader.viewers()? {
        check_gas(reader)?;
        reader.spend_gas(DECISION_GAS);
        let mut caller = Caller::new(viewer.account, reader.now.seconds()).of(viewer.actor, &options.regulators);
        if caller.is_admitted(records, (safe, table), &rule, Words { topics: &[], data: &[] })? {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Where a Safe keeps its fallback handler, its guard, and its guard for modules. It has no getters for them.
const SAFE_SLOTS: [U256; 3] = uint!([
    0x6c9a6c4a39284e37ed1cf53d337577d14212a4870fb976a4366c693b939918d5_U256,
    0x4a204f620c8c5ccdca3fd54d003badd85ba500436a431f0cbda4f558c93c34c8_U256,
    0xb104e0b93118902c651344349b610029d694cfdec91c589c91ebafbcd0289947_U256,
]);

#[cfg(test)]
mod tests {
    use alloy_primitives::keccak256;

    use super::*;

    #[test]
    fn the_slots_of_a_safe_are_the_hashes_of_their_names() {
        let names =
            ["fallback_manager.handler.address", "guard_manager.guard.address", "module_manager.module_guard.address"];
        assert_eq!(names.map(|name| U256::from_be_bytes(keccak256(name).0)), SAFE_SLOTS);
    }
}
