//! The files at one time, and how pages are read.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use quick_cache::Weighter;
use quick_cache::sync::Cache;
use synod_kv::{DiskMaps, HistoryError, Key, MapName, ReadBudget, Table, Value, entry_key};
use synod_types::boundary::SealedFiles;
use synod_types::{Encode, Encoder, Seqno};

use crate::file::{PAGE_BYTES, Pointer, SortedFile};

/// The entries of append-only maps on disk. A part of the state after a block, so it never changes.
#[derive(Clone)]
pub struct SortedFiles {
    pub(crate) pages: Arc<Pages>,
    /// Oldest first.
    pub(crate) files: Vec<Arc<SortedFile>>,
}

impl SortedFiles {
    /// Whether a page of these or earlier files was damaged or unreadable, since the store was opened.
    pub fn is_damaged(&self) -> bool {
        self.pages.is_damaged.load(Ordering::Relaxed)
    }
}

/// The version of the manifest and the files.
pub const FORMAT: u8 = 1;

impl DiskMaps for SortedFiles {
    fn upto(&self) -> Seqno {
        self.files.last().map_or(Seqno(0), |last| last.upto)
    }

    fn get(&self, map: &MapName, key: &[u8], budget: &ReadBudget) -> Result<Option<Value>, HistoryError> {
        let key = entry_key(map.as_str(), key);
        for file in self.files.iter().rev() {
            if let Some((page, place)) = file.first(&self.pages, (&key, &key), budget)?
                && page.is_key(place, &key)
            {
                return Ok(Some(Value::new(page.value(place))));
            }
        }
        Ok(None)
    }

    fn first(
        &self,
        map: &MapName,
        from: &[u8],
        to: &[u8],
        budget: &ReadBudget,
    ) -> Result<Option<(Key, Value)>, HistoryError> {
        let (from, mut to) = (entry_key(map.as_str(), from), entry_key(map.as_str(), to));
        let mut first = None;
        // From the oldest to the newest: of equal keys, the newest entry counts.
        for file in &self.files {
            if let Some((page, place)) = file.first(&self.pages, (&from, &to), budget)?
                && page.key(place) <= to
            {
                to = page.key(place);
                first = Some(Value::new(page.value(place)));
            }
        }
        Ok(first.map(|value| (Key::new(&to[map.as_str().len() + 1..]), value)))
    }

    fn files(&self) -> Vec<u64> {
        self.files.iter().map(|file| file.number).collect()
    }

    fn manifest(&self) -> Vec<u8> {
        let mut out = Encoder::default();
        FORMAT.encode(&mut out);
        out.count(self.files.len());
        self.files.iter().for_each(|file| file.encode(&mut out));
        out.finish()
    }
}

/// Reads pages, and keeps some in memory.
pub struct Pages {
    pub files: Arc<dyn SealedFiles>,
    /// By the number of the file and the place in it.
    cache: Cache<(u64, u64), Arc<Table>, BySize>,
    is_damaged: AtomicBool,
}

/// The size of all pages in memory, in bytes: the upper pages of the trees for some terabytes of history.
pub const CACHE_BYTES: u64 = 64 << 20;

/// What a page in memory takes out of a [`ReadBudget`].
const CACHED_STEPS: u64 = 2;

/// What a page on disk takes, and in addition each KiB of it. Some disks are much slower than this.
const READ_STEPS: u64 = 300;

#[derive(Clone)]
struct BySize;

impl Weighter<(u64, u64), Arc<Table>> for BySize {
    fn weight(&self, _: &(u64, u64), page: &Arc<Table>) -> u64 {
        page.size() as u64
    }
}

impl Pages {
    pub fn new(files: Arc<dyn SealedFiles>) -> Self {
        let count = CACHE_BYTES as usize / PAGE_BYTES;
        Self { files, cache: Cache::with_weighter(count, CACHE_BYTES, BySize), is_damaged: false.into() }
    }

    /// A page, from memory if it is there.
    pub fn page(&self, file: &SortedFile, pointer: Pointer, budget: &ReadBudget) -> Result<Arc<Table>, HistoryError> {
        let key = (file.number, pointer.offset);
        if let Some(page) = self.cache.get(&key) {
            budget.spend(CACHED_STEPS)?;
            return Ok(page);
        }
        budget.spend(READ_STEPS + u64::from(pointer.size >> 10))?;
        let page = Arc::new(self.read(file, pointer)?);
        self.cache.insert(key, Arc::clone(&page));
        Ok(page)
    }

    /// Reads a page from disk.
    pub fn read(&self, file: &SortedFile, pointer: Pointer) -> Result<Table, HistoryError> {
        let failed = || {
            self.is_damaged.store(true, Ordering::Relaxed);
            HistoryError::Unreadable
        };
        for _ in 0..2 {
            let sealed = self.files.read(file.number, pointer.offset, pointer.size as usize).map_err(|_| failed())?;
            if let Ok(page) = sealed.check(|sealed: Bytes| file.open(pointer, &sealed).ok_or(())) {
                return Ok(page);
            }
        }
        self.files.discard(file.number);
        Err(failed())
    }
}
