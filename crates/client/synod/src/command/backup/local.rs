//! Copies the ledger of a node from its directory, and from its archive.

use std::fs;
use std::time::SystemTime;

use synod_daemon::ledger_files::{ChunkFile, LedgerStore};
use synod_types::{LogIndex, View};

use super::copy::{Copy, Refused};
use super::gaps;
use super::refusals::{Interrupted, deleted_meanwhile, open_copy, read_source, refusal};
use super::target::Target;
use crate::failure::Failure;
use crate::output;

/// Adds the new records of the `node` to the copy in `target`, and restores those that the copy has lost.
pub(super) fn update<'t>(target: &'t Target, node: &LedgerStore) -> Result<Copy<'t>, Failure> {
    let mut attempts = 1;
    loop {
        let mut copy = open_copy(target)?;
        match add_new(&mut copy, node).and_then(|()| gaps::fill(&mut copy, &target.chunks(), &node.chunks()?)) {
            Ok(()) => return Ok(copy),
            Err(Interrupted::Failed(failure)) => return Err(failure),
            Err(Interrupted::Changed(_)) if attempts < ATTEMPTS_MAX => attempts += 1,
            Err(Interrupted::Changed(how)) => {
                let hint = "synod ledger verify checks the node's ledger; if it is intact, try again";
                return Err(Failure::new(
                    format!("the ledger changed during each attempt, or it is damaged: {how}"),
                    hint,
                ));
            }
        }
    }
}

/// Adds the new records of the node's ledger to the copy.
fn add_new(copy: &mut Copy<'_>, node: &LedgerStore) -> Result<(), Interrupted> {
    let mut source = node.chunks()?;
    let (network, source_view) = network_and_view(&source)?;
    if let Some(own) = copy.network().filter(|own| *own != network) {
        return Err(refusal(Refused::OtherNetwork(own)).into());
    }
    let from = copy.first_to_compare(ChunkFile::deleted_end(&source)).ok_or_else(deleted_meanwhile)?;
    let copy_end = copy.next_index();
    let Some(first) = source.iter().rposition(|file| file.first_index <= from) else {
        let what = format!("the node's ledger lacks the file with record {from}");
        return Err(Failure::new(what, "back up a node with a complete ledger").into());
    };
    let source = source.split_off(first);
    let progress = output::progress("copying", source.iter().map(|file| file.size).sum());
    let mut previous: Option<(&ChunkFile, _, LogIndex)> = None;
    for file in &source {
        let stamp_before = stamp(file);
        let chunk = read_source(file)?;
        if previous.is_some_and(|(earlier, then, next)| stamp(earlier) != then || next != chunk.header.first_index) {
            return Err(Interrupted::Changed(format!("{} does not continue the file before it", file.path.display())));
        }
        copy.add(&chunk, source_view).map_err(refusal)?;
        previous = Some((file, stamp_before, chunk.next_index()));
        progress.inc(file.size);
    }
    progress.finish_and_clear();
    match previous {
        Some((_, _, source_end)) if source_end < copy_end && copy.replaced.is_none() => {
            let lacking = copy_end.0 - source_end.0;
            let last = copy.last;
            let what = format!(
                "the copy is newer than the node, which lacks its last {lacking} record(s), up to transaction {last}"
            );
            let hint = "the copy is unchanged; if the node only lags, try again later; if its disk was replaced by an older one, do not start it";
            Err(Failure::new(what, hint).into())
        }
        _ => Ok(()),
    }
}

/// The network of a ledger, and the view of its last record.
fn network_and_view(files: &[ChunkFile]) -> Result<(synod_types::Digest, View), Interrupted> {
    for file in files.iter().rev() {
        let chunk = read_source(file)?;
        if let Some(last) = chunk.records.last() {
            return Ok((chunk.header.network, last.view));
        }
    }
    Err(Failure::new("the node's ledger has no record", "wait until the node has joined its network").into())
}

/// Changes when a local file does. An archived one never changes.
fn stamp(file: &ChunkFile) -> Option<(u64, SystemTime)> {
    let metadata = fs::metadata(file.local_path()?).ok()?;
    Some((metadata.len(), metadata.modified().ok()?))
}

/// How often to try again if the ledger changes meanwhile. Changes of the leader are rare.
const ATTEMPTS_MAX: usize = 5;
