//! Payments to the network's addresses. A record stays for ever, so that no output counts twice.

use bitcoin::consensus::serialize;
use bitcoin::{OutPoint, Transaction, Txid};
use synod_kv::{Lookup, Map, Tx};
use synod_types::{ActorId, Time, encode_fields, encode_variants};

use crate::addresses::Owner;
use crate::settings::Settings;
use crate::stored::{Consensus, Records as _};
use crate::{addresses, headers, mined};

#[derive(Clone, PartialEq, Eq)]
pub struct Deposit {
    pub outpoint: OutPoint,
    /// The place of its address.
    pub address: u32,
    pub value: u64,
    /// The confirmations that it needs before a transaction spends it.
    pub confirmations_min: u32,
    pub state: State,
}

#[derive(Clone, PartialEq, Eq)]
pub enum State {
    /// Not yet in the vault.
    Open { deferred_until: Time },
    /// Neither in the vault nor in the queue: see [`crate::stranded`].
    TooSmall,
    /// `mint` is `None` for a payment to the reserve.
    Swept { txid: Txid, mint: Option<u64> },
    /// It is the vault, or was.
    Vault,
}

impl Deposit {
    pub fn confirmations(&self, view: &impl Lookup) -> u32 {
        mined::confirmations(view, self.outpoint.txid)
    }

    /// Whether a transaction may spend it now, as far as the ledger knows.
    pub fn is_spendable(&self, view: &impl Lookup, now: Time) -> bool {
        matches!(self.state, State::Open { deferred_until } if deferred_until <= now)
            && self.confirmations(view) >= self.confirmations_min
            && mined::spender(view, self.outpoint).is_none()
    }

    pub fn is_for_reserve(&self, view: &impl Lookup) -> bool {
        self.owner(view).is_none()
    }

    /// Who gets its tokens.
    pub fn owner(&self, view: &impl Lookup) -> Option<Owner> {
        addresses::at(view, self.address).owner.filter(|_| !self.is_settled(view))
    }

    /// Whether members have ended its owner's claim.
    pub fn is_settled(&self, view: &impl Lookup) -> bool {
        SETTLED.has(view, &serialize(&self.outpoint))
    }

    pub const fn is_outside_vault(&self) -> bool {
        matches!(self.state, State::Open { .. } | State::TooSmall)
    }

    /// Whether the council can spend it, or can within a day.
    pub fn is_aged(&self, view: &impl Lookup, now: Time) -> bool {
        mined::age(view, now, self.outpoint.txid) >= 6 * 24 * 3_600
    }

    fn place_in_queue(&self, view: &impl Lookup, number: u64) -> Option<(u8, u64, u64)> {
        let State::Open { deferred_until } = self.state else { return None };
        Some((u8::from(!self.is_for_reserve(view)), deferred_until.0, number))
    }
}

/// Records the outputs of a proven transaction from `first` on. Returns whether one of them is the network's: others change nothing.
pub fn add_outputs(tx: &mut Tx<'_>, settings: &Settings, transaction: &Transaction, txid: Txid, first: usize) -> bool {
    let mut has_any = false;
    for (vout, output) in (0..).zip(&transaction.output).skip(first) {
        let address = addresses::find(tx, &output.script_pubkey).filter(|_| output.value <= bitcoin::Amount::MAX_MONEY);
        let Some(address) = address else { continue };
        let (outpoint, value) = (OutPoint { txid, vout }, output.value.to_sat());
        has_any = true;
        if let Some((number, known)) = find(tx, outpoint) {
            let place = known.place_in_queue(tx, number).filter(|place| !QUEUE.has(tx, place));
            place.iter().for_each(|place| QUEUE.put(tx, place, &true));
        } else {
            let state =
                if value < settings.deposit_min { State::TooSmall } else { State::Open { deferred_until: Time(0) } };
            let confirmations_min = if transaction.is_coinbase() { COINBASE_MATURITY } else { CONFIRMATIONS_MIN };
            add(tx, &Deposit { outpoint, address, value, confirmations_min, state });
        }
    }
    has_any
}

/// Takes the deposits off the queue that have been undone or taken for a day. A new proof brings one back.
pub fn forget_lost(tx: &mut Tx<'_>) {
    let tip = headers::tip(tx).height;
    for (number, deposit) in waiting(tx, QUEUE_SEARCH_MAX) {
        let undone = (deposit.confirmations(tx) == 0).then_some(deposit.outpoint.txid);
        if undone
            .or_else(|| mined::spender(tx, deposit.outpoint))
            .is_some_and(|txid| mined::last_height(tx, txid) + 144 < tip)
        {
            deposit.place_in_queue(tx, number).iter().for_each(|place| QUEUE.remove(tx, place));
        }
    }
}

/// Lets the deferred deposits try again, because members may have removed the cause.
pub fn end_deferrals(tx: &mut Tx<'_>) {
    let deferred = |group| QUEUE.range(tx, (group, 1, 0)..(group + 1, 0, 0)).flatten().take(QUEUE_SEARCH_MAX);
    for ((.., number), _) in Vec::from_iter(deferred(0).chain(deferred(1))) {
        set_state(tx, number, State::Open { deferred_until: Time(0) });
    }
}

