//! Append-only maps: a log-structured merge tree (O'Neil et al., 1996), so that the memory of a state does not grow with its age.
//!
//! New entries collect in a memtable. Once it is full, the caller writes it to disk (see [`State::full_memtables`]), and later states
//! find its entries there:
//!
//! ```text
//! older ◀── files (DiskMaps) ── full memtables ── recent memtable ── current block ──▶ newer
//! ```
//! Reads may wait for the disk, and fail if it does. They have a budget.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Bound;
use std::sync::Arc;

use synod_types::Seqno;

use crate::encoded::Entries;
use crate::table::{Merged, Table};
use crate::{Key, KeyBuffer, Lookup, MapName, ReadBudget, Tx, Value};

/// A map whose entries are never removed. The last segment of its name starts with an underscore: `evm.main._receipts`.
///
/// Adapters should write each key once. A later value replaces an earlier one in reads, but the earlier one may stay on disk.
///
/// ```
/// use synod_kv::{AppendOnly, MapName, State, Tx};
///
/// let receipts = AppendOnly::new(MapName::from_static("shop._receipts"));
/// let state = State::default();
/// let mut tx = Tx::new(&state);
/// receipts.put(&mut tx, 7u64.to_be_bytes(), b"paid");
/// let first = receipts.first(&tx, &[], &[0xff])?;
/// assert_eq!(first, Some((7u64.to_be_bytes().into(), b"paid".into())));
/// # Ok::<(), synod_kv::HistoryError>(())
/// ```
#[derive(Clone, Debug)]
pub struct AppendOnly(MapName);

/// Why an entry of an append-only map cannot be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HistoryError {
    /// The reader has used up its budget.
    #[error("the request reads too much history from disk")]
    BudgetExceeded,
    /// A file is missing, damaged or unreadable.
    #[error("a file with history is not readable")]
    Unreadable,
}

/// The entries of append-only maps on disk. Immutable.
pub trait DiskMaps: Send + Sync {
    /// The last transaction whose entries are included.
    fn upto(&self) -> Seqno;

    /// The value at `key`.
    ///
    /// # Errors
    /// If the disk or the budget does not allow it.
    fn get(&self, map: &MapName, key: &[u8], budget: &ReadBudget) -> Result<Option<Value>, HistoryError>;

    /// The first entry with a key from `from` to `to`, inclusive.
    ///
    /// # Errors
    /// As [`DiskMaps::get`].
    fn first(
        &self,
        map: &MapName,
        from: &[u8],
        to: &[u8],
        budget: &ReadBudget,
    ) -> Result<Option<(Key, Value)>, HistoryError>;

    /// The numbers of the files.
    fn files(&self) -> Vec<u64>;

    /// What a restarted node needs to find the files and open them. Secret.
    fn manifest(&self) -> Vec<u8>;
}

/// The append-only maps of a state.
#[derive(Clone)]
pub struct History {
    pub(crate) disk: Option<Arc<dyn DiskMaps>>,
    /// Full memtables that are not in `disk`, oldest first.
    pub(crate) full: Arc<Vec<Memtable>>,
    recent: Memtable,
    /// The entries of the current block, by map.
    open: BTreeMap<String, OpenEntries>,
    pub(crate) budget: Arc<ReadBudget>,
}

/// Keys without the name of their map need no allocation, and differ early.
type OpenEntries = BTreeMap<KeyBuffer, Value>;

/// Entries of append-only maps in memory. Cheap to clone.
///
/// Each block adds a table. Four tables of one level are merged into one of the next level, so there are few. This takes a fraction of
/// the time and memory of a persistent map.
#[derive(Clone, Default)]
pub struct Memtable {
    /// Oldest first.
    tables: Arc<Vec<(u8, Arc<Table>)>>,
    /// The last transaction whose entries are included.
    upto: Seqno,
}

/// The number of tables that are merged.
const TABLES_PER_LEVEL: usize = 4;

/// The size from which a table is not merged again, in bytes. A further merge would pause the worker for some 10 ms, and spare each read
/// only a few searches.
const TABLE_BYTES_MAX: usize = 2 << 20;

