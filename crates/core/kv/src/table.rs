//! Tables: sorted entries in one piece of memory. They are small, and files consist of them.
//!
//! ```text
//! table = prefix: bytes, entry*, offset: u32*, count: u32     the offsets of the entries in the table
//! entry = key: bytes, value: bytes                           the key without the prefix, which all keys share
//! bytes = size: u32, the bytes                               integers are little-endian
//! ```

use std::cmp::Ordering;
use std::convert::Infallible;

use synod_types::Decoder;
use synod_types::limits::{KEY_BYTES_MAX, MAP_NAME_BYTES_MAX, VALUE_BYTES_MAX};

/// Sorted entries.
pub struct Table(Vec<u8>);

impl Table {
    /// The table with these bytes, which [`TableBuilder`] has returned.
    pub const fn new(bytes: Vec<u8>) -> Self {
        Self(bytes)
    }

    /// The table with these bytes from another node; `None` unless it has entries of append-only maps, ascending and within the limits.
    pub fn checked(bytes: &[u8]) -> Option<Self> {
        let (rest, count) = bytes.split_last_chunk()?;
        let count = u32::from_le_bytes(*count) as usize;
        let (entries, offsets) = rest.split_at_checked(rest.len().checked_sub(count.checked_mul(4)?)?)?;
        let mut input = Decoder::new(entries);
        let prefix = input.bytes(usize::MAX).ok()?;
        let zero_in = |bytes: &[u8]| bytes.iter().position(|byte| *byte == 0);
        let (shared_name_size, mut last) = (zero_in(prefix), None);
        for offset in offsets.as_chunks().0 {
            let is_next = u32::from_le_bytes(*offset) as usize == input.offset();
            let key = input.bytes(usize::MAX).ok()?;
            input.bytes(VALUE_BYTES_MAX).ok()?;
            let name_size = shared_name_size.or_else(|| Some(prefix.len() + zero_in(key)?))?;
            let fits = name_size <= MAP_NAME_BYTES_MAX && prefix.len() + key.len() <= name_size + 1 + KEY_BYTES_MAX;
            if !is_next || !fits || last.replace(key) >= Some(key) {
                return None;
            }
        }
        (last.is_some() && input.finish().is_ok()).then(|| Self(bytes.to_vec()))
    }

    /// The encoded table.
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// The number of entries.
    pub fn count(&self) -> usize {
        self.number(self.0.len() - 4)
    }

    /// The size in bytes.
    pub const fn size(&self) -> usize {
        self.0.len()
    }

    /// The key of an entry.
    pub fn key(&self, index: usize) -> Vec<u8> {
        [self.bytes(0), self.entry(index).0].concat()
    }

    /// Whether an entry has this key.
    pub fn is_key(&self, index: usize, key: &[u8]) -> bool {
        key.strip_prefix(self.bytes(0)) == Some(self.entry(index).0)
    }

    /// The value of an entry.
    pub fn value(&self, index: usize) -> &[u8] {
        self.entry(index).1
    }

    /// The index of the first entry with at least this key, or the number of entries if all keys are smaller.
    pub fn find(&self, key: &[u8]) -> usize {
        let prefix = self.bytes(0);
        let Some(rest) = key.strip_prefix(prefix) else {
            return if key < prefix { 0 } else { self.count() };
        };
        let (mut from, mut to) = (0, self.count());
        while from < to {
            let middle = from.midpoint(to);
            match self.entry(middle).0.cmp(rest) {
                Ordering::Less => from = middle + 1,
                Ordering::Equal => return middle,
                Ordering::Greater => to = middle,
            }
        }
        from
    }

    /// The entries of a table without a prefix.
    pub(crate) fn entries(&self) -> impl Iterator<Item = Result<(&[u8], &[u8]), Infallible>> {
        (0..self.count()).map(|index| Ok(self.entry(index)))
    }

    fn entry(&self, index: usize) -> (&[u8], &[u8]) {
        let at = self.number(self.0.len() - 4 * (self.count() - index + 1));
        let key = self.bytes(at);
        (key, self.bytes(at + 4 + key.len()))
    }

    fn bytes(&self, at: usize) -> &[u8] {
        &self.0[at + 4..][..self.number(at)]
    }

    fn number(&self, at: usize) -> usize {
        let bytes = self.0[at..at + 4].try_into().expect("a slice of four bytes");
        u32::from_le_bytes(bytes) as usize
    }
}

/// Collects the entries of a table.
#[derive(Default)]
pub struct TableBuilder {
    /// Keys and values, one after the other.
    content: Vec<u8>,
    /// Where the key and the value of each entry end.
    ends: Vec<(usize, usize)>,
}

impl TableBuilder {
    /// Adds an entry. Keys must be ascending.
    pub fn add(&mut self, key: &[u8], value: &[u8]) {
        self.content.extend_from_slice(key);
        let key_end = self.content.len();
        self.content.extend_from_slice(value);
        self.ends.push((key_end, self.content.len()));
    }

