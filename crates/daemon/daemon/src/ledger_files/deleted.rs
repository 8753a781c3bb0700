//! What remains of the records that were deleted after their retention period.

use std::io;
use std::sync::Arc;

use synod_host::{KeptOutline, LedgerError, SealedKind};
use synod_types::LogIndex;
use synod_types::boundary::{LogRecord, SealedFiles};

use super::folder::Listing;
use super::pending::PendingDeletion;
use super::versions::Version;

/// The deleted part of a ledger. Nothing in it is verified yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeletedPart {
    /// The first kept record after the genesis block.
    pub end: LogIndex,
    /// The blocks of the outline between the genesis block and `end`.
    pub blocks: Vec<LogRecord>,
}

impl DeletedPart {
    /// Reads the newest of these `outlines`; `None` if there is no such file.
    ///
    /// # Errors
    /// If it is unreadable or damaged.
    pub fn read(outlines: Arc<dyn SealedFiles>) -> io::Result<Option<Self>> {
        Ok(KeptOutline::open(outlines)?.read()?.map(|(blocks, end)| Self { end, blocks }))
    }

    /// The end of the deleted part in a backup with this `listing`; `None` if nothing is deleted.
    pub fn end_in(listing: &Listing) -> Option<LogIndex> {
        let pending_end = PendingDeletion::find(listing).map(|pending| pending.end);
        let ends = Version::complete(listing, SealedKind::Outline).into_keys().map(LogIndex);
        ends.filter(|end| Some(*end) != pending_end).max()
    }

    /// The name of its file.
    pub fn file_name(&self) -> String {
        SealedKind::Outline.file_name(self.end.0)
    }
}

/// Fails as a node's own reader does, if the record at `index` is in a deleted part with this `end`.
pub(super) fn check_kept(index: LogIndex, end: Option<LogIndex>) -> io::Result<()> {
    match end {
        Some(end) if LogIndex(1) < index && index < end => Err(io::Error::other(LedgerError::Deleted { end })),
        _ => Ok(()),
    }
}
