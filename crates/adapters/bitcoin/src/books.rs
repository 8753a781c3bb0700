//! What the vault owes, what has moved today, and what relays say of fees.

use std::time::Duration;

use synod_bridge::{MINTS, Mint, next_number};
use synod_kv::{Lookup, Map, Tx};
use synod_types::{ActorId, Time, encode_fields};

use crate::addresses::Owner;
use crate::settings::Settings;
use crate::stored::Records as _;
use crate::{headers, keys};

/// In satoshis. The vault has at least their sum, and the rest is its reserve.
#[derive(Clone, Copy, Default)]
pub struct Debts {
    /// The tokens that exist, or are about to be minted.
    pub supply: u64,
    /// The tokens that are burnt, and neither paid nor returned.
    pub unpaid: u64,
}

impl Debts {
    pub const fn total(self) -> u64 {
        self.supply + self.unpaid
    }
}

pub fn debts(view: &impl Lookup) -> Debts {
    DEBTS.find(view, &()).unwrap_or_default()
}

/// Orders a mint, and returns its number.
pub fn mint(tx: &mut Tx<'_>, now: Time, (actor, account): Owner, amount: u64) -> u64 {
    let (number, debts) = (next_number(&MINTS, tx), debts(tx));
    MINTS.put(tx, &number, &Mint { actor, account, amount, since: now });
    DEBTS.put(tx, &(), &Debts { supply: debts.supply + amount, ..debts });
    number
}

/// Turns tokens into an unpaid withdrawal. Returns false if fewer exist.
pub fn burn(tx: &mut Tx<'_>, amount: u64) -> bool {
    let Debts { supply, unpaid } = debts(tx);
    let left = supply.checked_sub(amount);
    left.inspect(|&supply| DEBTS.put(tx, &(), &Debts { supply, unpaid: unpaid + amount })).is_some()
}

/// Takes back a mint that the token has refused.
pub fn cancel_mint(tx: &mut Tx<'_>, amount: u64) {
    let debts = debts(tx);
    // A faulty token may have burnt what it never minted.
    DEBTS.put(tx, &(), &Debts { supply: debts.supply.saturating_sub(amount), ..debts });
}

/// Turns a part of the reserve into an unpaid withdrawal.
pub fn begin_payout(tx: &mut Tx<'_>, amount: u64) {
    let debts = debts(tx);
    DEBTS.put(tx, &(), &Debts { unpaid: debts.unpaid + amount, ..debts });
}

pub fn end_withdrawal(tx: &mut Tx<'_>, amount: u64) {
    let debts = debts(tx);
    DEBTS.put(tx, &(), &Debts { unpaid: debts.unpaid - amount, ..debts });
}

/// The deposits and the withdrawals that have become final within the last day, in satoshis. It is rounded up to whole hours.
pub fn moved_today(view: &impl Lookup, now: Time) -> (u64, u64) {
    let hours = MOVED.from(view, hour(now).saturating_sub(24), usize::MAX);
    hours.iter().fold((0, 0), |sum, (_, moved)| (sum.0 + moved.0, sum.1 + moved.1))
}

pub fn add_moved(tx: &mut Tx<'_>, now: Time, (deposited, withdrawn): (u64, u64)) {
    let before = MOVED.find(tx, &hour(now)).unwrap_or_default();
    MOVED.put(tx, &hour(now), &(before.0 + deposited, before.1 + withdrawn));
    let outdated = MOVED.from(tx, 0, usize::MAX).into_iter().filter(|(then, _)| then + 24 < hour(now));
    outdated.for_each(|(then, _)| MOVED.remove(tx, &then));
}

const fn hour(time: Time) -> u64 {
    time.seconds() / 3_600
}

/// The last word of an actor's relay.
#[derive(Clone, Copy)]
pub struct Relay {
    pub at: Time,
    pub fee_rate: Option<u64>,
    /// The height up to which it has searched.
    pub scanned: u32,
}

pub fn put_relay(tx: &mut Tx<'_>, actor: ActorId, relay: &Relay) {
    RELAYS.put(tx, &actor, relay);
}

pub fn relay(view: &impl Lookup, actor: ActorId) -> Option<Relay> {
    RELAYS.find(view, &actor)
}

/// The highest block that a relay has searched. Other actors count only if no owner of a node has a relay.
pub fn searched(view: &impl Lookup) -> u32 {
    let of_all = || highest_search(view, RELAYS.range(view, ..).flatten().map(|(_, relay)| relay));
    searched_by_owners(view).or_else(of_all).unwrap_or(0)
}

/// The highest block that the relay of a node's owner has searched.
pub fn searched_by_owners(view: &impl Lookup) -> Option<u32> {
    highest_search(view, keys::payers(view).into_iter().filter_map(|owner| relay(view, owner)))
}

fn highest_search(view: &impl Lookup, relays: impl Iterator<Item = Relay>) -> Option<u32> {
    // A relay sends a block's header before it searches the block.
    let tip = headers::tip(view).height;
    relays.map(|relay| relay.scanned).filter(|scanned| *scanned <= tip).max()
}

/// The [`estimate`] within the members' bounds. A replacement mends a rate that is too low.
pub fn fee_rate(view: &impl Lookup, now: Time, settings: &Settings) -> u64 {
    estimate(view, now).clamp(settings.fee_rate_min, settings.fee_rate_max)
}

/// The lower median of the recent estimates of the nodes' owners, or 0.
pub fn estimate(view: &impl Lookup, now: Time) -> u64 {
    let relays = keys::payers(view).into_iter().filter_map(|owner| relay(view, owner));
    let mut rates: Vec<_> =
        relays.filter(|it| now.since(it.at) < ESTIMATE_AGE_MAX).filter_map(|it| it.fee_rate).collect();
    rates.sort_unstable();
    let median = rates.get(rates.len().saturating_sub(1) / 2).copied();
    median.unwrap_or(0)
}

pub fn clear(tx: &mut Tx<'_>) {
    DEBTS.clear(tx);
    MOVED.clear(tx);
    RELAYS.clear(tx);
}

encode_fields! {
    #[format(1u8)]
    Debts { supply, unpaid }
    #[format(1u8)]
    Relay { at, fee_rate, scanned }
}

static DEBTS: Map<(), Debts> = Map::from_static("bitcoin.debts");

/// Deposits and withdrawals, by the hour since 1970.
static MOVED: Map<u64, (u64, u64)> = Map::from_static("bitcoin.moved");

static RELAYS: Map<ActorId, Relay> = Map::from_static("bitcoin.relays");

/// How long a relay's estimate counts. It sends one with each block.
const ESTIMATE_AGE_MAX: Duration = Duration::from_secs(2 * 3_600);