    /// The size of the keys and values in bytes.
    pub const fn size(&self) -> usize {
        self.content.len()
    }

    /// Whether there are no entries.
    pub const fn is_empty(&self) -> bool {
        self.ends.is_empty()
    }

    /// The first key and the table. The builder is then empty.
    ///
    /// # Panics
    /// If there are no entries.
    pub fn finish(&mut self) -> (Vec<u8>, Vec<u8>) {
        let first = self.content[..self.ends[0].0].to_vec();
        let before_last = self.ends.len().checked_sub(2).map_or(0, |index| self.ends[index].1);
        let last = &self.content[before_last..self.ends[self.ends.len() - 1].0];
        let shared = first.iter().zip(last).take_while(|(one, other)| one == other).count();
        let table = self.write(shared);
        self.content.clear();
        self.ends.clear();
        (first, table)
    }

    /// The table, whose keys share this many bytes.
    fn write(&self, shared: usize) -> Vec<u8> {
        let starts = std::iter::once(0).chain(self.ends.iter().map(|(_, end)| *end));
        let entries = starts
            .zip(&self.ends)
            .map(|(start, &(key_end, end))| ([&self.content[start + shared..key_end]], &self.content[key_end..end]));
        encode(&self.content[..shared], entries, self.content.len() + 12 * self.ends.len() + shared + 8)
    }
}

impl Table {
    /// A table without a prefix, for memory. `size_max` is the size of a table with at least these entries, so that they are
    /// copied only once.
    pub(crate) fn of<'e>(entries: impl Iterator<Item = (&'e [u8], &'e [u8])>, size_max: usize) -> Self {
        let mut table = encode(&[], entries.map(|(key, value)| ([key], value)), size_max);
        table.shrink_to_fit();
        Self(table)
    }

    /// A table without a prefix, from keys in parts.
    pub(crate) fn of_parts<'e, const N: usize>(entries: impl Iterator<Item = Parted<'e, N>> + Clone) -> Self {
        let size = 8 + entries.clone().map(|(key, value)| 12 + size_of_parts(&key) + value.len()).sum::<usize>();
        Self(encode(&[], entries, size))
    }
}

/// The parts of a key, and a value.
type Parted<'e, const N: usize> = ([&'e [u8]; N], &'e [u8]);

fn size_of_parts(parts: &[&[u8]]) -> usize {
    parts.iter().map(|part| part.len()).sum()
}

/// Encodes a table in a buffer of this capacity. The keys of `entries` lack the prefix.
fn encode<'e, const N: usize>(prefix: &[u8], entries: impl Iterator<Item = Parted<'e, N>>, capacity: usize) -> Vec<u8> {
    let (mut table, mut offsets) = (Vec::with_capacity(capacity), Vec::with_capacity(entries.size_hint().0));
    put(&mut table, prefix);
    for (key, value) in entries {
        offsets.push(size(table.len()));
        table.extend_from_slice(&size(size_of_parts(&key)));
        key.iter().for_each(|part| table.extend_from_slice(part));
        put(&mut table, value);
    }
    table.extend_from_slice(offsets.as_flattened());
    table.extend_from_slice(&size(offsets.len()));
    table
}

fn put(table: &mut Vec<u8>, bytes: &[u8]) {
    table.extend_from_slice(&size(bytes.len()));
    table.extend_from_slice(bytes);
}

fn size(number: usize) -> [u8; 4] {
    u32::try_from(number).expect("tables are far below 4 GiB").to_le_bytes()
}

/// The entries of several sources in order. Of equal keys, only the entry of the last source remains.
pub struct Merged<K, V, I> {
    sources: Vec<I>,
    /// The next entry of each source with the number of that source, the smallest key last.
    heads: Vec<(K, V, usize)>,
    /// The sources that have no entry in `heads`, and have not ended.
    pending: Vec<usize>,
}

impl<K: Ord, V, E, I: Iterator<Item = Result<(K, V), E>>> Merged<K, V, I> {
    /// Merges sources, the oldest first.
    pub fn new(sources: impl IntoIterator<Item = I>) -> Self {
        let sources: Vec<_> = sources.into_iter().collect();
        Self { heads: Vec::with_capacity(sources.len()), pending: (0..sources.len()).collect(), sources }
    }

    /// Searches from the smallest key on. Many keys begin with a block number, so a source often stays the first for a long run.
    fn insert(&mut self, mut head: (K, V, usize)) {
        for (place, other) in self.heads.iter_mut().enumerate().rev() {
            match other.0.cmp(&head.0) {
                Ordering::Less => {}
                Ordering::Greater => return self.heads.insert(place + 1, head),
                Ordering::Equal => {
                    if other.2 < head.2 {
                        std::mem::swap(other, &mut head);
                    }
                    // It is outdated.
                    return self.pending.push(head.2);
                }
            }
        }
        self.heads.insert(0, head);
    }
}

impl<K: Ord, V, E, I: Iterator<Item = Result<(K, V), E>>> Iterator for Merged<K, V, I> {
    type Item = Result<(K, V), E>;

