//! The outputs that the network expects: each key's vault, and the deposit addresses of accounts.

use bitcoin::{Script, ScriptBuf};
use synod_kv::{Lookup, Map, Tx};
use synod_types::{ActorId, encode_fields};

use crate::descriptor::Outputs;
use crate::refusal::Refusal;
use crate::revision;
use crate::stored::{Consensus, Records as _};

#[derive(Clone)]
pub struct Address {
    pub key: u32,
    /// Its number in the key's descriptor.
    pub number: u32,
    pub script: ScriptBuf,
    pub merkle_root: [u8; 32],
    /// `None` for a vault. Payments to that address go to the reserve.
    pub owner: Option<Owner>,
}

/// The actor that has asked for an address, and the account that gets the tokens.
pub type Owner = (ActorId, [u8; 20]);

/// The address of `owner` under the key with this number and descriptor. Each actor gets its own, so it cannot learn that of another.
pub fn of_owner(tx: &mut Tx<'_>, number: u32, descriptor: &str, owner: Owner) -> Result<Address, Refusal> {
    if let Some(place) = OWNED.find(tx, &(owner.0, number, owner.1)) {
        return Ok(at(tx, place));
    }
    let counts_by_key = revision::is_second(tx);
    let count = if counts_by_key { COUNTS_BY_KEY.find(tx, &(owner.0, number)) } else { COUNTS.find(tx, &owner.0) };
    let count = count.unwrap_or(0);
    if count == ADDRESSES_PER_ACTOR_MAX {
        return Err(Refusal::TooManyAddresses);
    }
    let address = issue(tx, number, descriptor, Some(owner));
    if counts_by_key {
        COUNTS_BY_KEY.put(tx, &(owner.0, number), &(count + 1));
    } else {
        COUNTS.put(tx, &owner.0, &(count + 1));
    }
    OWNED.put(tx, &(owner.0, number, owner.1), &address.number);
    Ok(address)
}

/// Adds the next address to the list. An account's number is its place there.
pub fn issue(tx: &mut Tx<'_>, key_number: u32, descriptor: &str, owner: Option<Owner>) -> Address {
    let place = count(tx);
    let number = if owner.is_some() { place } else { 0 };
    let output = Outputs::parse(descriptor).ok().and_then(|outputs| outputs.derive(number));
    let output = output.expect("the descriptor was checked, and the state has no room for 2^31 addresses");
    let address = Address { key: key_number, number, script: output.script, merkle_root: output.merkle_root, owner };
    ADDRESSES.put(tx, &place, &address);
    PLACES.put(tx, &address.script.to_bytes(), &place);
    if owner.is_none() {
        VAULTS.put(tx, &key_number, &place);
    }
    address
}

pub fn count(view: &impl Lookup) -> u32 {
    ADDRESSES.last(view).map_or(0, |(place, _)| place + 1)
}

pub fn at(view: &impl Lookup, place: u32) -> Address {
    ADDRESSES.find(view, &place).expect("records name only addresses that exist")
}

/// The place of the address with this script.
pub fn find(view: &impl Lookup, script: &Script) -> Option<u32> {
    script.is_p2tr().then(|| PLACES.find(view, &script.to_bytes()))?
}

/// The place of the vault's address under a key.
pub fn of_vault(view: &impl Lookup, key: u32) -> u32 {
    VAULTS.find(view, &key).expect("each key gets one")
}

/// The newest key's number, and the place of its vault's address.
pub fn of_newest_vault(view: &impl Lookup) -> Option<(u32, u32)> {
    VAULTS.last(view)
}

pub fn scripts(view: &impl Lookup, from: u32, count: usize) -> impl Iterator<Item = ScriptBuf> {
    ADDRESSES.from(view, from, count).into_iter().map(|(_, address)| address.script)
}

pub fn clear(tx: &mut Tx<'_>) {
    ADDRESSES.clear(tx);
    PLACES.clear(tx);
    VAULTS.clear(tx);
    OWNED.clear(tx);
    COUNTS_BY_KEY.clear(tx);
    COUNTS.clear(tx);
}

encode_fields! {
    #[format(1u8)]
    Address { key, number, script: Consensus, merkle_root, owner }
}

static ADDRESSES: Map<u32, Address> = Map::from_static("bitcoin.addresses");

/// The places in that list: by script, by key for vaults, and by actor, key and account.
static PLACES: Map<Vec<u8>, u32> = Map::from_static("bitcoin.addresses.scripts");
static VAULTS: Map<u32, u32> = Map::from_static("bitcoin.addresses.vaults");
static OWNED: Map<(ActorId, u32, [u8; 20]), u32> = Map::from_static("bitcoin.addresses.owned");

static COUNTS_BY_KEY: Map<(ActorId, u32), u32> = Map::from_static("bitcoin.addresses.counts_by_key");

/// The first revision counts across all keys.
static COUNTS: Map<ActorId, u32> = Map::from_static("bitcoin.addresses.counts");

/// The most deposit addresses of one actor under one key. Each relay keeps all in memory, and the council has to search them.
const ADDRESSES_PER_ACTOR_MAX: u32 = 100_000;
