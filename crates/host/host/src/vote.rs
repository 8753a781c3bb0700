//! The vote file. It contains either the bare record, which a rename replaces, or [two slots](crate::vote_slots) for a record
//! that ends with [`VOTE_IN_PLACE`].

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::Path;

use bytes::Bytes;
use synod_types::boundary::VOTE_IN_PLACE;

use crate::ledger::doing;
use crate::sync::Fsync;
use crate::vote_slots::VoteSlots;
use crate::{LedgerError, sync};

/// Writes the vote file.
#[derive(Debug, Default)]
pub struct VoteWriter {
    /// The file, if this process has created it with slots.
    in_place: Option<(File, VoteSlots)>,
}

impl VoteWriter {
    /// Replaces the vote atomically. It is on disk when this returns.
    pub fn replace(&mut self, directory: &Path, vote: &[u8], fsync: Fsync) -> Result<(), LedgerError> {
        if !vote.ends_with(VOTE_IN_PLACE) {
            self.in_place = None;
            return replace_file(directory, vote, fsync).map(drop);
        }
        let path = directory.join(NAME);
        if let Some((file, slots)) = &mut self.in_place
            && is_only_name(&path, file)
            && let Some((offset, bytes)) = slots.replace(vote)
        {
            file.write_all_at(&bytes, offset).map_err(doing("write", &path))?;
            return sync::data(file, &path, fsync);
        }
        let slot_size = VoteSlots::slot_size_for(vote.len());
        let (slots, area) = VoteSlots::format(slot_size, vote).expect("the slots are sized for this record");
        self.in_place = Some((replace_file(directory, &area, fsync)?, slots));
        Ok(())
    }
}

/// Whether `path` still names `file`, and nothing else does. If an operator has removed or replaced the file, writes to it would be
/// lost. With a second hard link, they would change a copy of the directory.
fn is_only_name(path: &Path, file: &File) -> bool {
    match (fs::metadata(path), file.metadata()) {
        (Ok(named), Ok(open)) => named.dev() == open.dev() && named.ino() == open.ino() && open.nlink() == 1,
        _ => false,
    }
}

/// Whether the ledger in `directory` has a vote file. That of a node has one from its first start on, and a backup has none.
pub fn has_vote(directory: &Path) -> bool {
    directory.join(NAME).exists()
}

/// Reads the vote; `None` if none was written yet.
///
/// A damaged file is returned as it is, and the enclave refuses to start with it. Returning an error would also block a
/// recovery, which needs only the ledger's records.
pub fn read(directory: &Path) -> io::Result<Option<Bytes>> {
    let content = match fs::read(directory.join(NAME)) {
        Ok(content) => content,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(error),
    };
    // A bare record also fails to parse, and is returned unchanged.
    Ok(Some(VoteSlots::read(&content).map_or_else(|_| content.into(), |(_, vote)| vote)))
}

fn replace_file(directory: &Path, content: &[u8], fsync: Fsync) -> Result<File, LedgerError> {
    let path = directory.join(NAME);
    let temporary = directory.join(NAME_TEMPORARY);
    let mut file = File::create(&temporary).map_err(doing("create", &temporary))?;
    file.write_all(content).map_err(doing("write", &temporary))?;
    sync::file(&file, &temporary, fsync)?;
    fs::rename(&temporary, &path).map_err(doing("replace", &path))?;
    sync::directory(directory, fsync)?;
    Ok(file)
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

/// Whether the vote file is readable and begins with [`UNCHECKED_COPY`].
pub fn marks_unchecked_copy(directory: &Path) -> bool {
    matches!(read(directory), Ok(Some(vote)) if from_before_copy(&vote).is_some())
}

/// The vote record from before an unchecked copy, if `vote` marks one. That of a new node is empty.
pub fn from_before_copy(vote: &[u8]) -> Option<&[u8]> {
    vote.strip_prefix(UNCHECKED_COPY)
}

/// Precedes the vote record, if there is one, while a node copies a ledger. No sealed record begins with these bytes.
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
        let mut writer = VoteWriter::default();
        assert_eq!(read(path).unwrap(), None);
        writer.replace(path, b"one", Fsync::Always).unwrap();
        writer.replace(path, b"two", Fsync::Never).unwrap();
        fs::write(path.join(NAME_TEMPORARY), b"thr").unwrap();
        assert_eq!(read(path).unwrap(), Some(Bytes::from_static(b"two")));
        writer.replace(path, b"four", Fsync::Always).unwrap();
        assert_eq!(read(path).unwrap(), Some(Bytes::from_static(b"four")));
    }

    fn lock(size: usize) -> Vec<u8> {
        [&vec![7; size][..], VOTE_IN_PLACE].concat()
    }

    #[test]
    fn a_lock_needs_a_new_file_only_to_grow() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path();
        let inode = || fs::metadata(path.join(NAME)).map(|metadata| metadata.ino()).ok();
        let mut writer = VoteWriter::default();
        for (vote, is_in_place) in [
            (lock(300), false),
            (lock(301), true),
            (b"bare".to_vec(), false),
            (lock(302), false),
            (lock(50_000), false),
            (lock(303), true),
            (lock(49_000), true),
        ] {
            let before = inode();
            writer.replace(path, &vote, Fsync::Always).unwrap();
            assert_eq!(inode() == before, is_in_place, "{} bytes", vote.len());
            assert_eq!(read(path).unwrap().unwrap(), vote);
        }
        sync::safe::lose_power(path);
        assert_eq!(read(path).unwrap().unwrap(), lock(49_000));
    }

    #[test]
    fn a_moved_or_linked_file_is_not_overwritten() {
        for keep in [fs::rename, fs::hard_link] {
            let directory = tempfile::tempdir().unwrap();
            let path = directory.path();
            let copy = path.join("copy");
            fs::create_dir(&copy).unwrap();
            let mut writer = VoteWriter::default();
            writer.replace(path, &lock(1), Fsync::Never).unwrap();
            keep(path.join(NAME), copy.join(NAME)).unwrap();
            writer.replace(path, &lock(2), Fsync::Never).unwrap();
            assert_eq!(read(&copy).unwrap().unwrap(), lock(1));
            assert_eq!(read(path).unwrap().unwrap(), lock(2));
        }
    }

    #[test]
    fn a_damaged_file_yields_neither_of_its_locks() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path();
        let mut writer = VoteWriter::default();
        for size in [300, 301] {
            writer.replace(path, &lock(size), Fsync::Never).unwrap();
        }
        let mut content = fs::read(path.join(NAME)).unwrap();
        content[100] ^= 1;
        fs::write(path.join(NAME), &content).unwrap();
        assert_eq!(read(path).unwrap().unwrap(), content);
    }
}
