//! The bonds of nodes, in the contract `contracts/Bonds.sol`.
//!
//! Orders of governance arrive between blocks, where no transaction can run. So they only write the contract's storage, and anyone can
//! then make it pay.

use std::collections::BTreeMap;

use alloy_primitives::{Address, B256, U256, keccak256};
use synod_kv::{Lookup, State, Tx};
use synod_types::Digest;
use synod_worker::{BondOrders, BondTerms};

use crate::error::StateError;
use crate::formats::instance::Instance;
use crate::meter::Meter;
use crate::state::code_cache::CodeCache;
use crate::state::maps::{BONDS_INSTANCE, Maps};
use crate::state::predeploys::{BONDS_ADDRESS, install};
use crate::state::settle::put_slot;
use crate::state::store::{self, Store};

const CONTRACT: &str = include_str!("../../contracts/Bonds.json");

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

/// Checks a proposed rule. With the amount 0, the token may be anything, so that members can always end bonds.
pub(crate) fn review(state: &State, terms: &BondTerms, fund: Address) -> Result<(), String> {
    let (maps, token) = (live_maps(state, &terms.instance)?, Address::from(terms.token));
    if terms.amount > 0 && !with_store(state, &maps, |store| has_code(store, token)).map_err(damaged)? {
        return Err(format!("the token {token:#x} has no code on instance {}", terms.instance));
    }
    if [BONDS_ADDRESS, token].contains(&fund) {
        Err("the fund is the token, or the contract for bonds".into())
    } else {
        Ok(())
    }
}

/// Installs the contract if it is missing, and writes the terms and the payees.
///
/// Members change the instance or the token only while governance knows of no open bond. Deposits that it has not learned of by then
/// go back to their depositors.
pub(crate) fn settle(tx: &mut Tx<'_>, BondOrders { terms, payees }: &BondOrders) -> Result<(), String> {
    let (maps, token) = (live_maps(&*tx, &terms.instance)?, U256::from_be_slice(&terms.token));
    let former = tx.get(&BONDS_INSTANCE, b"").map(|name| String::from_utf8_lossy(name.as_slice()).into_owned());
    if let Some(former) = former.filter(|former| *former != terms.instance) {
        let former = live_maps(&*tx, &former)?;
        put_slot(tx, &former, BONDS_ADDRESS, AMOUNT, U256::ZERO);
        end_bonds(tx, &former, payees, None).map_err(damaged)?;
    }
    tx.put(&BONDS_INSTANCE, *b"", terms.instance.as_bytes());
    install(tx, &maps, BONDS_ADDRESS, CONTRACT).map_err(damaged)?;
    put_slot(tx, &maps, BONDS_ADDRESS, TOKEN, token);
    put_slot(tx, &maps, BONDS_ADDRESS, AMOUNT, U256::from(terms.amount));
    end_bonds(tx, &maps, payees, Some(token)).map_err(damaged)
}

/// Gives a payee to each open bond that is among `payees`, or not in the `current` token.
fn end_bonds(
    tx: &mut Tx<'_>,
    maps: &Maps,
    payees: &[(Digest, Option<[u8; 20]>)],
    current: Option<U256>,
) -> Result<(), StateError> {
    let payees: BTreeMap<_, _> = payees.iter().copied().collect();
    for OpenBond { key, depositor, token, .. } in with_store(&*tx, maps, open_bonds)? {
        let payee = match payees.get(&Digest(key.0)) {
            Some(Some(fund)) => U256::from_be_slice(fund),
            None if Some(token) == current => continue,
            _ => depositor,
        };
        put_slot(tx, maps, BONDS_ADDRESS, slot(key, Field::Payee), payee);
    }
    Ok(())
}

/// The open bonds in the token of `terms`, oldest first.
pub(crate) fn deposits(state: &State, terms: &BondTerms) -> Vec<(Digest, u128)> {
    let open = live_maps(state, &terms.instance).ok().and_then(|maps| with_store(state, &maps, open_bonds).ok());
    let own = open.into_iter().flatten().filter(|bond| bond.token == U256::from_be_slice(&terms.token));
    own.map(|bond| (Digest(bond.key.0), bond.held.saturating_to())).collect()
}

/// A bond without a payee.
struct OpenBond {
    key: B256,
    depositor: U256,
    token: U256,
    held: U256,
}

fn open_bonds<L: Lookup>(store: Store<'_, L>) -> Result<Vec<OpenBond>, StateError> {
    let (first, mut open) = (U256::from_be_bytes(keccak256(B256::from(KEYS)).0), Vec::new());
    for place in 0..store.slot(BONDS_ADDRESS, KEYS)?.saturating_to::<u64>() {
        let key = B256::from(store.slot(BONDS_ADDRESS, first.wrapping_add(U256::from(place)))?);
        let read = |field| store.slot(BONDS_ADDRESS, slot(key, field));
        if read(Field::Payee)?.is_zero() {
            open.push(OpenBond {
                key,
                depositor: read(Field::Depositor)?,
                token: read(Field::Token)?,
                held: read(Field::Held)?,
            });
        }
    }
    Ok(open)
}

/// Whether the live instance `name` has code at `address`.
pub(crate) fn is_contract(view: &impl Lookup, name: &str, address: Address) -> bool {
    live_maps(view, name).is_ok_and(|maps| with_store(view, &maps, |store| has_code(store, address)).unwrap_or(false))
}

fn has_code<L: Lookup>(store: Store<'_, L>, address: Address) -> Result<bool, StateError> {
    Ok(store.account(address)?.is_some_and(|account| account.code_hash.is_some()))
}

fn live_maps(view: &impl Lookup, name: &str) -> Result<Maps, String> {
    let instance = store::instance(view, name).map_err(damaged)?.filter(Instance::is_live);
    Ok(Maps::of(name, &instance.ok_or_else(|| format!("there is no live instance {name}"))?))
}

fn damaged(_: StateError) -> String {
    "the records of the instance cannot be read".into()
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
        let digest = synod_crypto::sha256(&[&crate::state::predeploys::compiled(CONTRACT)]).to_hex();
        assert_eq!(digest, "3700ff1605bffd4dfa0baef7260dbd9c6e2e433cc31e9b2e759a1c0135d61a77");
    }
}