impl AppendOnly {
    /// The map with this name.
    ///
    /// # Panics
    /// If the last segment of the name does not start with an underscore.
    pub fn new(name: MapName) -> Self {
        assert!(name.is_append_only(), "the last segment of the name must start with an underscore");
        Self(name)
    }

    /// The name.
    pub const fn name(&self) -> &MapName {
        &self.0
    }

    /// Writes `value` at `key`.
    pub fn put(&self, tx: &mut Tx<'_>, key: impl Into<Key>, value: impl Into<Value>) {
        tx.put(&self.0, key, value);
    }

    /// The value at `key`.
    ///
    /// # Errors
    /// If it might be on disk, and the disk or the budget does not allow to read it.
    pub fn get(&self, view: &impl Lookup, key: &[u8]) -> Result<Option<Value>, HistoryError> {
        let history = &view.state().history;
        history.spend()?;
        match (self.recent(view, key), &history.disk) {
            (None, Some(disk)) => disk.get(&self.0, key, &history.budget),
            (recent, _) => Ok(recent),
        }
    }

    /// The value at `key`, if it is in memory. Entries of the current block always are.
    pub fn recent(&self, view: &impl Lookup, key: &[u8]) -> Option<Value> {
        let written = view.writes().and_then(|writes| writes.get(&self.0, key)).flatten();
        written.cloned().or_else(|| view.state().history.recent(self.0.as_str(), key))
    }

    /// The first entry with a key from `from` to `to`, inclusive.
    ///
    /// # Errors
    /// As [`Self::get`].
    pub fn first(&self, view: &impl Lookup, from: &[u8], to: &[u8]) -> Result<Option<(Key, Value)>, HistoryError> {
        if from > to {
            return Ok(None);
        }
        let bounds = (Bound::Included(from), Bound::Included(to));
        let written = view.writes().and_then(|writes| writes.between(&self.0, bounds));
        let written = written.and_then(|mut entries| entries.find_map(|(key, value)| Some((key, value.as_ref()?))));
        let history = &view.state().history;
        let found = history.first((&self.0, history.disk.as_ref()), from, to)?;
        Ok(match (written, found) {
            (Some((key, _)), Some(found)) if found.0 < *key => Some(found),
            (Some((key, value)), _) => Some((key.clone(), value.clone())),
            (None, found) => found,
        })
    }
}

impl History {
    /// The tables in memory, newest first.
    fn tables(&self) -> impl DoubleEndedIterator<Item = &Table> {
        let memtables = self.full.iter().chain([&self.recent]);
        memtables.flat_map(|memtable| memtable.tables.iter()).map(|(_, table)| &**table).rev()
    }

    fn recent(&self, map: &str, key: &[u8]) -> Option<Value> {
        if let Some(value) = self.open.get(map).and_then(|entries| entries.get(key)) {
            return Some(value.clone());
        }
        let key = &entry_key(map, key);
        let in_table = |table: &Table| {
            let place = table.find(key);
            (place < table.count() && table.is_key(place, key)).then(|| Value::new(table.value(place)))
        };
        self.tables().find_map(in_table)
    }

    /// Spends what a search of the tables in memory takes.
    fn spend(&self) -> Result<(), HistoryError> {
        self.budget.spend(1 + self.tables().count() as u64)
    }

    /// The first entry with a key from `from` to `to`, in memory or on `disk`.
    fn first(
        &self,
        (map, disk): (&MapName, Option<&Arc<dyn DiskMaps>>),
        from: &[u8],
        to: &[u8],
    ) -> Result<Option<(Key, Value)>, HistoryError> {
        self.spend()?;
        let on_disk = match disk {
            Some(disk) => disk.first(map, from, to, &self.budget)?,
            None => None,
        };
        let prefix = map.as_str().len() + 1;
        let (from, mut to) = (entry_key(map.as_str(), from), entry_key(map.as_str(), to));
        let mut first = on_disk.map(|(key, value)| {
            to = entry_key(map.as_str(), key.as_slice());
            value
        });
        // From the oldest to the newest: of equal keys, the newest entry counts.
        for table in self.tables().rev() {
            let place = table.find(&from);
            if place < table.count() && table.key(place) <= to {
                (to, first) = (table.key(place), Some(Value::new(table.value(place))));
            }
        }
        let bounds = (Bound::Included(&from[prefix..]), Bound::Included(&to[prefix..]));
        if let Some((key, value)) = self.open.get(map.as_str()).and_then(|open| open.range::<[u8], _>(bounds).next()) {
            return Ok(Some((Key::new(key), value.clone())));
        }
        Ok(first.map(|value| (Key::new(&to[prefix..]), value)))
    }

