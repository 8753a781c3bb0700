//! Payloads: data that only the nodes of named organisations store. This adapter keeps the ledger's part: a [`Record`] with the digest.
//! The content never passes through it; the enclaves of the *holders* store and exchange it.
//!
//! | request | answer |
//! |---|---|
//! | `POST /app/payloads`, `{"digest", "size", "holders"}`, optionally with `"expires_at"` | 200, the record with its `id` |
//! | `GET /app/payloads/<id>` | 200, the record; 404 if there is none that the actor may read |
//! | `GET /app/payloads?after=<id>` | 200, `{"payloads": [record]}`: the next ones that the actor may read |
//! | `DELETE /app/payloads/<id>` | 200, the record. The author deletes all copies, and another holder its own. The digest stays |
//!
//! The author and the holders may read a payload. Every lookup begins at an entry under the actor's own ID, so others
//! never load a hidden record.
//!
//! Settings: `{"quota_mib": 1024, "unique_ids": true, "expiry": true, "revision": 2}`. The quota is the content that each author may have at a time. The second key
//! needs protocol 6, and keeps the IDs of payloads that a recovery has lost from being used again. The third needs protocol 7,
//! and lets an author choose a time at which its payload is deleted. The revision needs protocol 8. Without it, any holder deletes all copies.

mod companions;
mod copies;
mod expiry;
mod frontend;
mod ids;
mod settings;

use std::sync::Arc;

use serde_json::Value;
use synod_companion::payloads::{Call, HELD, HOLDERS_MAX, RECORDS, held_by};
pub use synod_companion::payloads::{Content, NAME, PAYLOAD_BYTES_MAX, Record, Refusal};
use synod_crypto::sha256;
use synod_kv::{Lookup, Map, Tx};
use synod_types::{ActorId, Decode, Digest, Time};
use synod_worker::{Adapter, AdapterKit, CallContext, Reply, SetupError};

pub use crate::companions::COMPANIONS;
use crate::frontend::PayloadFrontend;
use crate::settings::Settings;
pub use crate::settings::with_defaults;

/// What a payload counts at least towards its author's quota, in bytes. So the quota also limits the number of files.
const CHARGED_BYTES_MIN: u64 = 16 << 10;

/// The adapter, for a worker.
pub fn kit() -> AdapterKit {
    AdapterKit { name: NAME, adapter: || Box::new(Payloads), frontend: Arc::new(PayloadFrontend) }
}

/// The digest in the receipt of a new payload: SHA-256(`synod payload v1` || author, 32 B || digest, 32 B || holders, 32 B each, ascending).
pub fn claims(author: ActorId, content: &Content) -> Digest {
    let holders: Vec<u8> = content.holders.iter().flat_map(|holder| holder.0).collect();
    sha256(&[b"synod payload v1", &author.0, &content.digest.0, &holders])
}

/// The record with this ID, whatever its readers. For nodes.
///
/// A lying node can forward or write one above the limit. Reads skip it, because the node would replace a worker that shows it.
fn record(view: &impl Lookup, id: u64) -> Option<Record> {
    stored_record(view, id).filter(|record| record.content.size as usize <= PAYLOAD_BYTES_MAX)
}

/// The same, of any size. Calls, and answers that contain no size, use this. So all releases give the same results.
fn stored_record(view: &impl Lookup, id: u64) -> Option<Record> {
    // Only a lying leader writes a malformed record.
    RECORDS.get(view, &id).ok().flatten()
}

/// The record with this ID [as `actor` sees it](copies::seen_by), if it may read it.
///
/// # Errors
/// If it is absent or hidden.
fn record_for(view: &impl Lookup, actor: ActorId, id: u64) -> Result<Record, Refusal> {
    if !READERS.has(view, &(actor, id)) {
        return Err(Refusal::PayloadNotFound);
    }
    let record = record(view, id).ok_or(Refusal::PayloadNotFound)?;
    Ok(copies::seen_by(view, actor, id, record))
}

/// A record as clients see it. Only a payload with an expiry has the field `expires_at`.
fn record_json(view: &impl Lookup, id: u64, record: &Record) -> Value {
    let mut json = record.json(id);
    if let Some(expires_at) = expiry::of(view, id) {
        json["expires_at"] = expires_at.0.into();
    }
    json
}

/// A response with [`record_json`].
fn record_reply(view: &impl Lookup, id: u64, record: &Record) -> Reply {
    Reply::json(200, record_json(view, id, record).to_string())
}

/// Whether any payload has a record, even a deleted one.
fn has_records(view: &impl Lookup) -> bool {
    RECORDS.range(view, ..).next().is_some()
}

/// Each reader with the IDs of its payloads.
static READERS: Map<(ActorId, u64), bool> = Map::from_static("payloads.readers");

/// Author to the bytes that count towards its quota.
static USED: Map<ActorId, u64> = Map::from_static("payloads.used");

/// The quota of each author, in bytes.
static QUOTA: Map<(), u64> = Map::from_static("payloads.quota");

