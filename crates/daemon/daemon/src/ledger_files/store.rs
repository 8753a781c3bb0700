//! All files of one ledger, for the commands that read it.

use std::borrow::Cow;
use std::fs;
use std::io;
use std::path::Path;
use std::sync::Arc;

use synod_enclave::{OutlineSource, Stored, StoredLedger, StoredSignatures, StoredSnapshots};
use synod_host::{RecordReader, SealedKind, files_in};
use synod_types::boundary::{LogRecord, SealedFiles};
use synod_types::{LogIndex, Untrusted};

use super::chunks::{ChunkFile, records_from};
use super::deleted::DeletedPart;
use super::folder::{Folder, Listing, url_of};
use super::node_archive::NodeArchive;
use super::pending::PendingDeletion;
use super::versions::Version;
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
            "name a node's directory, its ledger directory, or a backup; if a backup has lost its files, back up again or use another one"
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

    /// The chunk files, in order. After a deletion, the first one has only the genesis block, and the next one follows the deleted part.
    ///
    /// # Errors
    /// If there are none, some are not fetched yet, or the directory is unreadable.
    pub fn chunks(&self) -> Result<Vec<ChunkFile>, Failure> {
        let place = self.folder.place();
        let (files, hint) = match &self.backing {
            Backing::Bucket(listing) => (
                ChunkFile::listed(&self.folder, listing),
                "use the URL that was given to synod backup, and not an archive; if a backup has lost its files, back up again or use another one",
            ),
            Backing::Directory { .. } if synod_host::has_gap(place) => {
                return Err(Failure::new(
                    format!("{} lacks older records, which its node fetches after it has joined", place.display()),
                    "let the node run until synod node status no longer reports missing records, or use the ledger of another node",
                ));
            }
            Backing::Directory { location, archive, hint } => {
                let files = match self.listing().map_err(cannot_read(place, hint))? {
                    Some(listing) => Ok(ChunkFile::listed(&self.folder, &listing)),
                    None => ChunkFile::of_node(place, location.archive.as_deref(), archive),
                };
                (files.map_err(cannot_read(place, hint))?, *hint)
            }
        };
        if files.is_empty() {
            return Err(Failure::new(format!("there is no ledger file in {}", place.display()), hint));
        }
        Ok(files)
    }

    /// The [chunk files](Self::chunks), and the deleted part that belongs to them.
    ///
    /// # Errors
    /// As [`Self::chunks`], or if the outline of the deleted part is unreadable or damaged.
    pub fn chunks_and_deleted(&self) -> Result<(Vec<ChunkFile>, Option<DeletedPart>), Failure> {
        let files = self.chunks()?;
        let Some(end) = ChunkFile::deleted_end(&files) else { return Ok((files, None)) };
        let path = self.folder.place().join(SealedKind::Outline.file_name(end.0));
        let deleted = self.sealed(SealedKind::Outline).and_then(DeletedPart::read);
        let deleted = deleted.map_err(cannot_read(&path, "run the command again, or use the copy of another node"))?;
        if deleted.as_ref().is_none_or(|deleted| deleted.end != end) {
            let what = format!("further records of {} were deleted meanwhile", self.folder.place().display());
            return Err(Failure::new(what, "run the command again"));
        }
        Ok((files, deleted))
    }

    /// The first record after the deleted part; `None` if nothing is deleted.
    ///
    /// # Errors
    /// As [`Self::chunks`].
    pub fn deleted_end(&self) -> Result<Option<LogIndex>, Failure> {
        Ok(ChunkFile::deleted_end(&self.chunks()?))
    }

    /// The files of a backup that a node could not open: it is in a bucket, a deletion is pending, or its outline is in parts.
    pub(crate) fn listing(&self) -> io::Result<Option<Cow<'_, Listing>>> {
        let is_unknown_to_nodes = |name: &str| {
            let is_outline = Version::of_file(name, 0).is_some_and(|version| version.kind == SealedKind::Outline);
            PendingDeletion::of_marker(name).is_some() || (is_outline && versions::is_part(name))
        };
        Ok(match &self.backing {
            Backing::Bucket(listing) => Some(Cow::Borrowed(listing)),
            Backing::Directory { .. } if has_file(self.folder.place(), is_unknown_to_nodes)? => {
                Some(Cow::Owned(self.folder.list()?))
            }
            Backing::Directory { .. } => None,
        })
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
        if let Some(listing) = self.listing()? {
            return versions::files(&self.folder, &listing, kind);
        }
        let place = self.folder.place();
        match &self.backing {
            // Only a backup has files in parts, so no node changes the directory.
            _ if has_file(place, versions::is_part)? => versions::files(&self.folder, &self.folder.list()?, kind),
            Backing::Directory { archive, .. } if kind == SealedKind::History => archive.history(),
            _ => Ok(files_in(place, kind)),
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
            Backing::Bucket(listing) => outlines::source(&self.folder, listing),
            Backing::Directory { .. } if let Some(listing) = self.listing()? => {
                outlines::source(&self.folder, &listing)
            }
            Backing::Directory { archive, .. } => {
                Ok(outline_source(RecordReader::Directory(self.folder.place().into()).with_archive(archive.open()?)))
            }
        }
    }

    /// The ledger for a [`synod_enclave::LockedNode`].
    pub(crate) fn stored(&self) -> Result<StoredLedger, Failure> {
        let files = self.chunks()?;
        let deleted_end = ChunkFile::deleted_end(&files);
        let records = move |from: LogIndex| {
            Box::new(records_from(&files, from).map(|record| record.map(Untrusted::new))) as Stored<LogRecord>
        };
        let place = self.folder.place();
        Ok(StoredLedger {
            records: Arc::new(records),
            deleted_end: Arc::new(move || deleted_end),
            snapshots: StoredSnapshots::new(self.sealed(SealedKind::Snapshot).map_err(unreadable(place))?),
            signatures: StoredSignatures::new(self.sealed(SealedKind::Signatures).map_err(unreadable(place))?),
            outline: Some(self.outline_source().map_err(unreadable(place))?),
        })
    }
}

/// Whether `directory` has a file with a name that is wanted.
fn has_file(directory: &Path, is_wanted: impl Fn(&str) -> bool) -> io::Result<bool> {
    for entry in fs::read_dir(directory)? {
        if entry?.file_name().to_str().is_some_and(&is_wanted) {
            return Ok(true);
        }
    }
    Ok(false)
}
