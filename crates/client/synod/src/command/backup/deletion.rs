//! Lets a backup follow its node, when that has deleted old records after their retention period.
//!
//! One lying node can sign a block that allows a deletion. So the copy loses only records that have outlived the period which its operator
//! names, by the clock of this machine.
//!
//! A copy that could recover the network before must be able to do so after a crash at any step:
//!
//! 1. If the copy ends before the node's first kept record, the backup stores a [marker](PendingDeletion), behind which the later files wait.
//! 2. It copies the ledger and a [confirmed snapshot](super::snapshots), and removes nothing.
//! 3. It verifies the outline, and that a block in the copy allows the deletion.
//! 4. Behind a marker, it stores the outline, and a file that begins with the first kept record.
//! 5. It removes the marker. From then on, readers ignore the old files.
//! 6. It [erases](erase) them. Each later backup repeats this step, in case of a crash.

use std::io;
use std::time::{Duration, UNIX_EPOCH};

use synod_daemon::ledger_files::versions::{Generations, Version};
use synod_daemon::ledger_files::{ChunkFile, DeletedPart, PendingDeletion, outlines};
use synod_host::SealedKind;
use synod_ledger::{SealedBlock, Verifier};
use synod_types::boundary::{EntryKind, LogRecord};
use synod_types::chunk::{FileHeader, file_name, parse_file_name};
use synod_types::{Decode, LogIndex, Time};

use super::chunk_writes;
use super::copy::{Chunk, Copy, Refused};
use super::refusals::{NEW_PLACE, open_copy, refusal, unusable_copy};
use super::sealed_file::SealedFile;
use super::source::Source;
use super::target::Target;
use crate::cli::BackupArgs;
use crate::failure::{Failure, Hint};

/// A deletion that the node has made, and the copy has not.
pub(super) struct Deletion {
    part: DeletedPart,
    /// The node's first file, with only the genesis block.
    genesis: Chunk,
    first_kept: LogRecord,
    /// It has verified the outline and the first kept block.
    verifier: Verifier,
    /// Whether the operator of the backup agrees to it.
    pub is_approved: bool,
}

impl Deletion {
    /// Prepares the copy in `target` for the records of the `source`. Returns the deletion that the copy has yet to follow.
    ///
    /// Fails if the copy ends before the node's first kept record, and may not follow the deletion with these `args`.
    pub fn prepare(args: &BackupArgs, source: &Source, target: &Target) -> Result<Option<Self>, Failure> {
        let gets_snapshot = !args.ledger_only || has_nothing_to_lose(target);
        chunk_writes::finish_interrupted(target).map_err(unwritable)?;
        let deletion = Self::read(source, target, args.retention)?;
        let pending = PendingDeletion::find(&target.listing());
        if deletion.is_some() || pending.is_some() {
            check_network(source, target)?;
        }
        if let Some(pending) = pending {
            if let Some(same) = deletion.as_ref().filter(|same| pending == PendingDeletion::detached(same.part.end)) {
                same.check_may_detach(gets_snapshot)?;
                return Ok(deletion);
            }
            abandon(target, pending).map_err(unwritable)?;
        }
        let Some(deletion) = deletion else { return Ok(None) };
        let mut copy = open_copy(target)?;
        let has_genesis = target.listing().contains_key(&file_name(GENESIS));
        if !has_genesis {
            copy.restore(&deletion.genesis).map_err(refusal)?;
        }
        if !deletion.is_continued_by(&copy) {
            deletion.detach(&mut copy, target, gets_snapshot)?;
        }
        Ok(Some(deletion))
    }

    /// Reads and verifies the node's outline, if that ends after the copy's.
    fn read(source: &Source, target: &Target, retention: Option<Duration>) -> Result<Option<Self>, Failure> {
        if source.deleted_end()? <= target.deleted_end() {
            return Ok(None);
        }
        let part = source.sealed(SealedKind::Outline).and_then(DeletedPart::read);
        let Some(part) = part.hint("run the command again, or back up another node")? else { return Ok(None) };
        let genesis = source.first_record_of_file(GENESIS)?;
        let first_kept = source.first_record_of_file(part.end)?.records.remove(0);
        let mut verifier = Verifier::new();
        for record in genesis.records.iter().chain(&part.blocks) {
            verifier.skip_to(record).map_err(not_allowed)?;
        }
        verifier.skip_deleted(part.end);
        verifier.skip_to(&first_kept).map_err(not_allowed)?;
        let now = Time(0).after(UNIX_EPOCH.elapsed().unwrap_or_default());
        let has_expired = |written: Time| retention.is_some_and(|period| now.since(written) >= period);
        let is_approved = has_nothing_to_lose(target) || last_time_before(target, part.end)?.is_none_or(has_expired);
        Ok(Some(Self { part, genesis, first_kept, verifier, is_approved }))
    }

