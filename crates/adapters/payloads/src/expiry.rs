//! Payloads that are deleted at a time that their author has chosen.
//!
//! The leader finds them with [`due`], and orders an [`Call::Expire`] for each. Any node can invent that call, at any time and
//! for any actor. So the call ignores its actor, and has an effect only in a block whose time has reached the expiry. A lying leader
//! can therefore hasten an expiry only as far as other nodes let it advance the time of a block: see [`synod_types::tolerances`].
//!
//! An expiry is a point in time, not a duration. Otherwise a leader could also shorten it by dating the record's block back.

use serde_json::json;
use synod_companion::payloads::Call;
use synod_kv::{Lookup, Map, State, Tx};
use synod_types::{Encode, Time};
use synod_worker::{CallContext, ContentType, Due, Reply};

use crate::{Refusal, settings, stored_record};

/// The expiry of each payload that has one. Like the record, it stays after the deletion.
static EXPIRIES: Map<u64, Time> = Map::from_static("payloads.expiries");

/// The expiries and IDs of the payloads that are not deleted yet, earliest first.
static PENDING: Map<(u64, u64), bool> = Map::from_static("payloads.pending_expiries");

/// Why a new payload cannot have its expiry.
#[derive(Clone, Copy)]
pub enum ExpiryRefused {
    /// Members have not allowed expiries.
    Off,
    /// It is not after the block's time, or it is above [`EXPIRY_MAX`].
    OutOfRange,
}

impl ExpiryRefused {
    /// The response. Earlier releases refuse each expiry with `RequestNotValid`, so a network without the setting does too.
    pub fn reply(self) -> Reply {
        let (code, message, hint) = match self {
            Self::Off => (
                "RequestNotValid",
                "this network does not allow payloads to expire",
                "ask the members to set expiry in the settings of the adapter payloads, which needs protocol 7",
            ),
            Self::OutOfRange => (
                "PayloadExpiryNotValid",
                "the expiry has passed by the ledger's time, or is after the year 2254",
                "give a future time, in microseconds since 1970",
            ),
        };
        Reply::json(400, json!({"error": {"code": code, "message": message, "hint": hint}}).to_string())
    }
}

/// Checks the expiry of a new payload.
pub fn check(view: &impl Lookup, context: &CallContext<'_>, expires_at: Time) -> Result<(), ExpiryRefused> {
    if !settings::allows_expiry(view) {
        return Err(ExpiryRefused::Off);
    }
    if expires_at <= context.block.time || expires_at > EXPIRY_MAX {
        return Err(ExpiryRefused::OutOfRange);
    }
    Ok(())
}

/// Stores the expiry of a new payload.
pub fn schedule(tx: &mut Tx<'_>, id: u64, expires_at: Time) {
    EXPIRIES.put(tx, &id, &expires_at);
    PENDING.put(tx, &(expires_at.0, id), &true);
}

/// Notes that a payload is deleted. Writes nothing for a payload without an expiry.
pub fn cancel(tx: &mut Tx<'_>, id: u64) {
    if let Some(expires_at) = of(tx, id) {
        PENDING.remove(tx, &(expires_at.0, id));
    }
}

/// The expiry of a payload, if it has one.
pub fn of(view: &impl Lookup, id: u64) -> Option<Time> {
    // Only a lying leader writes a malformed one.
    EXPIRIES.get(view, &id).ok().flatten()
}

/// The calls that delete the payloads whose time has come, each in the name of its author.
pub fn due(state: &State, now: Time) -> Vec<Due> {
    let mut calls = Vec::new();
    for ((expires_at, id), _) in PENDING.range(state, ..=(now.0, u64::MAX)).take(EXPIRIES_PER_ROUND_MAX).flatten() {
        // The leader replaces an unknown actor with its own owner.
        let actor = stored_record(state, id).map(|record| record.author).unwrap_or_default();
        calls.push(Due { actor, call: Call::Expire(Time(expires_at), id).to_bytes().into() });
    }
    calls
}

/// Deletes a payload as its author would, if its time has come. The reply is empty, because the call's actor need not be a reader.
pub fn expire(tx: &mut Tx<'_>, context: &CallContext<'_>, expires_at: Time, id: u64) -> Result<Reply, Refusal> {
    if context.block.time < expires_at || !PENDING.has(tx, &(expires_at.0, id)) {
        return Err(Refusal::PayloadNotFound);
    }
    // Even an entry that a lying leader has written without a record goes, so that it cannot hold up the later ones.
    PENDING.remove(tx, &(expires_at.0, id));
    if let Some(record) = stored_record(tx, id)
        && record.deleted_by().is_none()
    {
        let author = record.author;
        crate::mark_deleted(tx, id, record, author);
    }
    Ok(Reply::new(200, ContentType::Binary, bytes::Bytes::new()).with_writes().private())
}

/// The latest expiry, in the year 2255: JavaScript would round a higher number. It also catches a time in nanoseconds.
const EXPIRY_MAX: Time = Time((1 << 53) - 1);

/// The most payloads that expire in one round of due calls: some 500 a second, which leaves most of a block to clients.
pub const EXPIRIES_PER_ROUND_MAX: usize = 128;
