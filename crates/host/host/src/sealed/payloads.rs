//! The files with payloads: `payloads/<ID>.sealed` in the ledger's directory.
//!
//! There may be many, so they have a directory of their own, and none stays open.
//!
//! `remove` deletes a payload on purpose, and [records that](deletions) for backups. `discard` drops a damaged, half-written or foreign file,
//! of which a backup must keep its copy.
//!
//! `received-payloads.txt` lists each payload that the node has ever stored. With it, a backup tells a loss from a content that was never sent.

pub(super) mod deletions;
mod lists;
mod names;

use std::collections::BTreeSet;
use std::fs::{self, File, OpenOptions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use synod_types::Untrusted;
use synod_types::boundary::SealedFiles;

pub(super) use self::names::{file_name, id_in};
use super::INCOMPLETE;
use super::directory::remove;
use crate::disk_space::has_room;
use crate::ledger::file_system_space;
use crate::sync::{self, Fsync};

/// The payloads of one node.
#[derive(Debug)]
pub struct PayloadDirectory {
    ledger: PathBuf,
    directory: PathBuf,
    fsync: Fsync,
    /// The reserve of disk space, in MiB.
    reserve_mib: Option<u64>,
}

impl PayloadDirectory {
    /// The payloads beside the ledger in the directory `ledger`. Removes incomplete files that a crash has left.
    pub fn open(ledger: &Path, fsync: Fsync, reserve_mib: Option<u64>) -> Self {
        let files = Self::unopened(ledger, fsync, reserve_mib);
        let paths = fs::read_dir(&files.directory).into_iter().flatten().flatten().map(|entry| entry.path());
        paths.filter(|path| path.extension().is_some_and(|end| end == INCOMPLETE)).for_each(|path| remove(&path));
        if let Err(error) = files.record_unlisted() {
            tracing::warn!(%error, "cannot record the stored payloads, so a new backup may not notice their loss");
        }
        files
    }

    /// Records the files from an earlier release, from a recovery, or from a crash just after their completion.
    fn record_unlisted(&self) -> io::Result<()> {
        let mut unlisted = self.list()?.danger_unchecked("the host has listed its own files");
        let received = received_payloads(&self.ledger)?;
        unlisted.retain(|id| !received.contains(id));
        if unlisted.is_empty() {
            return Ok(());
        }
        lists::append(&self.ledger, RECEIVED, unlisted, self.fsync)
    }

    /// Like [`Self::open`], but leaves the incomplete files of a running node alone.
    pub(super) fn unopened(ledger: &Path, fsync: Fsync, reserve_mib: Option<u64>) -> Self {
        Self { ledger: ledger.into(), directory: ledger.join(FOLDER), fsync, reserve_mib }
    }

    fn path(&self, id: u64) -> PathBuf {
        self.directory.join(file_name(id))
    }

    /// The whole file of a payload.
    pub fn read_whole(&self, id: u64) -> io::Result<Vec<u8>> {
        fs::read(self.path(id))
    }

    fn incomplete(&self, id: u64) -> PathBuf {
        self.path(id).with_added_extension(INCOMPLETE)
    }

    fn remove_files(&self, id: u64) {
        remove(&self.path(id));
        remove(&self.incomplete(id));
    }
}

/// The payloads' folder in the ledger's directory.
pub const FOLDER: &str = "payloads";

/// The IDs of the payloads with a file beside the ledger in the directory `ledger`. The node may be running.
///
/// # Errors
/// If the ledger's directory is missing or unreadable.
pub fn stored_payloads(ledger: &Path) -> io::Result<BTreeSet<u64>> {
    fs::metadata(ledger)?;
    let ids = PayloadDirectory::unopened(ledger, Fsync::Always, None).list()?;
    Ok(ids.danger_unchecked("the host has listed its own files").into_iter().collect())
}

/// The IDs of the payloads that the node with the directory `ledger` has ever stored. The node may be running.
///
/// # Errors
/// If their list is unreadable.
pub fn received_payloads(ledger: &Path) -> io::Result<BTreeSet<u64>> {
    lists::read(ledger, RECEIVED)
}

const RECEIVED: &str = "received-payloads.txt";

/// Removes a file of [`stored_payloads`] durably, and records that for backups.
///
/// # Errors
/// If the directory is not writable.
pub fn remove_payload(ledger: &Path, id: u64) -> io::Result<()> {
    let files = PayloadDirectory::unopened(ledger, Fsync::Always, None);
    deletions::record(ledger, id, Fsync::Always)?;
    match fs::remove_file(files.path(id)) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
        _ => sync::directory(&files.directory, Fsync::Always).map_err(io::Error::other),
    }
}

