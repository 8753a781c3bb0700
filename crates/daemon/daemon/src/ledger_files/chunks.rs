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
use synod_types::chunk::{Scan, file_name, parse_file_name};

use super::folder::{Folder, Listing};
use super::node_archive::NodeArchive;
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
    /// The chunk files in the `listing` of a backup, in order.
    pub fn listed(folder: &Folder, listing: &Listing) -> Vec<Self> {
        // Names contain the first index with leading zeros, so they sort correctly.
        let file = |name: &String| {
            let first_index = parse_file_name(name)?;
            let stored = rewrites::verified(listing, name)?;
            let origin = if stored == *name { Origin::Listed(folder.clone()) } else { Origin::Spare(folder.clone()) };
            Some(Self { first_index, size: listing[&stored], path: folder.place().join(stored), origin })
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
            files
                .insert(first_index, Self { first_index, size, path, origin: Origin::Local(Arc::clone(node_archive)) });
        }
        // A node adds a file to its catalog before it removes the local one. So this order misses none.
        let archive = node_archive.open()?;
        for archived in archive.ledger_files() {
            let first_index = archived.first_index;
            let path = directory.join(file_name(first_index));
            let origin = Origin::Archived(Arc::clone(&archive));
            files.insert(first_index, Self { first_index, size: archived.size, path, origin });
        }
        Ok(files.into_values().collect())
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

    /// Its whole content.
    ///
    /// # Errors
    /// If it is unreadable, or a bucket returns less.
    pub fn read(&self) -> io::Result<Bytes> {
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
    pub(crate) fn records(&self) -> io::Result<impl Iterator<Item = LogRecord> + use<>> {
        let scan = self.read().and_then(|bytes| Scan::new(bytes).map_err(io::Error::other));
        Ok(scan.map_err(|error| self.explain(&error))?.map_while(|placed| Some(placed.ok()?.record)))
    }
}

/// The records of these `files`. One file at a time is in memory.
pub(super) fn records_in(files: Vec<ChunkFile>) -> impl Iterator<Item = io::Result<LogRecord>> {
    files.into_iter().flat_map(|file| {
        let (records, refused) = match file.records() {
            Ok(records) => (Some(records), None),
            Err(error) => (None, Some(Err(error))),
        };
        records.into_iter().flatten().map(Ok).chain(refused)
    })
}
