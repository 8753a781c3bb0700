//! The chunk files of a ledger, wherever each one is.

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use synod_host::Archive;
use synod_types::LogIndex;
use synod_types::boundary::LogRecord;
use synod_types::chunk::{RECORD_OVERHEAD, Scan, file_name, parse_file_name};

use super::deleted::{DeletedPart, check_kept};
use super::folder::{Folder, Listing};
use super::node_archive::NodeArchive;
use super::pending::PendingDeletion;
use super::rewrites;

/// One chunk file.
#[derive(Clone, Debug)]
pub struct ChunkFile {
    /// The index of its first record.
    pub first_index: LogIndex,
    /// Its size when it was listed, in bytes.
    pub size: u64,
    /// Its path or its URL. A file that its node has moved to a bucket keeps its former path.
    pub path: PathBuf,
    origin: Origin,
    /// In the first file of a ledger with a deleted part, the end of that part. Only the genesis block of this file counts.
    deleted_end: Option<LogIndex>,
}

#[derive(Clone, Debug)]
enum Origin {
    /// A running node may append to the file, or move it to this archive.
    Local(Arc<NodeArchive>),
    Archived(Arc<Archive>),
    /// A backup, in which the file keeps its listed content.
    Listed(Folder),
    /// A backup that was writing the file when it was listed, and has the content in a [spare](rewrites).
    Spare(Folder),
}

impl ChunkFile {
    /// The chunk files of the ledger in the `listing` of a backup, in order.
    pub fn listed(folder: &Folder, listing: &Listing) -> Vec<Self> {
        let mut files = Self::listed_with_ignored(folder, listing);
        if let Some(pending) = PendingDeletion::find(listing) {
            files.retain(|file| !pending.hides(file.first_index));
        }
        without_deleted(files, DeletedPart::end_in(listing))
    }

    /// Like [`Self::listed`], with the files that a deletion has left behind or still hides.
    pub fn listed_with_ignored(folder: &Folder, listing: &Listing) -> Vec<Self> {
        // Names contain the first index with leading zeros, so they sort correctly.
        let file = |name: &String| {
            let first_index = parse_file_name(name)?;
            let stored = rewrites::verified(listing, name)?;
            let origin = if stored == *name { Origin::Listed(folder.clone()) } else { Origin::Spare(folder.clone()) };
            Some(Self {
                first_index,
                size: listing[&stored],
                path: folder.place().join(stored),
                origin,
                deleted_end: None,
            })
        };
        listing.keys().filter_map(file).collect()
    }

    /// The chunk files of the ledger in `directory`, in order, with those that its node has moved to a directory or a bucket.
    pub(super) fn of_node(
        directory: &Path,
        archive_directory: Option<&Path>,
        node_archive: &Arc<NodeArchive>,
    ) -> io::Result<Vec<Self>> {
        let mut files = BTreeMap::new();
        for entry in fs::read_dir(directory)? {
            let entry = entry?;
            let Some(first_index) = parse_file_name(&entry.file_name().to_string_lossy()) else { continue };
            // Files in an archive directory are links, and may be missing. A node updates its links only when it runs.
            let moved = archive_directory.and_then(|archive| synod_host::moved_file(&entry.path(), archive));
            let path = moved.unwrap_or_else(|| entry.path());
            let size = fs::metadata(&path).map_or(0, |metadata| metadata.len());
            let origin = Origin::Local(Arc::clone(node_archive));
            files.insert(first_index, Self { first_index, size, path, origin, deleted_end: None });
        }
        // A node adds a file to its catalog before it removes the local one. So this order misses none.
        let archive = node_archive.open()?;
        for archived in archive.ledger_files() {
            let first_index = archived.first_index;
            let path = directory.join(file_name(first_index));
            let origin = Origin::Archived(Arc::clone(&archive));
            files.insert(first_index, Self { first_index, size: archived.size, path, origin, deleted_end: None });
        }
        Ok(without_deleted(files.into_values().collect(), archive.kept_outline().end()))
    }

    /// The first record after the deleted part of the ledger with these `files`; `None` if nothing is deleted, or the first file is lost.
    pub fn deleted_end(files: &[Self]) -> Option<LogIndex> {
        files.first()?.deleted_end
    }

    /// Its name in a ledger's directory.
    pub fn name(&self) -> String {
        file_name(self.first_index)
    }

    /// Its path, unless it is in a bucket.
    pub fn local_path(&self) -> Option<&Path> {
        match &self.origin {
            Origin::Local(_) => Some(&self.path),
            Origin::Listed(folder) if folder.bucket().is_none() => Some(&self.path),
            Origin::Listed(_) | Origin::Spare(_) | Origin::Archived(_) => None,
        }
    }

