//! The parts of an EVM that one run leaves to the next run of its thread.
//!
//! An EVM borrows the state of one transaction, so it cannot outlive that transaction. These parts borrow nothing.

use std::cell::Cell;

use revm::context::{JournalEntry, JournalInner, LocalContext, LocalContextTr as _};
use revm::primitives::hardfork::SpecId;

#[derive(Default)]
pub(super) struct Buffers {
    /// Empty, apart from the addresses of the fork's precompiled contracts.
    pub(super) journal: JournalInner<JournalEntry>,
    /// The memory of the call frames.
    pub(super) local: LocalContext,
}

thread_local! {
    static KEPT: Cell<Option<(SpecId, Buffers)>> = const { Cell::new(None) };
}

/// The most gas of a run whose buffers are kept. It pays for at most 10,000 entries in the journal and the transient storage.
const KEPT_GAS_MAX: u64 = 1_000_000;

/// The most memory of call frames that a thread keeps for its next run, in bytes. Ordinary contracts use a few kilobytes.
const KEPT_MEMORY_BYTES_MAX: usize = 256 << 10;

impl Buffers {
    /// The buffers for a transaction or call under the rules of `fork`.
    pub(super) fn take(fork: SpecId) -> Self {
        match KEPT.take() {
            Some((kept_fork, buffers)) if kept_fork == fork => buffers,
            _ => Self::default(),
        }
    }

    /// Keeps the buffers of a run that has spent `gas`, and has finalized its journal.
    pub(super) fn keep(mut self, fork: SpecId, gas: u64) {
        if gas <= KEPT_GAS_MAX && self.local.shared_memory_buffer.borrow().capacity() <= KEPT_MEMORY_BYTES_MAX {
            self.local.clear();
            KEPT.set(Some((fork, self)));
        }
    }
}
