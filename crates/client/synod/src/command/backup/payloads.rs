//! Keeps the payloads in a backup equal to those of its node.
//!
//! Without the network's keys, a deleted payload looks like one that the node has lost, and will fetch again. So the first backup that
//! misses a payload only notes its ID, and the second one removes it.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};
use std::time::{Duration, SystemTime};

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
    /// How many it has removed, because the node no longer has them.
    pub removed: usize,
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
    if !stored.is_empty() && source.lacks_payloads_folder() {
        return Err(Failure::new(
            format!("the copy has {} payload(s), but the node's ledger has no folder `payloads`", stored.len()),
            "check --node, and restore that folder from the copy; to give these payloads up, create an empty one",
        ));
    }
    // A failed backup is repeated soon, which must not shorten the time in which a missing payload can return.
    let grace = args.every.unwrap_or_default() / 2;
    match mirror(&|kind| source.sealed(kind), target, last, grace) {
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

fn mirror(node: NodeFiles<'_>, target: &Target, last: Seqno, grace: Duration) -> io::Result<CopiedPayloads> {
    let files = node(KIND)?;
    let mut held = numbers(&*files)?;
    // This comes first, so that a full target does not keep deleted payloads.
    let removed = remove_missing(target, &held, grace)?;
    // A recovery from this copy uses the later seqnos again, for other payloads.
    held.retain(|id| *id <= last.0 || *id >= TIMED_ID_MIN);
    let copied = copy_new(node, &*files, target, &held)?;
    Ok(CopiedPayloads { stored: stored_files(target).len(), copied, removed })
}

/// Returns the number of new files. One that cannot be read fails the backup, but only after the others.
fn copy_new(node: NodeFiles<'_>, files: &dyn SealedFiles, target: &Target, held: &BTreeSet<u64>) -> io::Result<usize> {
    let stored = Version::complete(&target.listing(), KIND);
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
    first_error.map_or(Ok(copied), Err)
}

/// Whether the node's file is the cause of a failure, and not the target.
fn is_unreadable(files: &dyn SealedFiles, id: u64) -> bool {
    let size = files.size(id).map(|size| size.danger_unchecked("it only decides whether the backup continues"));
    size.and_then(|size| files.read(id, 0, size as usize)).is_err()
}

/// Removes the payloads that the node has not `held` in two backups in a row, at least `grace` apart, and returns their number.
fn remove_missing(target: &Target, held: &BTreeSet<u64>, grace: Duration) -> io::Result<usize> {
    let text = target.read(MISSING)?.unwrap_or_default();
    let text = String::from_utf8_lossy(&text);
    let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
    let since = text.lines().find_map(|line| line.strip_prefix("since ")?.parse().ok());
    if since.is_some_and(|since| now.abs_diff(since) < grace.as_secs()) {
        return Ok(0);
    }
    let noted: BTreeSet<u64> = text.lines().filter_map(|id| id.parse().ok()).collect();
    let mut missing = stored_files(target);
    missing.retain(|id, _| !held.contains(id));
    let (due, newly_missing): (BTreeMap<_, _>, BTreeMap<_, _>) =
        missing.into_iter().partition(|(id, _)| noted.contains(id));
    due.values().flatten().try_for_each(|name| target.remove(name))?;

    if !newly_missing.is_empty() {
        let ids: String = newly_missing.keys().map(|id| format!("{id}\n")).collect();
        target.write(MISSING, format!("since {now}\n{ids}").into())?;
        let count = newly_missing.len();
        eprintln!(
            "the node no longer has {count} payload(s) of the copy; the next backup removes them, unless they return"
        );
    } else if target.listing().contains_key(MISSING) {
        target.remove(MISSING)?;
    }
    Ok(due.len())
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

/// The file with the Unix time of the last backup that has missed payloads, and their IDs, one on each line.
const MISSING: &str = "missing-payloads.txt";
