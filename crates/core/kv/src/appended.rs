//! What the current block has added to append-only maps.
//!
//! Most of these entries are not read before the block ends. So a write only copies its bytes to the end of a buffer, and a map
//! gets an index at its first search. Sorting waits for the end of the block, when another thread can do it.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::{Mutex, MutexGuard, PoisonError};

use crate::{KeyBuffer, MapName};

/// Takes entries for append-only maps.
pub trait Append {
    /// Adds an entry. `write_value` adds its value to the end of a buffer, and must leave the earlier bytes as they are.
    fn append(&mut self, map: &MapName, key: &[u8], write_value: impl FnOnce(&mut Vec<u8>));
}

/// The entries that one block has added to append-only maps.
#[derive(Clone, Default)]
pub struct Appended {
    /// The place in `maps` for each name. With this detour, a write needs one search and no copy of the name.
    places: BTreeMap<Box<[u8]>, usize>,
    maps: Vec<Rows>,
    /// The names, by place.
    names: Vec<Box<[u8]>>,
    /// The likely place of the next write. Most calls write to the same maps in the same order.
    next: usize,
}

/// The entries of one map, in the order of their writes. Several rows can have the same key.
#[derive(Default)]
pub struct Rows {
    /// Keys and values, one after the other.
    bytes: Vec<u8>,
    rows: Vec<Row>,
    index: Mutex<Index>,
}

/// The offsets of an entry.
#[derive(Clone, Copy)]
struct Row {
    key_start: usize,
    value_start: usize,
    end: usize,
    on_conflict: OnConflict,
}

/// What a write does if the block has written its key before.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum OnConflict {
    Replace,
    Ignore,
}

#[derive(Clone, Default)]
struct Index {
    /// The row that counts for each key.
    rows: BTreeMap<KeyBuffer, Row>,
    /// How many rows the index covers.
    row_count: usize,
}

impl Append for Appended {
    fn append(&mut self, map: &MapName, key: &[u8], write_value: impl FnOnce(&mut Vec<u8>)) {
        self.rows_mut(map.as_str().as_bytes()).push([key], OnConflict::Replace, write_value);
    }
}

impl Appended {
    pub(crate) fn is_empty(&self) -> bool {
        self.maps.iter().all(|rows| rows.rows.is_empty())
    }

    pub(crate) fn rows(&self, map: &str) -> Option<&Rows> {
        self.places.get(map.as_bytes()).map(|place| &self.maps[*place])
    }

    pub(crate) fn rows_mut(&mut self, map: &[u8]) -> &mut Rows {
        let is_next = self.names.get(self.next).is_some_and(|name| **name == *map);
        let place = if is_next { self.next } else { self.places.get(map).copied().unwrap_or(self.maps.len()) };
        if place == self.maps.len() {
            self.places.insert(map.into(), place);
            self.maps.push(Rows::default());
            self.names.push(map.into());
        }
        self.next = (place + 1) % self.maps.len();
        &mut self.maps[place]
    }

    /// The names of the maps, the keys and the values, in ascending order.
    pub(crate) fn sorted(&self) -> Vec<(&str, &[u8], &[u8])> {
        let mut entries = Vec::with_capacity(self.maps.iter().map(|rows| rows.rows.len()).sum());
        for (map, place) in &self.places {
            let rows = &self.maps[*place];
            let map = str::from_utf8(map).expect("names are ASCII");
            entries.extend(rows.sorted().into_iter().map(|(key, row)| (map, key, rows.value(row))));
        }
        entries
    }
}

impl Rows {
    /// Adds a row, whose key may come in parts.
    pub fn push<const N: usize>(
        &mut self,
        key: [&[u8]; N],
        on_conflict: OnConflict,
        write_value: impl FnOnce(&mut Vec<u8>),
    ) {
        if self.rows.len() == self.rows.capacity() {
            // Each block begins with empty buffers. Growing them fourfold copies a third as much as doubling them.
            self.rows.reserve(3 * self.rows.len());
            self.bytes.reserve(3 * self.bytes.len());
        }
        let key_start = self.bytes.len();
        key.iter().for_each(|part| self.bytes.extend_from_slice(part));
        let value_start = self.bytes.len();
        write_value(&mut self.bytes);
        self.rows.push(Row { key_start, value_start, end: self.bytes.len(), on_conflict });
    }

    pub fn get(&self, key: &[u8]) -> Option<&[u8]> {
        // Adapters check whether the worker has kept their last call. That needs no index.
        let last = self.rows.last()?;
        if last.on_conflict == OnConflict::Replace && self.key(last) == key {
            return Some(self.value(last));
        }
        self.index().rows.get(key).map(|row| self.value(row))
    }

    /// The first entry with a key from `from` to `to`, inclusive.
    pub fn first(&self, from: &[u8], to: &[u8]) -> Option<(&[u8], &[u8])> {
        let index = self.index();
        let (_, row) = index.rows.range::<[u8], _>((Bound::Included(from), Bound::Included(to))).next()?;
        Some((self.key(row), self.value(row)))
    }

    /// The index, with all rows so far.
    fn index(&self) -> MutexGuard<'_, Index> {
        let mut index = self.lock_index();
        for row in &self.rows[index.row_count..] {
            let counted = index.rows.entry(KeyBuffer::from_slice(self.key(row))).or_insert(*row);
            if row.on_conflict == OnConflict::Replace {
                *counted = *row;
            }
        }
        index.row_count = self.rows.len();
        index
    }

    fn lock_index(&self) -> MutexGuard<'_, Index> {
        self.index.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Each key with the row that counts, in ascending order.
    fn sorted(&self) -> Vec<(&[u8], &Row)> {
        let mut rows: Vec<_> = self.rows.iter().map(|row| (self.key(row), row)).collect();
        // The sort is stable, so rows with the same key stay in the order of their writes.
        rows.sort_by_key(|(key, _)| *key);
        rows.dedup_by(|(key, later), (earlier_key, earlier)| {
            let is_conflict = key == earlier_key;
            if is_conflict && later.on_conflict == OnConflict::Replace {
                *earlier = *later;
            }
            is_conflict
        });
        rows
    }

    fn key(&self, row: &Row) -> &[u8] {
        &self.bytes[row.key_start..row.value_start]
    }

    fn value(&self, row: &Row) -> &[u8] {
        &self.bytes[row.value_start..row.end]
    }
}

impl Clone for Rows {
    fn clone(&self) -> Self {
        Self { bytes: self.bytes.clone(), rows: self.rows.clone(), index: Mutex::new(self.lock_index().clone()) }
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn rows_read_like_an_ordered_map(steps in vec((0..6u8, any::<bool>(), any::<bool>(), 0..7u8), 1..40)) {
            let mut rows = Rows::default();
            let mut model = BTreeMap::new();
            for (value, (key, replaces, is_read, sought)) in (0u8..).zip(steps) {
                let on_conflict = if replaces { OnConflict::Replace } else { OnConflict::Ignore };
                rows.push([&[key]], on_conflict, |out| out.push(value));
                if replaces || !model.contains_key(&key) {
                    model.insert(key, value);
                }
                if is_read {
                    prop_assert_eq!(rows.get(&[sought]).map(|value| &value[0]), model.get(&sought));
                    let first = rows.first(&[sought], &[sought + 1]).map(|(key, value)| (&key[0], &value[0]));
                    prop_assert_eq!(first, model.range(sought..=sought + 1).next());
                }
            }
            prop_assert!(rows.sorted().into_iter().map(|(key, row)| (key[0], rows.value(row)[0])).eq(model));
        }
    }
}
