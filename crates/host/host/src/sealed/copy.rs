//! Snapshots in a copy of a ledger: a backup, or the ledger of a recovered node.
//!
//! Only the enclave knows which files with history a snapshot lists. But a node keeps those files for as long as the snapshot. So a copy
//! takes all history first, and then the snapshots that are still there.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use synod_types::boundary::SealedFiles;
use synod_types::{LogIndex, Untrusted};

use super::directory::SealedDirectory;
use super::{INCOMPLETE, Kind, is_incomplete};
use crate::sync::Fsync;

/// How a file that never changes gets into another directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Transfer {
    /// As an independent copy.
    Copy,
    /// As a hard link, which takes neither time nor space. Across file systems, it is a copy.
    Link,
}

impl Transfer {
    /// Creates the file `to`, and syncs its content.
    pub(crate) fn create(self, from: &Path, to: &Path) -> io::Result<()> {
        // An archived file is a symbolic link.
        if self == Self::Copy || fs::hard_link(from.canonicalize()?, to).is_err() {
            io::copy(&mut File::open(from)?, &mut File::create(to)?)?;
        }
        File::open(to)?.sync_all()
    }
}

/// Where the files of a node are.
#[derive(Clone, Copy)]
pub enum Source<'s> {
    /// In its ledger's directory, or in a copy of that.
    Directory(&'s Path, Transfer),
    /// Elsewhere, as in a virtual machine. The function returns those of a kind.
    Files(&'s dyn Fn(Kind) -> Arc<dyn SealedFiles>),
}

impl Source<'_> {
    /// The files of a `kind`.
    pub fn files(self, kind: Kind) -> Arc<dyn SealedFiles> {
        match self {
            Self::Directory(directory, _) => files_in(directory, kind),
            Self::Files(files) => files(kind),
        }
    }

    /// Creates the file `to` with the content of that one, and syncs it.
    fn copy(self, kind: Kind, number: u64, to: &Path) -> io::Result<()> {
        if let Self::Directory(directory, transfer) = self {
            return transfer.create(&kind.path(directory, number), to);
        }
        let mut file = File::create(to)?;
        parts_of(&*self.files(kind), number)?.try_for_each(|part| file.write_all(&part?.bytes))?;
        file.sync_all()
    }
}

/// A part of a file on its way to another machine.
pub struct FilePart {
    /// Its position in the file.
    pub offset: u64,
    /// The size of the whole file.
    pub file_size: u64,
    /// Its content.
    pub bytes: Bytes,
}

/// Reads the file with this `number`, in parts of a few MiB.
///
/// # Errors
/// If there is no such file.
pub fn parts_of(files: &dyn SealedFiles, number: u64) -> io::Result<impl Iterator<Item = io::Result<FilePart>>> {
    let file_size = files.size(number)?.danger_unchecked(ONLY_COPIED);
    Ok((0..file_size).step_by(PART_BYTES).map(move |offset| {
        let size = (file_size - offset).min(PART_BYTES as u64) as usize;
        Ok(FilePart { offset, file_size, bytes: files.read(number, offset, size)?.danger_unchecked(ONLY_COPIED) })
    }))
}

/// The size of a [`FilePart`]. Each needs a connection of its own.
const PART_BYTES: usize = 16 << 20;

const ONLY_COPIED: &str = "the file is only copied; an enclave authenticates it before any use";

/// The files of some snapshots: these, their signatures, and all history of their time.
#[derive(Debug, Default)]
pub struct Generation {
    /// The entries of the snapshots, oldest first.
    pub snapshots: Vec<LogIndex>,
    /// The names of all files.
    names: BTreeSet<String>,
}

