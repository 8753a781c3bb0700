//! The vote file. It is small and replaced atomically.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;

use bytes::Bytes;

use crate::ledger::doing;
use crate::sync::Fsync;
use crate::{LedgerError, sync};

/// Reads the vote; `None` if none was written yet.
pub fn read(directory: &Path) -> io::Result<Option<Bytes>> {
    match fs::read(directory.join(NAME)) {
        Ok(bytes) => Ok(Some(bytes.into())),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

/// Replaces the vote atomically. It is on disk when this returns.
pub fn replace(directory: &Path, vote: &[u8], fsync: Fsync) -> Result<(), LedgerError> {
    let path = directory.join(NAME);
    let temporary = directory.join(NAME_TEMPORARY);
    let mut file = File::create(&temporary).map_err(doing("create", &temporary))?;
    file.write_all(vote).map_err(doing("write", &temporary))?;
    sync::file(&file, &temporary, fsync)?;
    fs::rename(&temporary, &path).map_err(doing("replace", &path))?;
    sync::directory(directory, fsync)
}

/// Removes the vote of a node that has never run. The caller syncs the directory.
pub fn remove(directory: &Path) -> Result<(), LedgerError> {
    let path = directory.join(NAME);
    match fs::remove_file(&path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(doing("remove", &path)(error)),
        _ => Ok(()),
    }
}

/// Syncs the existing vote file. The caller syncs the directory.
pub fn sync(directory: &Path, fsync: Fsync) -> Result<(), LedgerError> {
    let path = directory.join(NAME);
    match File::open(&path) {
        Ok(file) => sync::file(&file, &path, fsync),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(doing("open", &path)(error)),
    }
}

/// Whether the vote file is readable and contains [`UNCHECKED_COPY`].
pub fn marks_unchecked_copy(directory: &Path) -> bool {
    matches!(read(directory), Ok(Some(vote)) if vote == UNCHECKED_COPY)
}

/// Takes the place of the vote record while a new node copies a ledger. Every sealed record is longer.
pub const UNCHECKED_COPY: &[u8] = b"unchecked copy\n";

const NAME: &str = "vote";
const NAME_TEMPORARY: &str = "vote.new";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_interrupted_write_leaves_the_previous_vote() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path();
        assert_eq!(read(path).unwrap(), None);
        replace(path, b"one", Fsync::Always).unwrap();
        replace(path, b"two", Fsync::Never).unwrap();
        fs::write(path.join(NAME_TEMPORARY), b"thr").unwrap();
        assert_eq!(read(path).unwrap(), Some(Bytes::from_static(b"two")));
        replace(path, b"four", Fsync::Always).unwrap();
        assert_eq!(read(path).unwrap(), Some(Bytes::from_static(b"four")));
    }
}
