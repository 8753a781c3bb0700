//! The files that a recovered node takes over from a copy: the payloads, a snapshot with its history, and the chunk files before it.
//!
//! A file on the same file system becomes a hard link, which takes neither time nor space.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::path::Path;

use synod_host::{PAYLOADS_FOLDER, SealedKind, parts_of};
use synod_types::LogIndex;
use synod_types::boundary::SealedFiles;
use synod_types::chunk::Scan;

use crate::ledger_files::versions::end_of;
use crate::ledger_files::{ChunkFile, LedgerStore};

/// Puts these files of `store`, which has these `chunks`, into the empty directory `draft`, and syncs them.
pub(super) fn take(
    store: &LedgerStore,
    chunks: &[ChunkFile],
    snapshot: Option<LogIndex>,
    draft: &Path,
) -> io::Result<()> {
    if let Some(snapshot) = snapshot {
        // Only the enclave knows which files with history a snapshot lists.
        take_sealed(store, SealedKind::History, |_| true, draft)?;
        if take_sealed(store, SealedKind::Snapshot, |number| number == snapshot.0, draft)? == 0 {
            return Err(io::Error::other("the copy no longer has its snapshot"));
        }
        take_sealed(store, SealedKind::Signatures, |number| number == snapshot.0, draft)?;
        take_chunks(&chunks[..chunks.partition_point(|chunk| chunk.first_index <= snapshot)], draft)?;
    }
    let payloads = draft.join(PAYLOADS_FOLDER);
    fs::create_dir(&payloads)?;
    match take_sealed(store, SealedKind::Payloads, |_| true, draft)? {
        0 => fs::remove_dir(payloads)?,
        _ => File::open(payloads)?.sync_all()?,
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
            let _ = fs::copy(path.with_extension("index"), target.with_extension("index"));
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
    // A file in an archive directory is a symbolic link.
    from.canonicalize().and_then(|from| fs::hard_link(from, to)).is_ok()
}

const AUTHENTICATED_LATER: &str = "the file is only copied; the node authenticates it before any use";
