//! Logs, whose entries are only names.

use std::fmt;

use synod_agreement::Entry;
use synod_types::{Digest, LogIndex, View};

/// An entry together with all entries before it. Each entry has a name of one byte, and the names in a row serve as the chain
/// digest. For example, `ab` is a log with the entries `a` and `b` after the genesis.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct History([u8; 32]);

/// The entry with which co-signing begins. Its index is 1.
pub const GENESIS: History = History([0; 32]);

/// The name of the entry that changes the voters.
const HANDOVER: u8 = b'H';

/// This bit marks the entries that honest leaders add during a recovery. The other bits hold the view.
const FRESH: u8 = 0x80;

impl History {
    pub fn named(names: &str) -> Self {
        names.bytes().fold(GENESIS, Self::with_entry)
    }

    pub const fn of(entry: Entry) -> Self {
        Self(entry.chain.0)
    }

    pub fn entry(self) -> Entry {
        Entry { index: self.index(), chain: Digest(self.0) }
    }

    pub fn index(self) -> LogIndex {
        LogIndex(self.names().len() as u64 + 1)
    }

    pub fn contains(self, other: Self) -> bool {
        self.names().starts_with(other.names())
    }

    pub fn conflicts_with(self, other: Self) -> bool {
        !self.contains(other) && !other.contains(self)
    }

    /// The history up to the entry `index`.
    pub fn up_to(self, index: LogIndex) -> Self {
        self.names().iter().copied().take(index.0 as usize - 1).fold(GENESIS, Self::with_entry)
    }

    /// The history without its last entry. The genesis stays.
    pub fn parent(self) -> Self {
        self.names()
            .split_last()
            .map_or(GENESIS, |(_, earlier)| earlier.iter().copied().fold(GENESIS, Self::with_entry))
    }

    /// The index of the entry that changes the voters.
    pub fn handover(self) -> Option<LogIndex> {
        let position = self.names().iter().position(|name| *name == HANDOVER)?;
        Some(LogIndex(position as u64 + 2))
    }

    /// This history, ending with the fresh entry of `view`.
    pub fn with_fresh_entry(self, view: View) -> Self {
        let name = FRESH | view.0 as u8;
        if self.names().last() == Some(&name) { self } else { self.with_entry(name) }
    }

    pub fn has_fresh_entry(self) -> bool {
        self.names().iter().any(|name| name & FRESH != 0)
    }

    fn with_entry(mut self, name: u8) -> Self {
        self.0[self.names().len()] = name;
        self
    }

    fn names(&self) -> &[u8] {
        let length = self.0.iter().take_while(|name| **name != 0).count();
        &self.0[..length]
    }
}

impl fmt::Debug for History {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if *self == GENESIS { f.write_str("genesis") } else { write!(f, "{}", self.names().escape_ascii()) }
    }
}
