//! The [slots](super::slots) of a device whose node has a bucket, or has deleted old records. Archived and deleted files free their slots,
//! and the ledger takes them again.
//!
//! The order of the slots then no longer is that of the files, which changes three things:
//!
//! - A file's first record says where it belongs, and which of two positions on the device is the later one.
//! - The order no longer tells the files of a gap from the others. They [go to the bucket](super::older_objects). Without one, the mark of the gap
//!   [names the file before it](GapStart).
//! - A free slot is rarely zero. The archiver or a deletion clears the next ones, so that no commit waits for that.
//!
//! A device follows these rules once it has a page of the archive's catalog, or the outline of deleted records. Earlier releases cannot open it.

use std::io;
use std::os::unix::fs::FileExt;
use std::sync::atomic::Ordering;

use synod_types::LogIndex;

use super::CHUNK_BYTES_MAX;
use super::device::{Access, SECTOR_SIZE, SLOTS, ZEROS};
use super::older_slots::records_in;
use super::slots::{Content, Part, SYNC_BYTES, Slots, slot_at, start};
use crate::sealed::Kind;

/// The file before a gap on a device that reuses its slots. The first fetched file begins with the same record.
///
/// The header of the gap's mark has `slot` in place of the number of a part, and `first_index` in place of a size.
#[derive(Clone, Copy, Debug)]
pub(super) struct GapStart {
    pub first_index: LogIndex,
    pub slot: usize,
}

impl Slots {
    /// Whether the ledger takes any free slot.
    pub fn are_reused(&self) -> bool {
        self.are_reused.load(Ordering::Acquire)
    }

    /// Whether the order of the slots no longer counts. It does until the end of a gap that has begun before the first deletion.
    pub(super) fn may_be_reused(&self) -> bool {
        let has_ordered_gap = self.marked_gap_end().is_some() && self.marked_gap_start().is_none();
        self.has_catalog() || (self.has_file_of(Kind::Outline) && !has_ordered_gap)
    }

    /// Whether the device has a complete page of a catalog. A [shared slot](crate::sealed::device::shared) implies one, and may contain it.
    pub(super) fn has_catalog(&self) -> bool {
        self.has_file_of(Kind::Catalog) || self.has_file_of(Kind::Shared)
    }

    /// Whether the device has a complete file of this kind.
    pub(super) fn has_file_of(&self, wanted: Kind) -> bool {
        let is_wanted =
            |content: &Content| matches!(content, Content::Part(Part { kind, size: 1.., .. }) if *kind == wanted);
        self.contents.lock().iter().any(is_wanted)
    }

    /// Lets the ledger take any slot from now on. First, it frees that of each file which the files of a closed gap have replaced: only
    /// the order of the slots tells the two apart.
    pub(super) fn begin_reuse(&self) -> io::Result<()> {
        for slot in self.replaced_files() {
            self.replace(slot, Content::Remains)?;
            self.sync()?;
        }
        self.forget_order();
        Ok(())
    }

    /// The slots of the files for which a later slot has a fetched one.
    fn replaced_files(&self) -> Vec<usize> {
        let contents = self.contents();
        let is_replaced = |slot: &usize| match contents[*slot] {
            Content::Ledger(first_index) => contents.contains(&Content::Older(first_index)),
            _ => false,
        };
        (0..contents.len()).filter(is_replaced).collect()
    }

    fn forget_order(&self) {
        for content in self.contents.lock().iter_mut() {
            *content = content.first_index().map_or(*content, Content::Ledger);
        }
        self.are_reused.store(true, Ordering::Release);
    }

    /// Like [`Self::begin_reuse`], for a device that has just been opened.
    pub(super) fn continue_reuse(&self, access: Access) -> io::Result<()> {
        match (self.marked_gap_start(), access) {
            (None, Access::Write) => return self.begin_reuse(),
            (None, Access::Read) => {
                self.replaced_files().into_iter().for_each(|slot| self.contents.lock()[slot] = Content::Remains)
            }
            // The mark says which of two files is the fetched one.
            (Some(_), _) => {}
        }
        self.forget_order();
        Ok(())
    }

