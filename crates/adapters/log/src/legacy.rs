//! Shared messages, which only networks from before revision 2 have. All actors read, replace and delete them at the same keys.
//!
//! The state does not say who wrote a shared message. So from revision 2 on, no actor can write one, and a read returns one only
//! to an actor that asks for it by its own path. Every actor can still delete one, because its author must be able to.

use bytes::Bytes;
use synod_crypto::sha256;
use synod_kv::{Lookup, Map, Tx, Value};
use synod_types::Digest;

use crate::Refusal;

/// The shared messages.
pub static MESSAGES: Map<u64, Value> = Map::from_static("log.messages");

/// The keys at which a shared message was deleted. The values are empty.
pub static TOMBSTONES: Map<u64, Value> = Map::from_static("log.tombstones");

/// The digest in the receipt of a shared message: SHA-256(`synod log message v1` || key, 8 B, big-endian || message).
pub fn shared_claims(key: u64, message: &[u8]) -> Digest {
    sha256(&[b"synod log message v1", &key.to_be_bytes(), message])
}

/// The digest in the receipt of its deletion: SHA-256(`synod log deletion v1` || key, 8 B, big-endian).
pub fn shared_deletion_claims(key: u64) -> Digest {
    sha256(&[b"synod log deletion v1", &key.to_be_bytes()])
}

/// Stores a shared message, and returns the digest for its receipt.
pub fn put(tx: &mut Tx<'_>, key: u64, message: &[u8]) -> Digest {
    MESSAGES.put(tx, &key, &Value::new(message));
    shared_claims(key, message)
}

/// The shared message at `key`.
pub fn get(view: &impl Lookup, key: u64) -> Option<Bytes> {
    Some(MESSAGES.get(view, &key).ok()??.to_bytes())
}

/// Deletes a shared message, and returns the digest for the receipt.
pub fn delete(tx: &mut Tx<'_>, key: u64) -> Result<Digest, Refusal> {
    if !MESSAGES.has(tx, &key) {
        return Err(Refusal::KeyNotFound);
    }
    MESSAGES.remove(tx, &key);
    TOMBSTONES.put(tx, &key, &Value::new(b""));
    Ok(shared_deletion_claims(key))
}

/// The refusal for an actor without a message of its own at `key`. It may have written the shared one there, so "not found" could be wrong.
pub fn absence(view: &impl Lookup, key: u64) -> Refusal {
    if MESSAGES.has(view, &key) { Refusal::MessageShared } else { Refusal::KeyNotFound }
}