    /// Adds the written entries. Removals have no effect.
    pub(crate) fn append(&mut self, map: &str, entries: &mut Entries<'_, '_, '_>) {
        self.open_entries(map)
            .extend(entries.filter_map(|(key, value)| Some((KeyBuffer::from_slice(key), value?.into()))));
    }

    pub(crate) fn only_open(&self) -> Self {
        Self { open: self.open.clone(), ..Self::default() }
    }

    fn open_entries(&mut self, map: &str) -> &mut OpenEntries {
        if !self.open.contains_key(map) {
            self.open.insert(map.into(), OpenEntries::new());
        }
        self.open.get_mut(map).expect("inserted above")
    }

    /// Keeps the value of `key` that the transaction `version` has replaced; `None` if there was none.
    pub(crate) fn replaced(&mut self, name: &MapName, key: &[u8], before: Option<&Value>, version: Seqno) {
        let mut value = KeyBuffer::new();
        if let Some(before) = before {
            value.push(1);
            value.extend_from_slice(before.as_slice());
        }
        // A transaction may write a key twice. Only the first value was there before it.
        self.open_entries(name.as_str()).entry(earlier_key(key, version)).or_insert_with(|| Value::new(&value));
    }

    /// The value of `key` before the transaction `before`, if it was replaced since; `Some(None)` if there was none.
    pub(crate) fn value_before(
        &self,
        name: &MapName,
        key: &[u8],
        before: Seqno,
    ) -> Result<Option<Option<Value>>, HistoryError> {
        // The files contain only what earlier transactions have replaced.
        let disk = self.disk.as_ref().filter(|disk| before <= disk.upto());
        let found = self.first((name, disk), &earlier_key(key, before), &earlier_key(key, Seqno(u64::MAX)))?;
        Ok(found.map(|(_, value)| value.as_slice().split_first().map(|(_, value)| Value::new(value))))
    }

    /// Restores in `entries` what the transactions from `before` on have replaced.
    pub(crate) fn undo(
        &self,
        name: &MapName,
        (first, last): (&[u8], &[u8]),
        before: Seqno,
        entries: &mut BTreeMap<Key, Value>,
    ) -> Result<(), HistoryError> {
        let disk = self.disk.as_ref().filter(|disk| before <= disk.upto());
        let (mut from, end) = (KeyBuffer::from_slice(first), earlier_key(last, Seqno(u64::MAX)));
        while let Some((found, value)) = self.first((name, disk), &from, &end)? {
            // The copy stays in memory, so a read holds at most a hundred bytes for each step.
            self.budget.spend(value.size() as u64 / 100)?;
            let (key, version) = found.as_slice().split_last_chunk().ok_or(HistoryError::Unreadable)?;
            if Seqno(u64::from_be_bytes(*version)) < before {
                from = earlier_key(key, before);
                continue;
            }
            match value.as_slice().split_first() {
                Some((_, value)) => entries.insert(Key::new(key), Value::new(value)),
                None => entries.remove(&Key::new(key)),
            };
            from = earlier_key(key, Seqno(u64::MAX));
        }
        Ok(())
    }

    pub(crate) fn insert(&mut self, map: &str, key: &[u8], value: Value) {
        self.open_entries(map).insert(KeyBuffer::from_slice(key), value);
    }

    /// Ends a block, so that its entries are cheap to clone.
    pub(crate) fn end_block(&mut self) {
        if self.open_in_order().next().is_some() {
            let entries = self.open_in_order().map(|(map, key, value)| ([map.as_bytes(), &[0], key], value));
            self.recent.add(Table::of_parts(entries));
        }
        self.open.clear();
    }

