//! Adds what a quick recovery needs to the copy of a ledger: the node's shared snapshots, with their history and signatures.
//!
//! Only the enclave knows which files with history a snapshot lists. But a node keeps those files for as long as the snapshot. So a copy
//! takes all history first, and then the snapshots that are still there.

use std::collections::BTreeSet;
use std::io::{self, ErrorKind};

use synod_daemon::ledger_files::shared_snapshots;
use synod_daemon::ledger_files::versions::{Generations, Version};
use synod_host::SealedKind;
use synod_types::LogIndex;

use super::sealed_file::{NodeFiles, SealedFile, numbers, unless_removed};
use super::target::Target;
use crate::failure::{Failure, Hint};
use crate::output;

/// The snapshots that a backup has copied.
#[derive(Default)]
pub(super) struct CopiedSnapshots {
    /// The entry of the newest one.
    pub newest: Option<LogIndex>,
    /// The size of the files that were new, in bytes.
    pub bytes_written: u64,
    /// Whether the copy has a snapshot that the node still had, or the node has none.
    pub is_current: bool,
}

impl CopiedSnapshots {
    /// Copies the snapshots of the `node` to `target`, whose records end before `end`.
    pub fn update(&mut self, node: NodeFiles<'_>, target: &Target, end: LogIndex) -> Result<(), Failure> {
        let mut snapshots = match node(SealedKind::Snapshot).and_then(shared_snapshots) {
            // Release 0.2.0 has no shared snapshots.
            Err(error) if error.kind() == ErrorKind::Unsupported => Vec::new(),
            listed => listed.hint("the ledger in the copy is current; run the command again, or add --ledger-only")?,
        };
        if snapshots.is_empty() {
            self.is_current = true;
            return Ok(());
        }
        snapshots.retain(|index| *index < end);
        let spinner = output::spinner("copying the snapshots and the history");
        let mut progress = |bytes| {
            self.bytes_written += bytes;
            spinner.set_message(format!("copied {} MiB of snapshots and history", self.bytes_written >> 20));
        };
        let snapshots = snapshots.iter().map(|index| index.0).collect();
        self.newest = copy_generation(node, target, snapshots, &mut progress).map_err(|error| {
            let what = format!("cannot copy the snapshots to {}: {error}", target.place().display());
            let hint = "the ledger in the copy is current; correct that or free some space, and run the command again";
            Failure::new(what, hint)
        })?;
        self.is_current = self.newest.is_some();
        Ok(())
    }
}

/// Copies these `snapshots` with their files, as far as the node has not replaced them meanwhile. Returns the newest one.
fn copy_generation(
    node: NodeFiles<'_>,
    target: &Target,
    snapshots: BTreeSet<u64>,
    progress: &mut dyn FnMut(u64),
) -> io::Result<Option<LogIndex>> {
    let history = numbers(&*node(SealedKind::History)?)?;
    let mut copied = copy_files(node, target, SealedKind::History, history, progress)?;
    let snapshots = copy_files(node, target, SealedKind::Snapshot, snapshots, progress)?;
    let entries: BTreeSet<u64> = snapshots.iter().map(|snapshot| snapshot.number).collect();
    copied.extend(snapshots);
    copied.extend(copy_files(node, target, SealedKind::Signatures, entries.clone(), progress)?);

    let earlier = Generations::read(target.folder(), &target.listing())?;
    let generations = next_generations(earlier, &copied);
    target.write(Generations::FILE, generations.to_text().into())?;
    remove_others(target, &generations)?;
    Ok(entries.last().copied().map(LogIndex))
}

/// Copies those of the `wanted` files that the node still has.
fn copy_files(
    node: NodeFiles<'_>,
    target: &Target,
    kind: SealedKind,
    wanted: BTreeSet<u64>,
    progress: &mut dyn FnMut(u64),
) -> io::Result<Vec<Version>> {
    let files = node(kind)?;
    let stored = Version::complete(&target.listing(), kind);
    let mut copied = Vec::new();
    for number in wanted {
        let versions = stored.get(&number).map_or(&[][..], Vec::as_slice);
        let version = SealedFile::open(&*files, kind, number).and_then(|file| file.store(target, versions, progress));
        copied.extend(unless_removed(version, node, kind, number)?);
    }
    Ok(copied)
}

/// The generations after a backup that has `copied` these versions.
fn next_generations(earlier: Generations, copied: &[Version]) -> Generations {
    let mut last: BTreeSet<String> = copied.iter().map(Version::name).collect();
    let mut snapshots = copied.iter().filter(|version| version.kind == SealedKind::Snapshot);
    if snapshots.any(|snapshot| !earlier.last.contains(&snapshot.name())) {
        return Generations { last, previous: earlier.last };
    }
    // Without a new snapshot, the last generation grows. It may still need a file that the node has lost.
    let own_files: BTreeSet<String> = last.iter().map(|name| Version::file_name_in(name).to_owned()).collect();
    let mut previous = earlier.previous;
    for name in earlier.last {
        // A generation has one version of each file.
        if !last.contains(&name) && own_files.contains(Version::file_name_in(&name)) {
            previous.insert(name);
        } else {
            last.insert(name);
        }
    }
    Generations { last, previous }
}

/// Removes the files that belong to neither generation, and those that an interrupted backup has left incomplete.
fn remove_others(target: &Target, generations: &Generations) -> io::Result<()> {
    let mut unused = Vec::new();
    for (name, size) in target.listing().iter() {
        // Earlier releases wrote their drafts beside the files.
        let finished_name = name.strip_suffix(".new");
        let Some(version) = Version::of_file(finished_name.unwrap_or(name), *size) else { continue };
        let is_used = generations.last.contains(&version.name()) || generations.previous.contains(&version.name());
        if version.kind != SealedKind::Payloads && (!is_used || finished_name.is_some()) {
            unused.push((version.kind, name.clone()));
        }
    }
    // Snapshots come first, so that none outlasts its files.
    unused.sort();
    unused.iter().try_for_each(|(_, name)| target.remove(name))
}

#[cfg(test)]
mod tests;
