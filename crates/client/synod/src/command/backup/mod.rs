//! `synod backup`: copies a node's ledger, [snapshots], [payloads] and [constitution] to a directory or a bucket. The node may be running.
//!
//! A later backup into the same [target] adds only what is new. It changes nothing unless the node continues the [copy] of its ledger.
//! It also follows the node's [deletion] of old records.

mod chunk_writes;
mod constitution;
mod copy;
mod deletion;
mod download;
mod gaps;
mod indexes;
mod lease;
mod local;
#[cfg(test)]
mod memory_bucket;
mod metrics;
mod payloads;
mod refusals;
mod report;
mod schedule;
mod sealed_file;
mod snapshots;
mod source;
mod stale;
mod target;

use std::path::{Path, PathBuf};
use std::time::SystemTime;

use synod_client::Network;
use synod_daemon::ledger_files::versions::Generations;
use synod_daemon::ledger_files::{Folder, PendingDeletion};
use synod_daemon::node_dir::NodeDir;
use synod_host::SealedKind;

pub use self::constitution::read_saved as read_saved_constitution;
use self::copy::Copy;
use self::deletion::Deletion;
use self::report::{Deleted, LastComplete, Report};
use self::snapshots::{AllSnapshots, CopiedSnapshots};
use self::source::Source;
use self::target::Target;
use super::deleted::first_kept_seqno;
use crate::cli::BackupArgs;
use crate::failure::{Failure, Hint};

/// Backs a node up, once or on a schedule.
///
/// # Errors
/// If the node has no ledger files or does not continue the copy, or the target is not usable.
pub fn backup(args: &BackupArgs, json: bool) -> Result<(), Failure> {
    let node = match (&args.node, &args.network) {
        (Some(node), _) => NodeDir::find(node).to_path_buf(),
        (None, Some(network)) => local_node(network)?,
        (None, None) => return Err(Failure::new("no node was named", "set --node to a node's directory")),
    };
    let folder = Folder::open(&args.dir)?;
    if let Some(interval) = args.every {
        let own_args = args.clone();
        let own_folder = folder.clone();
        let round = move || back_up_once(&own_args, &node, &own_folder);
        return schedule::repeat(round, folder, interval, args.metrics, json);
    }
    let report = back_up_once(args, &node, &folder)?;
    report.print(json)?;
    if !json {
        let dir = args.dir.display();
        let recovery = match report.deleted.before {
            Some(_) if args.ledger_only => "",
            _ => "; synod recover continues the network from it after a disaster",
        };
        eprintln!("hint: synod ledger verify {dir} checks the copy's ledger{recovery}");
    }
    Ok(())
}

fn back_up_once(args: &BackupArgs, node: &Path, folder: &Folder) -> Result<Report, Failure> {
    let began = SystemTime::now();
    let source = Source::open(args, node, folder)?;
    let target = Target::lock(folder)?;
    let deletion = Deletion::prepare(args, &source, &target)?;
    let mut copy = source.copy_ledger(&target)?;
    let mut deleted = Deleted::default();
    let snapshots = if deletion.is_some() || target.deleted_end().is_some() {
        follow_deletion(args, &source, &target, &mut copy, deletion, &mut deleted)
    } else if args.ledger_only {
        Ok(CopiedSnapshots::default())
    } else {
        copy_snapshots(&source, &target, &mut copy)
    };
    // Readers do not see the new records yet, so their payloads must wait too.
    if let Some(pending) = PendingDeletion::find(&target.listing()).filter(|pending| pending.is_detached()) {
        return Err(snapshots.err().unwrap_or_else(|| deletion::needs_snapshot(pending.end)));
    }
    // Payloads follow the ledger, so that each record in the copy has its content. Unlike snapshots, nothing can replace them. So a
    // failure with the snapshots must not keep them out of the copy, or deleted ones in it.
    let payloads = payloads::update(args, &source, &target, copy.last.seqno);
    let snapshots = snapshots?;
    let payloads = payloads?;
    let network = copy.network().expect("a ledger without records was refused");
    let constitution = constitution::save(args, node, network, &target)?;
    if !args.ledger_only {
        indexes::store(&target);
    }

    let report = Report::new(began, &copy, snapshots, payloads, constitution, deleted);
    if report.is_complete() {
        LastComplete::of(&report).write(&target)?;
    }
    Ok(report)
}

/// Copies the snapshots from before the end of the `copy`, which it extends if necessary.
fn copy_snapshots<'t>(source: &Source, target: &'t Target, copy: &mut Copy<'t>) -> Result<CopiedSnapshots, Failure> {
    let mut snapshots = CopiedSnapshots::default();
    // The first copy of a long history takes so long that the node replaces its snapshots. The next attempt adds only what is new.
    for _ in 0..ATTEMPTS_MAX {
        snapshots.update(&|kind| source.sealed(kind), target, copy.next_index())?;
        if snapshots.is_current || snapshots.warn_of_damage() {
            return Ok(snapshots);
        }
        *copy = source.copy_ledger(target)?.after(copy);
    }
    eprintln!("warning: the node has replaced its snapshots during each attempt, so the copy has no current one");
    eprintln!("hint: run the command again, or raise snapshots_kept in node.toml");
    Ok(snapshots)
}