/// Copies these `snapshots` with their files, as far as a running node has not replaced them meanwhile. It transfers only new files, and
/// passes the size of each to `progress`.
///
/// # Errors
/// If a file is unreadable, or `to` is not writable. Of the kind `AlreadyExists`, if `to` has another file of the same name: one of the two
/// is damaged, or they are from different nodes. The earlier snapshots in `to` stay usable.
pub fn copy_snapshots(
    from: Source<'_>,
    to: &Path,
    snapshots: &[LogIndex],
    mut progress: impl FnMut(u64),
) -> io::Result<Generation> {
    for entry in fs::read_dir(to)? {
        let path = entry?.path();
        if is_incomplete(&path) {
            fs::remove_file(path)?;
        }
    }
    let (history, snapshots) =
        (list(&*from.files(Kind::History))?, BTreeSet::from_iter(snapshots.iter().map(|index| index.0)));
    for (kind, numbers) in [(Kind::History, &history), (Kind::Snapshot, &snapshots)] {
        numbers.iter().try_for_each(|number| check_replaceable(from, to, kind, *number))?;
    }
    let mut names = BTreeSet::new();
    let mut update_all = |kind: Kind, numbers: BTreeSet<u64>| {
        let mut present = BTreeSet::new();
        for number in numbers {
            match update(from, to, kind, number) {
                Ok(bytes) => progress(bytes),
                Err(error) if error.kind() == ErrorKind::NotFound => continue,
                Err(error) => return Err(error),
            }
            present.insert(number);
            names.insert(name(kind, number));
        }
        File::open(to)?.sync_all().map(|()| present)
    };
    update_all(Kind::History, history)?;
    let snapshots = update_all(Kind::Snapshot, snapshots)?;
    update_all(Kind::Signatures, snapshots.clone())?;
    Ok(Generation { snapshots: snapshots.into_iter().map(LogIndex).collect(), names })
}

impl Generation {
    /// Removes the files from the backup in `directory` that belong neither to this generation nor to the one before. That one is a
    /// reserve: the newest snapshots may not be confirmed yet, or their node may have lost a file.
    ///
    /// # Errors
    /// If the directory is not writable.
    pub fn remove_older(mut self, directory: &Path) -> io::Result<()> {
        let path = directory.join(GENERATIONS);
        let noted = fs::read_to_string(&path).unwrap_or_default();
        let mut lines = noted.lines().map(|line| line.split_whitespace().map(str::to_owned).collect::<BTreeSet<_>>());
        let (last, before_last) = (lines.next().unwrap_or_default(), lines.next().unwrap_or_default());
        let is_repeated = self.snapshots.iter().all(|index| last.contains(&name(Kind::Snapshot, index.0)));
        let previous = if is_repeated {
            self.names.extend(last);
            before_last
        } else {
            last
        };

        let line = |names: &BTreeSet<String>| Vec::from_iter(names.iter().cloned()).join(" ") + "\n";
        let draft = path.with_added_extension(INCOMPLETE);
        fs::write(&draft, line(&self.names) + &line(&previous))?;
        File::open(&draft)?.sync_all()?;
        fs::rename(draft, path)?;
        // Snapshots come first, so that none outlasts its files.
        for kind in Kind::ALL {
            for number in list(&*files_in(directory, kind))? {
                let name = name(kind, number);
                if !self.names.contains(&name) && !previous.contains(&name) {
                    fs::remove_file(directory.join(name))?;
                }
            }
        }
        Ok(())
    }
}

/// The file in a backup that names the files of the last two generations, each on one line.
const GENERATIONS: &str = "generations.txt";

fn name(kind: Kind, number: u64) -> String {
    kind.path(Path::new(""), number).display().to_string()
}

fn list(files: &dyn SealedFiles) -> io::Result<BTreeSet<u64>> {
    Ok(files.list()?.danger_unchecked(ONLY_COPIED).into_iter().collect())
}

