//! Reads pages, and keeps some in memory.

use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use quick_cache::Weighter;
use quick_cache::sync::Cache;
use synod_kv::{HistoryError, ReadBudget, Table};
use synod_types::Digest;
use synod_types::boundary::SealedFiles;

use super::{PAGE_BYTES, Pointer, SortedFile};

/// The pages of all files.
pub struct Pages {
    pub files: Arc<dyn SealedFiles>,
    cache: Cache<PageKey, Arc<Table>, BySize>,
    is_damaged: AtomicBool,
}

/// The number of a file, the place in it, and the digest of the page. No digest of a snapshot covers the numbers of its files.
type PageKey = (u64, u64, Option<Digest>);

/// The size of all pages in memory, in bytes: the upper pages of the trees for some terabytes of history.
pub const CACHE_BYTES: u64 = 64 << 20;

/// What a page in memory takes out of a [`ReadBudget`].
const CACHED_STEPS: u64 = 2;

/// What a page on disk takes, and in addition each KiB of it. Some disks are much slower than this.
const READ_STEPS: u64 = 300;

#[derive(Clone)]
struct BySize;

impl Weighter<PageKey, Arc<Table>> for BySize {
    fn weight(&self, _: &PageKey, page: &Arc<Table>) -> u64 {
        page.size() as u64
    }
}

impl Pages {
    pub fn new(files: Arc<dyn SealedFiles>) -> Self {
        let count = CACHE_BYTES as usize / PAGE_BYTES;
        Self { files, cache: Cache::with_weighter(count, CACHE_BYTES, BySize), is_damaged: false.into() }
    }

    /// Whether a page was damaged or unreadable.
    pub fn is_damaged(&self) -> bool {
        self.is_damaged.load(Ordering::Relaxed)
    }

    /// A page, from memory if it is there.
    pub fn page(&self, file: &SortedFile, pointer: Pointer, budget: &ReadBudget) -> Result<Arc<Table>, HistoryError> {
        let key = (file.location.number, pointer.offset, pointer.digest);
        if let Some(page) = self.cache.get(&key) {
            budget.spend(CACHED_STEPS)?;
            return Ok(page);
        }
        budget.spend(READ_STEPS + u64::from(pointer.size >> 10))?;
        let page = Arc::new(self.read(file, pointer)?);
        self.cache.insert(key, Arc::clone(&page));
        Ok(page)
    }

    /// Reads a page from disk. Discards the file if the page is damaged, so that the node replaces it.
    pub fn read(&self, file: &SortedFile, pointer: Pointer) -> Result<Table, HistoryError> {
        let number = file.location.number;
        let read = || {
            let sealed = self.files.read(number, pointer.offset, pointer.size as usize)?;
            sealed.check(|sealed: Bytes| file.open(pointer, &sealed).ok_or(io::Error::from(ErrorKind::InvalidData)))
        };
        read().or_else(|error| if is_damage(&error) { read() } else { Err(error) }).map_err(|error| {
            self.is_damaged.store(true, Ordering::Relaxed);
            if is_damage(&error) {
                self.files.discard(number);
            }
            HistoryError::Unreadable
        })
    }
}

/// Whether the file itself is the cause. A missing permission or descriptor is no reason to replace it.
fn is_damage(error: &io::Error) -> bool {
    /// The error of a disk with a bad sector.
    const EIO: i32 = 5;
    matches!(error.kind(), ErrorKind::InvalidData | ErrorKind::UnexpectedEof) || error.raw_os_error() == Some(EIO)
}