    /// Its whole content, without deleted records.
    ///
    /// # Errors
    /// If it is unreadable, or a bucket returns less.
    pub fn read(&self) -> io::Result<Bytes> {
        let bytes = self.read_stored()?;
        if self.deleted_end.is_none() {
            return Ok(bytes);
        }
        // The file may not be cut yet. If its start is damaged, the caller reports that with the offset.
        Ok(match Scan::new(bytes.clone()).map(|mut scan| scan.next()) {
            Ok(Some(Ok(genesis))) => bytes.slice(..genesis.offset + RECORD_OVERHEAD + genesis.record.payload.len()),
            _ => bytes,
        })
    }

    fn read_stored(&self) -> io::Result<Bytes> {
        match &self.origin {
            Origin::Listed(folder) => folder.read(&self.name(), 0..self.size),
            Origin::Spare(folder) => match folder.read(&rewrites::spare(&self.name()), 0..self.size) {
                // The backup has verified the file meanwhile.
                Err(gone) if gone.kind() == ErrorKind::NotFound => folder.read(&self.name(), 0..self.size),
                bytes => bytes,
            },
            Origin::Archived(archive) => self.read_archived(archive, self.size),
            Origin::Local(node_archive) => match fs::read(&self.path) {
                Err(gone) if gone.kind() == ErrorKind::NotFound => {
                    let archive = node_archive.open()?;
                    let moved = archive.ledger_files().into_iter().find(|file| file.first_index == self.first_index);
                    self.read_archived(&archive, moved.ok_or(gone)?.size)
                }
                bytes => Ok(bytes?.into()),
            },
        }
    }

    /// The error is never of the kind `NotFound`, which means that a new leader has replaced the file's records.
    fn read_archived(&self, archive: &Archive, size: u64) -> io::Result<Bytes> {
        let read = archive.read_ledger(self.first_index, 0..size);
        read.map_err(|error| io::Error::other(format!("it is in the node's archive: {error}")))
    }

    /// The `error` with the name of this file, and its place in an archive directory if it is there.
    pub fn explain(&self, error: &io::Error) -> io::Error {
        let link = self.local_path().and_then(|path| fs::read_link(path).ok());
        let archived = link.map(|target| format!(", which was archived as {}", target.display())).unwrap_or_default();
        io::Error::new(error.kind(), format!("cannot read {}{archived}: {error}", self.path.display()))
    }

    /// Its records. An incomplete or damaged one ends them.
    ///
    /// # Errors
    /// If it is unreadable, or its header is damaged.
    pub fn records(&self) -> io::Result<impl Iterator<Item = LogRecord> + use<>> {
        let scan = self.read().and_then(|bytes| Scan::new(bytes).map_err(io::Error::other));
        Ok(scan.map_err(|error| self.explain(&error))?.map_while(|placed| Some(placed.ok()?.record)))
    }
}

/// Drops the files of a deleted part with this `end`. They exist for a moment, or after a crash.
fn without_deleted(mut files: Vec<ChunkFile>, end: Option<LogIndex>) -> Vec<ChunkFile> {
    files.retain(|file| check_kept(file.first_index, end).is_ok());
    if let Some(first) = files.first_mut().filter(|first| first.first_index == LogIndex(1)) {
        first.deleted_end = end;
    }
    files
}

/// The records of a ledger with these `files`, from the one at `from` on. A deleted record ends them with an error.
pub(super) fn records_from(files: &[ChunkFile], from: LogIndex) -> impl Iterator<Item = io::Result<LogRecord>> + use<> {
    let first = files.partition_point(|file| file.first_index <= from).saturating_sub(1);
    let deleted = check_kept(from.max(LogIndex(2)), ChunkFile::deleted_end(files)).err();
    let readable = if deleted.is_some() { &files[..1] } else { &files[first..] };
    let records = records_in(readable.to_vec());
    records.skip_while(move |record| record.as_ref().is_ok_and(|record| record.index < from)).chain(deleted.map(Err))
}

/// The records of these `files`. One file at a time is in memory.
fn records_in(files: Vec<ChunkFile>) -> impl Iterator<Item = io::Result<LogRecord>> {
    files.into_iter().flat_map(|file| {
        let (records, refused) = match file.records() {
            Ok(records) => (Some(records), None),
            Err(error) => (None, Some(Err(error))),
        };
        records.into_iter().flatten().map(Ok).chain(refused)
    })
}
