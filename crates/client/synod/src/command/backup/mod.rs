//! `synod backup`: copies the ledger of a node and its [snapshots]. The node may be running.
//!
//! A later backup into the same directory adds only what is new. It changes nothing unless the node continues the [copy].

mod copy;
mod download;
mod gaps;
mod snapshots;
mod stale;

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use serde_json::json;
use synod_client::Network;
use synod_daemon::ledger_files::{Location, files, first_index, is_same_directory, locate};
use synod_daemon::node_dir::{DISK, NodeDir};
use synod_host::{SnapshotSource, Transfer};
use synod_types::{LogIndex, View};

use self::copy::{Chunk, Copy, Refused, Unusable};
use self::snapshots::CopiedSnapshots;
use crate::cli::BackupArgs;
use crate::failure::{Failure, Hint, cannot_read, unreadable, unwritable};
use crate::output;
use crate::runtime::wait_for;
use crate::waiting_node::WaitingNode;

/// Copies the ledger.
///
/// # Errors
/// If the node has no ledger files or does not continue the copy, or one of the directories is not usable.
pub fn backup(args: &BackupArgs, json: bool) -> Result<(), Failure> {
    if args.dir.to_string_lossy().contains("://") {
        let what = format!("{} is a URL, and a backup needs a directory", args.dir.display());
        return Err(Failure::new(what, "back up into a directory and upload that, or mount the storage"));
    }
    let node = match (&args.node, &args.network) {
        (Some(node), _) => NodeDir::find(node).to_path_buf(),
        (None, Some(network)) => local_node(network)?,
        (None, None) => return Err(Failure::new("no node was named", "set --node to a node's directory")),
    };
    let (copy, snapshots) = match &args.vm {
        Some(address) => copy_from_vm(address, &node, args)?,
        None => copy_from_directory(&node, args)?,
    };
    let Copy { files_written: files, bytes_written: bytes, last, replaced, .. } = copy;
    if let Some(replaced) = replaced {
        eprintln!("a new leader has replaced records at the end of the copy; they are kept in {}", replaced.display());
    }
    if json {
        return output::json(&json!({
            "files": files, "bytes": bytes, "last": last.to_string(),
            "snapshot": snapshots.newest.map(|index| index.0), "snapshot_bytes": snapshots.bytes_written,
        }));
    }
    let size = bytes.div_ceil(1024);
    output::text(&format!("copied {files} file(s), {size} KiB; the copy ends with transaction {last}\n"))?;
    if let Some(index) = snapshots.newest {
        let size = snapshots.bytes_written.div_ceil(1024);
        output::text(&format!(
            "besides the ledger, copied {size} KiB of snapshots and history; the newest snapshot is of entry {index}\n"
        ))?;
    }
    let dir = args.dir.display();
    eprintln!(
        "hint: synod ledger verify {dir} checks the copy's ledger; synod recover continues the network from it after a disaster"
    );
    Ok(())
}

fn copy_from_directory(node: &Path, args: &BackupArgs) -> Result<(Copy, CopiedSnapshots), Failure> {
    let dir = &args.dir;
    if node.join(DISK).exists() {
        let hint = "add --vm with its client address; for a stopped VM, synod image export --disk DIR/disk --out COPY copies the ledger";
        return Err(Failure::new("this node runs in a VM, which has its ledger", hint));
    }
    files(node)?;
    let source = locate(node)?;
    if [Some(&source.directory), source.archive.as_ref()].into_iter().flatten().any(|own| is_same_directory(own, dir)) {
        return Err(not_a_copy(dir));
    }
    stale::check(node, &source, args.network.as_deref())?;
    let _locks = lock(dir)?;
    let source = SnapshotSource::Directory(&source.directory, Transfer::Copy);
    copy_all(args, || update_with_retries(node, dir), |snapshots, end| snapshots.update(source, dir, end))
}

