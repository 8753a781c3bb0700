//! Copies the payloads of a node, and removes those that it has deleted.
//!
//! Without the network's keys, a deleted payload looks like one that the node has lost. So the node records its deletions, and a backup
//! removes only recorded payloads. It keeps any other that the node lacks, because it may have the last copy.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};

use serde::Serialize;
use synod_daemon::ledger_files::versions::Version;
use synod_host::SealedKind;
use synod_types::Seqno;
use synod_types::boundary::SealedFiles;

use super::sealed_file::{NodeFiles, SealedFile, numbers, unless_removed};
use super::source::Source;
use super::target::Target;
use crate::cli::BackupArgs;
use crate::failure::Failure;
use crate::output;

/// What a backup has done with the payloads. Programs rely on the field names.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub(super) struct CopiedPayloads {
    /// How many the copy has now.
    pub stored: usize,
    /// How many of these are new.
    pub copied: usize,
    /// How many it has removed, because the node has deleted them.
    pub removed: usize,
    /// How many it keeps although the node lacks them.
    pub missing: usize,
}

/// Copies the new payloads of a ledger that ends with `last`, and removes deleted ones. `None` if the copy may lack some.
pub(super) fn update(
    args: &BackupArgs,
    source: &Source,
    target: &Target,
    last: Seqno,
) -> Result<Option<CopiedPayloads>, Failure> {
    let stored = stored_files(target);
    if args.ledger_only {
        if !stored.is_empty() {
            eprintln!(
                "warning: the copy has {} payload(s), which --ledger-only neither updates nor removes",
                stored.len()
            );
        }
        return Ok(None);
    }
    match mirror(source, target, last) {
        Ok(payloads) => Ok(Some(payloads)),
        Err(error) if error.kind() == ErrorKind::Unsupported => {
            eprintln!("warning: the release in the VM does not serve its payloads, so the copy lacks them");
            eprintln!("hint: upgrade the node");
            Ok(None)
        }
        Err(error) => Err(Failure::new(
            format!("cannot copy the payloads to {}: {error}", target.place().display()),
            "the ledger in the copy is current; correct that or free some space, and run the command again",
        )),
    }
}

fn mirror(source: &Source, target: &Target, last: Seqno) -> io::Result<CopiedPayloads> {
    let node: NodeFiles<'_> = &|kind| source.sealed(kind);
    let files = node(KIND)?;
    let mut held = numbers(&*files)?;
    // This comes first, so that a full target does not keep deleted payloads.
    let removed = remove_deleted(source, target, &held);
    let mut missing = stored_files(target);
    missing.retain(|id, _| !held.contains(id));
    // A recovery from this copy uses the later seqnos again, for other payloads.
    held.retain(|id| *id <= last.0 || *id >= TIMED_ID_MIN);
    let copied = copy_new(node, &*files, target, &held)?;
    // An unreadable record of deletions fails the backup, but must not keep new payloads out of the copy.
    let removed = removed?;
    report_missing(target, &missing)?;
    Ok(CopiedPayloads { stored: stored_files(target).len(), copied, removed, missing: missing.len() })
}

/// Returns the number of new files. One that cannot be read fails the backup, but only after the others.
fn copy_new(node: NodeFiles<'_>, files: &dyn SealedFiles, target: &Target, held: &BTreeSet<u64>) -> io::Result<usize> {
    let stored = Version::complete(&target.listing(), KIND);
    let unreadable = repair_unchecked(node, files, target, &stored)?;
    let new: Vec<u64> = held.iter().copied().filter(|id| !stored.contains_key(id)).collect();
    if target.is_bucket() && !new.is_empty() {
        list_unchecked(target, &[&unreadable[..], &new].concat())?;
    }
    let progress = output::progress("copying the payloads", held.len() as u64);
    let mut copied = 0;
    let mut first_error = None;
    for &id in held {
        let versions = stored.get(&id).map_or(&[][..], Vec::as_slice);
        let copy = || {
            // A payload never changes, and its record is in the copy's ledger. So an equal size spares two reads for each.
            let size = files.size(id)?.danger_unchecked("it only decides whether the file is copied");
            // An empty file is damaged, and the node fetches it again.
            if size == 0 || versions.iter().any(|version| version.size == size) {
                return Ok(false);
            }
            let version = SealedFile::open(files, KIND, id)?.store(target, versions, &mut |_| ())?;
            Ok(!versions.contains(&version))
        };
        match unless_removed(copy(), node, KIND, id) {
            Ok(is_new) => copied += usize::from(is_new == Some(true)),
            Err(error) if is_unreadable(files, id) && files.list().is_ok() => {
                first_error.get_or_insert(error);
            }
            Err(error) => return Err(error),
        }
        progress.inc(1);
    }
    progress.finish_and_clear();
    if target.listing().contains_key(UNCHECKED) {
        list_unchecked(target, &unreadable)?;
    }
    first_error.map_or(Ok(copied), Err)
}

