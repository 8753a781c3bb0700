//! Reads: of the ledger, for receipts and repeated requests, and linearizable reads of the state.

mod certificates;
pub mod ledger;
pub mod queries;
mod read_index;
pub mod refused;

use crate::reads::certificates::Searches;
use crate::reads::ledger::LedgerReads;
use crate::reads::read_index::ReadIndexQueue;

/// The reads in progress.
#[derive(Default)]
pub struct Reads {
    /// Reads of blocks.
    ledger: LedgerReads,
    /// Linearizable reads that wait for consensus.
    indexes: ReadIndexQueue,
    /// Searches for certificates.
    searches: Searches,
}

impl Reads {
    /// Whether no client waits for a read.
    pub fn is_idle(&self) -> bool {
        self.ledger.is_idle() && self.indexes.is_idle() && self.searches.is_idle()
    }
}