    /// Finds the files that have arrived for a gap whose mark names its [start](GapStart). The ledger has [deleted](super::deleted) the records
    /// before `deleted_end`.
    pub(super) fn find_older_files(&self, deleted_end: Option<LogIndex>, access: Access) -> io::Result<()> {
        let Some((start, end)) = self.marked_gap_start().zip(self.marked_gap_end()) else { return Ok(()) };
        let own_slot = self.has_file_before(start).then_some(start.slot);
        let is_start_deleted = deleted_end.is_some_and(|deleted_end| start.first_index < deleted_end);
        if own_slot.is_none() && !is_start_deleted {
            // A crash has come between the two steps that close the gap, unless a header is damaged.
            let last = self.chunks().filter(|(first_index, _)| *first_index < end).last();
            let records = last.map_or(Ok(Vec::new()), |(_, place)| records_in(&place)).map_err(io::Error::other)?;
            if records.last().is_none_or(|last| last.index.next() != end) {
                return Err(io::Error::new(io::ErrorKind::InvalidData, "the file before the gap is damaged"));
            }
            return if access == Access::Write { self.unmark_gap() } else { Ok(()) };
        }
        for (slot, content) in self.contents.lock().iter_mut().enumerate() {
            if let Some(first_index) = content.first_index()
                && (start.first_index..end).contains(&first_index)
                && Some(slot) != own_slot
            {
                *content = Content::Older(first_index);
            }
        }
        Ok(())
    }

    fn has_file_before(&self, start: GapStart) -> bool {
        self.contents.lock().get(start.slot) == Some(&Content::Ledger(start.first_index))
    }

    /// Frees the slot of the file before a gap that is filled, if only the mark tells it from the fetched one.
    pub(super) fn free_file_before_gap(&self) -> io::Result<()> {
        let Some(start) = self.marked_gap_start().filter(|start| self.has_file_before(*start)) else { return Ok(()) };
        self.replace(start.slot, Content::Remains)?;
        self.sync()
    }

    /// Whether the end of the records at the position `one` comes before that at `other`. A position without a file comes last.
    pub fn is_before(&self, one: u64, other: u64) -> bool {
        if !self.are_reused() {
            return one < other;
        }
        let contents = self.contents.lock();
        let file_at = |position: u64| match position {
            ..=SLOTS => LogIndex(0),
            _ => contents
                .get(slot_at(position - 1))
                .and_then(|content| content.first_index())
                .unwrap_or(LogIndex(u64::MAX)),
        };
        (file_at(one), one) < (file_at(other), other)
    }

    /// Fills the first free slots with zeros, unless they are zero.
    pub fn clear_next(&self) -> io::Result<()> {
        while self.are_reused()
            && let Some(slot) = self.take_for_clearing()
        {
            self.finish_clearing(slot)?;
        }
        Ok(())
    }

    /// Fills every free slot with zeros, so that nothing remains of the files that it has had.
    pub fn clear_all_free(&self) -> io::Result<()> {
        for slot in 0..self.contents().len() {
            let mut contents = self.contents.lock();
            if contents[slot] != Content::Remains {
                continue;
            }
            contents[slot] = Content::Clearing;
            drop(contents);
            self.finish_clearing(slot)?;
        }
        Ok(())
    }

    fn finish_clearing(&self, slot: usize) -> io::Result<()> {
        let cleared = self.clear_slowly(slot);
        self.contents.lock()[slot] = if cleared.is_ok() { Content::Nothing } else { Content::Remains };
        cleared
    }

    fn take_for_clearing(&self) -> Option<usize> {
        let mut contents = self.contents.lock();
        let free: Vec<usize> = (0..contents.len()).filter(|slot| contents[*slot].is_free()).collect();
        // The slot is not free meanwhile, and the ledger may need the last one.
        let next = free.iter().take(CLEARED_SLOTS).filter(|_| free.len() > CLEARED_SLOTS);
        let slot = next.copied().find(|slot| contents[*slot] == Content::Remains)?;
        contents[slot] = Content::Clearing;
        Some(slot)
    }

    /// Bit by bit, so that the ledger's next sync does not wait for the whole slot. The header comes last, as for any cleared slot.
    fn clear_slowly(&self, slot: usize) -> io::Result<()> {
        for offset in (SECTOR_SIZE..CHUNK_BYTES_MAX).step_by(SYNC_BYTES) {
            self.clear(start(slot) + offset as u64, (CHUNK_BYTES_MAX - offset).min(SYNC_BYTES) as u64)?;
            self.sync()?;
        }
        self.file.write_all_at(&ZEROS, start(slot))?;
        self.sync()
    }
}

/// The free slots of a device that the archiver keeps zero: as many as the largest group of appends begins.
const CLEARED_SLOTS: usize = 2;
