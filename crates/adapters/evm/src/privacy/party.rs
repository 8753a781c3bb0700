//! Party keys: the names of organisations in private transactions.
//!
//! In Besu, they were the public keys of Tessera, and clients have them in their settings. Here they are only names. The
//! certificate of the connection proves the actor, and members assign the keys to actors.

use std::collections::BTreeMap;

use synod_kv::{Lookup, MapName, Tx};
use synod_types::ActorId;

use crate::formats::group_names::PartyKey;

/// The most party keys of one actor. A read looks up each of them.
pub(crate) const ACTOR_KEYS_MAX: usize = 16;

/// Party key to actor.
const OWNERS: MapName = MapName::from_static("evm.party_owners");

/// Actor to its party keys, one after the other.
const KEYS: MapName = MapName::from_static("evm.party_keys");

/// Replaces the assignment of keys to actors.
pub(crate) fn assign(tx: &mut Tx<'_>, owners: &BTreeMap<PartyKey, ActorId>) {
    let mut keys = BTreeMap::<_, Vec<u8>>::new();
    for (key, owner) in owners {
        keys.entry(owner.0).or_default().extend(key.0);
    }
    replace(tx, &KEYS, &keys);
    replace(tx, &OWNERS, &owners.iter().map(|(key, owner)| (key.0, owner.0.to_vec())).collect());
}

fn replace(tx: &mut Tx<'_>, map: &MapName, entries: &BTreeMap<[u8; 32], Vec<u8>>) {
    let old: Vec<_> = tx.range(map, ..).map(|(key, _)| key.to_vec()).collect();
    old.iter().for_each(|key| tx.remove(map, key.as_slice()));
    entries.iter().for_each(|(key, value)| tx.put(map, key.as_slice(), value.as_slice()));
}

/// The party keys of `actor`, in ascending order.
pub(crate) fn keys_of(view: &impl Lookup, actor: ActorId) -> Vec<PartyKey> {
    let keys = view.get(&KEYS, &actor.0).map_or(&[][..], |keys| keys.as_slice());
    keys.as_chunks().0.iter().copied().map(PartyKey).collect()
}

/// Whether `key` belongs to an actor.
pub(crate) fn is_assigned(view: &impl Lookup, key: PartyKey) -> bool {
    view.has(&OWNERS, &key.0)
}