/// The ordered part.
struct Payloads;

impl Adapter for Payloads {
    fn genesis(&mut self, tx: &mut Tx<'_>, settings: &[u8]) -> Result<(), SetupError> {
        let Settings { quota_mib, unique_ids, expiry, has_revision } = Settings::parse(settings).map_err(|error| {
            SetupError { adapter: NAME, reason: format!("{error}; the settings have the form {{\"quota_mib\": 1024}}") }
        })?;
        QUOTA.put(tx, &(), &(u64::from(quota_mib) << 20));
        if let Some(unique_ids) = unique_ids {
            ids::UNIQUE_IDS.put(tx, &(), &unique_ids);
        }
        settings::set_expiry(tx, expiry == Some(true));
        if has_revision {
            copies::OWN_COPIES.put(tx, &(), &true);
        }
        Ok(())
    }

    fn configure(&mut self, tx: &mut Tx<'_>, _old: &[u8], new: &[u8]) -> Result<(), SetupError> {
        self.genesis(tx, new)
    }

    fn protocol_needed(&self, settings: &[u8]) -> u32 {
        settings::protocol_needed(settings)
    }

    fn is_repeatable(&self, _input: &[u8]) -> bool {
        true
    }

    fn execute(&mut self, tx: &mut Tx<'_>, context: &CallContext<'_>, input: &[u8]) -> Reply {
        let reply = match Call::from_bytes(input) {
            Ok(Call::Create(content)) => create(tx, context, content, None),
            Ok(Call::Delete(id)) => delete(tx, context.actor.id, id),
            Ok(Call::CreateExpiring(content, expires_at)) => create(tx, context, content, Some(expires_at)),
            Ok(Call::Expire(expires_at, id)) => expiry::expire(tx, context, expires_at, id),
            Err(_) => Err(Refusal::RequestNotValid),
        };
        reply.unwrap_or_else(Refusal::reply)
    }
}

fn create(
    tx: &mut Tx<'_>,
    context: &CallContext<'_>,
    content: Content,
    expires_at: Option<Time>,
) -> Result<Reply, Refusal> {
    if let Some(expires_at) = expires_at
        && let Err(refused) = expiry::check(tx, context, expires_at)
    {
        return Ok(refused.reply());
    }
    let author = context.actor.id;
    let used = used(tx, author).saturating_add(charge(&content));
    if used > QUOTA.get(tx, &()).ok().flatten().unwrap_or_default() {
        return Err(Refusal::PayloadQuotaUsedUp);
    }
    let id = ids::next_id(tx, context);
    USED.put(tx, &author, &used);
    READERS.put(tx, &(author, id), &true);
    for holder in &content.holders {
        READERS.put(tx, &(*holder, id), &true);
        HELD.put(tx, &(*holder, id), &true);
    }
    let secret = sha256(&[b"synod payload secret v1", &context.block.seed, &id.to_le_bytes()]);
    let record = Record::new(author, content, secret);
    RECORDS.put(tx, &id, &record);
    if let Some(expires_at) = expires_at {
        expiry::schedule(tx, id, expires_at);
    }
    Ok(record_reply(tx, id, &record).with_writes().private().with_claims(claims(author, &record.content)))
}

fn delete(tx: &mut Tx<'_>, actor: ActorId, id: u64) -> Result<Reply, Refusal> {
    if !READERS.has(tx, &(actor, id)) {
        return Err(Refusal::PayloadNotFound);
    }
    let record = stored_record(tx, id).ok_or(Refusal::PayloadNotFound)?;
    if record.deleted_by().is_some() {
        return Ok(record_reply(tx, id, &record));
    }
    if copies::OWN_COPIES.has(tx, &()) && copies::has_removed(tx, actor, id, &record) {
        return Ok(record_reply(tx, id, &copies::seen_by(tx, actor, id, record)));
    }
    let record = if copies::deletes_all(tx, actor, id, &record) {
        mark_deleted(tx, id, record, actor)
    } else {
        copies::remove(tx, actor, id, record)
    };
    Ok(record_reply(tx, id, &record).with_writes().private())
}

/// Drops the key of a stored payload and frees its quota. The holders' nodes then remove their files. Returns the new record.
fn mark_deleted(tx: &mut Tx<'_>, id: u64, record: Record, actor: ActorId) -> Record {
    let record = record.deleted(actor);
    USED.put(tx, &record.author, &used(tx, record.author).saturating_sub(charge(&record.content)));
    record.content.holders.iter().for_each(|holder| HELD.remove(tx, &(*holder, id)));
    RECORDS.put(tx, &id, &record);
    expiry::cancel(tx, id);
    record
}

fn used(view: &impl Lookup, author: ActorId) -> u64 {
    USED.get(view, &author).ok().flatten().unwrap_or_default()
}

fn charge(content: &Content) -> u64 {
    u64::from(content.size).max(CHARGED_BYTES_MIN)
}

#[cfg(test)]
mod tests;
