//! Builds a state from a snapshot, in no more memory than the running node has used for it.
//!
//! A map is a B+ tree, which splits a full leaf in halves. A snapshot lists its keys in ascending order. If they were inserted in
//! that order, no later key would reach a left half, and every leaf would stay half empty. Keys in random order fill about 69 %
//! of a leaf (Yao, "On random 2-3 trees", 1978).
//!
//! So the builder defers every third entry until its leaf has been split, which fills 75 % of each leaf. Fuller leaves would
//! all split soon after the restart.

use std::collections::VecDeque;

use synod_types::redacted_debug;

use crate::{Entry, Key, MapName, State, Stored};

/// Builds a state from the [entries](State::entries) of another one.
///
/// ```
/// use synod_kv::{Entry, MapName, State, StateBuilder, WriteSet};
/// use synod_types::{Encoder, Seqno};
///
/// let mut writes = WriteSet::default();
/// writes.put(&MapName::from_static("log.messages"), b"k", b"hello");
/// let mut state = State::default();
/// state.apply(&writes, Seqno(7));
///
/// let mut sequence = Encoder::default();
/// let mut last_map = String::new();
/// state.entries().for_each(|entry| entry.encode(&mut last_map, &mut sequence));
///
/// let mut equal = StateBuilder::default();
/// for entry in Entry::decode_all(&sequence.finish()) {
///     equal.insert(entry?);
/// }
/// assert_eq!(equal.finish().digest(), state.digest());
/// # Ok::<(), synod_types::DecodeError>(())
/// ```
#[derive(Default)]
pub struct StateBuilder {
    state: State,
    /// The map of the last entry.
    map: Option<MapName>,
    /// Entries of that map that are not in `state` yet, ascending by key.
    deferred: VecDeque<(Key, Stored)>,
    entry_count: u64,
    /// The size of the append-only entries that are not in a table yet.
    unpacked_history_bytes: usize,
}

redacted_debug! { StateBuilder { state, map } }

impl StateBuilder {
    /// Adds an entry. It replaces an earlier one with the same map and key.
    ///
    /// # Panics
    /// If no state can have it. [`Entry::decode_all`] returns no such entry.
    pub fn insert(&mut self, entry: Entry<'_>) {
        let is_same_map = self.map.as_ref().is_some_and(|map| map.as_str() == entry.map);
        let is_ascending = self.deferred.back().is_none_or(|(key, _)| key.as_slice() < entry.key);
        if !is_same_map || !is_ascending {
            // Otherwise, a deferred entry could go to the wrong map, or overwrite a later value of its key.
            self.insert_deferred(0);
        }
        self.map.take_if(|_| !is_same_map);
        let map = self.map.get_or_insert_with(|| MapName::new(entry.map).expect("entries have valid names"));

        let key = Key::new(entry.key);
        let stored = Stored { version: entry.version, payer: entry.payer, value: entry.value.into() };
        self.entry_count += 1;
        if map.is_append_only() {
            self.state.insert(map, key, stored);
            self.pack_history(entry);
        } else if self.entry_count.is_multiple_of(DEFER_EVERY) {
            self.deferred.push_back((key, stored));
            self.insert_deferred(DEFERRED_COUNT);
        } else {
            self.state.insert(map, key, stored);
        }
    }

    /// The state.
    pub fn finish(mut self) -> State {
        self.insert_deferred(0);
        self.state
    }

    /// Inserts the deferred entries, except for the newest `kept`.
    fn insert_deferred(&mut self, kept: usize) {
        let Some(map) = &self.map else { return };
        let due = self.deferred.len().saturating_sub(kept);
        for (key, stored) in self.deferred.drain(..due) {
            self.state.insert(map, key, stored);
        }
    }

    /// Moves the append-only entries into a table once there are enough, as a running node does after each block. Building
    /// a table takes several times its size.
    fn pack_history(&mut self, added: Entry<'_>) {
        self.unpacked_history_bytes += added.map.len() + added.key.len() + added.value.len();
        if self.unpacked_history_bytes >= HISTORY_TABLE_BYTES {
            self.state.history.end_block();
            self.unpacked_history_bytes = 0;
        }
    }
}

/// A split leaves 8 of 16 entries in a leaf. The deferred ones add 4.
const DEFER_EVERY: u64 = 3;

/// While this many entries are deferred, twice as many are inserted. That is more than a leaf holds, so it has been split by then.
const DEFERRED_COUNT: usize = 16;

/// The history merges four such tables into one that needs no further merge.
const HISTORY_TABLE_BYTES: usize = 512 << 10;

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;
    use synod_types::Seqno;

    use super::*;
    use crate::{AppendOnly, Payer};

    fn entry<'e>(map: &'e str, key: &'e [u8], value: &'e [u8]) -> Entry<'e> {
        Entry { map, key, version: Seqno(1), payer: Payer::NONE, value }
    }

    /// Short keys are stored inside their leaf, so neighbours in a leaf are exactly one entry apart in memory.
    #[test]
    fn ascending_entries_fill_three_quarters_of_each_leaf() {
        let mut builder = StateBuilder::default();
        for key in 0..12_000_u32 {
            builder.insert(entry("shop.prices", &key.to_be_bytes(), b"5"));
        }
        let state = builder.finish();
        let addresses: Vec<_> = state.entries().map(|entry| entry.key.as_ptr().addr()).collect();
        let leaves = addresses.chunk_by(|one, next| one + size_of::<(Key, Stored)>() == *next).count();
        assert_eq!(addresses.len(), 12_000);
        assert!((999..=1_001).contains(&leaves), "{leaves} leaves");
    }

    #[test]
    fn history_is_packed_on_the_way_and_keeps_the_latest_values() {
        let mut builder = StateBuilder::default();
        for round in [1, 2] {
            for key in 0..200_u8 {
                builder.insert(entry("shop._sales", &[key], &[round; 10_000]));
            }
        }
        let state = builder.finish();
        assert!(state.appended_in_block().entries().count() * 10_000 < HISTORY_TABLE_BYTES);
        let sales = AppendOnly::new(MapName::from_static("shop._sales"));
        for key in 0..200_u8 {
            assert_eq!(sales.get(&state, &[key]), Ok(Some([2; 10_000].into())));
        }
    }

    proptest! {
        #[test]
        fn entries_may_repeat_and_come_in_any_order(runs in vec((0..3_usize, 0..100_u8, 0..100_u8, any::<u8>()), 0..8)) {
            let mut builder = StateBuilder::default();
            let mut expected = State::default();
            for (map, first, count, value) in runs {
                let map = MapName::from_static(["shop.prices", "shop.stock", "shop._sales"][map]);
                for key in first..first + count {
                    builder.insert(entry(map.as_str(), &[key], &[value]));
                    expected.insert(&map, [key].into(), Stored { version: Seqno(1), payer: Payer::NONE, value: [value].into() });
                }
            }
            let built = builder.finish();
            let [built, expected] = [&built, &expected]
                .map(|state| Vec::from_iter(state.entries().map(|entry| (entry.map, entry.key, entry.value))));
            prop_assert_eq!(built, expected);
        }
    }
}
