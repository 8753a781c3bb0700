//! The deletion of messages. An actor may delete exactly the messages that it may overwrite.
//!
//! The change feed is derived from the state, so a message that just vanished would stay in the databases of subscribers. A deletion
//! therefore leaves a *tombstone*, which the feed reports. It has the key and the readers of the message, but no text. It is never
//! larger than what it replaces, so an actor at its state quota can delete its own messages.
//!
//! A tombstone stays when its key gets a new message. That message may have other readers, and the earlier ones must still learn of
//! the deletion. The feed has the tombstone before the new message.

use bytes::Bytes;
use serde_json::json;
use synod_crypto::sha256;
use synod_kv::{Map, Tx, Value};
use synod_types::{ActorId, Digest};
use synod_worker::{ContentType, Reply};

use crate::former_readers::{ListKey, list_key};
use crate::{MESSAGES, Refusal, private, settings};

/// The keys at which a message without readers was deleted. The values are empty.
pub static TOMBSTONES: Map<u64, Value> = Map::from_static("log.tombstones");

/// The readers of deleted private messages, by author, key and the digest of these readers. So a later deletion at the same key
/// replaces a tombstone only if it reaches the same readers.
pub static PRIVATE_TOMBSTONES: Map<ListKey, Value> = Map::from_static("log.private_tombstones");

/// The digest in the receipt of a deletion: SHA-256(`synod log deletion v1` || key, 8 B, big-endian).
pub fn deletion_claims(key: u64) -> Digest {
    sha256(&[b"synod log deletion v1", &key.to_be_bytes()])
}

/// The same for a private message: SHA-256(`synod log private deletion v1` || author, 32 B || key, 8 B, big-endian).
pub fn private_deletion_claims(author: ActorId, key: u64) -> Digest {
    sha256(&[b"synod log private deletion v1", &author.0, &key.to_be_bytes()])
}

/// Deletes a message that all actors read and write.
pub fn delete(tx: &mut Tx<'_>, key: u64) -> Reply {
    if !settings::allows_deletions(tx) {
        return not_allowed();
    }
    if !MESSAGES.has(tx, &key) {
        return Refusal::KeyNotFound.reply();
    }
    MESSAGES.remove(tx, &key);
    TOMBSTONES.put(tx, &key, &Value::new(b""));
    deleted(deletion_claims(key))
}

/// Deletes a private message of the caller. It reads only entries under the caller's own ID, so hidden messages have no effect on it.
pub fn delete_private(tx: &mut Tx<'_>, author: ActorId, key: u64) -> Reply {
    if !settings::allows_deletions(tx) {
        return not_allowed();
    }
    let Some(readers) = private::remove(tx, author, key) else { return Refusal::KeyNotFound.reply() };
    PRIVATE_TOMBSTONES.put(tx, &list_key(author, key, readers.as_slice()), &readers);
    deleted(private_deletion_claims(author, key)).private()
}

fn deleted(claims: Digest) -> Reply {
    Reply::new(200, ContentType::Binary, Bytes::new()).with_writes().with_claims(claims)
}

/// The response without the setting. It has the status and the code with which earlier releases refuse a deletion.
fn not_allowed() -> Reply {
    let message = "this network does not allow the deletion of messages";
    let hint = "ask the members to set deletions in the settings of the adapter log, which needs protocol 7";
    Reply::json(405, json!({"error": {"code": "MethodNotAllowed", "message": message, "hint": hint}}).to_string())
}
