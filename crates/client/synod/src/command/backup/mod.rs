//! `synod backup`: copies a node's ledger, [snapshots], [payloads] and [constitution] to a directory or a bucket. The node may be running.
//!
//! A later backup into the same [target] adds only what is new. It changes nothing unless the node continues the [copy] of its ledger.
//! It also follows the node's [deletion] of old records. In the end, it compares the copy with what the [network] has, and
//! fails for any [shortfalls].

mod check;
mod chunk_writes;
mod constitution;
mod contents;
mod copy;
mod deletion;
mod download;
mod due;
mod gaps;
mod indexes;
mod lease;
mod local;
#[cfg(test)]
mod memory_bucket;
mod metrics;
mod network;
mod origin;
mod payloads;
mod refusals;
mod report;
mod schedule;
mod sealed_file;
mod shortfalls;
mod snapshots;
mod source;
mod stale;
mod target;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::{Duration, Instant, SystemTime};

use synod_client::Network;
use synod_daemon::ledger_files::versions::Generations;
use synod_daemon::ledger_files::{Folder, PendingDeletion};
use synod_daemon::node_dir::NodeDir;
use synod_host::SealedKind;
use synod_types::NodeId;

pub use self::check::{Extent, FileFaults, NO_SNAPSHOT};
pub use self::constitution::read_saved as read_saved_constitution;
use self::contents::Contents;
use self::copy::Copy;
use self::deletion::Deletion;
use self::network::NetworkState;
use self::origin::Origin;
use self::payloads::{CopiedPayloads, Expected};
use self::report::{Deleted, LastComplete, Report};
use self::shortfalls::{Shortfalls, reaches};
use self::snapshots::{AllSnapshots, CopiedSnapshots};
use self::source::Source;
use self::target::Target;
use super::deleted::first_kept_seqno;
use crate::cli::BackupArgs;
use crate::failure::{Failure, Hint, cannot_read};

/// Backs a node up, once or on a schedule.
///
/// # Errors
/// If the node has no ledger files or does not continue the copy, or the target is not usable. Also if the copy is then incomplete or
/// not confirmed.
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
    back_up_once(args, &node, &folder)?.conclude(json)?;
    if !json {
        let recovery =
            if args.ledger_only { "" } else { "; synod recover continues the network from it after a disaster" };
        eprintln!("hint: synod ledger verify {} checks all of the copy{recovery}", args.dir.display());
    }
    Ok(())
}

fn back_up_once(args: &BackupArgs, node: &Path, folder: &Folder) -> Result<Report, Failure> {
    let began = SystemTime::now();
    let source = Source::open(args, node, folder)?;
    let target = Target::lock(folder)?;
    let state = NetworkState::ask(args, node);
    let slot = network::slot_in(node);
    if !args.ledger_only {
        Origin::new(slot, state.as_ref().ok()).check(&target)?;
    }
    let deletion = Deletion::prepare(args, &source, &target)?;
    let mut shortfalls = Shortfalls::default();
    let (mut copy, state) = copy_committed(&source, &target, state)?;
    let state = state.inspect_err(|cause| shortfalls.add_doubt(cause)).ok();

    let mut deleted = Deleted::default();
    let snapshots = if deletion.is_some() || target.deleted_end().is_some() {
        follow_deletion(args, &source, &target, &mut copy, deletion, &mut deleted, &mut shortfalls)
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
    let payloads = match args.ledger_only {
        true => Ok(None),
        false => copy_contents(&source, slot, &target, &copy, state.as_ref(), &mut shortfalls).map(Some),
    };
    let mut snapshots = snapshots?;
    let payloads = payloads?;

    let due = due::files(&target, SystemTime::now()).map_err(cannot_read(target.place(), "run the command again"))?;
    shortfalls.check_chunks(&target, &due);
    if let Some(state) = &state {
        shortfalls.check_end(copy.last, state);
    }
    if args.ledger_only {
        mention_payloads(&target);
    } else {
        check_for_recovery(&source, &target, &copy, &due, &mut snapshots, &mut shortfalls)?;
        state.iter().for_each(|state| shortfalls.check_share_keys(state));
    }
    let has_constitution = state.is_some() && !args.ledger_only && target.listing().contains_key(constitution::FILE);
    let Copy { files_written: files, bytes_written: bytes, last, replaced, .. } = copy;
    let report =
        Report { began, files, bytes, last, replaced, snapshots, payloads, has_constitution, deleted, shortfalls };
    if report.is_complete() {
        LastComplete::of(&report).write(&target)?;
    }
    Ok(report)
}

/// Copies the ledger, and waits for a node that lags behind the `state` of its network. Returns that state, unless it is of another network.
fn copy_committed<'t>(
    source: &Source,
    target: &'t Target,
    state: Result<NetworkState, Failure>,
) -> Result<(Copy<'t>, Result<NetworkState, Failure>), Failure> {
    let mut copy = source.copy_ledger(target)?;
    let Ok(known) = &state else { return Ok((copy, state)) };
    if copy.network() != Some(known.network) {
        return Ok((copy, Err(Failure::new("the network file is for another network than the node", "set --nodes"))));
    }
    let give_up_at = Instant::now() + LAG_TIME_MAX;
    while !reaches(copy.last, known.committed) && !known.is_node_down && Instant::now() < give_up_at {
        thread::sleep(LAG_PAUSE);
        copy = source.copy_ledger(target)?.after(&copy);
    }
    Ok((copy, state))
}

