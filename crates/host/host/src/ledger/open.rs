//! Opens a ledger directory. The records that a start needs are read once, and only a torn tail is truncated.

use std::fs::{self, File, OpenOptions, TryLockError};
use std::io;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use synod_types::chunk::{Damage, Scan, Tail, parse_file_name};
use synod_types::{Digest, LogIndex};

use super::chunk_file::{ChunkFile, Place};
use super::deleted::genesis_alone;
use super::device::{self, Access, Device};
use super::error::{LedgerError, doing};
use super::slots::Slots;
use super::{CHUNK_BYTES_MAX, Ledger, Storage, TEMPORARY_EXTENSION, gap};
use crate::bucket::Archive;
use crate::objects::Objects;
use crate::sealed::device::SealedSlots;
use crate::sealed::directory::SealedDirectory;
use crate::sealed::{Kind, is_incomplete, newest_snapshot};
use crate::sync::Fsync;
use crate::vote::VoteWriter;
use crate::{sync, vote};

impl Ledger {
    /// Creates `directory` if it is missing, and locks it. It may also be a [device]. Checks every file that the node needs to start,
    /// truncates a torn tail, and syncs everything, because the node will depend on it. The files before the newest snapshot
    /// are checked when they are read. Discards an [unchecked copy](Self::discard_unchecked_copy).
    ///
    /// # Errors
    /// If another process has locked the directory, or a file is in a state that no crash explains.
    pub fn open(directory: &Path, network: Digest, fsync: Fsync) -> Result<Self, LedgerError> {
        Self::open_with_bucket(directory, network, fsync, None)
    }

    /// Like [`Self::open`], for a node whose old files are in `bucket`. It is asked only if the archive's catalog is damaged.
    ///
    /// # Errors
    /// As [`Self::open`].
    pub fn open_with_bucket(
        directory: &Path,
        network: Digest,
        fsync: Fsync,
        bucket: Option<Arc<dyn Objects>>,
    ) -> Result<Self, LedgerError> {
        let mut ledger = if device::is_device(directory) {
            Self::open_device(directory, network, fsync, Access::Write, bucket)?
        } else {
            Self::open_directory(directory, network, fsync, bucket)?
        };
        ledger.discard_unchecked_copy()?;
        ledger.close_gap()?;
        Ok(ledger)
    }

    fn open_directory(
        directory: &Path,
        network: Digest,
        fsync: Fsync,
        bucket: Option<Arc<dyn Objects>>,
    ) -> Result<Self, LedgerError> {
        fs::create_dir_all(directory).map_err(doing("make", directory))?;
        let lock = lock(directory)?;
        let storage = Storage::Directory { _lock: lock, vote_writer: VoteWriter::default() };
        remove_incomplete(directory)?;
        let files = |kind| SealedDirectory::new(directory, kind, fsync, CATALOG_RESERVE_MIB);
        let archive = Archive::open(Arc::new(files(Kind::Catalog)), Some(&files(Kind::History)), bucket);
        let archive = archive.and_then(|archive| archive.with_kept_outline(Arc::new(files(Kind::Outline))));
        let archive = archive.map_err(doing(READ_CATALOG, directory))?.into();
        let mut ledger = Self::empty(directory, network, fsync, storage, archive);
        let gap_end = gap::recover(directory, fsync, &ledger.archive)?;
        ledger.read_files(gap_end, Access::Write, &|| ())?;
        sync_all(directory, &ledger.files, fsync)?;
        gap_end.into_iter().for_each(|end| ledger.note_gap(end));
        Ok(ledger)
    }

    /// Checks the files in `directory` as [`Self::open`] does, but changes nothing and takes no lock. Calls `progress` for each file.
    /// The ledger must have no [gap](super::has_gap). Returns the index of its next record.
    ///
    /// # Errors
    /// As [`Self::open`].
    pub fn inspect(directory: &Path, network: Digest, progress: &dyn Fn()) -> Result<Option<LogIndex>, LedgerError> {
        let unlocked = File::open(directory).map_err(doing("open", directory))?;
        let storage = Storage::Directory { _lock: unlocked, vote_writer: VoteWriter::default() };
        let archive = Archive::of_directory(directory, None).map_err(doing(READ_CATALOG, directory))?;
        let mut ledger = Self::empty(directory, network, Fsync::Never, storage, archive);
        ledger.read_files(None, Access::Read, progress)?;
        // The files that a node changes in place.
        let last = ledger.files.last().map(|file| file.place.path.clone());
        for path in last.into_iter().chain([directory.join(LOCK)]).filter(|path| path.exists()) {
            OpenOptions::new().append(true).open(&path).map_err(doing("write", &path))?;
        }
        Ok(ledger.next_index())
    }

