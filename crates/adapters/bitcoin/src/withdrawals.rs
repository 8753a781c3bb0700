//! Burnt tokens, and what has become of them. Each has the number of its [`Burn`].
//!
//! A *payout* is a withdrawal that members have ordered. It has no tokens that could come back, and no daily cap applies to it.

use bitcoin::{Script, ScriptBuf, Txid};
use synod_bridge::{BURNS, Burn, next_number};
use synod_kv::{Lookup, Map, Tx};
use synod_types::{ActorId, Time, encode_variants};

use crate::deposits::QUEUE_SEARCH_MAX;
use crate::settings::Settings;
use crate::stored::{CLEARED_MAX, Consensus, Records as _};
use crate::unexplained::{self, Payment};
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
    /// This forgotten transaction has an unexplained payment to the same recipient. Only members can tell a repetition.
    Held {
        txid: Txid,
    },
    /// Members have ended the debt.
    Settled,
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
        } else if !is_in_doubt(tx)
            && let Some(reason) = obstacle(tx, number, settings, books::fee_rate(tx, now, settings))
        {
            give_back(tx, now, number, reason);
        } else {
            put(tx, number, State::Open);
            hold_if_doubtful(tx, number);
        }
    }
}

pub fn are_all_recorded(view: &impl Lookup) -> bool {
    next_number(&STATES, view) == next_number(&BURNS, view)
}

/// Queues the payout of the members' `order`, and returns its number. The reserve must cover it.
pub fn pay_out(tx: &mut Tx<'_>, order: u64, script: ScriptBuf, amount: u64) -> u64 {
    let number = FIRST_PAYOUT + order;
    let script = script.into_bytes().into();
    let burn =
        Burn { actor: ActorId([0; 32]), transaction: [0; 32], account: [0; 20], script, amount, fee_max: amount };
    PAYOUTS.put(tx, &number, &burn);
    books::begin_payout(tx, amount);
    put(tx, number, State::Open);
    number
}

/// Holds an open withdrawal if its recipient has got an unexplained payment.
pub fn hold_if_doubtful(tx: &mut Tx<'_>, number: u64) {
    if let Some(txid) = unexplained::claim(tx, &burn(tx, number)) {
        put(tx, number, State::Held { txid });
    }
}

/// Why a withdrawal cannot be paid at this fee rate.
pub fn obstacle(view: &impl Lookup, number: u64, settings: &Settings, rate: u64) -> Option<Reason> {
    let burn = burn(view, number);
    if !is_standard(Script::from_bytes(&burn.script)) {
        Some(Reason::ScriptNotStandard)
    } else if fee(&burn, rate) < spend::withdrawal_fee(burn.script.len(), rate) {
        Some(Reason::FeeTooHigh)
    } else {
        (capped_amount(view, number) > settings.withdrawals_per_day).then_some(Reason::AboveDailyCap)
    }
}

/// The fee at `rate`, or else at the highest rate that the owner accepts and the amount allows.
pub fn fee(burn: &Burn, rate: u64) -> u64 {
    let vbytes = spend::withdrawal_fee(burn.script.len(), 1);
    let fee_max = burn.fee_max.min(burn.amount.saturating_sub(spend::DUST));
    vbytes * rate.min(fee_max / vbytes)
}

/// How much of the daily cap a withdrawal takes.
pub fn capped_amount(view: &impl Lookup, number: u64) -> u64 {
    if number < FIRST_PAYOUT { burn(view, number).amount } else { 0 }
}

/// Gives back those of the oldest withdrawals that have an obstacle, and returns the numbers of those without one. No transaction
/// may be in flight.
pub fn return_unpayable(tx: &mut Tx<'_>, now: Time, settings: &Settings, rate: u64) -> Vec<u64> {
    let mut payable = Vec::new();
    for number in waiting(tx, QUEUE_SEARCH_MAX) {
        match obstacle(tx, number, settings, rate) {
            Some(reason) if number < FIRST_PAYOUT && !is_in_doubt(tx) => give_back(tx, now, number, reason),
            Some(_) => {}
            None => payable.push(number),
        }
    }
    payable
}

/// Gives the tokens back. No version of a transaction may pay this withdrawal.
fn give_back(tx: &mut Tx<'_>, now: Time, number: u64, reason: Reason) {
    let Burn { actor, account, amount, .. } = burn(tx, number);
    let mint = books::mint(tx, now, (actor, account), amount);
    end(tx, number, State::Returned { reason, mint });
}

/// Notes that [forgotten transactions](crate::trail) may have paid the first `burns`, unless there is such a doubt already.
pub fn begin_doubt(tx: &mut Tx<'_>, burns: u64) {
    if !is_in_doubt(tx) {
        DOUBTFUL_BURNS.put(tx, &(), &burns);
    }
}

pub fn end_doubt(tx: &mut Tx<'_>) {
    DOUBTFUL_BURNS.clear(tx);
}

/// Whether open withdrawals may have been paid. Their tokens must not come back then.
pub fn is_in_doubt(view: &impl Lookup) -> bool {
    DOUBTFUL_BURNS.has(view, &())
}

