//! Syncs files and directories, which makes data and directory entries survive a power loss.
//!
//! After a failed sync it is unknown what reached the disk. A second sync may succeed without writing anything,
//! because the kernel drops pages that it could not write. So a failed sync is a separate and final error,
//! [`LedgerError::SyncFailed`].

use std::fs::File;
use std::io;
use std::path::Path;

use crate::LedgerError;
use crate::ledger::doing;

/// Whether data is synced before it counts as persisted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fsync {
    /// It is, and survives a power loss.
    Always,
    /// It is not, and may not survive a crash of the machine.
    Never,
}

/// Syncs the content and size of a file.
pub fn data(file: &File, path: &Path, fsync: Fsync) -> Result<(), LedgerError> {
    sync(path, fsync, || file.sync_data())?;
    #[cfg(test)]
    safe::note_file(file, path, fsync);
    Ok(())
}

/// Syncs a file with all its metadata.
pub fn file(file: &File, path: &Path, fsync: Fsync) -> Result<(), LedgerError> {
    sync(path, fsync, || file.sync_all())?;
    #[cfg(test)]
    safe::note_file(file, path, fsync);
    Ok(())
}

/// Syncs created, renamed and removed entries of a directory.
pub fn directory(path: &Path, fsync: Fsync) -> Result<(), LedgerError> {
    if fsync == Fsync::Always {
        // A failure to open it loses no data, and must not count as a failed disk.
        let directory = File::open(path).map_err(doing("open", path))?;
        sync(path, fsync, || directory.sync_all())?;
    }
    #[cfg(test)]
    safe::note_directory(path, fsync);
    Ok(())
}

/// Syncs all files of the file system with this directory, in one call.
pub fn file_system(directory: &Path, fsync: Fsync) -> Result<(), LedgerError> {
    sync(directory, fsync, || {
        let directory = File::open(directory)?;
        cfg_select! {
            target_os = "linux" => Ok(rustix::fs::syncfs(directory)?),
            _ => {
                // The first call passes the data of all files to the drive, and the second empties the drive's cache.
                rustix::fs::sync();
                directory.sync_all()
            }
        }
    })?;
    #[cfg(test)]
    safe::note_files(directory, fsync);
    Ok(())
}

fn sync(path: &Path, fsync: Fsync, work: impl FnOnce() -> io::Result<()>) -> Result<(), LedgerError> {
    match fsync {
        Fsync::Always => work().map_err(|source| LedgerError::SyncFailed { path: path.into(), source }),
        Fsync::Never => Ok(()),
    }
}

/// For tests: simulates a power loss.
#[cfg(test)]
pub mod safe {
    use std::cell::RefCell;
    use std::collections::{BTreeMap, HashMap};
    use std::ffi::OsString;
    use std::fs;
    use std::os::unix::fs::{DirEntryExt, MetadataExt};
    use std::path::PathBuf;

    use super::*;

    /// Everything synced on this thread: file contents by inode, entries by directory.
    #[derive(Default)]
    struct Safe {
        files: HashMap<u64, Vec<u8>>,
        names: HashMap<PathBuf, BTreeMap<OsString, u64>>,
    }

    thread_local! {
        static SAFE: RefCell<Safe> = RefCell::default();
    }

    pub fn note_file(file: &File, path: &Path, fsync: Fsync) {
        // A file that was unlinked while open does not survive a crash.
        if fsync == Fsync::Always
            && let Ok(bytes) = fs::read(path)
        {
            let inode = file.metadata().unwrap().ino();
            SAFE.with_borrow_mut(|safe| safe.files.insert(inode, bytes));
        }
    }

    pub fn note_files(directory: &Path, fsync: Fsync) {
        for path in fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path()) {
            if let Ok(file) = File::open(&path) {
                note_file(&file, &path, fsync);
            }
        }
    }

    pub fn note_directory(path: &Path, fsync: Fsync) {
        if fsync == Fsync::Always {
            let entries = fs::read_dir(path).unwrap().map(Result::unwrap);
            let names = entries.map(|entry| (entry.file_name(), entry.ino())).collect();
            SAFE.with_borrow_mut(|safe| safe.names.insert(path.into(), names));
        }
    }

    /// Reduces `directory` to what was synced.
    pub fn lose_power(directory: &Path) {
        for entry in fs::read_dir(directory).unwrap() {
            fs::remove_file(entry.unwrap().path()).unwrap();
        }
        SAFE.with_borrow(|safe| {
            for (name, inode) in safe.names.get(directory).into_iter().flatten() {
                let bytes = safe.files.get(inode).cloned().unwrap_or_default();
                fs::write(directory.join(name), bytes).unwrap();
            }
        });
    }
}
