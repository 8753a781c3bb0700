//! The marker that makes the deletion of old records in a backup one atomic step.
//!
//! A deletion adds several files: the outline, a chunk file that begins at its end, and perhaps all later ones. None of them fits the ledger
//! from before. So a backup first stores the marker
//!
//! ```text
//! deletion_<end>_<hidden end>.pending = generations.txt as it was before
//! ```
//! While the marker exists, readers ignore the outline before `end`, and the chunk files that begin from `end` up to `hidden end`. They also
//! choose the versions of sealed files as they did before. Removing the marker is what deletes the old records.

use synod_types::LogIndex;

use super::folder::Listing;

/// A deletion that a backup has begun.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PendingDeletion {
    /// The first record that the copy will keep after the genesis block.
    pub end: LogIndex,
    /// The chunk files that begin from `end` up to this record, without it, do not count yet.
    pub hidden_end: LogIndex,
}

impl PendingDeletion {
    /// The deletion in a copy that ends before the record `end`. All files from there on are new.
    pub const fn detached(end: LogIndex) -> Self {
        Self { end, hidden_end: LogIndex(u64::MAX) }
    }

    /// The one in a backup with this `listing`.
    pub fn find(listing: &Listing) -> Option<Self> {
        listing.keys().find_map(|name| Self::of_marker(name))
    }

    /// The inverse of [`Self::marker`]; `None` for any other name.
    pub fn of_marker(name: &str) -> Option<Self> {
        let (end, hidden_end) = name.strip_prefix("deletion_")?.strip_suffix(".pending")?.split_once('_')?;
        let pending = Self { end: LogIndex(end.parse().ok()?), hidden_end: LogIndex(hidden_end.parse().ok()?) };
        (pending.marker() == name).then_some(pending)
    }

    /// The name of its marker.
    pub fn marker(self) -> String {
        format!("deletion_{}_{}.pending", self.end.0, self.hidden_end.0)
    }

    /// Whether it is [detached](Self::detached).
    pub fn is_detached(self) -> bool {
        self == Self::detached(self.end)
    }

    /// Whether readers ignore the chunk file that begins at `first_index`.
    pub fn hides(self, first_index: LogIndex) -> bool {
        (self.end..self.hidden_end).contains(&first_index)
    }
}
