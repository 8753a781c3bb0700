//! Writes, merges and removes files.

use std::collections::{BTreeSet, VecDeque};
use std::io;
use std::sync::{Arc, PoisonError, RwLock};

use rand_chacha::ChaCha20Rng;
use rand_chacha::rand_core::SeedableRng;
use synod_kv::{DiskMaps, Memtable, Merged, State};
use synod_types::boundary::SealedFiles;
use synod_types::{Decode, DecodeError, Decoder, Seqno};

use crate::SortedFiles;
use crate::file::{SortedFile, Writer};
use crate::files::{FORMAT, Pages};

/// Moves the entries of append-only maps from memory to disk. A node has one.
pub struct Store {
    rng: ChaCha20Rng,
    next_number: u64,
    current: SortedFiles,
    latest: Latest,
    obsolete: Vec<Obsolete>,
    /// The files that each snapshot on disk uses, the oldest snapshot first.
    snapshots: VecDeque<BTreeSet<u64>>,
    snapshots_kept: usize,
    /// Whether the last merge has failed. The next one waits for a snapshot: the disk then has space, and unused files are gone.
    is_merge_failed: bool,
    /// The newest memtable when the host could not write.
    failed_at: Option<Seqno>,
    /// Whether the store was opened with files.
    is_continued: bool,
}

/// The snapshots of a node.
#[derive(Clone, Copy, Debug)]
pub struct Snapshots {
    /// The number that the node keeps.
    pub kept: usize,
    /// The number on disk that are older than the one with the manifest.
    pub older: usize,
    /// The number on disk that the node has set aside. A later start may still use them.
    pub set_aside: usize,
}

/// The latest files, for the thread that executes blocks.
#[derive(Clone)]
pub struct Latest(Arc<RwLock<Arc<SortedFiles>>>);

impl Latest {
    /// The latest files.
    pub fn get(&self) -> Arc<SortedFiles> {
        // A panic cannot leave the pointer inconsistent.
        Arc::clone(&self.0.read().unwrap_or_else(PoisonError::into_inner))
    }
}

/// A file that only older states or snapshots use.
struct Obsolete {
    number: u64,
    /// `None` if it was found at the start.
    file: Option<Arc<SortedFile>>,
}