fn copy_from_vm(address: &str, node: &Path, args: &BackupArgs) -> Result<(Copy, CopiedSnapshots), Failure> {
    let (node, dir) = (Arc::new(wait_for(WaitingNode::connect_even_if_running(address, node))?), &args.dir);
    let _locks = lock(dir)?;
    let copy_snapshots = |snapshots: &mut CopiedSnapshots, end| {
        let files = node.sealed_files();
        snapshots.update(SnapshotSource::Files(&|kind| Arc::clone(&files[&kind])), dir, end)
    };
    copy_all(args, || wait_for(download::update(open(dir)?, &node)), copy_snapshots)
}

/// Copies the ledger, and then the snapshots from before its end.
fn copy_all(
    args: &BackupArgs,
    copy_ledger: impl Fn() -> Result<Copy, Failure>,
    copy_snapshots: impl Fn(&mut CopiedSnapshots, LogIndex) -> Result<bool, Failure>,
) -> Result<(Copy, CopiedSnapshots), Failure> {
    let (mut copy, mut snapshots) = (copy_ledger()?, CopiedSnapshots::default());
    if args.ledger_only {
        return Ok((copy, snapshots));
    }
    // The first copy of a long history takes so long that the node replaces its snapshots. The next attempt adds only what is new.
    for _ in 0..ATTEMPTS_MAX {
        if copy_snapshots(&mut snapshots, copy.next_index())? {
            return Ok((copy, snapshots));
        }
        copy = copy_ledger()?.after(copy);
    }
    eprintln!("warning: the node has replaced its snapshots during each attempt, so the copy has no current one");
    eprintln!("hint: run the command again, or raise snapshots_kept in node.toml");
    Ok((copy, snapshots))
}

/// The directory of the first node in the network file that is on this machine.
fn local_node(network: &Path) -> Result<PathBuf, Failure> {
    let nodes = Network::load_nodes(network).hint("set --node to a node's directory")?;
    let node = nodes.into_iter().find_map(|node| node.dir);
    node.ok_or("the network file names no node on this machine").hint("set --node to a node's directory")
}

/// Creates the copy's directory, and keeps other backups and nodes out of it.
fn lock(dir: &Path) -> Result<Vec<File>, Failure> {
    fs::create_dir_all(dir).map_err(unwritable(dir))?;
    let Location { directory, node, .. } = locate(dir)?;
    // A recovery fills the ledger of a new node, which has not voted yet.
    let has_run = node.is_some() && synod_host::has_vote(dir);
    if directory != dir || has_run {
        return Err(not_a_copy(dir));
    }
    let mut locks = vec![File::open(dir).map_err(unreadable(dir))?];
    locks.extend(File::open(dir.join("lock")).ok());
    if locks.iter().any(|lock| matches!(lock.try_lock(), Err(fs::TryLockError::WouldBlock))) {
        let what = format!("a node or another backup uses {}", dir.display());
        return Err(Failure::new(what, "wait until it has ended, or choose another directory"));
    }
    Ok(locks)
}

fn not_a_copy(dir: &Path) -> Failure {
    let what = format!("{} is the directory of a node, its ledger or its archive", dir.display());
    Failure::new(what, "name the copy's own directory first, and the node with --node")
}

/// Why an attempt has ended early.
enum Interrupted {
    /// A file of the source is damaged, or a new leader has replaced records while they were read.
    Changed(String),
    Failed(Failure),
}

impl From<Failure> for Interrupted {
    fn from(failure: Failure) -> Self {
        Self::Failed(failure)
    }
}

impl From<synod_daemon::failure::Failure> for Interrupted {
    fn from(failure: synod_daemon::failure::Failure) -> Self {
        Failure::from(failure).into()
    }
}

