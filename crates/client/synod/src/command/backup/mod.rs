//! `synod backup`: copies a node's ledger, [snapshots], [payloads] and [constitution] to a directory or a bucket. The node may be running.
//!
//! A later backup into the same [target] adds only what is new. It changes nothing unless the node continues the [copy] of its ledger.

mod chunk_writes;
mod constitution;
mod copy;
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
use synod_daemon::ledger_files::Folder;
use synod_daemon::node_dir::NodeDir;

pub use self::constitution::read_saved as read_saved_constitution;
use self::copy::Copy;
use self::report::{LastComplete, Report};
use self::snapshots::CopiedSnapshots;
use self::source::Source;
use self::target::Target;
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
    back_up_once(args, &node, &folder)?.print(json)?;
    if !json {
        let dir = args.dir.display();
        eprintln!(
            "hint: synod ledger verify {dir} checks the copy's ledger; synod recover continues the network from it after a disaster"
        );
    }
    Ok(())
}

fn back_up_once(args: &BackupArgs, node: &Path, folder: &Folder) -> Result<Report, Failure> {
    let began = SystemTime::now();
    let source = Source::open(args, node, folder)?;
    let target = Target::lock(folder)?;
    let mut copy = source.copy_ledger(&target)?;
    let snapshots =
        if args.ledger_only { Ok(CopiedSnapshots::default()) } else { copy_snapshots(&source, &target, &mut copy) };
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

    let report = Report::new(began, &copy, snapshots, payloads, constitution);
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
        if snapshots.is_current {
            return Ok(snapshots);
        }
        *copy = source.copy_ledger(target)?.after(copy);
    }
    eprintln!("warning: the node has replaced its snapshots during each attempt, so the copy has no current one");
    eprintln!("hint: run the command again, or raise snapshots_kept in node.toml");
    Ok(snapshots)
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
