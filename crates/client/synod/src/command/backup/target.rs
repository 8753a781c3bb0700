//! The directory or the bucket that a backup writes, while it keeps other backups out.
//!
//! Each change is atomic, and durable before the next one begins. So a crash leaves the result of some first changes.

use std::cell::{Ref, RefCell};
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use bytes::Bytes;
use synod_daemon::ledger_files::{ChunkFile, DeletedPart, Folder, LedgerStore, Listing, Location, locate};
use synod_host::Objects;
use synod_types::LogIndex;

use super::lease::Lease;
use crate::failure::{Failure, cannot_read, unreadable, unwritable};

/// A locked backup.
pub(super) struct Target {
    folder: Folder,
    lock: Lock,
    /// The files, with all changes since the lock was taken. A bucket takes a request for each thousand to list them.
    listing: RefCell<Listing>,
}

enum Lock {
    Directory { _files: Vec<File> },
    Bucket(Lease),
}

impl Target {
    /// Locks the `folder`, and creates it if necessary.
    pub fn lock(folder: &Folder) -> Result<Self, Failure> {
        let place = folder.place();
        let lock = match folder.bucket() {
            Some(bucket) => {
                refuse_archive(bucket, place)?;
                Lock::Bucket(Lease::take(folder)?)
            }
            None => Lock::Directory { _files: lock_directory(place)? },
        };
        let listing = folder.list().map_err(cannot_read(place, "run the command again"))?;
        Ok(Self { folder: folder.clone(), lock, listing: RefCell::new(listing) })
    }

    /// Reads the files.
    pub const fn folder(&self) -> &Folder {
        &self.folder
    }

    /// The copy as its readers see it.
    pub fn store(&self) -> Result<LedgerStore, Failure> {
        let store = match self.is_bucket() {
            true => LedgerStore::in_bucket(self.folder.clone()),
            false => LedgerStore::open(self.place()),
        };
        Ok(store?)
    }

    /// Its path, or its URL.
    pub fn place(&self) -> &Path {
        self.folder.place()
    }

    pub fn is_bucket(&self) -> bool {
        self.folder.bucket().is_some()
    }

    /// The current files. Drop the result before the next change.
    pub fn listing(&self) -> Ref<'_, Listing> {
        self.listing.borrow()
    }

    /// The files of the ledger, in order.
    pub fn chunks(&self) -> Vec<ChunkFile> {
        ChunkFile::listed(&self.folder, &self.listing())
    }

    /// The first record after the deleted part of the ledger; `None` if nothing is deleted.
    pub fn deleted_end(&self) -> Option<LogIndex> {
        DeletedPart::end_in(&self.listing())
    }

    /// The content of a small file, if that exists.
    pub fn read(&self, name: &str) -> io::Result<Option<Bytes>> {
        self.folder.read_listed(&self.listing(), name)
    }

    /// Creates or replaces a file.
    pub fn write(&self, name: &str, bytes: Bytes) -> io::Result<()> {
        self.write_pieces(name, [Ok(bytes)])
    }

    /// Like [`Self::write`], for content that arrives in pieces. A directory needs memory for only one of them.
    pub fn write_pieces(&self, name: &str, pieces: impl IntoIterator<Item = io::Result<Bytes>>) -> io::Result<()> {
        let size = match &self.lock {
            Lock::Directory { .. } => write_file(self.place(), name, pieces)?,
            Lock::Bucket(lease) => {
                let mut pieces = pieces.into_iter().collect::<io::Result<Vec<_>>>()?;
                let bytes = if pieces.len() == 1 { pieces.remove(0) } else { pieces.concat().into() };
                self.put(lease, name, &bytes)?;
                bytes.len() as u64
            }
        };
        self.listing.borrow_mut().insert(name.to_owned(), size);
        Ok(())
    }

    /// Stores an object, and reads it back.
    fn put(&self, lease: &Lease, name: &str, bytes: &Bytes) -> io::Result<()> {
        let mut attempts = 1;
        loop {
            lease.change(|bucket| bucket.put(name, bytes.clone()))?;
            let error = match self.folder.read(name, 0..bytes.len() as u64) {
                Ok(stored) if stored == *bytes => return Ok(()),
                Ok(_) => io::Error::other(format!("the bucket returns other bytes for {name} than it has received")),
                Err(error) => error,
            };
            if attempts == PUT_ATTEMPTS_MAX {
                // The next backup would take a new object for a good one. A replaced one may still have the earlier content.
                if !self.listing().contains_key(name) {
                    let _ = lease.change(|bucket| bucket.delete(name));
                }
                return Err(error);
            }
            attempts += 1;
        }
    }

    /// Removes a file.
    pub fn remove(&self, name: &str) -> io::Result<()> {
        match &self.lock {
            Lock::Bucket(lease) => lease.change(|bucket| bucket.delete(name))?,
            Lock::Directory { .. } => {
                let path = self.place().join(name);
                fs::remove_file(&path)?;
                sync_parent(&path)?;
            }
        }
        self.listing.borrow_mut().remove(name);
        Ok(())
    }
}