    /// Lists and checks the chunk files. With [`Access::Write`], truncates a torn tail.
    fn read_files(
        &mut self,
        gap_end: Option<LogIndex>,
        access: Access,
        progress: &dyn Fn(),
    ) -> Result<(), LedgerError> {
        let network = self.network;
        let mut paths = chunk_paths(&self.directory)?;
        paths.retain(|(first_index, _)| !self.archive.kept_outline.covers(*first_index));
        let needed_from = self.newest_snapshot()?;
        let last = paths.len().saturating_sub(1);
        let next_indexes = next_indexes(&paths, &self.archive);
        for (number, (first_index, path)) in paths.into_iter().enumerate() {
            progress();
            if first_index < gap::START && self.deleted_end().is_some() {
                self.files.push(first_after_deletion(Place::file(path), network)?);
                continue;
            }
            let expected = self.next_index().filter(|_| Some(first_index) != gap_end);
            let expected = expected.map(|next_index| self.archive.skip(next_index, first_index));
            let is_unread = |next: &&LogIndex| **next <= needed_from && Some(**next) != gap_end;
            if let Some(next_index) = next_indexes.get(number).filter(is_unread) {
                let archived = ChunkFile::later(Place::file(path.clone()), 0, first_index, *next_index);
                if archived.is_archived() {
                    self.files.push(archived.into());
                    continue;
                }
                let size = archived.size()?;
                self.files.push(unread(
                    (Place::file(path), size),
                    *next_index,
                    expected.unwrap_or(first_index),
                    network,
                )?);
                continue;
            }
            let bytes = fs::read(&path).map_err(|source| match fs::read_link(&path) {
                Ok(_) => LedgerError::ArchiveOffline { path: path.clone(), source },
                Err(_) => doing("read", &path)(source),
            });
            let bytes = Bytes::from(bytes?);
            let (file, tail) = check(Place::file(path), bytes, first_index, expected, network)?;
            match tail.map_err(|damage| file.damaged(damage))? {
                Tail::Whole => self.files.push(file.into()),
                Tail::Torn { offset } if number != last => {
                    return Err(LedgerError::FileCutShort { path: file.place.path, offset });
                }
                Tail::Torn { .. } if access == Access::Read => self.files.push(file.into()),
                Tail::Torn { offset } => self.files.extend(cut(file, offset)?.map(Arc::new)),
            }
        }
        Ok(())
    }

    pub(super) fn open_device(
        path: &Path,
        network: Digest,
        fsync: Fsync,
        access: Access,
        bucket: Option<Arc<dyn Objects>>,
    ) -> Result<Self, LedgerError> {
        let device = Device::open(path, network, fsync, access)?;
        let archive = archive_on_device(&device.slots(), access, bucket)?;
        let gap_end = super::older_slots::find_gap(&device.slots(), &archive);
        let mut chunks: Vec<_> = device.slots().chunks().collect();
        chunks.retain(|(first_index, _)| !archive.kept_outline.covers(*first_index));
        let synced = device.synced();
        let mut ledger = Self::empty(path, network, fsync, Storage::Device(device), Arc::clone(&archive));
        // Listing the snapshots removes incomplete ones.
        let needed_from = if access == Access::Write { ledger.newest_snapshot()? } else { LogIndex(0) };
        let Storage::Device(device) = &mut ledger.storage else { unreachable!("set above") };
        let files = &mut ledger.files;
        let next_indexes = next_indexes(&chunks, &archive);
        let mut is_torn = false;
        for (number, (first_index, place)) in chunks.into_iter().enumerate() {
            if first_index < gap::START && archive.kept_outline.end().is_some() {
                files.push(first_after_deletion(place, network)?);
                continue;
            }
            let expected = files.last().map(|file| archive.skip(file.next_index, first_index));
            let expected = expected.filter(|_| Some(first_index) != gap_end);
            if let Some(next_index) =
                next_indexes.get(number).filter(|next| **next <= needed_from && Some(**next) != gap_end)
            {
                let slot = (place, CHUNK_BYTES_MAX as u64);
                files.push(unread(slot, *next_index, expected.unwrap_or(first_index), network)?);
                continue;
            }
            let bytes = device::read_used(&place)?;
            let (file, tail) = check(place, bytes.clone(), first_index, expected, network)?;
            match tail {
                Err(damage) if device.is_synced(&file.place, file.size) => return Err(file.damaged(damage)),
                _ => is_torn = bytes.iter().skip(file.size as usize).any(|byte| *byte != 0),
            }
            files.push(file.into());
        }
        let end = files.last().map_or(0, |file| file.place.start + file.size);
        if device.slots().is_before(end, synced) {
            return Err(LedgerError::RecordsMissing { path: path.into(), end, expected: synced });
        }
        if let Some(file) = files.last().filter(|_| access == Access::Write) {
            if is_torn {
                tracing::info!(end, "removing an incomplete write at the end of the ledger");
                device.clear(&file.place, file.size, CHUNK_BYTES_MAX as u64)?;
            }
            // What was read may be only in the page cache.
            device.sync()?;
            device.note_synced(&file.place, file.size);
        }
        gap_end.into_iter().for_each(|end| ledger.note_gap(end));
        Ok(ledger)
    }

