//! The list of a ledger's files, for threads that check and repair them while the disk thread appends.

use std::fs::File;
use std::io::ErrorKind;
use std::os::unix::fs::FileExt;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use bytes::Bytes;
use rustix::io::Errno;
use synod_types::LogIndex;

use super::chunk_file::Place;
use super::{CHUNK_BYTES_MAX, Ledger, LedgerError, doing};

/// The files with the records that are completely written.
#[derive(Debug, Default)]
pub struct Listing {
    /// In order of their records.
    pub files: Vec<ListedFile>,
    /// Grows whenever files change in another way than by an append. What was read under an earlier version is void.
    pub version: u64,
    /// Whether such a change is in progress.
    pub is_withdrawn: bool,
    /// The sizes of repaired files, until the ledger has adopted them. A file may have been cut short before the node started.
    pub repaired_sizes: Vec<(LogIndex, u64)>,
    /// The files that are in the bucket, until the ledger has removed them.
    pub released: Vec<LogIndex>,
    /// The first records of the files before and after the gap, if the ledger has one.
    pub gap: Option<[LogIndex; 2]>,
}

/// One chunk file.
#[derive(Clone, Debug)]
pub struct ListedFile {
    pub place: Place,
    pub first_index: LogIndex,
    /// The index after its last record; `None` for the last file of a ledger that cannot be opened.
    pub next_index: Option<LogIndex>,
    /// Its records end at or before this offset. In the last file, the disk thread writes from there on.
    pub size_max: u64,
    /// Set when a read of the file fails.
    pub is_suspect: Arc<AtomicBool>,
}

impl Ledger {
    /// Brings the listing up to date. Call it between writes.
    pub fn publish_files(&mut self) {
        let mut listing = self.listing.lock();
        for (first_index, size) in listing.repaired_sizes.drain(..) {
            let Some(file) = self.files.iter_mut().find(|file| file.first_index == first_index) else { continue };
            // A size of 0 is looked up for each read.
            if 0 < file.size && file.size < size {
                Arc::make_mut(file).size = size;
            }
        }
        // Appends change only the last file, and add files after it.
        let unchanged = if listing.is_withdrawn { 0 } else { listing.files.len().saturating_sub(1) };
        listing.files.truncate(unchanged);
        for (number, file) in self.files.iter().enumerate().skip(unchanged) {
            let is_last = number + 1 == self.files.len();
            listing.files.push(ListedFile {
                place: file.place.clone(),
                first_index: file.first_index,
                next_index: Some(file.next_index),
                size_max: if is_last { file.size } else { CHUNK_BYTES_MAX as u64 },
                is_suspect: Arc::clone(&file.is_suspect),
            });
        }
        listing.is_withdrawn = false;
        listing.gap = self.gap.as_ref().map(|gap| [gap.start(), gap.end()]);
    }

    /// Voids the listing before records are removed or files are replaced. Waits for a repair that is writing.
    pub(super) fn withdraw_files(&self) {
        let mut listing = self.listing.lock();
        listing.version += 1;
        listing.is_withdrawn = true;
    }
}

impl ListedFile {
    /// The content; `None` if the file has vanished. Parts that the disk cannot read are zero, so they count as damage.
    ///
    /// # Errors
    /// If the file cannot be opened, or is in an archive that cannot be read.
    pub fn read(&self) -> Result<Option<Bytes>, LedgerError> {
        let path = &self.place.path;
        let is_local = !self.place.is_archived();
        let file = match File::open(path) {
            Ok(file) => file,
            Err(error) if error.kind() == ErrorKind::NotFound && is_local => return Ok(None),
            Err(error) => return Err(doing("open", path)(error)),
        };
        let mut size = self.size_max;
        if !self.place.is_slot() {
            size = size.min(file.metadata().map_err(doing("measure", path))?.len());
        }
        let mut bytes = vec![0; size as usize];
        for (number, part) in bytes.chunks_mut(PART_BYTES).enumerate() {
            match file.read_exact_at(part, self.place.start + (number * PART_BYTES) as u64) {
                Ok(()) => {}
                Err(error) if error.raw_os_error() == Some(Errno::IO.raw_os_error()) && is_local => part.fill(0),
                Err(error) => return Err(doing("read", path)(error)),
            }
        }
        Ok(Some(bytes.into()))
    }
}

/// The size of one read, and so of the part that a bad sector makes unreadable.
const PART_BYTES: usize = 256 << 10;
