//! The entries of append-only maps that are still in memory after the end of their block.

use std::sync::{Arc, OnceLock};

use synod_types::{Seqno, redacted_debug};

use crate::appended::Appended;
use crate::runs::Cut;
use crate::table::{Merged, Table};

/// Entries of append-only maps in memory. Cheap to clone.
///
/// Each block adds a table. Four tables of one level are merged into one of the next level, so there are few. This takes a fraction of
/// the time and memory of a persistent map.
#[derive(Clone)]
pub struct Memtable {
    /// Not set until the [`HistoryJob`] of the last block has run. Readers wait for that. If they ran it themselves, a reader
    /// with low priority could hold up all others.
    built: Arc<OnceLock<Built>>,
    /// The size of the tables before the last block, in bytes.
    earlier_size: usize,
    /// The last transaction whose entries are included.
    upto: Seqno,
    cut: Cut,
}

#[derive(Clone, Default)]
struct Built {
    tables: Tables,
    /// The sizes of the tables that blocks have added. Unlike the size of `tables`, this does not depend on merges.
    added_bytes: u64,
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
    earlier: Built,
    result: Arc<OnceLock<Built>>,
}

/// The number of tables that are merged.
const TABLES_PER_LEVEL: usize = 4;

/// The size from which a table is not merged again, in bytes. A further merge would delay a commit by some 10 ms, and spare each read
/// only a few searches.
const TABLE_BYTES_MAX: usize = 2 << 20;

impl Memtable {
    /// Adds a block. Waits for the job of the block before, so that jobs cannot pile up.
    pub(crate) fn add(&mut self, appended: Appended, derivations: Vec<Derivation>) -> HistoryJob {
        let earlier = self.built.wait().clone();
        self.earlier_size = size_of_tables(&earlier.tables);
        self.built = Arc::default();
        HistoryJob { appended, derivations, earlier, result: Arc::clone(&self.built) }
    }

    /// Takes all entries, which end with the transaction `upto`.
    pub(crate) fn take(&mut self, upto: Seqno, cut: Cut) -> Self {
        Self { upto, cut, ..std::mem::take(self) }
    }

    /// What blocks have added, in bytes. All nodes count the same.
    pub(crate) fn added_bytes(&self) -> u64 {
        self.built.wait().added_bytes
    }

    /// Continues the count of a memtable whose entries come from a snapshot.
    pub(crate) fn set_added_bytes(&mut self, added_bytes: u64) {
        self.built = Arc::new(Built { added_bytes, ..self.built.wait().clone() }.into());
    }

    /// Merges all tables into one, which has the same bytes on all nodes.
    pub(crate) fn merge_all(&mut self) {
        let table = Table::of(self.entries(), self.tables().map(Table::size).sum());
        self.built =
            Arc::new(Built { tables: vec![(u8::MAX, Arc::new(table))], added_bytes: self.added_bytes() }.into());
    }

    /// The tables, oldest first.
    pub(crate) fn tables(&self) -> impl DoubleEndedIterator<Item = &Table> {
        self.built.wait().tables.iter().map(|(_, table)| &**table)
    }

    /// Whether the job of the last block has run.
    pub(crate) fn is_built(&self) -> bool {
        self.built.get().is_some()
    }

    /// The size in bytes. It lacks the last block until its job has run, so a memtable can count as full one block late.
    pub(crate) fn size(&self) -> usize {
        self.built.get().map_or(self.earlier_size, |built| size_of_tables(&built.tables))
    }

    /// The last transaction whose entries are included.
    pub const fn upto(&self) -> Seqno {
        self.upto
    }

    /// Why it has ended.
    pub const fn cut(&self) -> Cut {
        self.cut
    }

    /// The entries, ascending by [`entry_key`](crate::entry_key).
    pub fn entries(&self) -> impl Iterator<Item = (&[u8], &[u8])> {
        Merged::new(self.tables().map(Table::entries)).map(|Ok(entry)| entry)
    }
}

impl HistoryJob {
    /// Does the work, and wakes the threads that wait for it.
    pub fn run(self) {
        let Self { mut appended, derivations, earlier: mut built, result } = self;
        for derive in derivations {
            derive(&mut appended);
        }
        if !appended.is_empty() {
            // Names end with a zero byte in the keys of a table, so those have the same order.
            let sorted = appended.sorted();
            let entries = sorted.iter().map(|&(map, key, value)| ([map.as_bytes(), &[0], key], value));
            let table = Table::of_parts(entries);
            built.added_bytes = built.added_bytes.saturating_add(table.size() as u64);
            built.tables.push((0, Arc::new(table)));
            merge_newest(&mut built.tables);
        }
        assert!(result.set(built).is_ok(), "only this job sets the tables");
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
        Self { built: Arc::new(Built::default().into()), earlier_size: 0, upto: Seqno::default(), cut: Cut::Own }
    }
}

redacted_debug! { Memtable { upto } }