/// Copies the snapshots for a ledger with a deleted part. Follows the node's new `deletion`, unless the copy could then no longer recover
/// the network. Notes the result in `deleted`.
fn follow_deletion<'t>(
    args: &BackupArgs,
    source: &Source,
    target: &'t Target,
    copy: &mut Copy<'t>,
    deletion: Option<Deletion>,
    deleted: &mut Deleted,
) -> Result<CopiedSnapshots, Failure> {
    let mut snapshots = CopiedSnapshots::default();
    // Each deletion removes the older snapshots. The first one also removes the blocks that could replace damaged history.
    let to_read_back: &[_] = match (deletion.as_ref().is_some_and(|due| due.is_approved), target.deleted_end()) {
        (false, _) => &[],
        (true, Some(_)) => &[SealedKind::Snapshot],
        (true, None) => &[SealedKind::Snapshot, SealedKind::History],
    };
    let confirmed = match args.ledger_only {
        true => None,
        false => copy_confirmed(source, target, copy, &mut snapshots, to_read_back)?,
    };
    if let Some(deletion) = deletion {
        match &confirmed {
            Some(_) if !deletion.is_approved => {
                deleted.is_postponed = true;
                eprintln!(
                    "warning: the copy keeps records that the node has deleted, because their period is unknown or has not ended"
                );
                eprintln!("hint: {}", deletion::NAME_THE_PERIOD);
            }
            Some(confirmed) => deletion.follow(source, target, copy, &confirmed.alone())?,
            None if deletion::has_nothing_to_lose(target) => {
                deletion.follow(source, target, copy, &Generations::default())?;
            }
            None => deleted.is_postponed = true,
        }
    }
    deleted.files_removed = deletion::erase(target, copy)?;
    deleted.before = first_kept_seqno(&target.chunks())?;
    if let Some(confirmed) = confirmed {
        confirmed.rotate(target)?;
        snapshots.newest = Some(confirmed.newest);
        snapshots.is_current = true;
        return Ok(snapshots);
    }
    if deleted.is_postponed {
        eprintln!(
            "warning: the copy keeps records that the node has deleted, because it has no snapshot to replace them"
        );
    } else if deletion::has_nothing_to_lose(target) {
        eprintln!("warning: the copy has neither the oldest blocks nor a snapshot, so it cannot recover the network");
    } else if !args.ledger_only {
        eprintln!("warning: no snapshot of the node is known to be confirmed, so the copy has no current one");
    } else {
        return Ok(snapshots);
    }
    if snapshots.warn_of_damage() {
        return Ok(snapshots);
    }
    if args.ledger_only {
        eprintln!(
            "hint: for a recovery, back up without --ledger-only; for an auditor, a copy in a new place has no deleted records"
        );
    } else if source.lacks_history()? {
        eprintln!(
            "hint: the node lacks history; back up again once synod_history_missing_files is 0, or back up another node"
        );
    } else {
        eprintln!("hint: run the command again, or raise snapshots_kept in node.toml");
    }
    Ok(snapshots)
}

/// Copies all snapshots of the node, and then the records that confirm one of them. `None` if no attempt has succeeded.
fn copy_confirmed<'t>(
    source: &Source,
    target: &'t Target,
    copy: &mut Copy<'t>,
    snapshots: &mut CopiedSnapshots,
    to_read_back: &[SealedKind],
) -> Result<Option<AllSnapshots>, Failure> {
    // Only a node that has deleted blocks is sure to have a confirmed snapshot.
    let Some(node_end) = source.deleted_end()? else { return Ok(None) };
    let end = node_end.max(target.deleted_end().unwrap_or_default());
    for _ in 0..ATTEMPTS_MAX {
        let has_lacked_history = source.lacks_history()?;
        let all = snapshots.add_all(&|kind| source.sealed(kind), target)?;
        if !snapshots.damaged.is_empty() || source.lacks_history()? {
            return Ok(None);
        }
        let Some(all) = all else { continue };
        if !all.read_back(to_read_back, &|kind| source.sealed(kind), target)? {
            continue;
        }
        *copy = source.copy_ledger(target)?.after(copy);
        if !has_lacked_history && end <= all.oldest && all.newest < copy.next_index() {
            return Ok(Some(all));
        }
    }
    Ok(None)
}

/// The directory of the first node in the network file that is on this machine.
fn local_node(network: &Path) -> Result<PathBuf, Failure> {
    let nodes = Network::load_nodes(network).hint("set --node to a node's directory")?;
    let node = nodes.into_iter().find_map(|node| node.dir);
    node.ok_or("the network file names no node on this machine").hint("set --node to a node's directory")
}

/// How often to try again if the node replaces its snapshots meanwhile. Each attempt is much shorter than the one before.
const ATTEMPTS_MAX: usize = 5;

#[cfg(test)]
mod tests;