    /// After an error, the rest of its source is missing.
    fn next(&mut self) -> Option<Self::Item> {
        while let Some(source) = self.pending.pop() {
            match self.sources[source].next() {
                Some(Ok((key, value))) => self.insert((key, value, source)),
                Some(Err(error)) => return Some(Err(error)),
                None => {}
            }
        }
        let (key, value, source) = self.heads.pop()?;
        self.pending.push(source);
        Some(Ok((key, value)))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::collection::{btree_map, vec};
    use proptest::prelude::*;

    use super::*;
    use crate::entry_key;

    type Entries = BTreeMap<Vec<u8>, Vec<u8>>;

    fn entries(count: std::ops::Range<usize>) -> impl Strategy<Value = Entries> {
        btree_map(vec(0..3u8, 0..6), vec(any::<u8>(), 0..4), count)
    }

    fn table_of<'e>(entries: impl Iterator<Item = (Vec<u8>, &'e [u8])>) -> Vec<u8> {
        let mut builder = TableBuilder::default();
        entries.for_each(|(key, value)| builder.add(&key, value));
        builder.finish().1
    }

    #[test]
    fn tables_of_other_nodes_keep_the_limits() {
        let is_accepted = |keys: &[Vec<u8>], value| {
            let value = vec![0; value];
            Table::checked(&table_of(keys.iter().map(|key| (key.clone(), &value[..])))).is_some()
        };
        let key = |name, key| entry_key(&"a".repeat(name), &vec![1; key]);
        assert!(is_accepted(&[key(MAP_NAME_BYTES_MAX, KEY_BYTES_MAX)], VALUE_BYTES_MAX));
        assert!(!is_accepted(&[key(1, 1)], VALUE_BYTES_MAX + 1));
        // Alone, the name is a part of the prefix.
        for before in [vec![], vec![key(1, 0)]] {
            assert!(is_accepted(&[&before[..], &[key(2, KEY_BYTES_MAX)]].concat(), 0));
            for wrong in [key(MAP_NAME_BYTES_MAX + 1, 0), key(2, KEY_BYTES_MAX + 1), b"aa".to_vec()] {
                assert!(!is_accepted(&[&before[..], &[wrong]].concat(), 0));
            }
        }
    }

    #[test]
    fn errors_precede_later_entries() {
        let sources = [vec![Ok((1, ())), Ok((3, ()))], vec![Ok((2, ())), Err("damaged")]];
        let merged: Vec<_> = Merged::new(sources.map(Vec::into_iter)).take(3).collect();
        assert_eq!(merged, [Ok((1, ())), Ok((2, ())), Err("damaged")]);
    }

    proptest! {
        #[test]
        fn tables_find_the_first_entry_with_at_least_a_key(entries in entries(1..40), sought in vec(0..4u8, 0..7)) {
            let mut builder = TableBuilder::default();
            entries.iter().for_each(|(key, value)| builder.add(key, value));
            let (first, bytes) = builder.finish();
            prop_assert!(builder.is_empty());
            prop_assert_eq!(Some(&first), entries.keys().next());
            let slices = entries.iter().map(|(key, value)| (&key[..], &value[..]));
            let in_memory = Table::of(slices.clone(), 0);
            let in_parts = Table::of_parts(slices.map(|(key, value)| (<[_; 2]>::from(key.split_at(key.len() / 2)), value)));
            prop_assert_eq!(in_memory.as_bytes(), in_parts.as_bytes());
            for table in [Table::new(bytes), in_memory] {
                let read: Vec<_> = (0..table.count()).map(|at| (table.key(at), table.value(at).to_vec())).collect();
                prop_assert!(read.iter().map(|(key, value)| (key, value)).eq(&entries));
                let found = table.find(&sought);
                prop_assert_eq!(found, read.partition_point(|(key, _)| *key < sought));
                prop_assert_eq!(found < table.count() && table.is_key(found, &sought), entries.contains_key(&sought));
            }
        }

        #[test]
        fn a_changed_table_is_refused_or_readable(entries in entries(1..8), at: prop::sample::Index, byte in 0..40_u8) {
            let mut bytes = table_of(entries.iter().map(|(key, value)| (entry_key("shop._sales", key), &value[..])));
            prop_assert!(Table::checked(&bytes).is_some());
            *at.get_mut(&mut bytes) = byte;
            for table in [&bytes[..], &bytes[..at.index(bytes.len())]].into_iter().filter_map(Table::checked) {
                prop_assert!(table.count() > 0);
                prop_assert!((0..table.count()).all(|index| table.find(&table.key(index)) == index));
            }
        }

        #[test]
        fn later_entries_replace_earlier_ones(sources in vec(entries(0..20), 0..5)) {
            let read = |source: &Entries| source.clone().into_iter().map(Ok::<_, ()>);
            let merged: Result<Vec<_>, ()> = Merged::new(sources.iter().map(read)).collect();
            let expected: Entries = sources.into_iter().flatten().collect();
            prop_assert_eq!(merged, Ok(expected.into_iter().collect()));
        }
    }
}
