//! Takes the commands that verify a ledger over the blocks that were deleted after their retention period.

use std::path::Path;
use std::sync::Arc;

use synod_daemon::ledger_files::{ChunkFile, DeletedPart, LedgerStore};
use synod_ledger::{FailureReason, Report, Signers, VerifiedEntry, Verifier};
use synod_types::boundary::LogRecord;
use synod_types::{LogIndex, Seqno};

use crate::failure::{Failure, Hint};

/// Verifies the genesis block in the `first` file and the outline of the `deleted` part, as far as `verifier` has not seen them. It then
/// continues with the first kept file.
///
/// # Errors
/// The inner error is the damage that the verifier has found.
pub fn skip(
    verifier: &mut Verifier,
    first: &ChunkFile,
    deleted: &DeletedPart,
    mut on_entry: impl FnMut(&VerifiedEntry<'_>) -> Result<(), Failure>,
) -> Result<Result<(), synod_ledger::Failure>, Failure> {
    let mut signers: Option<Arc<Signers>> = None;
    if verifier.next_index() == LogIndex(1) {
        let bytes = first.read().map_err(|error| LedgerStore::unreadable(first, error))?;
        let mut told = Ok(());
        let checked = verifier.file(&first.name(), bytes, |genesis| {
            signers = Some(Arc::clone(&genesis.tip.signers));
            told = on_entry(genesis);
        });
        if checked.is_err() {
            return Ok(checked);
        }
        told?;
    }
    let file = &deleted.file_name();
    let next_index = verifier.next_index();
    // Only blocks that the verifier has seen before may be left out. Any others must be in order.
    let seen = deleted.blocks.iter().take_while(|record| record.index < next_index).count();
    for record in &deleted.blocks[seen..] {
        let (block, tip) = match verifier.skip_to(record) {
            Ok(verified) => verified,
            Err(reason) => return Ok(Err(synod_ledger::Failure { file: file.clone(), offset: 0, reason })),
        };
        let before = signers.replace(Arc::clone(&tip.signers)).unwrap_or_else(|| Arc::clone(&tip.signers));
        let service = &before.keys().service;
        on_entry(&VerifiedEntry { file, offset: 0, record, tip, service, block: Some(&block) })?;
    }
    verifier.skip_deleted(deleted.end);
    Ok(Ok(()))
}

/// Replaces a `verifier` that continues an earlier run with a new one, if the records after that run were deleted since. Only a verifier
/// that has seen the whole outline can check its digest. Returns whether it has done so.
///
/// # Errors
/// If the ledger is unreadable, or the signers of the earlier run do not lead to its first kept block.
pub fn restart_if_overtaken(verifier: &mut Verifier, store: &LedgerStore) -> Result<bool, Failure> {
    let next_index = verifier.next_index();
    if store.deleted_end()?.is_none_or(|end| end <= next_index) {
        return Ok(false);
    }
    let (files, Some(deleted)) = store.chunks_and_deleted()? else { return Ok(false) };
    let first_kept = first_kept(&files, deleted.end)?;
    let differs = |reason: FailureReason| {
        Failure::new(
            format!("the ledger does not continue the part that was verified before entry {next_index}: {reason}"),
            "check that the file of the earlier run is from this network; then compare with the files of another node",
        )
    };
    for record in deleted.blocks.iter().filter(|record| record.index >= next_index).chain([&first_kept]) {
        verifier.skip_to(record).map_err(differs)?;
    }
    eprintln!("the entries before {} were deleted since, so all that remains is verified again", deleted.end);
    *verifier = Verifier::new();
    Ok(true)
}

/// Adds the deletion to the `report` of a verifier that has begun after the deleted part.
pub fn complete_report(report: &mut Report, store: &LedgerStore) {
    if report.deleted_before.is_some() {
        return;
    }
    // The files that were verified earlier may be in an archive that is offline.
    match store.chunks().map_err(Failure::from).and_then(|files| first_kept_seqno(&files)) {
        Ok(first) => report.deleted_before = first,
        Err(failure) => eprintln!("warning: cannot tell up to where the ledger was deleted: {}", failure.message()),
    }
}

/// The first transaction after the deleted part of the ledger with these `files`, unverified. `None` if nothing is deleted.
///
/// # Errors
/// If its file is missing or unreadable.
pub fn first_kept_seqno(files: &[ChunkFile]) -> Result<Option<Seqno>, Failure> {
    let first = ChunkFile::deleted_end(files).map(|end| first_kept(files, end)).transpose()?;
    Ok(first.map(|record| record.first_seqno))
}

fn first_kept(files: &[ChunkFile], end: LogIndex) -> Result<LogRecord, Failure> {
    let hint = "compare with the files of another node";
    let missing = || Failure::new(format!("the ledger lacks record {end}, which follows its deleted part"), hint);
    let file = files.iter().find(|file| file.first_index == end).ok_or_else(missing)?;
    file.records().hint(hint)?.next().ok_or_else(missing)
}

/// Fails if the ledger in `dir` has a deleted part. `need` says why the command cannot do without it.
///
/// # Errors
/// Also if the ledger is unreadable.
pub fn refuse(dir: &Path, need: &str) -> Result<(), Failure> {
    let Some(end) = LedgerStore::open(dir)?.deleted_end()? else { return Ok(()) };
    Err(Failure::new(
        format!("{need}, but the blocks before entry {end} were deleted after their retention period"),
        "use a copy of the ledger from before the deletion, if one was kept",
    ))
}

/// Tells the user which blocks the ledger with this `report` no longer has.
pub fn mention(report: &Report) {
    if let Some(first) = report.deleted_before {
        eprintln!(
            "before transaction number {first}, only governance remains: the rest was deleted after its retention period"
        );
    }
}
