//! The entries of append-only maps that are still in memory after the end of their block.

use std::sync::{Arc, OnceLock};

use synod_types::{Seqno, redacted_debug};

use crate::appended::Appended;
use crate::table::{Merged, Table};

/// Entries of append-only maps in memory. Cheap to clone.
///
/// Each block adds a table. Four tables of one level are merged into one of the next level, so there are few. This takes a fraction of
/// the time and memory of a persistent map.
#[derive(Clone)]
pub struct Memtable {
    /// Not set until the [`HistoryJob`] of the last block has run. Readers wait for that. If they ran it themselves, a reader
    /// with low priority could hold up all others.
    tables: Arc<OnceLock<Tables>>,
    /// The size of the tables before the last block, in bytes.
    earlier_size: usize,
    /// The last transaction whose entries are included.
    upto: Seqno,
}

/// Tables with their levels, oldest first.
type Tables = Vec<(u8, Arc<Table>)>;

/// Adds entries that follow from a block, such as an index. It reads no state, so any thread can run it.
pub type Derivation = Box<dyn FnOnce(&mut Appended) + Send>;

/// Derives, sorts and merges the history of one block. It waits for nothing.
#[must_use = "reads of history, and the end of the next block, wait until the job has run"]
pub struct HistoryJob {
    appended: Appended,
    derivations: Vec<Derivation>,
    earlier: Tables,
    result: Arc<OnceLock<Tables>>,
}

/// The number of tables that are merged.
const TABLES_PER_LEVEL: usize = 4;

/// The size from which a table is not merged again, in bytes. A further merge would delay a commit by some 10 ms, and spare each read
/// only a few searches.
const TABLE_BYTES_MAX: usize = 2 << 20;

impl Memtable {
    /// Adds a block. Waits for the job of the block before, so that jobs cannot pile up.
    pub(crate) fn add(&mut self, appended: Appended, derivations: Vec<Derivation>) -> HistoryJob {
        let earlier = self.tables.wait().clone();
        self.earlier_size = size_of_tables(&earlier);
        self.tables = Arc::default();
        HistoryJob { appended, derivations, earlier, result: Arc::clone(&self.tables) }
    }

    /// Takes all entries, which end with the transaction `upto`.
    pub(crate) fn take(&mut self, upto: Seqno) -> Self {
        Self { upto, ..std::mem::take(self) }
    }

    /// The tables, oldest first.
    pub(crate) fn tables(&self) -> impl DoubleEndedIterator<Item = &Table> {
        self.tables.wait().iter().map(|(_, table)| &**table)
    }

    /// Whether the job of the last block has run.
    pub(crate) fn is_built(&self) -> bool {
        self.tables.get().is_some()
    }

    /// The size in bytes. It lacks the last block until its job has run, so a memtable can count as full one block late.
    pub(crate) fn size(&self) -> usize {
        self.tables.get().map_or(self.earlier_size, size_of_tables)
    }

    /// The last transaction whose entries are included.
    pub const fn upto(&self) -> Seqno {
        self.upto
    }

    /// The entries, ascending by [`entry_key`](crate::entry_key).
    pub fn entries(&self) -> impl Iterator<Item = (&[u8], &[u8])> {
        Merged::new(self.tables().map(Table::entries)).map(|Ok(entry)| entry)
    }
}

impl HistoryJob {
    /// Does the work, and wakes the threads that wait for it.
    pub fn run(self) {
        let Self { mut appended, derivations, earlier: mut tables, result } = self;
        for derive in derivations {
            derive(&mut appended);
        }
        if !appended.is_empty() {
            // Names end with a zero byte in the keys of a table, so those have the same order.
            let sorted = appended.sorted();
            let entries = sorted.iter().map(|&(map, key, value)| ([map.as_bytes(), &[0], key], value));
            tables.push((0, Arc::new(Table::of_parts(entries))));
            merge_newest(&mut tables);
        }
        assert!(result.set(tables).is_ok(), "only this job sets the tables");
    }
}

fn merge_newest(tables: &mut Tables) {
    while let Some(begin) = tables.len().checked_sub(TABLES_PER_LEVEL)
        && tables[begin].0 == tables[tables.len() - 1].0
        && tables[begin].1.size() < TABLE_BYTES_MAX
    {
        let merged = tables.split_off(begin);
        let entries = Merged::new(merged.iter().map(|(_, table)| table.entries())).map(|Ok(entry)| entry);
        tables.push((merged[0].0 + 1, Arc::new(Table::of(entries, size_of_tables(&merged)))));
    }
}

fn size_of_tables(tables: &Tables) -> usize {
    tables.iter().map(|(_, table)| table.size()).sum()
}

impl Default for Memtable {
    fn default() -> Self {
        Self { tables: Arc::new(Tables::new().into()), earlier_size: 0, upto: Seqno::default() }
    }
}

redacted_debug! { Memtable { upto } }