/// Why a node cannot continue with the files of a manifest.
#[derive(Debug, thiserror::Error)]
pub enum ManifestRefused {
    /// The host could not list its files.
    #[error("the files with history cannot be listed")]
    Unreadable(#[from] io::Error),
    /// Another version wrote the manifest.
    #[error("this version cannot decode the list of files with history")]
    Malformed(#[from] DecodeError),
    /// A file is missing.
    #[error("the file {number} with history is missing")]
    Missing {
        /// Its number.
        number: u64,
    },
}

/// How many files of one level are merged into one of the next level. With more, lookups search more files; with fewer, entries
/// are written more often.
const FILES_PER_LEVEL: usize = 4;

/// Files of the last level are not merged: that would take too much time and space. They have some 30 GB.
pub(crate) const LEVELS_MAX: u8 = 5;

impl Store {
    /// Continues with the files of a manifest; without any if it is empty. `seed` must be random.
    ///
    /// # Errors
    /// If the host does not have these files, or the manifest is malformed.
    pub fn open(
        files: Arc<dyn SealedFiles>,
        manifest: &[u8],
        Snapshots { kept, older, set_aside }: Snapshots,
        seed: [u8; 32],
    ) -> Result<Self, ManifestRefused> {
        let present = files.list()?.check(check_numbers)?;
        let files_listed = read(manifest)?;
        let listed: BTreeSet<u64> = files_listed.iter().map(|file| file.number).collect();
        if let Some(number) = listed.difference(&present).next() {
            return Err(ManifestRefused::Missing { number: *number });
        }
        let obsolete = present.difference(&listed).map(|number| Obsolete { number: *number, file: None }).collect();
        // An older snapshot may use any file, except for those that were written later.
        let newest = listed.last().copied().unwrap_or_default();
        let unknown = present.iter().copied().filter(|number| *number <= newest || listed.is_empty()).collect();
        let mut snapshots: VecDeque<_> = std::iter::repeat_n(unknown, older).chain([listed]).collect();
        // Those that are set aside are newer, and may use any file.
        snapshots.extend(std::iter::repeat_n(present.clone(), set_aside));
        let is_continued = !files_listed.is_empty();
        let current = SortedFiles { pages: Arc::new(Pages::new(files)), files: files_listed };
        let mut store = Self {
            rng: ChaCha20Rng::from_seed(seed),
            next_number: present.last().map_or(1, |last| last + 1),
            latest: Latest(Arc::new(RwLock::new(Arc::new(current.clone())))),
            current,
            obsolete,
            snapshots,
            snapshots_kept: kept,
            is_merge_failed: false,
            failed_at: None,
            is_continued,
        };
        store.remove_unused();
        Ok(store)
    }

    /// Where other threads get the latest files.
    pub fn latest(&self) -> Latest {
        self.latest.clone()
    }

    /// Writes the full memtables of the committed state, which `state` returns, and merges files. During long merges, it
    /// continues to write memtables.
    ///
    /// # Errors
    /// If the host cannot write or read. The entries then stay in memory or in the files before. A call tries again once another
    /// memtable is full.
    pub fn flush(&mut self, state: &dyn Fn() -> State) -> io::Result<()> {
        self.try_flush_below(LEVELS_MAX, state)
    }

    /// Like [`Self::flush`], while the node starts. It merges only if the node writes all files during this start. A merge of
    /// older files may take minutes, however short the start is otherwise. The next [`Self::flush`] catches up.
    ///
    /// # Errors
    /// As [`Self::flush`].
    pub fn flush_at_start(&mut self, state: &dyn Fn() -> State) -> io::Result<()> {
        self.try_flush_below(if self.is_continued { 0 } else { LEVELS_MAX }, state)
    }

    /// Flushes, unless that has failed since the last memtable became full.
    fn try_flush_below(&mut self, level: u8, state: &dyn Fn() -> State) -> io::Result<()> {
        let newest = state().full_memtables().last().map(Memtable::upto);
        if self.failed_at.is_some() && self.failed_at == newest {
            return Ok(());
        }
        let flushed = self.flush_below(level, state);
        self.failed_at = newest.filter(|_| flushed.is_err());
        self.remove_unused();
        flushed
    }

    /// Merges only files of levels below this one.
    fn flush_below(&mut self, level: u8, state: &dyn Fn() -> State) -> io::Result<()> {
        loop {
            if let Some(memtable) = state().full_memtables().iter().find(|full| full.upto() > self.current.upto()) {
                self.write(memtable)?;
            } else if let Some(files) = self.due(level).filter(|_| !self.is_merge_failed) {
                self.merge(&files, state).inspect_err(|_| self.is_merge_failed = true)?;
            } else {
                return Ok(());
            }
        }
    }

    fn write(&mut self, memtable: &Memtable) -> io::Result<()> {
        let mut writer = self.begin();
        for (key, value) in memtable.entries() {
            writer.add(key, value)?;
        }
        self.current.files.push(Arc::new(writer.finish(0, memtable.upto())?));
        self.publish();
        Ok(())
    }

    /// The files to merge next, oldest first.
    fn due(&self, below: u8) -> Option<Vec<Arc<SortedFile>>> {
        let newest = self.current.files.last()?.level;
        let levels = newest..self.current.files[0].level.saturating_add(1).min(below);
        levels.into_iter().find_map(|level| {
            let of_level = self.current.files.iter().filter(|file| file.level == level);
            let files: Vec<_> = of_level.take(FILES_PER_LEVEL).cloned().collect();
            (files.len() == FILES_PER_LEVEL).then_some(files)
        })
    }

    fn merge(&mut self, files: &[Arc<SortedFile>], state: &dyn Fn() -> State) -> io::Result<()> {
        let newest = &files[files.len() - 1];
        let mut writer = self.begin();
        let pages = Arc::clone(&self.current.pages);
        for entry in Merged::new(files.iter().map(|file| file.entries(&pages))) {
            let (key, value) = entry.map_err(io::Error::other)?;
            if writer.add(&key, &value)? {
                self.flush_below(newest.level, state)?;
            }
        }
        let merged = Arc::new(writer.finish(newest.level + 1, newest.upto)?);
        let is_merged = |file: &Arc<SortedFile>| files.iter().any(|other| Arc::ptr_eq(file, other));
        let place = self.current.files.iter().position(is_merged).expect("only this function removes files");
        self.current.files.retain(|file| !is_merged(file));
        self.current.files.insert(place, merged);
        self.publish();
        let obsolete = |file: &Arc<SortedFile>| Obsolete { number: file.number, file: Some(Arc::clone(file)) };
        self.obsolete.extend(files.iter().map(obsolete));
        Ok(())
    }

    fn begin(&mut self) -> Writer {
        let number = self.next_number;
        self.next_number += 1;
        Writer::begin(Arc::clone(&self.current.pages.files), number, &mut self.rng)
    }

    fn publish(&self) {
        *self.latest.0.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(self.current.clone());
    }

    /// Notes that the node has completed a snapshot with these files, and removes others that are no longer used.
    pub fn snapshot_completed(&mut self, files: &dyn DiskMaps) {
        self.snapshots.push_back(files.files().into_iter().collect());
        while self.snapshots.len() > self.snapshots_kept {
            self.snapshots.pop_front();
        }
        self.is_merge_failed = false;
        self.remove_unused();
    }

    /// Removes files that neither a state nor a snapshot uses.
    fn remove_unused(&mut self) {
        let (snapshots, files) = (&self.snapshots, &self.current.pages.files);
        self.obsolete.retain(|Obsolete { number, file }| {
            let is_read = file.as_ref().is_some_and(|file| Arc::strong_count(file) > 1);
            let is_used = is_read || snapshots.iter().any(|listed| listed.contains(number));
            if !is_used {
                files.remove(*number);
            }
            is_used
        });
    }
}

/// The numbers of all files. The next one must exist.
fn check_numbers(numbers: Vec<u64>) -> Result<BTreeSet<u64>, io::Error> {
    let is_last = numbers.contains(&u64::MAX);
    if is_last { Err(io::ErrorKind::InvalidData.into()) } else { Ok(numbers.into_iter().collect()) }
}

pub(crate) fn read(manifest: &[u8]) -> Result<Vec<Arc<SortedFile>>, DecodeError> {
    if manifest.is_empty() {
        return Ok(Vec::new());
    }
    let input = &mut Decoder::new(manifest);
    input.reading("manifest").constant(FORMAT)?;
    let count = input.count(usize::MAX)?;
    let files = (0..count).map(|_| SortedFile::decode(input).map(Arc::new)).collect::<Result<_, _>>()?;
    input.clone().finish()?;
    Ok(files)
}
