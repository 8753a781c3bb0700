//! The digest of a state, from its entries.

use synod_crypto::Hasher;
use synod_types::{Digest, Seqno};

/// Computes [`State::digest`](crate::State::digest) without the state. It takes the maps that are not append-only, ascending.
#[derive(Default)]
pub struct StateHasher(Hasher);

impl StateHasher {
    /// Begins a map. Exactly `count` entries must follow.
    pub fn begin_map(&mut self, name: &str, count: u64) {
        self.sized(name.as_bytes());
        self.sized(&count.to_le_bytes());
    }

    /// Adds the entry with the next key.
    pub fn add(&mut self, key: &[u8], version: Seqno, value: &[u8]) {
        self.sized(key);
        self.sized(&version.0.to_le_bytes());
        self.sized(value);
    }

    /// The digest.
    pub fn finish(self) -> Digest {
        self.0.finish()
    }

    fn sized(&mut self, bytes: &[u8]) {
        self.0.update(&(bytes.len() as u64).to_le_bytes());
        self.0.update(bytes);
    }
}
