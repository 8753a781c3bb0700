//! All files of one ledger, for the commands that read it.

use std::fs;
use std::io;
use std::path::Path;
use std::sync::Arc;

use synod_enclave::{OutlineSource, Stored, StoredLedger, StoredSignatures, StoredSnapshots};
use synod_host::{RecordReader, SealedKind, files_in};
use synod_types::boundary::{LogRecord, SealedFiles};
use synod_types::{LogIndex, Untrusted};

use super::chunks::{ChunkFile, records_in};
use super::folder::{Folder, Listing, url_of};
use super::node_archive::NodeArchive;
use super::{Location, locate, outline_source, outlines, versions};
use crate::failure::{Failure, Hint, cannot_read, unreadable};

/// A ledger with its snapshots, history and payloads: in the directory and the archive of a node, or in a backup.
#[derive(Debug)]
pub struct LedgerStore {
    folder: Folder,
    backing: Backing,
}

#[derive(Debug)]
enum Backing {
    /// Each call lists the files again, because a node may be running.
    Directory { location: Location, archive: Arc<NodeArchive>, hint: &'static str },
    /// The objects at the time of the connection.
    Bucket(Listing),
}

impl LedgerStore {
    /// Opens the directory that `named` [stands for](locate), or the bucket with this URL.
    ///
    /// # Errors
    /// If the settings of a node are unusable, or the bucket cannot be listed.
    pub fn open(named: &Path) -> Result<Self, Failure> {
        if url_of(named).is_some() {
            return Self::in_bucket(Folder::open(named)?);
        }
        let location = locate(named)?;
        let hint = if location.node.is_some() && location.directory != named {
            "check `directory` in node.toml, and that its volume is mounted; for a copy of a node's directory, name the ledger in it"
        } else {
            "use a node's directory or its ledger directory"
        };
        let archive = NodeArchive::new(&location.directory, location.bucket.as_ref())?;
        Ok(Self {
            folder: Folder::directory(&location.directory),
            backing: Backing::Directory { location, archive, hint },
        })
    }

    /// Opens the backup in a bucket.
    ///
    /// # Errors
    /// If it cannot be listed.
    pub fn in_bucket(folder: Folder) -> Result<Self, Failure> {
        let listing = folder.list().map_err(cannot_read(folder.place(), Folder::BUCKET_HINT))?;
        Ok(Self { folder, backing: Backing::Bucket(listing) })
    }

    /// The ledger's own directory, or its bucket.
    pub const fn folder(&self) -> &Folder {
        &self.folder
    }

    /// Its directory and its node; `None` for a bucket.
    pub const fn location(&self) -> Option<&Location> {
        match &self.backing {
            Backing::Directory { location, .. } => Some(location),
            Backing::Bucket(_) => None,
        }
    }

    /// The chunk files, in order.
    ///
    /// # Errors
    /// If there are none, some are not fetched yet, or the directory is unreadable.
    pub fn chunks(&self) -> Result<Vec<ChunkFile>, Failure> {
        let place = self.folder.place();
        let (files, hint) = match &self.backing {
            Backing::Bucket(listing) => (
                ChunkFile::listed(&self.folder, listing),
                "use the URL that was given to synod backup, and not an archive",
            ),
            Backing::Directory { .. } if synod_host::has_gap(place) => {
                return Err(Failure::new(
                    format!("{} lacks older records, which its node fetches after it has joined", place.display()),
                    "let the node run until synod node status no longer reports missing records, or use the ledger of another node",
                ));
            }
            Backing::Directory { location, archive, hint } => {
                let files = ChunkFile::of_node(place, location.archive.as_deref(), archive);
                (files.map_err(cannot_read(place, hint))?, *hint)
            }
        };
        if files.is_empty() {
            return Err(Failure::new(format!("there is no ledger file in {}", place.display()), hint));
        }
        Ok(files)
    }

    /// Converts the error of a read of `file`.
    pub fn unreadable(file: &ChunkFile, error: io::Error) -> Failure {
        let hint = if file.local_path().is_some() { "check the path" } else { Folder::BUCKET_HINT };
        cannot_read(&file.path, hint)(error)
    }

    /// The current files of a `kind`. They can only be read.
    ///
    /// # Errors
    /// If the place is unreadable.
    pub fn sealed(&self, kind: SealedKind) -> io::Result<Arc<dyn SealedFiles>> {
        let place = self.folder.place();
        match &self.backing {
            Backing::Bucket(listing) => versions::files(&self.folder, listing, kind),
            Backing::Directory { .. } if has_parts(place)? => versions::files(&self.folder, &self.folder.list()?, kind),
            Backing::Directory { archive, .. } if kind == SealedKind::History => archive.history(),
            Backing::Directory { .. } => Ok(files_in(place, kind)),
        }
    }

    /// The genesis block.
    ///
    /// # Errors
    /// If the first file is missing or unreadable.
    pub fn first_record(&self) -> Result<LogRecord, Failure> {
        let hint = "synod ledger verify checks the copy";
        let first = self.chunks()?[0].records().hint(hint)?.next().filter(|record| record.index == LogIndex(1));
        first.ok_or("the ledger has no genesis block").hint(hint)
    }

    /// The unverified blocks of the outline in all full files, after the genesis block. In a directory, it stores the index of each file
    /// that has none yet, so that the next call is quick.
    ///
    /// # Errors
    /// If a file without an index is damaged or unreadable.
    pub fn outline(&self) -> io::Result<Vec<LogRecord>> {
        let mut records = Vec::new();
        for part in self.outline_source()?(LogIndex(u64::MAX), 0)?.into_iter().flatten() {
            records.extend(part?.into_iter().map(|record| record.danger_unchecked("the caller verifies it")));
        }
        Ok(records)
    }

    fn outline_source(&self) -> io::Result<OutlineSource> {
        match &self.backing {
            Backing::Bucket(listing) => Ok(outlines::source(&self.folder, listing)),
            Backing::Directory { archive, .. } => {
                Ok(outline_source(RecordReader::Directory(self.folder.place().into()).with_archive(archive.open()?)))
            }
        }
    }

    /// The ledger for a [`synod_enclave::LockedNode`].
    pub(crate) fn stored(&self) -> Result<StoredLedger, Failure> {
        let files = self.chunks()?;
        let records = move |from: LogIndex| {
            let first = files.partition_point(|file| file.first_index <= from).saturating_sub(1);
            let records = records_in(files[first..].to_vec());
            let records = records.skip_while(move |record| record.as_ref().is_ok_and(|record| record.index < from));
            Box::new(records.map(|record| record.map(Untrusted::new))) as Stored<LogRecord>
        };
        let place = self.folder.place();
        Ok(StoredLedger {
            records: Arc::new(records),
            deleted_end: Arc::new(|| None),
            snapshots: StoredSnapshots::new(self.sealed(SealedKind::Snapshot).map_err(unreadable(place))?),
            signatures: StoredSignatures::new(self.sealed(SealedKind::Signatures).map_err(unreadable(place))?),
            outline: Some(self.outline_source().map_err(unreadable(place))?),
        })
    }
}

/// Whether a file in `directory` is stored in parts. Only a backup has such files, so no node changes the directory.
fn has_parts(directory: &Path) -> io::Result<bool> {
    for entry in fs::read_dir(directory)? {
        if entry?.file_name().to_str().is_some_and(versions::is_part) {
            return Ok(true);
        }
    }
    Ok(false)
}
