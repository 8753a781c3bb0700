//! The deletion of messages. Only its author deletes a message.
//!
//! The change feed is derived from the state, so a message that just vanished would stay in the databases of subscribers. A deletion
//! therefore leaves a *tombstone*, which the feed reports. It has the key and the readers of the message, but no text. It is never
//! larger than what it replaces, so an actor at its state quota can delete its own messages.
//!
//! A tombstone stays when its key gets a new message. That message may have other readers, and the earlier ones must still learn of
//! the deletion. The feed has the tombstone before the new message.

use synod_crypto::sha256;
use synod_kv::{Map, Tx, Value};
use synod_types::{ActorId, Digest};

use crate::former_readers::{ListKey, list_key};
use crate::{Refusal, messages};

/// The deleted messages that had no list of readers, by author and key. The values are empty.
pub static TOMBSTONES: Map<(ActorId, u64), Value> = Map::from_static("log.own_tombstones");

/// The readers of deleted messages, by author, key and the digest of these readers. So a later deletion at the same key
/// replaces a tombstone only if it reaches the same readers.
pub static TOMBSTONES_WITH_READERS: Map<ListKey, Value> = Map::from_static("log.private_tombstones");

/// The digest in the receipt of a deletion: SHA-256(`synod log private deletion v1` || author, 32 B || key, 8 B, big-endian).
pub fn deletion_claims(author: ActorId, key: u64) -> Digest {
    sha256(&[b"synod log private deletion v1", &author.0, &key.to_be_bytes()])
}

/// Deletes a message of the caller, and returns the digest for the receipt. It reads only entries under the caller's own ID, so
/// hidden messages have no effect on it.
pub fn delete(tx: &mut Tx<'_>, author: ActorId, key: u64) -> Result<Digest, Refusal> {
    if !messages::exists(tx, author, key) {
        return Err(Refusal::KeyNotFound);
    }
    match messages::readers(tx, author, key) {
        Some(readers) => TOMBSTONES_WITH_READERS.put(tx, &list_key(author, key, readers.as_slice()), &readers),
        None => TOMBSTONES.put(tx, &(author, key), &Value::new(b"")),
    }
    messages::remove(tx, author, key);
    Ok(deletion_claims(author, key))
}
