//! `synod backup`: copies the ledger of a node, which may be running.
//!
//! Committed records never change, so a later copy into the same directory adds only what is new. Records at the end may not be
//! committed yet, and a new leader may replace them: their files are copied again.

use std::fs::{self, File};
use std::io::{Read, Write};
use std::path::{Path, PathBuf};

use bytes::Bytes;
use serde_json::json;
use synod_client::Network;
use synod_ledger::SealedBlock;
use synod_types::boundary::EntryKind;
use synod_types::chunk::{START_SIZE, Scan, Tail, read_start};
use synod_types::{Decode, LogIndex, Seqno, TxId};

use super::ledger::files;
use crate::cli::BackupArgs;
use crate::failure::{Failure, Hint, cannot_read, unreadable, unwritable};
use crate::{image, output};

/// What a copy contains.
struct Copied {
    /// The number of files that were written.
    files: usize,
    /// Their size in bytes.
    bytes: usize,
    /// The last transaction in the copy.
    last: TxId,
}

/// Copies the ledger.
///
/// # Errors
/// If the node has no ledger files, or one of the directories is not usable.
pub fn backup(args: &BackupArgs, json: bool) -> Result<(), Failure> {
    let node = match (&args.node, &args.network) {
        (Some(node), _) => node.clone(),
        (None, Some(network)) => local_node(network)?,
        (None, None) => return Err(Failure::new("no node was named", "set --node to a node's directory")),
    };
    fs::create_dir_all(&args.dir).map_err(unwritable(&args.dir))?;
    let mut attempts = 1;
    let Copied { files, bytes, last } = loop {
        match copy(&node, &args.dir)? {
            Some(copied) => break copied,
            // A new leader replaced records while they were read.
            None if attempts < ATTEMPTS_MAX => attempts += 1,
            None => {
                let hint = "synod ledger verify checks the node's ledger; if it is intact, try again";
                return Err(Failure::new("the ledger changed during each attempt, or it is damaged", hint));
            }
        }
    };
    let dir = args.dir.display();
    if json {
        return output::json(&json!({"files": files, "bytes": bytes, "last": last.to_string()}));
    }
    output::text(&format!(
        "copied {files} file(s), {} KiB; the copy ends with transaction {last}\n",
        bytes.div_ceil(1024)
    ))?;
    eprintln!(
        "hint: synod ledger verify {dir} checks the copy; synod recover continues the network from it after a disaster"
    );
    Ok(())
}

/// How often to try again if the ledger changes meanwhile. Changes of the leader are rare.
const ATTEMPTS_MAX: usize = 5;

/// The directory of the first node in the network file that is on this machine.
fn local_node(network: &Path) -> Result<PathBuf, Failure> {
    let network = Network::load(network).hint("set --node to a node's directory")?;
    let node = network.nodes.into_iter().find_map(|node| node.dir);
    node.ok_or("the network file names no node on this machine").hint("set --node to a node's directory")
}

/// Copies new and changed files; `None` if records changed while they were read.
fn copy(node: &Path, to: &Path) -> Result<Option<Copied>, Failure> {
    if node.join(image::DISK).exists() {
        let hint = "stop the VM, and export the ledger: synod image export --disk DIR/disk --out COPY";
        return Err(Failure::new("this node runs in a VM, which has its ledger", hint));
    }
    let source = files(node)?;
    let is_empty = fs::read_dir(to).map_err(unreadable(to))?.next().is_none();
    let present = if is_empty { Vec::new() } else { files(to)? };
    let kept = unchangeable(&present)?;
    let progress = output::progress("copying", source.iter().map(|(_, size)| size).sum());
    let mut copied = Copied { files: 0, bytes: 0, last: TxId::default() };
    let mut next = None;
    for (place, (path, size)) in source.iter().enumerate() {
        progress.inc(*size);
        if place < kept && present[place].0.file_name() == path.file_name() {
            continue;
        }
        let hint = "the copy is incomplete; make the ledger and its archive readable, and run the command again";
        let bytes = Bytes::from(fs::read(path).map_err(cannot_read(path, hint))?);
        let Some(records) = read(&bytes).filter(|records| next.is_none_or(|next| next == records.first)) else {
            return Ok(None);
        };
        next = Some(records.next);
        copied.last = records.last.unwrap_or(copied.last);
        write(&to.join(path.file_name().unwrap_or_default()), &bytes[..records.size])?;
        copied.files += 1;
        copied.bytes += records.size;
    }
    progress.finish_and_clear();
    // Their records were replaced by fewer ones.
    for (path, _) in present.iter().skip(source.len()) {
        fs::remove_file(path).map_err(unwritable(path))?;
    }
    File::open(to).and_then(|directory| directory.sync_all()).map_err(unwritable(to))?;
    Ok(Some(copied))
}

/// The number of files at the beginning of a copy that can never change: all of their records are committed.
fn unchangeable(files: &[(PathBuf, u64)]) -> Result<usize, Failure> {
    let mut committed = Seqno(0);
    for (path, _) in files.iter().rev() {
        let bytes = Bytes::from(fs::read(path).map_err(unreadable(path))?);
        if let Some(Records { committed: Some(known), .. }) = read(&bytes) {
            committed = known;
            break;
        }
    }
    let mut kept = 0;
    for (path, _) in files.iter().skip(1) {
        let mut start = [0; START_SIZE];
        let is_read = File::open(path).and_then(|mut file| file.read_exact(&mut start)).is_ok();
        let first_seqno = is_read.then(|| read_start(&start).ok()).flatten().map(|(_, first_seqno)| first_seqno);
        // The file before contains only transactions up to this one.
        if first_seqno.is_none_or(|first| first > committed.next()) {
            break;
        }
        kept += 1;
    }
    Ok(kept)
}

/// The complete records of a file.
struct Records {
    first: LogIndex,
    next: LogIndex,
    size: usize,
    /// The last transaction.
    last: Option<TxId>,
    /// The last transaction that the blocks declare committed.
    committed: Option<Seqno>,
}

/// Reads a file; `None` if it is damaged, perhaps because it changed meanwhile.
fn read(bytes: &Bytes) -> Option<Records> {
    let mut scan = Scan::new(bytes.clone()).ok()?;
    let first = scan.header()?.first_index;
    let mut records = Records { first, next: first, size: bytes.len(), last: None, committed: None };
    for placed in &mut scan {
        let record = placed.ok()?.record;
        if record.kind == EntryKind::Block {
            let header = SealedBlock::from_shared(&record.payload).ok()?.header;
            records.committed = Some(header.committed);
            records.last = (record.count > 0).then(|| TxId::new(record.view, header.last_seqno())).or(records.last);
        }
    }
    records.next = scan.next_index();
    if let Tail::Torn { offset } = scan.tail() {
        records.size = offset;
    }
    Some(records)
}

/// Replaces a file. An interrupted backup leaves the old or the new one.
fn write(path: &Path, bytes: &[u8]) -> Result<(), Failure> {
    let temporary = path.with_added_extension("new");
    let written = File::create(&temporary).and_then(|mut file| {
        file.write_all(bytes)?;
        file.sync_all()
    });
    written.and_then(|()| fs::rename(&temporary, path)).map_err(unwritable(path))
}