    /// Names end with a zero byte in an [`entry_key`], so this is also the order of those.
    fn open_in_order(&self) -> impl Iterator<Item = (&str, &[u8], &[u8])> + Clone {
        self.open.iter().flat_map(|(map, open)| open.iter().map(|(key, value)| (&**map, &key[..], value.as_slice())))
    }

    /// Drops the memtables that are in `disk`. Begins a new one after the last transaction `upto` if the recent one takes
    /// `memtable_bytes`.
    pub(crate) fn move_to(&mut self, disk: &Arc<dyn DiskMaps>, upto: Seqno, memtable_bytes: usize) {
        if self.disk.as_ref().is_none_or(|own| !Arc::ptr_eq(own, disk)) {
            self.disk = Some(Arc::clone(disk));
            self.full = Arc::new(self.full.iter().filter(|full| full.upto > disk.upto()).cloned().collect());
        }
        if self.recent.size() >= memtable_bytes {
            let full = Memtable { upto, ..std::mem::take(&mut self.recent) };
            self.full = Arc::new(self.full.iter().cloned().chain([full]).collect());
        }
    }

    /// The names of maps, the keys and the values in memory, oldest first.
    pub(crate) fn entries(&self) -> impl Iterator<Item = (&str, &[u8], &[u8])> {
        let tables = self.tables().rev().flat_map(Table::entries).map(|Ok(entry)| entry);
        let tables = tables.map(|(key, value)| {
            let name = map_name(key);
            (std::str::from_utf8(name).expect("names are ASCII"), &key[name.len() + 1..], value)
        });
        tables.chain(self.open_in_order())
    }
}

impl Memtable {
    fn add(&mut self, table: Table) {
        let tables = Arc::make_mut(&mut self.tables);
        tables.push((0, Arc::new(table)));
        while let Some(begin) = tables.len().checked_sub(TABLES_PER_LEVEL)
            && tables[begin].0 == tables[tables.len() - 1].0
            && tables[begin].1.size() < TABLE_BYTES_MAX
        {
            let merged = tables.split_off(begin);
            let entries = Merged::new(merged.iter().map(|(_, table)| table.entries())).map(|Ok(entry)| entry);
            let size_max = merged.iter().map(|(_, table)| table.size()).sum();
            tables.push((merged[0].0 + 1, Arc::new(Table::of(entries, size_max))));
        }
    }

    fn size(&self) -> usize {
        self.tables.iter().map(|(_, table)| table.size()).sum()
    }

    /// The last transaction whose entries are included.
    pub const fn upto(&self) -> Seqno {
        self.upto
    }

    /// The entries, ascending by [`entry_key`].
    pub fn entries(&self) -> impl Iterator<Item = (&[u8], &[u8])> {
        Merged::new(self.tables.iter().map(|(_, table)| table.entries())).map(|Ok(entry)| entry)
    }
}

/// The key of an entry among those of all append-only maps.
pub fn entry_key(map: &str, key: &[u8]) -> Vec<u8> {
    [map.as_bytes(), &[0], key].concat()
}

/// The name of the map in an [`entry_key`].
pub fn map_name(key: &[u8]) -> &[u8] {
    key.split(|byte| *byte == 0).next().unwrap_or_default()
}

/// How much longer names, keys and values of earlier values may be, in bytes.
pub const EARLIER_BYTES: usize = size_of::<Seqno>();

/// The append-only map with the earlier values of a map.
pub fn earlier_name(map: &str) -> MapName {
    let (owner, last) = map.rsplit_once('.').unwrap_or(("", map));
    MapName::new(&[owner, "._", last].concat()).expect("a valid name, and a short one")
}

/// The key of the value that the transaction `version` has replaced.
fn earlier_key(key: &[u8], version: Seqno) -> KeyBuffer {
    let mut out = KeyBuffer::from_slice(key);
    out.extend_from_slice(&version.0.to_be_bytes());
    out
}

impl Default for History {
    fn default() -> Self {
        let budget = Arc::new(ReadBudget::new(u64::MAX));
        Self { disk: None, full: Arc::default(), recent: Memtable::default(), open: BTreeMap::new(), budget }
    }
}

/// Content is private.
impl fmt::Debug for Memtable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Memtable").field("upto", &self.upto).field("size", &self.size()).finish_non_exhaustive()
    }
}