/// Checks that nothing is lost if the file of `from` replaces that in `to`, which must be missing, the same, or truncated.
fn check_replaceable(from: Source<'_>, to: &Path, kind: Kind, number: u64) -> io::Result<()> {
    let (from, own) = (from.files(kind), files_in(to, kind));
    let is_start = || {
        let size = size_of(&*own, number)?;
        io::Result::Ok(
            size <= size_of(&*from, number)? && end_at(&*from, number, size)? == end_at(&*own, number, size)?,
        )
    };
    match is_start() {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
        Ok(false) => {
            let what = format!("the node's file of that name differs from {}", kind.path(to, number).display());
            Err(io::Error::new(ErrorKind::AlreadyExists, what))
        }
        _ => Ok(()),
    }
}

/// Returns the size of the file, or 0 if `to` had it already.
fn update(from: Source<'_>, to: &Path, kind: Kind, number: u64) -> io::Result<u64> {
    let (source, own) = (from.files(kind), files_in(to, kind));
    let size = size_of(&*source, number)?;
    let has_same_size = size_of(&*own, number).is_ok_and(|own| own == size);
    // Only the signatures of a snapshot change. Other files were compared before.
    if has_same_size && (kind != Kind::Signatures || end_at(&*own, number, size)? == end_at(&*source, number, size)?) {
        return Ok(0);
    }
    let path = kind.path(to, number);
    let draft = path.with_added_extension(INCOMPLETE);
    let created = from.copy(kind, number, &draft).and_then(|()| fs::rename(&draft, path));
    // The disk may be full.
    created.map(|()| size).inspect_err(|_| super::directory::remove(&draft))
}

fn size_of(files: &dyn SealedFiles, number: u64) -> io::Result<u64> {
    Ok(files.size(number)?.danger_unchecked(ONLY_COPIED))
}

/// The last of the first `size` bytes of a file. That tells files of one name apart: another node uses the same numbers, but each file ends
/// with a tag under a key of its own.
fn end_at(files: &dyn SealedFiles, number: u64, size: u64) -> io::Result<Bytes> {
    let count = size.min(32);
    Ok(files.read(number, size - count, count as usize)?.danger_unchecked(ONLY_COPIED))
}

/// The files of a `kind` in a copy of a ledger, or beside a running node. They can only be read.
pub fn files_in(directory: &Path, kind: Kind) -> Arc<dyn SealedFiles> {
    Arc::new(ReadOnly { directory: directory.into(), kind })
}

/// It keeps no file open, because a check reads a little of each.
#[derive(Debug)]
struct ReadOnly {
    directory: PathBuf,
    kind: Kind,
}

impl ReadOnly {
    fn open(&self) -> SealedDirectory {
        SealedDirectory::new(&self.directory, self.kind, Fsync::Never, None)
    }
}

impl SealedFiles for ReadOnly {
    fn list(&self) -> io::Result<Untrusted<Vec<u64>>> {
        self.open().list()
    }

    fn read(&self, number: u64, offset: u64, size: usize) -> io::Result<Untrusted<Bytes>> {
        self.open().read(number, offset, size)
    }

    fn size(&self, number: u64) -> io::Result<Untrusted<u64>> {
        self.open().size(number)
    }

    fn append(&self, _: u64, _: &[u8]) -> io::Result<()> {
        Err(ErrorKind::ReadOnlyFilesystem.into())
    }

    fn complete(&self, _: u64) -> io::Result<()> {
        Err(ErrorKind::ReadOnlyFilesystem.into())
    }

    fn remove(&self, _: u64) {}

    fn discard(&self, _: u64) {}
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::MetadataExt;

    use super::*;

    fn directory(files: &[(Kind, u64, &str)]) -> tempfile::TempDir {
        let directory = tempfile::tempdir().unwrap();
        files.iter().for_each(|(kind, number, text)| fs::write(kind.path(directory.path(), *number), text).unwrap());
        directory
    }

