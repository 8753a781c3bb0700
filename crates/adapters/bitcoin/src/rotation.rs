//! When a key must be replaced although its organisations stay, and which key the council can find.
//!
//! A node with a new key gets its organisation's share through a [repair](crate::repairs). The old node key still opens that
//! share in old copies of the ledger. So the vault's key is replaced some time after the first repair, and at once after a theft.

use std::time::Duration;

use synod_kv::{Lookup, Map, Tx};
use synod_types::{Time, encode_fields};

use crate::stored::Records as _;

/// The repairs of one key's shares.
struct Renewals {
    count: u32,
    first_at: Time,
}

pub fn note_renewal(tx: &mut Tx<'_>, now: Time, key: u32) {
    let before = RENEWALS.find(tx, &key).unwrap_or(Renewals { count: 0, first_at: now });
    RENEWALS.put(tx, &key, &Renewals { count: before.count.saturating_add(1), ..before });
}

pub fn renewals(view: &impl Lookup, key: u32) -> u32 {
    RENEWALS.find(view, &key).map_or(0, |renewals| renewals.count)
}

/// Notes that a thief or a liar may have a share of this key.
pub fn distrust(tx: &mut Tx<'_>, key: u32) {
    DISTRUSTED.put(tx, &(), &key);
}

pub fn is_due(view: &impl Lookup, now: Time, newest: u32) -> bool {
    DISTRUSTED.find(view, &()) == Some(newest)
        || RENEWALS.find(view, &newest).is_some_and(|renewals| now.since(renewals.first_at) >= RENEWED_KEY_AGE_MAX)
}

/// Notes that a final transaction has [announced](crate::announcement) this key.
pub fn note_announcement(tx: &mut Tx<'_>, key: u32) {
    ANNOUNCED.put(tx, &key, &true);
    issue_addresses_under(tx, key.max(key_for_addresses(tx)));
}

pub fn is_announced(view: &impl Lookup, key: u32) -> bool {
    ANNOUNCED.has(view, &key)
}

/// The newest key that the council can find. It gets the descriptor of the first key from the members.
pub fn key_for_addresses(view: &impl Lookup) -> u32 {
    KEY_FOR_ADDRESSES.find(view, &()).unwrap_or(0)
}

pub fn issue_addresses_under(tx: &mut Tx<'_>, key: u32) {
    KEY_FOR_ADDRESSES.put(tx, &(), &key);
}

pub fn clear(tx: &mut Tx<'_>) {
    RENEWALS.clear(tx);
    DISTRUSTED.clear(tx);
    ANNOUNCED.clear(tx);
    KEY_FOR_ADDRESSES.clear(tx);
}

encode_fields! {
    #[format(1u8)]
    Renewals { count, first_at }
}

static RENEWALS: Map<u32, Renewals> = Map::from_static("bitcoin.keys.renewals");
static DISTRUSTED: Map<(), u32> = Map::from_static("bitcoin.keys.distrusted");
static ANNOUNCED: Map<u32, bool> = Map::from_static("bitcoin.keys.announced");
static KEY_FOR_ADDRESSES: Map<(), u32> = Map::from_static("bitcoin.keys.for_addresses");

/// How long the vault keeps its key after the first repair of a share. Each new key changes all deposit addresses.
const RENEWED_KEY_AGE_MAX: Duration = Duration::from_secs(90 * 24 * 3_600);