fn update_with_retries(node: &Path, dir: &Path) -> Result<Copy, Failure> {
    let mut attempts = 1;
    loop {
        let mut copy = open(dir)?;
        match update(&mut copy, node).and_then(|()| gaps::fill(&mut copy, dir, node)) {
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

fn open(dir: &Path) -> Result<Copy, Failure> {
    let entries = fs::read_dir(dir).and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
    let mut paths: Vec<PathBuf> = entries.map_err(unreadable(dir))?;
    paths.retain(|path| first_index(path).is_some());
    paths.sort();
    Copy::open(dir, &paths).map_err(|(path, why)| {
        let what = format!("cannot continue the copy: {}", describe(&path, &why));
        Failure::new(what, format!("the copy is unchanged; {NEW_DIRECTORY}"))
    })
}

/// Adds the new records of the node's ledger to the copy.
fn update(copy: &mut Copy, node: &Path) -> Result<(), Interrupted> {
    let mut source = files(node)?;
    let (network, source_view) = network_and_view(&source)?;
    if let Some(own) = copy.network().filter(|own| *own != network) {
        return Err(refusal(Refused::OtherNetwork(own)).into());
    }
    let (from, copy_end) = (copy.compared_from(), copy.next_index());
    let Some(first) = source.iter().rposition(|(path, _)| first_index(path) <= Some(from)) else {
        let what = format!("the node's ledger lacks the file with record {from}");
        return Err(Failure::new(what, "back up a node with a complete ledger").into());
    };
    let source = source.split_off(first);
    let progress = output::progress("copying", source.iter().map(|(_, size)| size).sum());
    let mut previous: Option<(&Path, _, LogIndex)> = None;
    for (path, size) in &source {
        let (stamp_before, chunk) = (stamp(path), read(path)?);
        if previous.is_some_and(|(path, then, next)| stamp(path) != then || next != chunk.header.first_index) {
            return Err(Interrupted::Changed(format!("{} does not continue the file before it", path.display())));
        }
        copy.add(&chunk, source_view).map_err(refusal)?;
        previous = Some((path, stamp_before, chunk.next_index()));
        progress.inc(*size);
    }
    progress.finish_and_clear();
    match previous {
        Some((_, _, source_end)) if source_end < copy_end && copy.replaced.is_none() => {
            let (lacking, last) = (copy_end.0 - source_end.0, copy.last);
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
fn network_and_view(files: &[(PathBuf, u64)]) -> Result<(synod_types::Digest, View), Interrupted> {
    for (path, _) in files.iter().rev() {
        let chunk = read(path)?;
        if let Some(last) = chunk.records.last() {
            return Ok((chunk.header.network, last.view));
        }
    }
    Err(Failure::new("the node's ledger has no record", "wait until the node has joined its network").into())
}

fn read(path: &Path) -> Result<Chunk, Interrupted> {
    Chunk::read(path).map_err(|why| match why {
        // A new leader's records may need fewer files.
        Unusable::Unreadable(error) if error.kind() != io::ErrorKind::NotFound || path.is_symlink() => {
            let hint = "the copy is incomplete; make the ledger and its archive readable, and run the command again";
            cannot_read(path, hint)(error).into()
        }
        other => Interrupted::Changed(describe(path, &other)),
    })
}

fn describe(path: &Path, why: &Unusable) -> String {
    match why {
        Unusable::Unreadable(error) => format!("cannot read {}: {error}", path.display()),
        Unusable::Damaged(damage) => format!("{} is {damage}", path.display()),
        Unusable::Gap => format!("the records after {} are missing", path.display()),
        Unusable::NoHeader => format!("{} ends within its header", path.display()),
    }
}

fn refusal(refused: Refused) -> Failure {
    let what = match refused {
        Refused::OtherNetwork(own) => format!("the copy belongs to another network than the node: {own}"),
        Refused::OtherHistory(index) => {
            format!("the node has another history than the copy: committed record {index} differs")
        }
        Refused::NotNewer(index) => {
            format!("record {index} of the node differs from that of the copy, and the node's ledger is not newer")
        }
        Refused::Unwritable(error) => {
            let hint =
                "the copy is whole, but not current; free some space or make it writable, and run the command again";
            return Failure::new(format!("cannot write the copy: {error}"), hint);
        }
    };
    Failure::new(what, format!("the copy is unchanged; check --node, or {NEW_DIRECTORY}"))
}

/// Changes when the file does.
fn stamp(path: &Path) -> Option<(u64, std::time::SystemTime)> {
    let metadata = fs::metadata(path).ok()?;
    Some((metadata.len(), metadata.modified().ok()?))
}

/// How often to try again if the ledger changes meanwhile. Changes of the leader are rare.
const ATTEMPTS_MAX: usize = 5;

const NEW_DIRECTORY: &str = "keep this copy and back up into a new directory";

#[cfg(test)]
mod tests;