/// Copies the payloads and the constitution, and lists them.
fn copy_contents(
    source: &Source,
    slot: Option<NodeId>,
    target: &Target,
    copy: &Copy<'_>,
    state: Option<&NetworkState>,
    shortfalls: &mut Shortfalls,
) -> Result<CopiedPayloads, Failure> {
    let mut contents = Contents::intact_in(target)?.unwrap_or_default();
    contents.origin.update(Origin::new(slot, state));
    let mut expected = Expected::default();
    match state.map(|state| &state.holder) {
        Some(Ok(holder)) => expected = Expected::ask(holder, source, target, &contents)?,
        Some(Err(cause)) => shortfalls.add_doubt(cause),
        None => {}
    }
    contents.last = copy.last.to_string();
    // The backup has just replaced each truncated file that the node has.
    let history = check::history_without_trailers(&target.store()?);
    if let Ok(sizes) = &history {
        contents.without_trailer.clone_from(sizes);
    }
    let payloads = payloads::update(source, target, &mut contents, &expected, copy.last.seqno);
    let saved = state.map_or(Ok(()), |state| constitution::save(state, target, shortfalls));
    contents.has_constitution = target.listing().contains_key(constitution::FILE);
    // Also after a failure, so that the next backup need not repeat the work.
    let listed = contents.save(target);
    let payloads = payloads?;
    history.map_err(cannot_read(target.place(), "run the command again"))?;
    saved?;
    listed?;
    shortfalls.check_payloads(target, &contents, &expected.held.unwrap_or_default());
    Ok(payloads)
}

/// Checks that the files in `target` are all that a recovery needs. Adds the damaged ones to those that `snapshots` names.
fn check_for_recovery(
    source: &Source,
    target: &Target,
    copy: &Copy<'_>,
    due: &BTreeSet<String>,
    snapshots: &mut CopiedSnapshots,
    shortfalls: &mut Shortfalls,
) -> Result<(), Failure> {
    if let Some(damage) = snapshots.damage() {
        shortfalls.faults.push(damage);
    } else if source.lacks_history()? {
        shortfalls.add_fault(
            "the node lacks files with history, so the copy has no current snapshot",
            "back up again once synod_history_missing_files is 0, or back up another node",
        );
    } else if !snapshots.is_current {
        shortfalls.add_fault(
            "the copy has no current snapshot: the node has replaced its snapshots during each attempt, or has no confirmed one",
            "run the command again, or raise snapshots_kept in node.toml",
        );
    }
    indexes::store(target);
    snapshots.damaged.extend(shortfalls.check_files(target, copy.last, due)?.damaged);
    Ok(())
}

/// A copy of only the ledger is often meant for others, whose keys would also open the payloads.
fn mention_payloads(target: &Target) {
    let count = payloads::stored_files(target).len();
    if count > 0 {
        eprintln!("warning: the copy has {count} payload(s), which --ledger-only neither updates nor removes");
    }
}

/// Copies the snapshots from before the end of the `copy`, which it extends if necessary.
fn copy_snapshots<'t>(source: &Source, target: &'t Target, copy: &mut Copy<'t>) -> Result<CopiedSnapshots, Failure> {
    let mut snapshots = CopiedSnapshots::default();
    // The first copy of a long history takes so long that the node replaces its snapshots. The next attempt adds only what is new.
    for _ in 0..ATTEMPTS_MAX {
        snapshots.update(&|kind| source.sealed(kind), target, copy.next_index())?;
        if snapshots.is_current || !snapshots.damaged.is_empty() {
            break;
        }
        *copy = source.copy_ledger(target)?.after(copy);
    }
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
    shortfalls: &mut Shortfalls,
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
            _ if !deletion.is_approved => {
                deleted.is_postponed = true;
                eprintln!(
                    "the copy keeps records that the node has deleted, because their period is unknown or has not ended"
                );
                eprintln!("hint: {}", deletion::NAME_THE_PERIOD);
            }
            Some(confirmed) => deletion.follow(source, target, copy, &confirmed.alone())?,
            None if deletion::has_nothing_to_lose(target) => {
                deletion.follow(source, target, copy, &Generations::default())?;
            }
            None => {
                deleted.is_postponed = true;
                shortfalls.add_fault(
                    "the copy keeps records that the node has deleted, because it has no snapshot to replace them",
                    "back up again without --ledger-only; for an auditor, a copy in a new place has no deleted records",
                );
            }
        }
    }
    deleted.files_removed = deletion::erase(target, copy)?;
    deleted.before = first_kept_seqno(&target.chunks())?;
    if let Some(confirmed) = confirmed {
        confirmed.rotate(target)?;
        snapshots.newest = Some(confirmed.newest);
        snapshots.is_current = true;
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

/// How long a backup waits until its node has what the network had committed at the start. A healthy follower takes milliseconds.
const LAG_TIME_MAX: Duration = Duration::from_secs(10);

/// The pause between two looks at the ledger of a node that lags.
const LAG_PAUSE: Duration = Duration::from_millis(250);

#[cfg(test)]
mod tests;