    /// The texts of all files, by their names.
    fn texts(directory: &Path) -> Vec<String> {
        let paths: BTreeSet<_> = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path()).collect();
        paths
            .into_iter()
            .filter(|path| !path.ends_with(GENERATIONS))
            .map(|path| fs::read_to_string(path).unwrap())
            .collect()
    }

    /// Returns the copied snapshots, and the number of bytes.
    fn copy(from: &Path, to: &Path, snapshots: &[u64], transfer: Transfer) -> (Vec<u64>, u64) {
        let (snapshots, mut bytes) = (Vec::from_iter(snapshots.iter().copied().map(LogIndex)), 0);
        let generation =
            copy_snapshots(Source::Directory(from, transfer), to, &snapshots, |size| bytes += size).unwrap();
        let copied = generation.snapshots.iter().map(|index| index.0).collect();
        generation.remove_older(to).unwrap();
        (copied, bytes)
    }

    #[test]
    fn a_copy_gets_only_new_files() {
        let from = directory(&[
            (Kind::History, 1, "same"),
            (Kind::History, 2, "new"),
            (Kind::Signatures, 20, "s"),
            (Kind::Snapshot, 20, "20"),
            (Kind::Snapshot, 30, "not wanted"),
        ]);
        let to = directory(&[(Kind::History, 1, "same"), (Kind::History, 2, "ne")]);
        fs::write(Kind::History.path(to.path(), 9).with_added_extension(INCOMPLETE), "interrupted").unwrap();
        assert_eq!(copy(from.path(), to.path(), &[15, 20], Transfer::Copy), (vec![20], 6));
        assert_eq!(texts(to.path()), ["same", "new", "s", "20"]);
        assert_eq!(copy(from.path(), to.path(), &[20], Transfer::Copy), (vec![20], 0));
    }

    #[test]
    fn no_truncated_or_foreign_file_replaces_a_good_one() {
        for (kind, other) in [(Kind::History, "goo"), (Kind::History, "of another node"), (Kind::Snapshot, "")] {
            let (from, to) =
                (directory(&[(Kind::History, 1, "new"), (kind, 2, other)]), directory(&[(kind, 2, "good")]));
            let refused =
                copy_snapshots(Source::Files(&|kind| files_in(from.path(), kind)), to.path(), &[LogIndex(2)], drop)
                    .unwrap_err();
            assert_eq!((refused.kind(), texts(to.path())), (ErrorKind::AlreadyExists, vec!["good".to_owned()]));
        }
    }

    #[test]
    fn a_copy_keeps_two_generations() {
        let to = directory(&[]);
        let rows: [(&[_], &[_]); 5] = [
            (&[(Kind::History, 1, "a"), (Kind::Snapshot, 10, "10")], &["a", "10"]),
            // The node has lost a file, and then replaces its snapshot during the backup.
            (&[(Kind::Snapshot, 10, "10")], &["a", "10"]),
            (&[(Kind::History, 2, "b")], &["a", "b", "10"]),
            (&[(Kind::History, 3, "c"), (Kind::Snapshot, 20, "20")], &["a", "b", "c", "10", "20"]),
            (&[(Kind::History, 4, "d"), (Kind::Snapshot, 30, "30")], &["c", "d", "20", "30"]),
        ];
        for (files, expected) in rows {
            copy(directory(files).path(), to.path(), &[10, 20, 30], Transfer::Copy);
            assert_eq!(texts(to.path()), expected);
        }
    }

    #[test]
    fn only_links_share_their_content() {
        for (transfer, links) in [(Transfer::Copy, 1), (Transfer::Link, 2)] {
            let (from, to) = (directory(&[(Kind::Snapshot, 10, "10")]), directory(&[]));
            copy(from.path(), to.path(), &[10], transfer);
            assert_eq!(fs::metadata(Kind::Snapshot.path(to.path(), 10)).unwrap().nlink(), links);
        }
    }

    #[test]
    fn a_reader_removes_no_damaged_file() {
        let copy = directory(&[(Kind::History, 1, "damaged")]);
        files_in(copy.path(), Kind::History).discard(1);
        assert_eq!(texts(copy.path()), ["damaged"]);
    }
}
