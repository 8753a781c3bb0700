//! What the explorer, the application and the back end all know. With real processes, two threads share it.

use std::sync::{Mutex, MutexGuard, PoisonError};

use crate::consortium::Consortium;
use crate::record::Record;

/// The state of a lifetime outside the network.
pub struct Knowledge {
    /// The start of each record's content.
    pub(crate) marker: &'static str,
    facts: Mutex<Facts>,
}

pub struct Facts {
    pub consortium: Consortium,
    /// The records that nodes have acknowledged, oldest first.
    pub records: Vec<Record>,
    /// The records that recoveries have lost.
    pub lost: Vec<Record>,
    /// Counts all attempts to write, so that no two records have the same key or content.
    pub attempts: u64,
    /// Whether the application may begin a write.
    pub may_write: bool,
    pub is_writing: bool,
    pub has_ended: bool,
}

impl Knowledge {
    /// The knowledge of a new network. Each record's content begins with `marker`, for which a back end can search.
    pub const fn new(consortium: Consortium, marker: &'static str) -> Self {
        let facts = Facts {
            consortium,
            records: Vec::new(),
            lost: Vec::new(),
            attempts: 0,
            may_write: false,
            is_writing: false,
            has_ended: false,
        };
        Self { marker, facts: Mutex::new(facts) }
    }

    /// What members have decided so far.
    pub fn consortium(&self) -> Consortium {
        self.facts().consortium.clone()
    }

    /// The records that the network must have, oldest first.
    pub fn records(&self) -> Vec<Record> {
        self.facts().records.clone()
    }

    /// Lets the application end after its current write.
    pub fn end(&self) {
        self.facts().has_ended = true;
    }

    /// Whether the lifetime has ended.
    pub fn has_ended(&self) -> bool {
        self.facts().has_ended
    }

    /// Do not keep the result across an `await`.
    pub(crate) fn facts(&self) -> MutexGuard<'_, Facts> {
        self.facts.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
