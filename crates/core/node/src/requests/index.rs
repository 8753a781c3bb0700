//! Finds requests by their keys, with nine bytes for each bucket.
//!
//! A busy node remembers millions of requests. A map with their keys would take five times the memory, and hash all keys again
//! whenever it grows, while no block commits.

use std::hash::{Hash, Hasher};

use hashbrown::HashTable;
use siphasher::sip::SipHasher13;

use crate::requests::table::RequestKey;

/// The numbers of requests, by a hash of their keys.
pub struct RequestIndex {
    entries: HashTable<Entry>,
    /// Has a secret key, because clients choose request IDs.
    hasher: SipHasher13,
}

#[derive(Clone, Copy, PartialEq, Eq)]
struct Entry {
    hash: u32,
    number: u32,
}

impl RequestIndex {
    /// An empty index. Clients must not know `seed`.
    pub fn new(seed: &[u8; 32]) -> Self {
        let digest = synod_crypto::sha256(&[b"synod request index", seed]);
        let key = digest.0.first_chunk().expect("a digest is longer than a key");
        Self { entries: HashTable::new(), hasher: SipHasher13::new_with_key(key) }
    }

    /// An empty index with the same secret.
    pub const fn emptied(&self) -> Self {
        Self { entries: HashTable::new(), hasher: self.hasher }
    }

    /// The numbers of all requests with this key, and rarely of others, in any order.
    pub fn candidates(&self, key: RequestKey) -> impl Iterator<Item = u32> {
        let hash = self.hash(key);
        self.entries.iter_hash(widen(hash)).filter(move |entry| entry.hash == hash).map(|entry| entry.number)
    }

    /// Adds requests with consecutive numbers, which wrap around.
    pub fn insert(&mut self, first: u32, keys: impl Iterator<Item = RequestKey>) {
        for entry in self.entries_of(first, keys) {
            self.entries.insert_unique(widen(entry.hash), entry, |entry| widen(entry.hash));
        }
    }

    /// Undoes [`Self::insert`], and frees memory after a burst.
    pub fn remove(&mut self, first: u32, keys: impl Iterator<Item = RequestKey>) {
        for entry in self.entries_of(first, keys) {
            let found = self.entries.find_entry(widen(entry.hash), |other| *other == entry);
            found.ok().expect("only inserted requests are removed").remove();
        }
        if self.entries.len() < self.entries.capacity() / 8 {
            self.entries.shrink_to(2 * self.entries.len(), |entry| widen(entry.hash));
        }
    }

    /// Hashes all keys first, so that the processor can wait for several buckets at once.
    fn entries_of(&self, first: u32, keys: impl Iterator<Item = RequestKey>) -> Vec<Entry> {
        keys.zip(0..).map(|(key, place)| Entry { hash: self.hash(key), number: first.wrapping_add(place) }).collect()
    }

    fn hash(&self, key: RequestKey) -> u32 {
        let mut hasher = self.hasher;
        key.hash(&mut hasher);
        hasher.finish() as u32
    }
}

/// The table uses both the lowest and the highest bits of a hash.
fn widen(hash: u32) -> u64 {
    u64::from(hash) << 32 | u64::from(hash)
}
