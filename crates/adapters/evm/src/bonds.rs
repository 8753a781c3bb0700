//! The bonds of nodes, in the contract `contracts/Bonds.sol`.
//!
//! Orders of governance arrive between blocks, where no transaction can run. So they only write the contract's storage, and anyone can
//! then make it pay.

use alloy_primitives::{Address, B256, U256, address, keccak256};
use synod_kv::{Lookup, State, Tx};
use synod_types::Digest;
use synod_worker::{BondOrders, BondTerms};

use crate::account::Account;
use crate::code_cache::CodeCache;
use crate::error::StateError;
use crate::instance::Instance;
use crate::maps::Maps;
use crate::meter::Meter;
use crate::predeploys::compiled;
use crate::settle::{put_account, put_slot};
use crate::store::{self, Store};

/// The address of the contract. It has code once members have set a bond.
pub const BONDS_ADDRESS: Address = address!("0xb0d0000000000000000000000000000000000000");

const CONTRACT: &str = include_str!("../contracts/Bonds.json");

/// The slots of the contract's variables.
const TOKEN: U256 = U256::ZERO;
const AMOUNT: U256 = U256::ONE;
const KEYS: U256 = U256::from_limbs([2, 0, 0, 0]);
const BONDS: U256 = U256::from_limbs([3, 0, 0, 0]);

/// The fields of a bond, in the order of their slots.
#[derive(Clone, Copy)]
enum Field {
    Depositor,
    Token,
    Held,
    Payee,
}

/// Installs the contract if it is missing, and writes the terms and the payees.
pub(crate) fn settle(tx: &mut Tx<'_>, BondOrders { terms, payees }: &BondOrders) -> Result<(), String> {
    let maps = live_maps(&*tx, terms).ok_or_else(|| format!("there is no live instance {}", terms.instance))?;
    let damaged = |_| format!("the records of instance {} cannot be read", terms.instance);
    let code = compiled(CONTRACT);
    let code_hash = keccak256(&code);
    let account = with_store(&*tx, &maps, |store| store.account(BONDS_ADDRESS)).map_err(damaged)?;
    if account.as_ref().is_none_or(|account| account.code_hash.is_none()) {
        let balance = account.map_or(U256::ZERO, |account| account.balance);
        if !tx.has(&maps.code, code_hash.as_slice()) {
            tx.put(&maps.code, code_hash.as_slice(), code.as_ref());
        }
        put_account(tx, &maps, BONDS_ADDRESS, &Account { nonce: 1, balance, code_hash: Some(code_hash) });
    }
    put_slot(tx, &maps, BONDS_ADDRESS, TOKEN, U256::from_be_slice(&terms.token));
    put_slot(tx, &maps, BONDS_ADDRESS, AMOUNT, U256::from(terms.amount));
    for (key, payee) in payees {
        let key = B256::new(key.0);
        let depositor = with_store(&*tx, &maps, |store| store.slot(BONDS_ADDRESS, slot(key, Field::Depositor)));
        let payee = payee.map_or(depositor.map_err(damaged)?, |fund| U256::from_be_slice(&fund));
        put_slot(tx, &maps, BONDS_ADDRESS, slot(key, Field::Payee), payee);
    }
    Ok(())
}

/// The open bonds in the token of `terms`, oldest first.
pub(crate) fn deposits(state: &State, terms: &BondTerms) -> Vec<(Digest, u128)> {
    let Some(maps) = live_maps(state, terms) else { return Vec::new() };
    let read = |store: Store<'_, State>| -> Result<_, StateError> {
        let (word, mut found) = (|slot| store.slot(BONDS_ADDRESS, slot), Vec::new());
        let first = U256::from_be_bytes(keccak256(B256::from(KEYS)).0);
        for place in 0..word(KEYS)?.saturating_to::<u64>() {
            let key = B256::from(word(first.wrapping_add(U256::from(place)))?);
            if word(slot(key, Field::Payee))?.is_zero()
                && word(slot(key, Field::Token))? == U256::from_be_slice(&terms.token)
            {
                found.push((Digest(key.0), word(slot(key, Field::Held))?.saturating_to()));
            }
        }
        Ok(found)
    };
    with_store(state, &maps, read).unwrap_or_default()
}

fn live_maps(view: &impl Lookup, terms: &BondTerms) -> Option<Maps> {
    let instance = store::instance(view, &terms.instance).ok().flatten().filter(Instance::is_live)?;
    Some(Maps::of(&terms.instance, &instance))
}

fn with_store<L: Lookup, T>(view: &L, maps: &Maps, read: impl FnOnce(Store<'_, L>) -> T) -> T {
    read(Store { view, maps, codes: &CodeCache::default(), meter: &Meter::default(), before: None })
}

/// Where Solidity stores a field of `bonds[key]`.
fn slot(key: B256, field: Field) -> U256 {
    U256::from_be_bytes(keccak256([key.0, BONDS.to_be_bytes()].concat()).0).wrapping_add(U256::from(field as u8))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Other nodes and auditors execute the block that installs it again.
    #[test]
    fn the_contract_is_unchanged() {
        let digest = synod_crypto::sha256(&[&compiled(CONTRACT)]).to_hex();
        assert_eq!(digest, "3700ff1605bffd4dfa0baef7260dbd9c6e2e433cc31e9b2e759a1c0135d61a77");
    }
}
