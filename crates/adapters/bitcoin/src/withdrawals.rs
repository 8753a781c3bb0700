//! Burnt tokens, and what has become of them. Each has the number of its [`Burn`].

use bitcoin::{Script, Txid};
use synod_bridge::{BURNS, Burn, next_number};
use synod_kv::{Lookup, Map, Tx};
use synod_types::{ActorId, Time, encode_variants};

use crate::deposits::QUEUE_SEARCH_MAX;
use crate::settings::Settings;
use crate::stored::{Consensus, Records as _};
use crate::{books, spend};

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum State {
    Open,
    Paid {
        txid: Txid,
        value: u64,
    },
    /// The tokens are minted again.
    Returned {
        reason: Reason,
        mint: u64,
    },
    /// The token has burnt more than was ever minted.
    Unbacked,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Reason {
    ScriptNotStandard = 0,
    FeeTooHigh = 1,
    AboveDailyCap = 2,
}

/// Whether `script` is of one of the five kinds that every node relays, and every wallet can be paid with.
pub fn is_standard(script: &Script) -> bool {
    script.is_p2pkh() || script.is_p2sh() || script.is_p2wpkh() || script.is_p2wsh() || script.is_p2tr()
}

/// Records the next burns of the token. Those that cannot be paid never enter the queue, so they delay no others.
pub fn take_burns(tx: &mut Tx<'_>, now: Time, settings: &Settings) {
    for (number, burn) in BURNS.from(tx, next_number(&STATES, tx), BURNS_PER_CALL_MAX) {
        READERS.put(tx, &(burn.actor, number), &true);
        if !books::burn(tx, burn.amount) {
            put(tx, number, State::Unbacked);
        } else if let Some(reason) = obstacle(&burn, settings, books::fee_rate(tx, now, settings)) {
            give_back(tx, now, number, reason);
        } else {
            put(tx, number, State::Open);
        }
    }
}

/// Why a withdrawal cannot be paid at this fee rate.
pub fn obstacle(burn: &Burn, settings: &Settings, rate: u64) -> Option<Reason> {
    let fee = spend::withdrawal_fee(burn.script.len(), rate);
    if !is_standard(Script::from_bytes(&burn.script)) {
        Some(Reason::ScriptNotStandard)
    } else if fee > burn.fee_max || fee + spend::DUST > burn.amount {
        Some(Reason::FeeTooHigh)
    } else {
        (burn.amount > settings.withdrawals_per_day).then_some(Reason::AboveDailyCap)
    }
}

/// Gives back those of the oldest withdrawals that have an obstacle, and returns the numbers and amounts of the others. No transaction may be in
/// flight.
pub fn return_unpayable(tx: &mut Tx<'_>, now: Time, settings: &Settings, rate: u64) -> Vec<(u64, u64)> {
    let mut payable = Vec::new();
    for (number, _) in WAITING.from(tx, 0, QUEUE_SEARCH_MAX) {
        let burn = burn(tx, number);
        match obstacle(&burn, settings, rate) {
            Some(reason) => give_back(tx, now, number, reason),
            None => payable.push((number, burn.amount)),
        }
    }
    payable
}

/// Gives the tokens back. No version of a transaction may pay this withdrawal.
fn give_back(tx: &mut Tx<'_>, now: Time, number: u64, reason: Reason) {
    let Burn { actor, account, amount, .. } = burn(tx, number);
    books::end_withdrawal(tx, amount);
    let mint = books::mint(tx, now, (actor, account), amount);
    put(tx, number, State::Returned { reason, mint });
}

pub fn put(tx: &mut Tx<'_>, number: u64, state: State) {
    STATES.put(tx, &number, &state);
    WAITING.set(tx, &number, (state == State::Open).then_some(&true));
}

pub fn burn(view: &impl Lookup, number: u64) -> Burn {
    BURNS.find(view, &number).expect("each withdrawal has its burn")
}

pub fn state(view: &impl Lookup, number: u64) -> State {
    STATES.find(view, &number).expect("records name only withdrawals that exist")
}

/// The numbers of the latest withdrawals below `before` that `actor` has submitted.
pub fn readable(view: &impl Lookup, actor: ActorId, before: u64, count: usize) -> Vec<u64> {
    READERS.range_back(view, (actor, 0)..(actor, before)).flatten().take(count).map(|((_, number), _)| number).collect()
}

encode_variants! {
    #[format(1u8, "format")]
    State { 0 => Open, 1 => Paid { txid: Consensus, value }, 2 => Returned { reason, mint }, 3 => Unbacked }
}

encode_variants! { Reason { ScriptNotStandard, FeeTooHigh, AboveDailyCap } }

static STATES: Map<u64, State> = Map::from_static("bitcoin.withdrawals");
static WAITING: Map<u64, bool> = Map::from_static("bitcoin.withdrawals.waiting");
static READERS: Map<(ActorId, u64), bool> = Map::from_static("bitcoin.withdrawals.readers");

/// The most burns that one call records. The leader tries that call on the thread of its sessions.
const BURNS_PER_CALL_MAX: usize = 256;
