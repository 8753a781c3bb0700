//! The files that a recovered node takes over from the copies: its owner's payloads, a snapshot with its history, and the chunk files before it.
//!
//! A file on the same file system becomes a hard link, which takes neither time nor space.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::path::Path;

use synod_host::{PAYLOADS_FOLDER, SealedKind, parts_of};
use synod_types::LogIndex;
use synod_types::boundary::SealedFiles;
use synod_types::chunk::{FILE_HEADER_SIZE, Scan};

use crate::ledger_files::versions::end_of;
use crate::ledger_files::{ChunkFile, LedgerStore};

/// Puts these files of `store`, which has these `chunks`, into the empty directory `draft`, and syncs them. Each of the `payloads`
/// comes from the copy beside it.
pub(super) fn take(
    store: &LedgerStore,
    chunks: &[ChunkFile],
    snapshot: Option<LogIndex>,
    payloads: &[(&LedgerStore, BTreeSet<u64>)],
    draft: &Path,
) -> io::Result<()> {
    if let Some(snapshot) = snapshot {
        // Only the enclave knows which files with history a snapshot lists.
        take_sealed(store, SealedKind::History, |_| true, draft)?;
        if take_sealed(store, SealedKind::Snapshot, |number| number == snapshot.0, draft)? == 0 {
            return Err(io::Error::other("the copy no longer has its snapshot"));
        }
        take_sealed(store, SealedKind::Signatures, |number| number == snapshot.0, draft)?;
        let before = &chunks[..chunks.partition_point(|chunk| chunk.first_index <= snapshot)];
        match ChunkFile::deleted_end(chunks) {
            Some(end) => take_after_deletion(store, before, end, draft)?,
            None => take_chunks(before, draft)?,
        }
    }
    let folder = draft.join(PAYLOADS_FOLDER);
    for (copy, ids) in payloads.iter().filter(|(_, ids)| !ids.is_empty()) {
        fs::create_dir_all(&folder)?;
        if take_sealed(copy, SealedKind::Payloads, |id| ids.contains(&id), draft)? < ids.len() {
            return Err(io::Error::other("a copy no longer has all its payloads"));
        }
        File::open(&folder)?.sync_all()?;
    }
    File::open(draft)?.sync_all()
}

/// Returns the number of files.
fn take_sealed(
    store: &LedgerStore,
    kind: SealedKind,
    is_wanted: impl Fn(u64) -> bool,
    draft: &Path,
) -> io::Result<usize> {
    let files = store.sealed(kind)?;
    let mut numbers = files.list()?.danger_unchecked(AUTHENTICATED_LATER);
    numbers.retain(|number| is_wanted(*number));
    for &number in &numbers {
        let name = kind.file_name(number);
        let target = draft.join(&name);
        let is_linked = store.location().is_some_and(|location| {
            has_whole_file(&location.directory, kind, number, &*files).unwrap_or(false)
                && link(&location.directory.join(&name), &target)
        });
        if !is_linked {
            let mut file = File::create(&target)?;
            let written =
                parts_of(&*files, number).and_then(|mut parts| parts.try_for_each(|part| file.write_all(&part?.bytes)));
            written.map_err(|error| io::Error::new(error.kind(), format!("{name}: {error}")))?;
        }
        File::open(&target)?.sync_all()?;
    }
    Ok(numbers.len())
}

/// Whether the file of this name in `directory` is the one in `files`. That one may be archived, or be another version in parts.
fn has_whole_file(directory: &Path, kind: SealedKind, number: u64, files: &dyn SealedFiles) -> io::Result<bool> {
    let size_and_end = |files: &dyn SealedFiles| {
        let size = files.size(number)?.danger_unchecked(AUTHENTICATED_LATER);
        let end = end_of(size);
        let bytes = files.read(number, end.start, (end.end - end.start) as usize)?;
        io::Result::Ok((size, bytes.danger_unchecked(AUTHENTICATED_LATER)))
    };
    Ok(size_and_end(&*synod_host::files_in(directory, kind))? == size_and_end(files)?)
}

/// Like [`take_chunks`] for a ledger whose records before `end` are deleted. It also takes their outline.
fn take_after_deletion(store: &LedgerStore, chunks: &[ChunkFile], end: LogIndex, draft: &Path) -> io::Result<()> {
    let [genesis, kept @ ..] = chunks else { unreachable!("the first file has the end of the deleted part") };
    let Some(first_kept) = kept.first().filter(|first| first.first_index == end) else {
        return Err(io::Error::other(format!("the copy lacks the file with record {end}")));
    };
    if take_sealed(store, SealedKind::Outline, |number| number == end.0, draft)? == 0 {
        return Err(io::Error::other("the copy no longer has the outline of its deleted records"));
    }
    let write = |chunk: &ChunkFile, size_max: usize| {
        let mut bytes = chunk.read().map_err(|error| chunk.explain(&error))?;
        bytes.truncate(size_max);
        let mut file = File::create(draft.join(chunk.name()))?;
        file.write_all(&bytes)?;
        file.sync_all()
    };
    write(genesis, usize::MAX)?;
    // The new ledger cannot append across the deleted part, so it needs at least the header of the next file.
    if kept.len() == 1 { write(first_kept, FILE_HEADER_SIZE) } else { take_chunks(kept, draft) }
}

