//! The result of one backup, and the record of the last complete one.

use std::io;
use std::path::PathBuf;
use std::time::SystemTime;

use serde::{Deserialize, Serialize};
use serde_json::json;
use synod_daemon::ledger_files::Folder;
use synod_types::{Seqno, TxId};

use super::constitution::SavedConstitution;
use super::copy::Copy;
use super::payloads::CopiedPayloads;
use super::snapshots::CopiedSnapshots;
use super::target::Target;
use crate::failure::{Failure, unwritable};
use crate::output;

/// How far a copy has followed the deletions of its node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Deleted {
    /// The first transaction after the copy's deleted part, if it has one.
    pub before: Option<Seqno>,
    /// The number of chunk files that this backup has removed.
    pub files_removed: usize,
    /// Whether the copy still has records that the node has deleted.
    pub is_postponed: bool,
}

/// What one backup has done.
pub(super) struct Report {
    began: SystemTime,
    files: usize,
    bytes: usize,
    last: TxId,
    replaced: Option<PathBuf>,
    snapshots: CopiedSnapshots,
    payloads: Option<CopiedPayloads>,
    constitution: SavedConstitution,
    pub deleted: Deleted,
}

impl Report {
    pub fn new(
        began: SystemTime,
        copy: &Copy<'_>,
        snapshots: CopiedSnapshots,
        payloads: Option<CopiedPayloads>,
        constitution: SavedConstitution,
        deleted: Deleted,
    ) -> Self {
        let Copy { files_written: files, bytes_written: bytes, last, .. } = *copy;
        Self { began, files, bytes, last, replaced: copy.replaced.clone(), snapshots, payloads, constitution, deleted }
    }

    /// Whether the copy has every part.
    pub fn is_complete(&self) -> bool {
        self.snapshots.is_current && self.payloads.is_some() && self.constitution != SavedConstitution::Unavailable
    }

    pub fn print(&self, json: bool) -> Result<(), Failure> {
        if let Some(replaced) = &self.replaced {
            eprintln!(
                "a new leader has replaced records at the end of the copy; they are kept in {}",
                replaced.display()
            );
        }
        let facts = json!({
            "files": self.files, "bytes": self.bytes, "last": self.last.to_string(),
            "snapshot": self.snapshots.newest.map(|index| index.0), "snapshot_bytes": self.snapshots.bytes_written,
            "payloads": self.payloads, "constitution": self.constitution == SavedConstitution::Current,
            "deleted_before": self.deleted.before.map(|first| first.0), "deleted_files": self.deleted.files_removed,
            "deletion_postponed": self.deleted.is_postponed,
            "damaged_files": self.snapshots.damaged,
            "complete": self.is_complete(),
        });
        output::json_or_text(json, &facts, || self.text())
    }

    fn text(&self) -> String {
        let Self { files, last, .. } = self;
        let size = self.bytes.div_ceil(1024);
        let mut text = format!("copied {files} file(s), {size} KiB; the copy ends with transaction {last}\n");
        if let Some(index) = self.snapshots.newest {
            let size = self.snapshots.bytes_written.div_ceil(1024);
            text += &format!(
                "besides the ledger, copied {size} KiB of snapshots and history; the newest snapshot is of entry {index}\n"
            );
        }
        if let Some(CopiedPayloads { stored, copied, removed, .. }) =
            self.payloads.filter(|counts| *counts != Default::default())
        {
            text += &format!("copied {copied} payload(s) and removed {removed}; the copy has {stored}\n");
        }
        if let Deleted { before: Some(first), files_removed, .. } = self.deleted {
            text += &format!("before transaction number {first}, the copy has only governance: the rest is deleted\n");
            if files_removed > 0 {
                text += &format!("removed {files_removed} file(s) of the ledger that the node has deleted\n");
            }
        }
        if self.constitution == SavedConstitution::Current {
            text += "the copy has the current constitution\n";
        }
        text
    }
}

/// The content of `backup.json`, which only a complete backup writes, as its last step. Programs rely on the field names.
#[derive(Serialize, Deserialize)]
pub(super) struct LastComplete {
    /// When it began, in seconds since 1970. It has everything that its node had at that time.
    pub time: u64,
    /// Its last transaction.
    last: String,
    /// The entry of its newest snapshot.
    snapshot: Option<u64>,
}

impl LastComplete {
    pub fn of(report: &Report) -> Self {
        Self {
            time: report.began.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_secs(),
            last: report.last.to_string(),
            snapshot: report.snapshots.newest.map(|index| index.0),
        }
    }

    /// `None` if no backup in the `folder` was complete, or the file is damaged.
    pub fn read(folder: &Folder) -> io::Result<Option<Self>> {
        let bytes = folder.read_listed(&folder.list()?, FILE)?;
        Ok(bytes.and_then(|bytes| serde_json::from_slice(&bytes).ok()))
    }

    pub fn write(&self, target: &Target) -> Result<(), Failure> {
        Ok(target.write(FILE, output::json_line(self).into()).map_err(unwritable(&target.place().join(FILE)))?)
    }
}

const FILE: &str = "backup.json";