    fn empty(path: &Path, network: Digest, fsync: Fsync, storage: Storage, archive: Arc<Archive>) -> Self {
        Self {
            directory: path.into(),
            network,
            fsync,
            files: Vec::new(),
            archive,
            current: None,
            buffer: Vec::new(),
            chunk_bytes_max: CHUNK_BYTES_MAX,
            storage,
            gap: None,
            forgotten: None,
            listing: Arc::default(),
        }
    }

    /// The entry of the newest snapshot. Earlier records are not needed to start.
    fn newest_snapshot(&self) -> Result<LogIndex, LedgerError> {
        Ok(newest_snapshot(&*self.sealed_files(Kind::Snapshot, None)?))
    }
}

/// The record after each of these local `files` but the last.
fn next_indexes<P>(files: &[(LogIndex, P)], archive: &Archive) -> Vec<LogIndex> {
    files.windows(2).map(|pair| archive.end_of_local(pair[0].0, pair[1].0)).collect()
}

fn archive_on_device(
    slots: &Arc<Slots>,
    access: Access,
    bucket: Option<Arc<dyn Objects>>,
) -> Result<Arc<Archive>, LedgerError> {
    let path = slots.place(0).path;
    if slots.has_catalog() && access == Access::Read {
        return Err(LedgerError::PartlyInBucket { path });
    }
    let open = || {
        if slots.may_be_reused() {
            slots.continue_reuse(access)?;
        }
        let files = |kind| match access {
            Access::Write => SealedSlots::open(Arc::clone(slots), kind, CATALOG_RESERVE_MIB),
            Access::Read => Ok(SealedSlots::for_reading(Arc::clone(slots), kind)),
        };
        // Listing the history removes incomplete files.
        let history = if access == Access::Write { Some(files(Kind::History)?) } else { None };
        let archive = Archive::open(Arc::new(files(Kind::Catalog)?), history.as_ref().map(|files| files as _), bucket)?;
        let archive = archive.with_kept_outline(Arc::new(files(Kind::Outline)?))?;
        slots.find_older_files(archive.kept_outline.end(), access)?;
        Ok::<_, io::Error>(archive)
    };
    open().map(Arc::new).map_err(doing(READ_CATALOG, &path))
}

pub(super) fn lock(directory: &Path) -> Result<File, LedgerError> {
    let path = directory.join(LOCK);
    let file = OpenOptions::new().create(true).append(true).open(&path).map_err(doing("open", &path))?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => Err(LedgerError::DirectoryInUse { path: directory.into() }),
        Err(TryLockError::Error(error)) => Err(doing("lock", &path)(error)),
    }
}

/// Whether a process uses the ledger in `directory`.
pub fn is_locked(directory: &Path) -> bool {
    File::open(directory.join(LOCK)).is_ok_and(|lock| matches!(lock.try_lock_shared(), Err(TryLockError::WouldBlock)))
}

/// Removes incomplete files that a crash left.
fn remove_incomplete(directory: &Path) -> Result<(), LedgerError> {
    for entry in fs::read_dir(directory).map_err(doing("list", directory))? {
        let path = entry.map_err(doing("list", directory))?.path();
        let is_new = path.to_str().is_some_and(|path| path.ends_with(TEMPORARY_EXTENSION));
        if is_new || is_incomplete(&path) {
            fs::remove_file(&path).map_err(doing("remove", &path))?;
        }
    }
    Ok(())
}

/// The chunk files in order.
pub fn chunk_paths(directory: &Path) -> Result<Vec<(LogIndex, PathBuf)>, LedgerError> {
    let mut paths = Vec::new();
    for entry in fs::read_dir(directory).map_err(doing("list", directory))? {
        let entry = entry.map_err(doing("list", directory))?;
        paths.extend(
            entry.file_name().to_str().and_then(parse_file_name).map(|first_index| (first_index, entry.path())),
        );
    }
    paths.sort();
    Ok(paths)
}

