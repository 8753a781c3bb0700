//! Begins a ledger, and copies and moves it between a directory and a device.

use std::path::Path;
use std::sync::Arc;
use std::{fs, io};

use bytes::Bytes;
use synod_types::boundary::{Append, LogRecord, SealedFiles};
use synod_types::{Digest, LogIndex, Untrusted};

use super::device::{Access, is_device};
use super::{Ledger, LedgerError, Storage, doing};
use crate::sealed::Kind;
use crate::sealed::copy::{files_in, parts_of};
use crate::sealed::device::SealedSlots;
use crate::sealed::payload_slots::PayloadSlots;
use crate::sealed::payloads::PayloadDirectory;
use crate::sync::{self, Fsync};
use crate::{HostError, quarantine};

/// Writes the genesis block to an empty ledger. Does nothing if the ledger has records.
///
/// # Errors
/// If a node uses the ledger, it is damaged or belongs to another network, or it is not writable.
pub fn begin_ledger(at: &Path, network: Digest, genesis: &LogRecord) -> Result<(), HostError> {
    Ok(Ledger::open(at, network, Fsync::Always)?.begin(genesis)?)
}

/// Appends `records` to the ledger of a node that has not run yet, and then writes its vote record.
///
/// # Errors
/// If a node uses the ledger, a record is unreadable or does not continue it, or it is not writable.
pub fn extend_ledger(
    at: &Path,
    network: Digest,
    records: impl IntoIterator<Item = io::Result<LogRecord>>,
    vote: Bytes,
) -> Result<(), HostError> {
    let mut ledger = Ledger::open(at, network, Fsync::Always)?;
    for record in records {
        ledger.append(&record.map_err(doing("read a record for", at))?)?;
    }
    ledger.flush()?;
    ledger.sync()?;
    Ok(ledger.write(&[Append { vote: Some(vote), ..Append::default() }])?)
}

/// Moves the ledger of a stopped node from a directory to the empty device `draft`, and renames that to `to`: an incomplete
/// ledger must not look complete after an interruption. The node no longer starts at the old place, where its ledger becomes
/// outdated.
///
/// # Errors
/// As [`copy_ledger`], or if the source is quarantined.
pub fn move_ledger(from: &Path, (draft, to): (&Path, &Path), network: Digest) -> Result<(), HostError> {
    quarantine::check(from)?;
    copy_ledger(from, draft, network)?;
    // Before the new ledger is usable, so that two nodes never continue with the same one.
    let moved = format!("the node continues with the ledger in {}", to.display());
    quarantine::quarantine(from, &moved).map_err(doing("quarantine", from))?;
    rename(draft, to)
}

fn rename(draft: &Path, to: &Path) -> Result<(), HostError> {
    fs::rename(draft, to).map_err(doing("rename", draft))?;
    let parent = to.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
    Ok(sync::directory(parent, Fsync::Always)?)
}

/// Writes a ledger with this vote record to the directory `draft`, and renames that to `to`. If it continues a ledger in the directory
/// `from`, that one cannot be continued again. `begin` puts the first files into the draft, and `records` returns the rest, from an index on.
///
/// If `to` exists, it may be a mount point, which nothing can replace. The draft is then written inside it instead.
///
/// # Errors
/// If a node uses `from`, it was continued before, `to` is not [vacant](is_vacant), or one of them is not writable.
pub fn write_ledger<R: IntoIterator<Item = io::Result<LogRecord>>>(
    from: Option<&Path>,
    (draft, to): (&Path, &Path),
    network: Digest,
    begin: impl FnOnce(&Path) -> io::Result<()>,
    records: impl FnOnce(LogIndex) -> R,
    vote: Bytes,
) -> Result<(), HostError> {
    // Another process may do the same now.
    let _lock = from.map(|from| Ledger::open(from, network, Fsync::Always)).transpose()?;
    from.map(quarantine::check).transpose()?;
    if !is_vacant(to) {
        return Err(LedgerError::NotEmpty { path: to.into() }.into());
    }
    let inner_draft = to.exists().then(|| to.join(INNER_DRAFT));
    let draft = inner_draft.as_deref().unwrap_or(draft);
    match fs::remove_dir_all(draft) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(doing("remove", draft)(error).into()),
        // An earlier attempt may have been interrupted.
        _ => {}
    }
    fs::create_dir_all(draft).map_err(doing("make", draft))?;
    begin(draft).map_err(doing("copy the files for", draft))?;
    let mut ledger = Ledger::open(draft, network, Fsync::Always)?;
    ledger.write(&[Append { vote: Some(vote), ..Append::default() }])?;
    for record in records(ledger.next_index().unwrap_or(LogIndex(1))) {
        ledger.append(&record.map_err(doing("read a record for", draft))?)?;
    }
    ledger.flush()?;
    ledger.sync()?;
    if let Some(from) = from {
        let continued = format!("the network was recovered, and a new node continues this ledger in {}", to.display());
        quarantine::quarantine(from, &continued).map_err(doing("quarantine", from))?;
    }
    if inner_draft.is_some() { move_files(draft, to) } else { rename(draft, to) }
}

/// Whether [`write_ledger`] may write to `directory`: it is missing or empty. The `lost+found` of a new volume does not count, and
/// neither does the draft of an interrupted attempt.
pub fn is_vacant(directory: &Path) -> bool {
    let is_ignored = |entry: fs::DirEntry| entry.file_name() == "lost+found" || entry.file_name() == INNER_DRAFT;
    match fs::read_dir(directory) {
        Ok(mut entries) => entries.all(|entry| entry.is_ok_and(is_ignored)),
        Err(error) => error.kind() == io::ErrorKind::NotFound,
    }
}

