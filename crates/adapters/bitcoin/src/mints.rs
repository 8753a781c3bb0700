//! Mints that the token has refused, for example because it was paused. Each stays part of the supply, and is ordered again.
//!
//! Every attempt is a mint with a new number. A refusal keeps the number of its first attempt.

use synod_bridge::{MINTED, MINTS, Mint, next_number};
use synod_kv::{Lookup, Map, Tx};
use synod_types::{Time, encode_fields};

use crate::deposits::QUEUE_SEARCH_MAX;
use crate::headers;
use crate::stored::Records as _;

struct RefusedMint {
    attempts: u32,
    /// The height of Bitcoin at which the next attempt is due; `None` while one is under way.
    retry_at: Option<u32>,
}

/// What has become of a mint, with all its attempts.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    Pending,
    Minted,
    Refused,
    /// Members have ended the debt.
    Settled,
}

pub fn outcome(view: &impl Lookup, number: u64) -> Outcome {
    match MINTED.find(view, &number) {
        None => Outcome::Pending,
        Some(false) if number >= reviewed(view) || is_refused(view, number) => Outcome::Refused,
        Some(false) if SETTLED.has(view, &number) => Outcome::Settled,
        Some(_) => Outcome::Minted,
    }
}

/// Reads the next results of the token, and schedules another attempt for each refusal.
pub fn review(tx: &mut Tx<'_>) {
    for (attempt, is_accepted) in MINTED.from(tx, reviewed(tx), QUEUE_SEARCH_MAX) {
        REVIEWED.put(tx, &(), &(attempt + 1));
        let number = FIRST_ATTEMPTS.take(tx, &attempt).unwrap_or(attempt);
        let attempts = REFUSALS.take(tx, &number).map_or(0, |refusal| refusal.attempts);
        if !is_accepted {
            let pause = 2u32.saturating_pow(attempts).min(RETRY_BLOCKS_MAX);
            put(tx, number, &RefusedMint { attempts: attempts + 1, retry_at: Some(headers::tip(tx).height + pause) });
        }
    }
}

/// Orders the attempts that are due.
pub fn retry(tx: &mut Tx<'_>, now: Time) {
    for ((height, number), _) in SCHEDULE.from(tx, (0, 0), QUEUE_SEARCH_MAX) {
        if height > headers::tip(tx).height {
            break;
        }
        let attempt = next_number(&MINTS, tx);
        MINTS.put(tx, &attempt, &Mint { since: now, ..at(tx, number) });
        FIRST_ATTEMPTS.put(tx, &attempt, &number);
        reschedule(tx, number, None);
    }
}

/// Makes attempts due now, because members may have removed the cause.
pub fn end_backoffs(tx: &mut Tx<'_>) {
    for ((_, number), _) in SCHEDULE.from(tx, (1, 0), QUEUE_SEARCH_MAX) {
        reschedule(tx, number, Some(0));
    }
}

/// Ends the attempts. None may be [under way](is_under_way).
pub fn settle(tx: &mut Tx<'_>, number: u64) {
    assert!(!is_under_way(tx, number), "the token could still mint it");
    reschedule(tx, number, None);
    REFUSALS.remove(tx, &number);
    SETTLED.put(tx, &number, &true);
}

pub fn is_refused(view: &impl Lookup, number: u64) -> bool {
    REFUSALS.has(view, &number)
}

pub fn is_under_way(view: &impl Lookup, number: u64) -> bool {
    REFUSALS.find(view, &number).is_some_and(|refusal| refusal.retry_at.is_none())
}

/// The numbers of the oldest refused mints.
pub fn refused(view: &impl Lookup, count: usize) -> Vec<u64> {
    REFUSALS.from(view, 0, count).into_iter().map(|(number, _)| number).collect()
}

pub fn at(view: &impl Lookup, number: u64) -> Mint {
    MINTS.find(view, &number).expect("records name only mints that exist")
}

/// Whether a token has accepted a mint on the current network of Bitcoin.
pub fn is_any_accepted(view: &impl Lookup) -> bool {
    let first = FIRST_OF_NETWORK.find(view, &()).unwrap_or(0);
    MINTED.range(view, first..).any(|result| !matches!(result, Ok((_, false))))
}

pub fn are_all_reviewed(view: &impl Lookup) -> bool {
    reviewed(view) == next_number(&MINTS, view)
}

/// Notes the end of a rehearsal. [All mints](are_all_reviewed) must have their result.
pub fn begin_network(tx: &mut Tx<'_>) {
    FIRST_OF_NETWORK.put(tx, &(), &reviewed(tx));
}

pub fn clear(tx: &mut Tx<'_>) {
    REFUSALS.clear(tx);
    SCHEDULE.clear(tx);
}

fn reviewed(view: &impl Lookup) -> u64 {
    REVIEWED.find(view, &()).unwrap_or(0)
}

fn reschedule(tx: &mut Tx<'_>, number: u64, retry_at: Option<u32>) {
    let before = REFUSALS.find(tx, &number).expect("only refused mints are scheduled");
    if let Some(height) = before.retry_at {
        SCHEDULE.remove(tx, &(height, number));
    }
    put(tx, number, &RefusedMint { retry_at, ..before });
}

fn put(tx: &mut Tx<'_>, number: u64, refusal: &RefusedMint) {
    REFUSALS.put(tx, &number, refusal);
    if let Some(height) = refusal.retry_at {
        SCHEDULE.put(tx, &(height, number), &true);
    }
}

encode_fields! {
    #[format(1u8)]
    RefusedMint { attempts, retry_at }
}

static REFUSALS: Map<u64, RefusedMint> = Map::from_static("bitcoin.mints.refused");

/// The refusals by the height of their next attempt.
static SCHEDULE: Map<(u32, u64), bool> = Map::from_static("bitcoin.mints.schedule");

/// The number of the first attempt, for each later one that is under way.
static FIRST_ATTEMPTS: Map<u64, u64> = Map::from_static("bitcoin.mints.attempts");

static SETTLED: Map<u64, bool> = Map::from_static("bitcoin.mints.settled");

/// How many results of the token have been read.
static REVIEWED: Map<(), u64> = Map::from_static("bitcoin.mints.reviewed");

/// The number of the first mint after a rehearsal.
static FIRST_OF_NETWORK: Map<(), u64> = Map::from_static("bitcoin.mints.first");

/// The longest pause between two attempts to mint, in blocks: half a day. It begins with one block, and doubles.
const RETRY_BLOCKS_MAX: u32 = 72;