/// Reads the records in `bytes`, the content of a whole file. `expected` is the index that follows the files before it.
/// The second value says how the file ends.
fn check(
    place: Place,
    bytes: Bytes,
    first_index: LogIndex,
    expected: Option<LogIndex>,
    network: Digest,
) -> Result<(ChunkFile, Result<Tail, Damage>), LedgerError> {
    let mut file = ChunkFile::new(place, first_index);
    let mut scan = Scan::new(bytes).map_err(|damage| file.damaged(damage))?;
    let path = file.place.path.clone();
    if let Some(header) = scan.header() {
        let found = (header.network, header.first_index);
        check_header(&path, found, (network, expected.unwrap_or(first_index)))?;
        check_header(&path, found, (network, first_index))?;
    }
    for placed in &mut scan {
        match placed {
            Ok(placed) => file.push(&placed.record),
            Err(damage) => return Ok((file, Err(damage))),
        }
    }
    Ok((file, Ok(scan.tail())))
}

/// A file before the newest snapshot, with its size.
fn unread(
    (place, size): (Place, u64),
    next_index: LogIndex,
    expected: LogIndex,
    network: Digest,
) -> Result<Arc<ChunkFile>, LedgerError> {
    let (file, found) = ChunkFile::unread(place, size, next_index)?;
    check_header(&file.place.path, (found, file.first_index), (network, expected))?;
    Ok(file.into())
}

/// The first file of a ledger with a deleted part. Whatever follows the genesis block in it is deleted too, or partly erased.
fn first_after_deletion(place: Place, network: Digest) -> Result<Arc<ChunkFile>, LedgerError> {
    let (file, bytes) = genesis_alone(place)?;
    let genesis = bytes.slice(..file.size as usize);
    Ok(check(file.place, genesis, LogIndex(1), None, network)?.0.into())
}

/// Checks the network and the first index in a file's header.
fn check_header(path: &Path, found: (Digest, LogIndex), expected: (Digest, LogIndex)) -> Result<(), LedgerError> {
    if found.0 != expected.0 {
        return Err(LedgerError::NetworkDiffers { path: path.into(), expected: expected.0, found: found.0 });
    }
    if found.1 != expected.1 {
        return Err(LedgerError::FileOutOfOrder { path: path.into(), expected: expected.1, found: found.1 });
    }
    Ok(())
}

/// Truncates the torn tail of the last file; `None` if its header is incomplete.
fn cut(file: ChunkFile, offset: usize) -> Result<Option<ChunkFile>, LedgerError> {
    let path = &file.place.path;
    tracing::info!(file = %path.display(), offset, "cutting an incomplete write off the end of the ledger");
    if offset == 0 {
        fs::remove_file(path).map_err(doing("remove", path))?;
        return Ok(None);
    }
    let opened = OpenOptions::new().write(true).open(path).map_err(doing("open", path))?;
    opened.set_len(offset as u64).map_err(doing("truncate", path))?;
    Ok(Some(file))
}

/// Syncs the whole ledger. It may be only in the page cache: written by a process that died before its sync,
/// by one without syncs, or by a file copy. Syncing data that is already on disk costs little.
///
/// Records and vote are synced before directory entries. A power loss in between is harmless, because nothing is
/// reported as persisted before this returns.
fn sync_all(directory: &Path, files: &[Arc<ChunkFile>], fsync: Fsync) -> Result<(), LedgerError> {
    if fsync == Fsync::Never {
        return Ok(());
    }
    // Those in an archive were synced there, and it may be offline.
    let mut files: Vec<_> = files.iter().filter(|file| !file.is_archived()).collect();
    // A sync for each old file would make every start slower as the ledger grows. One call also waits for the writes of other
    // programs, and may report their errors. The sync of each file then decides.
    if files.iter().any(|file| !file.is_indexed()) && sync::file_system(directory, fsync).is_ok() {
        files.retain(|file| file.is_indexed());
    }
    for path in files.iter().map(|file| &file.place.path) {
        let file = File::open(path).map_err(doing("open", path))?;
        sync::file(&file, path, fsync)?;
    }
    vote::sync(directory, fsync)?;
    sync::directory(directory, fsync)?;
    // The directory itself may be new, so sync its parent.
    let Some(parent) = directory.parent().filter(|parent| !parent.as_os_str().is_empty()) else { return Ok(()) };
    match sync::directory(parent, fsync) {
        // The node's user may pass through the root of a volume without the right to list it.
        Err(LedgerError::Io { source, .. }) if source.kind() == ErrorKind::PermissionDenied => {
            sync::file_system(directory, fsync)
        }
        synced => synced,
    }
}

const LOCK: &str = "lock";

pub(super) const READ_CATALOG: &str = "read the catalog of the archive in";

/// The catalog may use the reserve, because it is how a full disk gets space again.
const CATALOG_RESERVE_MIB: Option<u64> = Some(0);