/// Moves the files of `draft` to `to`. That is not atomic, so `to` is quarantined meanwhile.
fn move_files(draft: &Path, to: &Path) -> Result<(), HostError> {
    let incomplete = format!("this ledger is incomplete: move all files from {} here", draft.display());
    quarantine::quarantine(to, &incomplete).map_err(doing("quarantine", to))?;
    sync::directory(to, Fsync::Always)?;
    let entries: io::Result<Vec<_>> = fs::read_dir(draft).and_then(|entries| entries.collect());
    for entry in entries.map_err(doing("list", draft))? {
        let path = entry.path();
        fs::rename(&path, to.join(entry.file_name())).map_err(doing("move", &path))?;
    }
    fs::remove_dir(draft).map_err(doing("remove", draft))?;
    sync::directory(to, Fsync::Always)?;
    quarantine::lift(to).map_err(doing("lift the quarantine of", to))?;
    Ok(sync::directory(to, Fsync::Always)?)
}

/// Copies the ledger and the payloads of a stopped node from a directory to an empty device, or back. A device is only read. The
/// copy inherits a quarantine. If old records are deleted, it also gets the snapshots and the history.
///
/// # Errors
/// If a node uses one of them, the source is damaged, or the target is not empty.
pub fn copy_ledger(from: &Path, to: &Path, network: Digest) -> Result<(), HostError> {
    let source = match is_device(from) {
        true => Ledger::open_device(from, network, Fsync::Never, Access::Read, None)?,
        false => Ledger::open(from, network, Fsync::Always)?,
    };
    source.check_all_local()?;
    if source.has_unchecked_copy()? {
        return Err(doing("copy", from)(io::Error::other("the node was stopped before it had joined")).into());
    }
    if let Some(gap) = source.gap() {
        return Err(LedgerError::OlderRecordsMissing { end: gap.end() }.into());
    }
    let mut target = Ledger::open(to, network, Fsync::Always)?;
    if target.next_index().is_some() {
        return Err(LedgerError::NotEmpty { path: to.into() }.into());
    }
    if let Err(HostError::Quarantined { text, .. }) = quarantine::check(from) {
        quarantine::quarantine(to, &format!("copied from a disk in quarantine: {text}"))
            .map_err(doing("quarantine", to))?;
    }
    if let Some(vote) = source.vote()? {
        target.write(&[Append { vote: Some(vote), ..Append::default() }])?;
    }
    copy_records(&source, &mut target)?;
    if source.deleted_end().is_some() {
        // Nothing else has the state.
        Kind::ALL.into_iter().try_for_each(|kind| copy_sealed_files(&source, &target, kind))?;
    }
    Ok(copy_payloads(&source, &*target.payloads(Some(0))).map_err(doing("copy the payloads of", from))?)
}

fn copy_records(source: &Ledger, target: &mut Ledger) -> Result<(), LedgerError> {
    let checked = |record: Untrusted<LogRecord>| {
        record.danger_unchecked("checked when it entered the source, and the enclave checks it again")
    };
    let outline = source.archive.kept_outline.read().map_err(doing("read the outline in", &source.directory))?;
    let mut records = source.records();
    if let Some((blocks, end)) = outline {
        target.append(&checked(records.next().ok_or(LedgerError::NoSuchRecord(LogIndex(1)))??))?;
        records = source.reader().starting_at(end)?;
        target.begin_after_deleted(&blocks, &checked(records.next().ok_or(LedgerError::NoSuchRecord(end))??))?;
    }
    for record in records {
        target.append(&checked(record?))?;
    }
    target.flush()?;
    target.sync()
}

fn copy_sealed_files(source: &Ledger, target: &Ledger, kind: Kind) -> Result<(), LedgerError> {
    let from: Arc<dyn SealedFiles> = match &source.storage {
        Storage::Directory { .. } => files_in(&source.directory, kind),
        Storage::Device(device) => Arc::new(SealedSlots::for_reading(device.slots(), kind)),
    };
    let to = target.sealed_files(kind, Some(0))?;
    let copy = || {
        for number in from.list()?.danger_unchecked("the host has listed its own files") {
            // An empty file is damaged, and a device cannot store one.
            if from.size(number)?.danger_unchecked("the host has listed its own files") == 0 {
                continue;
            }
            parts_of(&*from, number)?.try_for_each(|part| to.append(number, &part?.bytes))?;
            to.complete(number)?;
        }
        Ok(())
    };
    copy().map_err(doing("copy the snapshots and the history of", &source.directory))
}

fn copy_payloads(source: &Ledger, target: &dyn SealedFiles) -> io::Result<()> {
    let copy = |files: &dyn SealedFiles, read: &dyn Fn(u64) -> io::Result<Vec<u8>>| {
        for id in files.list()?.danger_unchecked("the host has listed its own files") {
            let content = read(id)?;
            // An empty file is damaged, and the node fetches it again.
            if !content.is_empty() {
                target.append(id, &content)?;
                target.complete(id)?;
            }
        }
        Ok(())
    };
    match &source.storage {
        Storage::Directory { .. } => {
            let files = PayloadDirectory::open(&source.directory, source.fsync, None);
            copy(&files, &|id| files.read_whole(id))
        }
        Storage::Device(device) => {
            let files = PayloadSlots::open(device.slots(), None);
            copy(&files, &|id| files.read_whole(id))
        }
    }
}

/// The name of a draft inside the directory for which it is written.
const INNER_DRAFT: &str = "ledger.draft";
