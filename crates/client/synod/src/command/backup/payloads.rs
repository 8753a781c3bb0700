//! Keeps the payloads in a backup equal to those of its node.
//!
//! Without the network's keys, a deleted payload looks like one that the node has lost, and will fetch again. So the first backup that
//! misses a payload only notes its ID, and the second one removes it.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};

use serde::Serialize;
use synod_daemon::ledger_files::versions::Version;
use synod_host::SealedKind;
use synod_types::boundary::SealedFiles;

use super::sealed_file::{NodeFiles, SealedFile, numbers, unless_removed};
use super::source::Source;
use super::target::Target;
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

/// Copies the new payloads, and removes deleted ones. With `only_removes`, it copies none. `None` if the copy may lack some.
pub(super) fn update(source: &Source, target: &Target, only_removes: bool) -> Result<Option<CopiedPayloads>, Failure> {
    let stored = stored_files(target);
    if only_removes && stored.is_empty() {
        return Ok(None);
    }
    if !stored.is_empty() && source.lacks_payloads_folder() {
        return Err(Failure::new(
            format!("the copy has {} payload(s), but the node's ledger has no folder `payloads`", stored.len()),
            "check --node, and restore that folder from the copy; to give these payloads up, create an empty one",
        ));
    }
    match mirror(&|kind| source.sealed(kind), target, only_removes) {
        Ok(payloads) => Ok((!only_removes).then_some(payloads)),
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

fn mirror(node: NodeFiles<'_>, target: &Target, only_removes: bool) -> io::Result<CopiedPayloads> {
    let files = node(KIND)?;
    let held = numbers(&*files)?;
    // This comes first, so that a full target does not keep deleted payloads.
    let removed = remove_missing(target, &held)?;
    let copied = if only_removes { 0 } else { copy_new(node, &*files, target, &held)? };
    Ok(CopiedPayloads { stored: stored_files(target).len(), copied, removed })
}

/// Returns the number of new files.
fn copy_new(node: NodeFiles<'_>, files: &dyn SealedFiles, target: &Target, held: &BTreeSet<u64>) -> io::Result<usize> {
    let stored = Version::complete(&target.listing(), KIND);
    let progress = output::progress("copying the payloads", held.len() as u64);
    let mut copied = 0;
    for &id in held {
        let versions = stored.get(&id).map_or(&[][..], Vec::as_slice);
        let copy = || {
            // A payload never changes, and its ID is never used again. So an equal size spares two reads for each.
            let size = files.size(id)?.danger_unchecked("it only decides whether the file is copied");
            // An empty file is damaged, and the node fetches it again.
            if size == 0 || versions.iter().any(|version| version.size == size) {
                return Ok(false);
            }
            let version = SealedFile::open(files, KIND, id)?.store(target, versions, &mut |_| ())?;
            Ok(!versions.contains(&version))
        };
        copied += usize::from(unless_removed(copy(), node, KIND, id)? == Some(true));
        progress.inc(1);
    }
    progress.finish_and_clear();
    Ok(copied)
}

/// Removes the payloads that the node has not `held` in two backups in a row, and returns their number.
fn remove_missing(target: &Target, held: &BTreeSet<u64>) -> io::Result<usize> {
    let noted = target.read(MISSING)?.unwrap_or_default();
    let noted: BTreeSet<u64> = String::from_utf8_lossy(&noted).lines().filter_map(|id| id.parse().ok()).collect();
    let mut missing = stored_files(target);
    missing.retain(|id, _| !held.contains(id));
    let (due, newly_missing): (BTreeMap<_, _>, BTreeMap<_, _>) =
        missing.into_iter().partition(|(id, _)| noted.contains(id));
    due.values().flatten().try_for_each(|name| target.remove(name))?;

    if !newly_missing.is_empty() {
        target.write(MISSING, newly_missing.keys().map(|id| format!("{id}\n")).collect::<String>().into())?;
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

/// The file with the IDs of the payloads that the last backup has missed, one on each line.
const MISSING: &str = "missing-payloads.txt";
