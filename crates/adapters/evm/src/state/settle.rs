//! Writes the changes of the EVM's touched accounts to the state.

use alloy_primitives::{Address, B256, KECCAK256_EMPTY, U256};
use revm::state::{Account as Touched, AccountInfo, EvmState};
use synod_kv::{Lookup, Tx};
use synod_worker::CALL_BYTES_MAX;

use super::maps::Maps;
use super::store::between;
use crate::error::StateError;
use crate::formats::account::{self, Account};
use crate::meter::{self, Meter};

/// Writes the changes in `state`.
pub(crate) fn settle(tx: &mut Tx<'_>, maps: &Maps, state: &EvmState, meter: &Meter) {
    for (address, touched) in state.iter().filter(|(_, touched)| touched.is_touched()) {
        if !is_removed(touched) {
            settle_account(tx, maps, *address, touched);
        } else if !touched.is_loaded_as_not_existing() {
            destroy(tx, maps, *address, meter);
        }
    }
}

/// Whether a touched account ends, which includes empty ones (EIP-161). For older forks, the EVM marks those that stay
/// as created.
pub(crate) fn is_removed(touched: &Touched) -> bool {
    touched.is_selfdestructed() || (touched.is_empty() && !touched.is_created())
}

fn settle_account(tx: &mut Tx<'_>, maps: &Maps, address: Address, touched: &Touched) {
    if touched.is_changed() || touched.is_created() {
        settle_code(tx, maps, &touched.info);
        put_account(tx, maps, address, &account_of(&touched.info));
    }
    for (slot, value) in touched.changed_storage_slots() {
        put_slot(tx, maps, address, *slot, value.present_value());
    }
}

fn account_of(info: &AccountInfo) -> Account {
    let has_code = info.code_hash != KECCAK256_EMPTY && info.code_hash != B256::ZERO;
    Account { nonce: info.nonce, balance: info.balance, code_hash: has_code.then_some(info.code_hash) }
}

fn settle_code(tx: &mut Tx<'_>, maps: &Maps, info: &AccountInfo) {
    if let Some(code) = info.code.as_ref().filter(|code| !code.is_empty())
        && let key = maps.key(info.code_hash.as_slice())
        && !tx.has(&maps.code, &key)
    {
        tx.put(&maps.code, &*key, code.original_byte_slice());
    }
}

/// Writes an account as it is.
pub(crate) fn put_account(tx: &mut Tx<'_>, maps: &Maps, address: Address, account: &Account) {
    tx.put(&maps.accounts, &*maps.key(address.as_slice()), account.encode().as_slice());
}

/// Writes a word into a storage slot; zero is absence.
pub(crate) fn put_slot(tx: &mut Tx<'_>, maps: &Maps, address: Address, slot: U256, value: U256) {
    let key = account::slot_key(address, slot);
    let key = &*maps.key(&key);
    if value.is_zero() {
        tx.remove(&maps.storage, key);
    } else if maps.has_full_words {
        tx.put(&maps.storage, key, value.to_be_bytes::<32>());
    } else {
        tx.put(&maps.storage, key, account::word_encode(value));
    }
}

/// Adds to a balance outside of any transaction: a reward or a withdrawal.
pub(crate) fn add_balance(tx: &mut Tx<'_>, maps: &Maps, address: Address, amount: U256) -> Result<(), StateError> {
    let record = tx.get(&maps.accounts, &maps.key(address.as_slice())).map(|record| Account::decode(record.as_slice()));
    let mut account = record.transpose()?.unwrap_or_default();
    if !amount.is_zero() {
        account.balance = account.balance.saturating_add(amount);
        put_account(tx, maps, address, &account);
    }
    Ok(())
}

/// Removes an account with its storage, for which no gas is paid. Stops after more slots than one call may write,
/// because the worker refuses such a call anyway.
pub(crate) fn destroy(tx: &mut Tx<'_>, maps: &Maps, address: Address, meter: &Meter) {
    let key = maps.key(address.as_slice());
    if !tx.has(&maps.accounts, &key) {
        return;
    }
    tx.remove(&maps.accounts, &*key);
    let (from, to) = (account::slot_key(address, U256::ZERO), account::slot_key(address, U256::MAX));
    let slots = tx.range(&maps.storage, between(&maps.key(&from), &maps.key(&to)));
    let keys: Vec<Vec<u8>> = slots.take(SLOTS_MAX).map(|(key, _)| key.to_vec()).collect();
    meter.spend_each(keys.len(), meter::WRITE_GAS);
    for key in keys {
        tx.remove(&maps.storage, key.as_slice());
    }
}

/// One more than the maximum number of slots in one call, counting their keys only.
const SLOTS_MAX: usize = CALL_BYTES_MAX / 52 + 1;