    fn check_may_detach(&self, gets_snapshot: bool) -> Result<(), Failure> {
        let end = self.part.end;
        if !gets_snapshot {
            return Err(needs_snapshot(end));
        }
        if !self.is_approved {
            let what = format!("the node has deleted the records before {end}, which the copy needs to continue");
            return Err(Failure::new(what, format!("{NAME_THE_PERIOD}; or {NEW_PLACE}")));
        }
        Ok(())
    }

    /// Whether the node still has records with which a backup compares the `copy`.
    fn is_continued_by(&self, copy: &Copy<'_>) -> bool {
        // The chain in that block covers all earlier records.
        copy.compared_from() >= self.part.end || copy.record(self.part.end) == Some(&self.first_kept)
    }

    /// Lets a `copy` that lacks the first kept record collect the node's files beside its own.
    fn detach(&self, copy: &mut Copy<'_>, target: &Target, gets_snapshot: bool) -> Result<(), Failure> {
        let end = self.part.end;
        self.check_same_history(copy, target)?;
        self.check_may_detach(gets_snapshot)?;
        if copy.record(end).is_some() {
            // The node's record is committed, so a later leader has replaced these.
            copy.truncate(end).map_err(unwritable)?;
        }
        mark(target, PendingDeletion::detached(end)).map_err(unwritable)
    }

    /// Checks that the `copy` has the node's last remaining block among its committed transactions. Another history after that block would
    /// begin with a new view or a recovery, whose block remains too.
    fn check_same_history(&self, copy: &Copy<'_>, target: &Target) -> Result<(), Failure> {
        let mut blocks = self.part.blocks.iter().chain([&self.first_kept]);
        let Some(block) = blocks.rfind(|block| block.first_seqno <= copy.committed()) else { return Ok(()) };
        let is_in_copy = if target.deleted_end().is_some_and(|own_end| block.index < own_end) {
            let (_, own) = target.store()?.chunks_and_deleted()?;
            own.is_some_and(|own| own.blocks.contains(block))
        } else {
            file_with(&target.chunks(), block.index)?.records.contains(block)
        };
        if is_in_copy { Ok(()) } else { Err(refusal(Refused::OtherHistory(block.index))) }
    }

    /// Deletes the old records from the `copy`. Their files remain to be [erased](erase). `generations` names the sealed files that stay.
    pub fn follow(
        self,
        source: &Source,
        target: &Target,
        copy: &mut Copy<'_>,
        generations: &Generations,
    ) -> Result<(), Failure> {
        let end = self.part.end;
        let files = copy.files();
        let mut first = file_with(&files, end)?;
        first.records.retain(|record| record.index >= end);
        if first.records.first() != Some(&self.first_kept) {
            return Err(Failure::new(format!("the copy lacks the node's record {end}"), NEW_PLACE));
        }
        self.check_allowed(target, &files)?;

        // Nodes may begin their files at different records.
        let needs_split = first.header.first_index < end;
        let found = PendingDeletion::find(&target.listing());
        let pending = found.unwrap_or(PendingDeletion { end, hidden_end: if needs_split { end.next() } else { end } });
        if found.is_none() {
            mark(target, pending).map_err(unwritable)?;
        }
        if needs_split {
            first.header = FileHeader { first_index: end, ..first.header };
            copy.restore(&first).map_err(refusal)?;
        }
        let store = || {
            let outlines = source.sealed(SealedKind::Outline)?;
            let stored = Version::complete(&target.listing(), SealedKind::Outline).remove(&end.0).unwrap_or_default();
            // An interrupted backup may not have read these back.
            stored.iter().flat_map(Version::files).try_for_each(|(name, _)| target.remove(&name))?;
            SealedFile::open(&*outlines, SealedKind::Outline, end.0)?.store(target, &[], &mut |_| ())?;
            target.write(Generations::FILE, generations.to_text().into())?;
            target.remove(&pending.marker())
        };
        store().map_err(|error| {
            let what = format!("cannot store the outline of the deleted records in the copy: {error}");
            Failure::new(what, "the copy can still recover the network; correct that, and run the command again")
        })
    }