/// Returns the size of the file.
fn write_file(directory: &Path, name: &str, pieces: impl IntoIterator<Item = io::Result<Bytes>>) -> io::Result<u64> {
    let draft = directory.join(DRAFT);
    let path = directory.join(name);
    let write = || {
        let mut file = File::create(&draft)?;
        for piece in pieces {
            file.write_all(&piece?)?;
        }
        file.sync_all()?;
        if let Some(folder) = path.parent().filter(|folder| !folder.is_dir()) {
            fs::create_dir(folder)?;
            sync_parent(folder)?;
        }
        fs::rename(&draft, &path)?;
        sync_parent(&path)?;
        Ok(file.metadata()?.len())
    };
    // The disk may be full.
    write().inspect_err(|_| drop(fs::remove_file(&draft)))
}

fn sync_parent(path: &Path) -> io::Result<()> {
    File::open(path.parent().expect("the path names a file in the backup"))?.sync_all()
}

/// Creates the copy's directory, and keeps other backups and nodes out of it.
fn lock_directory(dir: &Path) -> Result<Vec<File>, Failure> {
    fs::create_dir_all(dir).map_err(unwritable(dir))?;
    let Location { directory, node, .. } = locate(dir)?;
    // A recovery fills the ledger of a new node, which has not voted yet.
    let has_run = node.is_some() && synod_host::has_vote(dir);
    if directory != dir || has_run {
        return Err(not_a_copy(dir));
    }
    let mut locks = vec![File::open(dir).map_err(unreadable(dir))?];
    locks.extend(File::open(dir.join("lock")).ok());
    if locks.iter().any(|lock| matches!(lock.try_lock(), Err(fs::TryLockError::WouldBlock))) {
        let what = format!("a node or another backup uses {}", dir.display());
        return Err(Failure::new(what, "wait until it has ended, or choose another directory"));
    }
    // The draft of a killed backup must stay out of the listing, because the first write renames it.
    if let Err(error) = fs::remove_file(dir.join(DRAFT))
        && error.kind() != io::ErrorKind::NotFound
    {
        return Err(unwritable(dir)(error).into());
    }
    close_to_others(dir).map_err(unwritable(dir))?;
    Ok(locks)
}

/// Gives the directory of a new copy, or of one from before release 0.4.0, the mode 700. Its owner may open it afterwards.
fn close_to_others(dir: &Path) -> io::Result<()> {
    // A directory with other files may be one that other users need.
    let is_new = fs::read_dir(dir)?.next().is_none();
    let is_older_copy = dir.join("backup.json").exists() && !dir.join("contents.txt").exists();
    if !is_new && !is_older_copy {
        return Ok(());
    }
    match fs::set_permissions(dir, fs::Permissions::from_mode(0o700)) {
        // The root of a volume may belong to another user, who has chosen its mode.
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => Ok(()),
        changed => changed,
    }
}

/// Refuses the archive of any node, under whatever URL.
fn refuse_archive(bucket: &dyn Objects, place: &Path) -> Result<(), Failure> {
    match bucket.get(ARCHIVE_OWNER, 0..1) {
        Ok(_) => Err(is_archive(place)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(cannot_read(place, Folder::BUCKET_HINT)(error).into()),
    }
}

pub(super) fn is_archive(place: &Path) -> Failure {
    let what = format!("{} overlaps with the archive of a node", place.display());
    Failure::new(
        what,
        "choose another prefix, or better another bucket: the backup must survive the loss of the archive",
    )
}

pub(super) fn not_a_copy(dir: &Path) -> Failure {
    let what = format!("{} is the directory of a node, its ledger or its archive", dir.display());
    Failure::new(what, "name the copy's own directory first, and the node with --node")
}

/// The file that a backup is writing to a directory. It has one name, so that interrupted backups leave at most one draft.
const DRAFT: &str = ".backup.draft";

/// The object in which a node claims a prefix for its archive.
const ARCHIVE_OWNER: &str = "owner";

/// How often an object is written until it reads back intact. More would not help with a fault that lasts.
const PUT_ATTEMPTS_MAX: usize = 3;
