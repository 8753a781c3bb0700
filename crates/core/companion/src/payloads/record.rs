//! What the ledger contains of a payload.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use synod_crypto::{SEAL_OVERHEAD, SealingKey, sha256};
use synod_types::codec::field::List;
use synod_types::{ActorId, Digest, encode_fields, encode_variants};
use synod_worker::Reply;

use super::HOLDERS_MAX;

/// What an author states about a payload.
#[derive(Clone, PartialEq, Eq)]
pub struct Content {
    /// Its SHA-256. Authors should include random bytes in the payload, or the digest confirms a guess of it.
    pub digest: Digest,
    /// Its size in bytes.
    pub size: u32,
    /// The actors whose nodes store it; at least one.
    pub holders: BTreeSet<ActorId>,
}

/// A payload in the state.
#[derive(Clone, PartialEq, Eq)]
pub struct Record {
    /// The actor that has created it.
    pub author: ActorId,
    /// What the author has stated.
    pub content: Content,
    status: Status,
}

/// Both have the same size. So a deletion succeeds at the state quota, and leaves the charge for the record with its author.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Status {
    /// With the key of the holders' files. It is in the state, so that files stay readable when a node gets a new key, or the network is
    /// recovered.
    Stored(Digest),
    /// By this actor.
    Deleted(ActorId),
}

encode_fields! { Record as "record of a payload" { author, content, status } }

impl Record {
    /// A new payload. Its files are encrypted with `secret`.
    pub const fn new(author: ActorId, content: Content, secret: Digest) -> Self {
        Self { author, content, status: Status::Stored(secret) }
    }

    /// The record after `actor` has deleted the payload. It has no key.
    #[must_use]
    pub fn deleted(self, actor: ActorId) -> Self {
        Self { status: Status::Deleted(actor), ..self }
    }

    /// The actor that has deleted it.
    pub const fn deleted_by(&self) -> Option<ActorId> {
        if let Status::Deleted(actor) = self.status { Some(actor) } else { None }
    }

    /// Encrypts the content for a file. `None` if the bytes are not this payload, or it is deleted.
    pub fn seal(&self, content: &[u8]) -> Option<Vec<u8>> {
        let is_content = content.len() == self.content.size as usize && sha256(&[content]) == self.content.digest;
        Some(self.key().filter(|_| is_content)?.seal(0, 0, &[], content.to_vec()))
    }

    /// The size of the file, in bytes.
    pub const fn sealed_size(&self) -> usize {
        self.content.size as usize + SEAL_OVERHEAD
    }

    /// Decrypts a file. `None` if it is damaged or belongs to another payload, or the payload is deleted.
    pub fn open(&self, sealed: &[u8]) -> Option<Vec<u8>> {
        self.key()?.open(0, 0, &[], sealed).ok()
    }

    fn key(&self) -> Option<SealingKey> {
        if let Status::Stored(secret) = self.status { Some(SealingKey::payload(&secret.0)) } else { None }
    }

    /// The record as clients see it.
    pub fn json(&self, id: u64) -> Value {
        let Content { digest, size, holders } = &self.content;
        json!({
            "id": id,
            "author": self.author.to_hex(),
            "digest": digest.to_hex(),
            "size": size,
            "holders": holders.iter().map(ActorId::to_hex).collect::<Vec<_>>(),
            "deleted_by": self.deleted_by().map(|actor| actor.to_hex()),
        })
    }

    /// A response with [`Self::json`].
    pub fn reply(&self, id: u64) -> Reply {
        Reply::json(200, self.json(id).to_string())
    }
}

encode_variants! { Status { 0 => Stored(digest), 1 => Deleted(actor) } }

encode_fields! { Content as "content of a payload" { digest, size, holders: List(HOLDERS_MAX) } }