    /// Checks that a block in these `files` of the copy names a horizon that covers the deleted part, and the digest of this outline.
    fn check_allowed(&self, target: &Target, files: &[ChunkFile]) -> Result<(), Failure> {
        let mut verifier = self.verifier.clone();
        let is_detached = PendingDeletion::find(&target.listing()).is_some();
        // The indexes spare a read of all kept files. If they are unusable, the scan below reports any damage.
        let indexed = if is_detached { Vec::new() } else { target.store()?.outline().unwrap_or_default() };
        add_later_blocks(&mut verifier, &indexed)?;
        let first = files.partition_point(|file| file.first_index <= verifier.next_index()).saturating_sub(1);
        for file in &files[first..] {
            if verifier.clone().finish().is_ok() {
                return Ok(());
            }
            let chunk = Chunk::read(file).map_err(|why| unusable_copy(&file.path, &why))?;
            add_later_blocks(&mut verifier, &chunk.records)?;
        }
        verifier.finish().map(drop).map_err(|failure| not_allowed(failure.reason))
    }
}

/// The time of the copy's last block between the genesis block and `end`; `None` if it has none.
fn last_time_before(target: &Target, end: LogIndex) -> Result<Option<Time>, Failure> {
    let is_deleted_block =
        |record: &&LogRecord| record.kind == EntryKind::Block && (GENESIS.next()..end).contains(&record.index);
    for file in target.chunks().iter().rev().filter(|file| file.first_index < end) {
        let chunk = Chunk::read(file).map_err(|why| unusable_copy(&file.path, &why))?;
        if let Some(record) = chunk.records.iter().rfind(is_deleted_block) {
            return Ok(Some(SealedBlock::from_bytes(&record.payload).hint(NEW_PLACE)?.header.time));
        }
    }
    Ok(None)
}

/// Whether the copy has no ability to recover the network that a deletion could take: it is new, or lacks both old blocks and a snapshot.
pub(super) fn has_nothing_to_lose(target: &Target) -> bool {
    if target.deleted_end().is_some() {
        return Version::complete(&target.listing(), SealedKind::Snapshot).is_empty();
    }
    match &target.chunks()[..] {
        [] => true,
        [only] => Chunk::read(only).is_ok_and(|chunk| chunk.records.len() <= 1),
        _ => false,
    }
}

/// Removes all files with records from the copy's deleted part, and cuts the first file down to the genesis block. Returns the number of
/// removed chunk files.
pub(super) fn erase(target: &Target, copy: &mut Copy<'_>) -> Result<usize, Failure> {
    let Some(end) = target.deleted_end() else { return Ok(0) };
    let mut kept = vec![file_name(GENESIS)];
    if let Some(first) = target.chunks().first().filter(|first| first.first_index == GENESIS) {
        let genesis = Chunk::read(first).map_err(|why| unusable_copy(&first.path, &why))?;
        let size = genesis.to_bytes().len() as u64;
        if size < first.size {
            copy.restore(&genesis).map_err(refusal)?;
        }
        kept.push(outlines::name(GENESIS, size));
    }
    let is_deleted = |name: &&String| !kept.contains(name) && first_record_in(name).is_some_and(|first| first < end);
    let deleted: Vec<String> = target.listing().keys().filter(is_deleted).cloned().collect();
    for name in &deleted {
        target.remove(name).map_err(|error| {
            let what = format!("cannot remove {name}, whose records are deleted: {error}");
            Failure::new(what, "the copy is current; make it writable, and run the command again")
        })?;
    }
    Ok(deleted.iter().filter(|name| parse_file_name(name).is_some()).count())
}

