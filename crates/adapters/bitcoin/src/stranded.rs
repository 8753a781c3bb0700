//! Deposits that the network does not sweep: those that are too small, and those that another transaction has taken.

use bitcoin::{OutPoint, Txid};
use synod_kv::{Lookup, Map, Tx};
use synod_types::Time;

use crate::deposits::{self, Deposit, QUEUE_SEARCH_MAX, State};
use crate::settings::Settings;
use crate::stored::Records as _;
use crate::vault::{self, Vault};
use crate::{books, mined, spend};

/// Why a deposit is stranded. The numbers are stored.
#[derive(Clone, Copy)]
pub enum Cause {
    /// It is for the reserve, and not worth a transaction.
    SmallTopUp = 0,
    /// It is for an account, and below the smallest deposit.
    Small = 1,
    /// It is for an account, and a transaction that the ledger has not planned has spent it, or may have.
    Taken = 2,
}

/// Indexes the next deposits, including those of the first revision, and queues the small ones that are now large enough.
pub fn review(tx: &mut Tx<'_>, now: Time, settings: &Settings) {
    let (next, first_watched) = PROGRESS.find(tx, &()).unwrap_or_default();
    for (number, deposit) in deposits::from(tx, next, QUEUE_SEARCH_MAX) {
        PROGRESS.put(tx, &(), &(number + 1, first_watched));
        // In the first revision, relays did not report that the council has returned a small deposit.
        let may_be_taken = deposit.state == State::TooSmall && number < first_watched && deposit.is_aged(tx, now);
        if may_be_taken || taker(tx, &deposit).is_some() {
            note_taken(tx, number, &deposit);
        } else if deposit.state == State::TooSmall {
            let cause = if deposit.is_for_reserve(tx) { Cause::SmallTopUp } else { Cause::Small };
            INDEX.put(tx, &key(cause, number, &deposit), &true);
        }
    }
    for (cause, least) in [(Cause::SmallTopUp, TOP_UP_MIN), (Cause::Small, settings.deposit_min)] {
        for (number, deposit) in largest(tx, cause, least.min(settings.deposit_min), QUEUE_SEARCH_MAX) {
            INDEX.remove(tx, &key(cause, number, &deposit));
            deposits::set_state(tx, number, State::Open { deferred_until: Time(0) });
        }
    }
}

/// Notes the beginning of the second revision.
pub fn begin(tx: &mut Tx<'_>) {
    PROGRESS.put(tx, &(), &(0, deposits::count(tx)));
}

/// Whether [`review`] has reached this deposit.
pub fn is_reviewed(view: &impl Lookup, number: u64) -> bool {
    PROGRESS.find(view, &()).is_some_and(|(next, _)| number < next)
}

/// The transaction of the best chain that has spent this deposit, unless that is a sweep.
pub fn taker(view: &impl Lookup, deposit: &Deposit) -> Option<Txid> {
    if !deposit.is_outside_vault() {
        return None;
    }
    mined::spender(view, deposit.outpoint).filter(|txid| !vault::is_version(view, *txid))
}

pub fn note_taken(tx: &mut Tx<'_>, number: u64, deposit: &Deposit) {
    if deposit.is_outside_vault() && !deposit.is_for_reserve(tx) {
        INDEX.put(tx, &key(Cause::Taken, number, deposit), &true);
    }
}

/// Notes that the deposits which this transaction takes stay with the vault's funds, and are not refunded to their owners.
pub fn note_rescue(tx: &mut Tx<'_>, txid: Txid) {
    if !RESCUES.has(tx, txid.as_ref()) {
        RESCUES.put(tx, txid.as_ref(), &true);
    }
}

/// Credits the deposits that such transactions have taken, as far as the reserve covers them. No transaction may be in flight.
pub fn credit_rescued(tx: &mut Tx<'_>, now: Time, settings: &Settings, vault: &Vault) {
    let fee = spend::deposit_fee(books::fee_rate(tx, now, settings));
    for (number, deposit) in largest(tx, Cause::Taken, fee + 1, QUEUE_SEARCH_MAX) {
        let credit = deposit.value - fee;
        if let Some(txid) = taker(tx, &deposit)
            && let Some(owner) = deposit.owner(tx)
            && RESCUES.has(tx, txid.as_ref())
            && vault::is_final(tx, txid)
            && vault.reserve(tx) >= credit + settings.reserve_min()
        {
            let mint = Some(books::mint(tx, now, owner, credit));
            forget(tx, number, &deposit);
            deposits::set_state(tx, number, State::Swept { txid, mint });
        }
    }
}

/// Gives a deposit to the reserve, because members have settled it. The network still sweeps it if it can.
pub fn settle(tx: &mut Tx<'_>, number: u64) {
    let deposit = deposits::at(tx, number);
    let may_be_taken = INDEX.has(tx, &key(Cause::Taken, number, &deposit));
    forget(tx, number, &deposit);
    deposits::disown(tx, number);
    if !may_be_taken {
        INDEX.put(tx, &key(Cause::SmallTopUp, number, &deposit), &true);
    }
}

/// Takes a deposit out of the index.
pub fn forget(tx: &mut Tx<'_>, number: u64, deposit: &Deposit) {
    for cause in [Cause::SmallTopUp, Cause::Small, Cause::Taken] {
        INDEX.take(tx, &key(cause, number, deposit));
    }
}

/// The largest deposits with this cause and at least this value. So dust hides no others.
pub fn largest(view: &impl Lookup, cause: Cause, least: u64, count: usize) -> Vec<(u64, Deposit)> {
    let keys = INDEX.range_back(view, (cause as u8, least, 0)..=(cause as u8, u64::MAX, u64::MAX)).flatten();
    keys.take(count).map(|((.., number), _)| (number, deposits::at(view, number))).collect()
}

/// The small deposits whose spends relays should report, because the network may sweep them later.
pub fn watched(view: &impl Lookup, count: usize) -> Vec<OutPoint> {
    let small = [Cause::Small, Cause::SmallTopUp].into_iter().flat_map(|cause| largest(view, cause, 0, count));
    small.take(count).map(|(_, deposit)| deposit.outpoint).collect()
}

pub fn clear(tx: &mut Tx<'_>) {
    INDEX.clear(tx);
    RESCUES.clear(tx);
    PROGRESS.clear(tx);
}

const fn key(cause: Cause, number: u64, deposit: &Deposit) -> (u8, u64, u64) {
    (cause as u8, deposit.value, number)
}

/// By cause, value and number.
static INDEX: Map<(u8, u64, u64), bool> = Map::from_static("bitcoin.stranded");

/// By transaction ID.
static RESCUES: Map<[u8; 32], bool> = Map::from_static("bitcoin.stranded.rescues");

/// The numbers of the next deposit to review, and of the first deposit of the second revision.
static PROGRESS: Map<(), (u64, u64)> = Map::from_static("bitcoin.stranded.progress");

/// The smallest payment to the reserve that is swept, in satoshis. Smaller ones would let an outsider fill the queue cheaply.
const TOP_UP_MIN: u64 = 10_000;
