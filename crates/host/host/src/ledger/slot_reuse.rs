//! The [slots](super::slots) of a device whose node has a bucket. Archived files free their slots, and the ledger takes them again.
//!
//! The order of the slots then no longer is that of the files, which changes three things:
//!
//! - A file's first record says where it belongs, and which of two positions on the device is the later one.
//! - The files of a gap take no slots, because nothing would tell them from the others. They [go to the bucket](super::older_objects).
//! - A free slot is rarely zero. The archiver clears the next ones, so that no commit waits for that.
//!
//! A device follows these rules once it has a page of the archive's catalog. Earlier releases cannot open it.

use std::io;
use std::os::unix::fs::FileExt;
use std::sync::atomic::Ordering;

use synod_types::LogIndex;

use super::CHUNK_BYTES_MAX;
use super::device::{SECTOR_SIZE, SLOTS, ZEROS};
use super::slots::{Content, Part, SYNC_BYTES, Slots, slot_at, start};
use crate::sealed::Kind;

impl Slots {
    /// Whether the ledger takes any free slot.
    pub fn are_reused(&self) -> bool {
        self.are_reused.load(Ordering::Acquire)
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
        let contents = self.contents();
        let is_fetched = |first_index| contents.contains(&Content::Older(first_index));
        for (slot, content) in contents.iter().enumerate() {
            if matches!(content, Content::Ledger(first_index) if is_fetched(*first_index)) {
                self.replace(slot, Content::Remains)?;
                self.sync()?;
            }
        }
        for content in self.contents.lock().iter_mut() {
            *content = content.first_index().map_or(*content, Content::Ledger);
        }
        self.are_reused.store(true, Ordering::Release);
        Ok(())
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