/// The first record that the file with this `name` has or describes. For an outline, the first record after it.
fn first_record_in(name: &str) -> Option<LogIndex> {
    if let Some(outline) = Version::of_file(name, 0).filter(|version| version.kind == SealedKind::Outline) {
        return Some(LogIndex(outline.number));
    }
    // The listing also has the objects of any backup below this one's prefix.
    if name.contains('/') {
        return None;
    }
    if let Some((index, _digest)) = name.strip_prefix("replaced_").and_then(|rest| rest.split_once('_')) {
        return index.parse().ok().map(LogIndex);
    }
    let (stem, _extension) = name.split_once('.')?;
    parse_file_name(&format!("{stem}.chunk"))
}

/// Stores the marker.
fn mark(target: &Target, pending: PendingDeletion) -> io::Result<()> {
    let generations = Generations::read(target.folder(), &target.listing())?;
    target.write(&pending.marker(), generations.to_text().into())
}

/// Undoes the steps of an interrupted deletion. Readers see the same ledger before and after each step.
fn abandon(target: &Target, pending: PendingDeletion) -> io::Result<()> {
    let is_hidden = |name: &&String| match Version::of_file(name, 0) {
        Some(version) => version.kind == SealedKind::Outline && version.number == pending.end.0,
        None => name.starts_with("ledger_") && first_record_in(name).is_some_and(|first| pending.hides(first)),
    };
    let hidden: Vec<String> = target.listing().keys().filter(is_hidden).cloned().collect();
    // From the last file on, so that those that remain have no gap.
    hidden.iter().rev().try_for_each(|name| target.remove(name))?;
    let generations = Generations::read(target.folder(), &target.listing())?;
    target.write(Generations::FILE, generations.to_text().into())?;
    target.remove(&pending.marker())
}

/// Refuses a node of another network, before anything is changed for its sake.
fn check_network(source: &Source, target: &Target) -> Result<(), Failure> {
    let Some(file) = target.chunks().into_iter().next() else { return Ok(()) };
    let own = Chunk::read(&file).map_err(|why| unusable_copy(&file.path, &why))?;
    let offered = source.first_record_of_file(GENESIS)?;
    // No signature covers the header of a file, and the genesis block names the keys that must allow the deletion.
    let has_other_genesis = own.records.first().is_some_and(|genesis| Some(genesis) != offered.records.first());
    if offered.header.network != own.header.network || has_other_genesis {
        return Err(refusal(Refused::OtherNetwork(own.header.network)));
    }
    Ok(())
}

/// Reads the last of the copy's `files` that begins by the record at `index`.
fn file_with(files: &[ChunkFile], index: LogIndex) -> Result<Chunk, Failure> {
    let file = files.iter().rfind(|file| file.first_index <= index);
    let file = file.ok_or_else(|| Failure::new(format!("the copy lacks record {index}"), NEW_PLACE))?;
    Chunk::read(file).map_err(|why| unusable_copy(&file.path, &why))
}

/// Verifies the blocks of the outline among these `records`, as far as `verifier` has not seen them. It stops at one that allows the
/// deletion, because the signatures of the copy's last block may not have been checked yet.
fn add_later_blocks(verifier: &mut Verifier, records: &[LogRecord]) -> Result<(), Failure> {
    let next_index = verifier.next_index();
    for record in records.iter().filter(|record| record.index >= next_index && outlines::is_in_outline(record)) {
        let (block, _) = verifier.skip_to(record).map_err(not_allowed)?;
        if block.header.kind.is_governance() && verifier.clone().finish().is_ok() {
            break;
        }
    }
    Ok(())
}

fn not_allowed(reason: synod_ledger::FailureReason) -> Failure {
    Failure::new(
        format!("the node lacks old blocks, and its ledger does not show that it may delete them: {reason}"),
        "the copy keeps them; check the node with synod ledger verify, or back up another node",
    )
}

/// The failure for a copy that ends before the node's first kept record `end`, and cannot get a snapshot.
pub(super) fn needs_snapshot(end: LogIndex) -> Failure {
    Failure::new(
        format!(
            "the node has deleted the records before {end}, which the copy needs to continue; \
             without a confirmed snapshot of the node, the copy could no longer recover the network"
        ),
        format!("the copy keeps its earlier ledger; run the command again without --ledger-only, or {NEW_PLACE}"),
    )
}

fn unwritable(error: io::Error) -> Failure {
    refusal(Refused::Unwritable(error))
}

const GENESIS: LogIndex = LogIndex(1);

/// What lets a copy follow a deletion.
pub(super) const NAME_THE_PERIOD: &str = "if members have voted a retention period, name it with --retention";