impl SealedFiles for PayloadDirectory {
    fn list(&self) -> io::Result<Untrusted<Vec<u64>>> {
        let entries: Vec<_> = match fs::read_dir(&self.directory) {
            Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
            entries => entries?.collect::<io::Result<_>>()?,
        };
        let id = |entry: &fs::DirEntry| id_in(entry.file_name().to_str()?);
        Ok(Untrusted::new(entries.iter().filter_map(id).collect()))
    }

    fn append(&self, id: u64, bytes: &[u8]) -> io::Result<()> {
        if !self.directory.try_exists()? {
            fs::create_dir(&self.directory)?;
            sync::directory(&self.ledger, self.fsync).map_err(io::Error::other)?;
        }
        // Payloads stop before snapshots do, and those before the ledger. They may have a volume of their own.
        let space = file_system_space(&self.directory)?;
        if !has_room(crate::ledger::Space { free: space.free / 2, ..space }, self.reserve_mib) {
            return Err(ErrorKind::StorageFull.into());
        }
        OpenOptions::new().create(true).append(true).open(self.incomplete(id))?.write_all(bytes)
    }

    fn complete(&self, id: u64) -> io::Result<()> {
        let path = self.incomplete(id);
        sync::file(&File::open(&path)?, &path, self.fsync).map_err(io::Error::other)?;
        fs::rename(path, self.path(id))?;
        sync::directory(&self.directory, self.fsync).map_err(io::Error::other)?;
        lists::append(&self.ledger, RECEIVED, [id], self.fsync)
    }

    fn read(&self, id: u64, offset: u64, size: usize) -> io::Result<Untrusted<Bytes>> {
        let (file, mut bytes) = (File::open(self.path(id))?, vec![0; size]);
        file.read_exact_at(&mut bytes, offset)?;
        Ok(Untrusted::new(bytes.into()))
    }

    fn size(&self, id: u64) -> io::Result<Untrusted<u64>> {
        Ok(Untrusted::new(fs::metadata(self.path(id))?.len()))
    }

    fn remove(&self, id: u64) {
        // A full disk must not keep a deleted payload on the node.
        if self.path(id).exists()
            && let Err(error) = deletions::record(&self.ledger, id, self.fsync)
        {
            tracing::warn!(id, %error, "cannot record the deletion of a payload, so backups keep it");
        }
        self.remove_files(id);
    }

    fn discard(&self, id: u64) {
        if self.path(id).exists() {
            tracing::warn!(file = %self.path(id).display(), "discarding a payload of another holder, or a damaged one that the node will fetch again");
        }
        self.remove_files(id);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_complete_files_survive_a_power_loss() {
        let ledger = tempfile::tempdir().unwrap();
        let open = || PayloadDirectory::open(ledger.path(), Fsync::Always, Some(0));
        let (files, list) = (open(), || open().list().unwrap().check(Ok::<_, io::Error>).unwrap());
        assert_eq!(list(), []);
        files.append(8, b"incomplete").unwrap();
        files.append(7, b"complete").unwrap();
        files.complete(7).unwrap();
        sync::safe::lose_power(&files.directory);
        assert_eq!((list(), fs::read_dir(&files.directory).unwrap().count()), (vec![7], 1));
        assert_eq!(files.read(7, 0, 8).unwrap().check(Ok::<_, io::Error>).unwrap(), "complete");
    }

    #[test]
    fn a_lost_payload_stays_recorded_as_received() {
        let ledger = tempfile::tempdir().unwrap();
        fs::create_dir(ledger.path().join(FOLDER)).unwrap();
        fs::write(ledger.path().join(FOLDER).join(file_name(1)), "from an earlier release").unwrap();
        let files = PayloadDirectory::open(ledger.path(), Fsync::Always, Some(0));
        files.append(2, b"complete").unwrap();
        files.complete(2).unwrap();
        files.append(3, b"incomplete").unwrap();
        fs::remove_dir_all(&files.directory).unwrap();
        assert_eq!(received_payloads(ledger.path()).unwrap(), [1, 2].into());
    }

    #[test]
    fn only_deliberate_removals_are_recorded() {
        let ledger = tempfile::tempdir().unwrap();
        let files = PayloadDirectory::open(ledger.path(), Fsync::Always, Some(0));
        for id in 1..=4 {
            files.append(id, b"content").unwrap();
            files.complete(id).unwrap();
        }
        files.remove(1);
        files.discard(2);
        remove_payload(ledger.path(), 3).unwrap();
        assert_eq!(stored_payloads(ledger.path()).unwrap(), [4].into());
        assert_eq!(deletions::read(ledger.path()).unwrap(), [1, 3].into());
    }
}