/// Compares the `stored` payloads that an interrupted backup may not have read back with the node's `files`, and replaces wrong ones. Returns
/// those that the node cannot read now.
fn repair_unchecked(
    node: NodeFiles<'_>,
    files: &dyn SealedFiles,
    target: &Target,
    stored: &BTreeMap<u64, Vec<Version>>,
) -> io::Result<Vec<u64>> {
    let mut unreadable = Vec::new();
    let Some(size) = target.listing().get(UNCHECKED).copied() else { return Ok(unreadable) };
    let list = target.folder().read(UNCHECKED, 0..size)?;
    // The list itself may have wrong bytes. No payload was written after it then.
    for id in String::from_utf8_lossy(&list).lines().filter_map(|line| line.parse().ok()) {
        let repair = || {
            let file = SealedFile::open(files, KIND, id)?;
            let mut objects = stored.get(&id).into_iter().flatten().flat_map(Version::files);
            objects.try_for_each(|(name, range)| file.repair(target, &name, range))
        };
        if !stored.contains_key(&id) {
            continue;
        }
        if is_unreadable(files, id) {
            unreadable.push(id);
        } else {
            unless_removed(repair(), node, KIND, id)?;
        }
    }
    Ok(unreadable)
}

/// Replaces the list of the payloads that may not have been read back.
fn list_unchecked(target: &Target, ids: &[u64]) -> io::Result<()> {
    if ids.is_empty() {
        return target.remove(UNCHECKED);
    }
    target.write(UNCHECKED, String::from_iter(ids.iter().map(|id| format!("{id}\n"))).into())
}

/// Whether the node's file is the cause of a failure, and not the target.
fn is_unreadable(files: &dyn SealedFiles, id: u64) -> bool {
    let size = files.size(id).map(|size| size.danger_unchecked("it only decides whether the backup continues"));
    size.and_then(|size| files.read(id, 0, size as usize)).is_err()
}

/// Removes the payloads that the node has deleted, and returns their number. It may have `held` one again since.
fn remove_deleted(source: &Source, target: &Target, held: &BTreeSet<u64>) -> io::Result<usize> {
    let mut absent = stored_files(target);
    absent.retain(|id, _| !held.contains(id));
    if absent.is_empty() {
        return Ok(0);
    }
    // The node records a deletion before it removes the file. So the record, read after the list, has each deleted one of these.
    let deleted = source.deleted_payloads()?;
    absent.retain(|id, _| deleted.contains(id));
    for name in absent.values().flatten() {
        target.remove(name)?;
    }
    Ok(absent.len())
}

/// Warns of the payloads that the node lacks without a recorded deletion, and lists their files for the operator.
fn report_missing(target: &Target, missing: &BTreeMap<u64, Vec<String>>) -> io::Result<()> {
    if missing.is_empty() {
        let has_list = target.listing().contains_key(MISSING);
        return if has_list { target.remove(MISSING) } else { Ok(()) };
    }
    let names: String = missing.values().flatten().map(|name| format!("{name}\n")).collect();
    target.write(MISSING, names.into())?;
    let count = missing.len();
    let list = target.place().join(MISSING);
    eprintln!("warning: the node lacks {count} payload(s) without a record of their deletion, so the copy keeps them");
    eprintln!(
        "hint: {} names their files; remove those that synod payload list shows as deleted, and restore the others",
        list.display()
    );
    Ok(())
}

/// The names of the files of each payload in `target`.
fn stored_files(target: &Target) -> BTreeMap<u64, Vec<String>> {
    let mut files = BTreeMap::<_, Vec<_>>::new();
    for (name, size) in target.listing().iter() {
        if let Some(version) = Version::of_file(name, *size).filter(|version| version.kind == KIND) {
            files.entry(version.number).or_default().push(name.clone());
        }
    }
    files
}

const KIND: SealedKind = SealedKind::Payloads;

/// An ID from here on is a time in microseconds, which no recovery uses again. Smaller ones are seqnos.
const TIMED_ID_MIN: u64 = 1 << 50;

/// Lists the IDs of the payloads that a backup is about to store in a bucket, one on each line. It goes once all were read back.
const UNCHECKED: &str = "unchecked-payloads.txt";

/// Names the files of the payloads that the node lacks, one on each line. It is only for the operator.
const MISSING: &str = "missing-payloads.txt";