/// The numbers of the first deposits of accounts that have been deferred.
pub fn deferred(view: &impl Lookup, count: usize) -> Vec<u64> {
    QUEUE.from(view, (1, 1, 0), count).into_iter().map(|((.., number), _)| number).collect()
}

/// Takes a deposit off the queue, and makes it the reserve's.
pub fn disown(tx: &mut Tx<'_>, number: u64) {
    // Its place in the queue depends on its owner.
    set_state(tx, number, State::TooSmall);
    SETTLED.put(tx, &serialize(&at(tx, number).outpoint), &true);
}

pub fn count(view: &impl Lookup) -> u64 {
    DEPOSITS.last(view).map_or(0, |(number, _)| number + 1)
}

pub fn from(view: &impl Lookup, first: u64, count: usize) -> Vec<(u64, Deposit)> {
    DEPOSITS.from(view, first, count)
}

pub fn add(tx: &mut Tx<'_>, deposit: &Deposit) {
    let number = count(tx);
    NUMBERS.put(tx, &serialize(&deposit.outpoint), &number);
    put(tx, number, deposit);
    if deposit.state != State::Vault {
        let reader = addresses::at(tx, deposit.address).owner.map_or(EVERYONE, |(actor, _)| actor);
        READERS.put(tx, &(reader, number), &true);
    }
}

pub fn set_state(tx: &mut Tx<'_>, number: u64, state: State) {
    let before = at(tx, number);
    before.place_in_queue(tx, number).iter().for_each(|place| QUEUE.remove(tx, place));
    put(tx, number, &Deposit { state, ..before });
}

fn put(tx: &mut Tx<'_>, number: u64, deposit: &Deposit) {
    DEPOSITS.put(tx, &number, deposit);
    deposit.place_in_queue(tx, number).iter().for_each(|place| QUEUE.put(tx, place, &true));
}

pub fn at(view: &impl Lookup, number: u64) -> Deposit {
    DEPOSITS.find(view, &number).expect("records name only deposits that exist")
}

pub fn find(view: &impl Lookup, outpoint: OutPoint) -> Option<(u64, Deposit)> {
    NUMBERS.find(view, &serialize(&outpoint)).map(|number| (number, at(view, number)))
}

/// The first `count` open deposits: those to the reserve, then the others. Deferred ones come last in each group.
pub fn waiting(view: &impl Lookup, count: usize) -> Vec<(u64, Deposit)> {
    let of_group = |group| QUEUE.range(view, (group, 0, 0)..(group + 1, 0, 0)).flatten().take(count);
    of_group(0).chain(of_group(1)).map(|((.., number), _)| (number, at(view, number))).collect()
}

/// The numbers of the latest deposits below `before` that `actor` may read: those to its addresses, and to the reserve.
pub fn readable(view: &impl Lookup, actor: ActorId, before: u64, count: usize) -> Vec<u64> {
    let of = |reader| {
        READERS.range_back(view, (reader, 0)..(reader, before)).flatten().take(count).map(|((_, number), _)| number)
    };
    let mut numbers: Vec<_> = of(actor).chain(of(EVERYONE)).collect();
    numbers.sort_unstable_by(|a, b| b.cmp(a));
    numbers.truncate(count);
    numbers
}

pub fn clear(tx: &mut Tx<'_>) {
    DEPOSITS.clear(tx);
    NUMBERS.clear(tx);
    SETTLED.clear(tx);
    QUEUE.clear(tx);
    READERS.clear(tx);
}

encode_fields! {
    #[format(1u8)]
    Deposit { outpoint: Consensus, address, value, confirmations_min, state }
}

encode_variants! {
    State { 0 => Open { deferred_until }, 1 => TooSmall, 2 => Swept { txid: Consensus, mint }, 3 => Vault }
}

/// In the order of their first proofs.
static DEPOSITS: Map<u64, Deposit> = Map::from_static("bitcoin.deposits");

/// By outpoint.
static NUMBERS: Map<Vec<u8>, u64> = Map::from_static("bitcoin.deposits.numbers");
static SETTLED: Map<Vec<u8>, bool> = Map::from_static("bitcoin.deposits.settled");

/// The open ones, by group, end of the deferral, and number.
static QUEUE: Map<(u8, u64, u64), bool> = Map::from_static("bitcoin.deposits.queue");

static READERS: Map<(ActorId, u64), bool> = Map::from_static("bitcoin.deposits.readers");

/// The reader of payments to the reserve. No actor has this ID.
const EVERYONE: ActorId = ActorId([0; 32]);

/// The confirmations after which a deposit is swept. Only a final sweep mints, so this just avoids wasted signatures.
const CONFIRMATIONS_MIN: u32 = 2;

/// The confirmations after which Bitcoin lets a coinbase be spent.
const COINBASE_MATURITY: u32 = 100;

/// How far a leader looks into each queue, several times a second.
pub const QUEUE_SEARCH_MAX: usize = 256;
