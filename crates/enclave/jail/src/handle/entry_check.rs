//! Checks the entries that a worker sends for a snapshot, and computes their digest.
//!
//! Nodes compare this digest. If the worker stated it, a compromised one could leave a false state for its successor unnoticed.

use std::io;

use synod_kv::{Entry, StateHasher};
use synod_types::Digest;

use crate::pipes::violation;

pub struct EntryCheck {
    payers: usize,
    /// Of the maps that have not begun.
    counts: std::vec::IntoIter<u64>,
    map: String,
    /// The entries that `map` still lacks.
    left: u64,
    hasher: StateHasher,
}

impl EntryCheck {
    pub fn new(payers: usize, counts: Vec<u64>) -> Self {
        Self { payers, counts: counts.into_iter(), map: String::new(), left: 0, hasher: StateHasher::default() }
    }

    pub fn add<'e>(&mut self, entry: Entry<'e>) -> io::Result<Entry<'e>> {
        // The node takes its members and rules from the same snapshot when it starts again.
        if entry.map.starts_with("gov.") || entry.payer.0 as usize > self.payers {
            return Err(violation("a snapshot has an entry of governance, or of an unknown payer"));
        }
        if entry.is_append_only() {
            return Ok(entry);
        }
        if self.left == 0 {
            self.left = self.counts.next().unwrap_or(0);
            entry.map.clone_into(&mut self.map);
            self.hasher.begin_map(entry.map, self.left);
        }
        self.left = self.left.checked_sub(1).filter(|_| self.map == entry.map).ok_or_else(miscounted)?;
        self.hasher.add(entry.key, entry.version, entry.value);
        Ok(entry)
    }

    pub fn finish(self) -> io::Result<Digest> {
        if self.left == 0 && self.counts.len() == 0 { Ok(self.hasher.finish()) } else { Err(miscounted()) }
    }
}

fn miscounted() -> io::Error {
    violation("a map in a snapshot has another size than announced")
}

#[cfg(test)]
mod tests {
    use synod_kv::{MapName, State, WriteSet};
    use synod_types::Seqno;

    use super::*;

    #[test]
    fn the_digest_is_that_of_the_state_if_the_counts_are_true() {
        let mut writes = WriteSet::default();
        for (map, key) in [("log.a", b"1"), ("log.a", b"2"), ("log.b", b"1"), ("log._old", b"1")] {
            writes.put(&MapName::from_static(map), key, b"v");
        }
        let mut state = State::default();
        state.apply(&writes, Seqno(3));
        let digest = |counts: &[u64]| {
            let mut check = EntryCheck::new(0, counts.to_vec());
            state.entries().try_for_each(|entry| check.add(entry).map(drop)).and_then(|()| check.finish()).ok()
        };
        assert_eq!(digest(&[2, 1]), Some(state.digest()));
        assert_eq!([&[3][..], &[2], &[1, 2], &[2, 2], &[2, 1, 1], &[0, 2, 1]].map(digest), [None; 6]);
    }
}