/// Finds the withdrawal for each payment of a forgotten transaction.
pub fn match_payments(tx: &mut Tx<'_>, payments: impl Iterator<Item = Payment>) {
    let burnt_later = DOUBTFUL_BURNS.find(tx, &()).unwrap_or(0)..FIRST_PAYOUT;
    let unpaid = [waiting(tx, usize::MAX), held(tx, usize::MAX)].concat().into_iter();
    let mut doubtful =
        Vec::from_iter(unpaid.filter(|number| !burnt_later.contains(number)).map(|number| (number, burn(tx, number))));
    for payment in payments {
        if let Some(place) = doubtful.iter().position(|(_, burn)| payment.matches(burn)) {
            let (number, _) = doubtful.remove(place);
            end(tx, number, State::Paid { txid: payment.txid, value: payment.output.value.to_sat() });
        } else {
            unexplained::add(tx, &payment);
        }
    }
    hold_doubtful(tx);
}

/// Holds all open withdrawals whose recipients may have got an unexplained payment.
pub fn hold_doubtful(tx: &mut Tx<'_>) {
    waiting(tx, usize::MAX).into_iter().for_each(|number| hold_if_doubtful(tx, number));
}

/// Gives an unpaid withdrawal its final state, and takes it off the books.
pub fn end(tx: &mut Tx<'_>, number: u64, state: State) {
    books::end_withdrawal(tx, burn(tx, number).amount);
    put(tx, number, state);
}

fn put(tx: &mut Tx<'_>, number: u64, state: State) {
    states(number).put(tx, &number, &state);
    WAITING.set(tx, &number, (state == State::Open).then_some(&true));
    if matches!(state, State::Held { .. }) {
        HELD.put(tx, &number, &true);
    } else {
        HELD.take(tx, &number);
    }
}

/// The numbers of the first `count` open payouts, and then those of as many other open withdrawals.
pub fn waiting(view: &impl Lookup, count: usize) -> Vec<u64> {
    let others = WAITING.from(view, 0, count).into_iter().filter(|(number, _)| *number < FIRST_PAYOUT);
    WAITING.from(view, FIRST_PAYOUT, count).into_iter().chain(others).map(|(number, _)| number).collect()
}

pub fn held(view: &impl Lookup, count: usize) -> Vec<u64> {
    HELD.from(view, 0, count).into_iter().map(|(number, _)| number).collect()
}

pub fn is_unpaid(view: &impl Lookup, number: u64) -> bool {
    WAITING.has(view, &number) || is_held(view, number)
}

pub fn is_held(view: &impl Lookup, number: u64) -> bool {
    HELD.has(view, &number)
}

pub fn burn(view: &impl Lookup, number: u64) -> Burn {
    let burns = if number < FIRST_PAYOUT { &BURNS } else { &PAYOUTS };
    burns.find(view, &number).expect("each withdrawal has its burn")
}

fn states(number: u64) -> &'static Map<u64, State> {
    if number < FIRST_PAYOUT { &STATES } else { &PAYOUT_STATES }
}

pub fn state(view: &impl Lookup, number: u64) -> State {
    states(number).find(view, &number).expect("records name only withdrawals that exist")
}

/// The numbers of the latest withdrawals below `before` that `actor` has submitted.
pub fn readable(view: &impl Lookup, actor: ActorId, before: u64, count: usize) -> Vec<u64> {
    READERS.range_back(view, (actor, 0)..(actor, before)).flatten().take(count).map(|((_, number), _)| number).collect()
}

/// Ends all withdrawals. Their states stay, because they count the burns.
pub fn clear(tx: &mut Tx<'_>) {
    for number in [waiting(tx, CLEARED_MAX), held(tx, CLEARED_MAX)].concat() {
        put(tx, number, State::Settled);
    }
    READERS.clear(tx);
    end_doubt(tx);
}

encode_variants! {
    #[format(1u8, "format")]
    State { 0 => Open, 1 => Paid { txid: Consensus, value }, 2 => Returned { reason, mint }, 3 => Unbacked, 4 => Held { txid: Consensus }, 5 => Settled }
}

encode_variants! { Reason { ScriptNotStandard, FeeTooHigh, AboveDailyCap } }

static STATES: Map<u64, State> = Map::from_static("bitcoin.withdrawals");
static WAITING: Map<u64, bool> = Map::from_static("bitcoin.withdrawals.waiting");
static READERS: Map<(ActorId, u64), bool> = Map::from_static("bitcoin.withdrawals.readers");
static HELD: Map<u64, bool> = Map::from_static("bitcoin.withdrawals.held");
static DOUBTFUL_BURNS: Map<(), u64> = Map::from_static("bitcoin.withdrawals.doubtful");
static PAYOUTS: Map<u64, Burn> = Map::from_static("bitcoin.payouts");
static PAYOUT_STATES: Map<u64, State> = Map::from_static("bitcoin.payouts.states");

/// What the number of a payout adds to that of its order. No burn has so high a number.
pub const FIRST_PAYOUT: u64 = 1 << 63;

/// The most burns that one call records. The leader tries that call on the thread of its sessions.
const BURNS_PER_CALL_MAX: usize = 256;