/// Takes all but the last of these `chunks`. The new ledger gets that one record by record.
fn take_chunks(chunks: &[ChunkFile], draft: &Path) -> io::Result<()> {
    for (place, [chunk, next]) in chunks.array_windows().enumerate() {
        let target = draft.join(chunk.name());
        // The new ledger appends to its last file, which must not change the copy.
        let may_link = place + 2 < chunks.len();
        if !chunk.local_path().is_some_and(|path| may_link && link(path, &target)) {
            let bytes = chunk.read().map_err(|error| chunk.explain(&error))?;
            if chunk.local_path().is_none() {
                check_download(bytes.clone(), next.first_index).map_err(|error| chunk.explain(&error))?;
            }
            fs::write(&target, bytes)?;
        }
        File::open(&target)?.sync_all()?;
        if let Some(path) = chunk.local_path() {
            // An index is only a cache.
            let index = fs::read(path.with_extension("index"));
            let _ = index.and_then(|index| fs::write(target.with_extension("index"), index));
        }
    }
    Ok(())
}

/// Checks that a bucket has returned an intact file, which ends before the record `next_index`.
fn check_download(bytes: bytes::Bytes, next_index: LogIndex) -> io::Result<()> {
    let mut scan = Scan::new(bytes).map_err(io::Error::other)?;
    scan.by_ref().try_for_each(|placed| placed.map(drop)).map_err(io::Error::other)?;
    if scan.next_index() != next_index {
        return Err(io::Error::new(
            ErrorKind::InvalidData,
            format!("the next file does not continue it at record {next_index}"),
        ));
    }
    Ok(())
}

/// Returns whether the link was created. That fails across file systems.
fn link(from: &Path, to: &Path) -> bool {
    // A link shares the permissions, and the node may have to repair its file.
    if fs::metadata(from).is_ok_and(|metadata| metadata.permissions().readonly()) {
        return false;
    }
    // A file in an archive directory is a symbolic link.
    from.canonicalize().and_then(|from| fs::hard_link(from, to)).is_ok()
}

const AUTHENTICATED_LATER: &str = "the file is only copied; the node authenticates it before any use";

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use synod_host::write_ledger;
    use synod_types::boundary::{EntryKind, LogRecord};
    use synod_types::chunk::{FileHeader, append_record, file_name};
    use synod_types::{Digest, Seqno, View};

    use super::*;
    use crate::recovery::snapshot_needed;

    fn write_file(directory: &Path, indexes: Range<u64>) {
        let first_index = LogIndex(indexes.start);
        let mut bytes = FileHeader { network: Digest::default(), first_index }.to_bytes().to_vec();
        for index in indexes {
            let record = LogRecord {
                index: LogIndex(index),
                view: View(1),
                kind: EntryKind::Block,
                first_seqno: Seqno(index),
                count: 1,
                payload: vec![2; 100].into(),
            };
            append_record(&record, &mut bytes);
        }
        fs::write(directory.join(file_name(first_index)), bytes).unwrap();
    }

    /// A copy whose records before 7 are deleted, but not erased yet.
    fn copy_after_deletion() -> tempfile::TempDir {
        let copy = tempfile::tempdir().unwrap();
        for indexes in [1..4, 4..7, 7..10, 10..13, 13..16] {
            write_file(copy.path(), indexes);
        }
        fs::write(copy.path().join(SealedKind::Outline.file_name(7)), "an outline").unwrap();
        copy
    }

    #[test]
    fn a_new_ledger_has_the_same_deleted_part() {
        for snapshot in [8, 11, 14] {
            let copy = copy_after_deletion();
            fs::write(copy.path().join(SealedKind::Snapshot.file_name(snapshot)), "a snapshot").unwrap();
            let store = LedgerStore::open(copy.path()).unwrap();
            let stored = store.stored().unwrap();
            let node = tempfile::tempdir().unwrap();
            let ledger = node.path().join("ledger");
            let draft = node.path().join("draft");
            let begin = |draft: &Path| take(&store, &store.chunks().unwrap(), Some(LogIndex(snapshot)), &[], draft);
            let records = |from| (stored.records)(from).map(|record| Ok(record?.danger_unchecked("a test")));
            write_ledger(Some(copy.path()), (&draft, &ledger), Digest::default(), begin, records, "vote".into())
                .unwrap();

            let new = LedgerStore::open(&ledger).unwrap().stored().unwrap();
            assert_eq!((new.deleted_end)(), Some(LogIndex(7)));
            let kept = (new.records)(LogIndex(7)).map(|record| record.unwrap().danger_unchecked("a test").index.0);
            assert!(kept.eq(7..16));
            assert!(!ledger.join(file_name(LogIndex(4))).exists());
            let first_size = |directory: &Path| fs::metadata(directory.join(file_name(LogIndex(1)))).unwrap().len();
            assert!(first_size(&ledger) < first_size(copy.path()) / 2);
        }
    }

    #[test]
    fn a_recovery_without_a_snapshot_names_the_deletion() {
        let copy = copy_after_deletion();
        let stored = LedgerStore::open(copy.path()).unwrap().stored().unwrap();
        let refused = snapshot_needed::check(&stored).unwrap_err().message();
        assert!(refused.contains("no snapshot after record 7"), "{refused}");

        let mut records = (stored.records)(LogIndex(1));
        assert!(records.next().unwrap().is_ok());
        let deleted = synod_enclave::ContinueError::Unreadable(records.next().unwrap().err().unwrap());
        let explained = snapshot_needed::explain(crate::failure::Failure::new(deleted, "a hint")).message();
        assert!(explained.contains("needs a snapshot"), "{explained}");
    }
}
