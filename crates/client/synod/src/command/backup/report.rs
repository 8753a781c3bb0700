//! The result of one backup, and the record of the last complete one.

use std::io;
use std::path::PathBuf;
use std::time::SystemTime;

use serde::{Deserialize, Serialize};
use serde_json::json;
use synod_daemon::ledger_files::{Folder, Listing};
use synod_types::{Seqno, TxId};

use super::payloads::CopiedPayloads;
use super::shortfalls::Shortfalls;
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
    pub began: SystemTime,
    /// The number of chunk files that it has written.
    pub files: usize,
    /// Their size in bytes.
    pub bytes: usize,
    pub last: TxId,
    /// The file with the records that a new leader has replaced, if any.
    pub replaced: Option<PathBuf>,
    pub snapshots: CopiedSnapshots,
    /// `None` with `--ledger-only`.
    pub payloads: Option<CopiedPayloads>,
    /// Whether it has saved the constitution in force.
    pub has_constitution: bool,
    pub deleted: Deleted,
    pub shortfalls: Shortfalls,
}

impl Report {
    /// Whether the copy has every part, as far as that shows without the network.
    pub fn has_all_parts(&self) -> bool {
        self.payloads.is_some() && self.shortfalls.faults.is_empty()
    }

    /// Whether the network has also confirmed that.
    pub fn is_complete(&self) -> bool {
        self.has_all_parts() && self.shortfalls.is_empty()
    }

    /// Prints the result.
    ///
    /// # Errors
    /// If the backup has not reached its goal.
    pub fn conclude(self, json: bool) -> Result<(), Failure> {
        if let Some(replaced) = &self.replaced {
            eprintln!(
                "a new leader has replaced records at the end of the copy; they are kept in {}",
                replaced.display()
            );
        }
        let Shortfalls { faults, doubts } = &self.shortfalls;
        let facts = json!({
            "files": self.files, "bytes": self.bytes, "last": self.last.to_string(),
            "snapshot": self.snapshots.newest.map(|index| index.0), "snapshot_bytes": self.snapshots.bytes_written,
            "payloads": self.payloads, "constitution": self.has_constitution,
            "deleted_before": self.deleted.before.map(|first| first.0), "deleted_files": self.deleted.files_removed,
            "deletion_postponed": self.deleted.is_postponed,
            "damaged_files": self.snapshots.damaged,
            "complete": self.is_complete(),
            "problems": Vec::from_iter(faults.iter().chain(doubts).map(Failure::message)),
        });
        output::json_or_text(json, &facts, || self.text())?;
        self.shortfalls.into_result()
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
        if let Some(CopiedPayloads { missing: missing @ 1.., .. }) = self.payloads {
            text += &format!("the copy keeps {missing} payload(s) that the node lacks\n");
        }
        if let Deleted { before: Some(first), files_removed, .. } = self.deleted {
            text += &format!("before transaction number {first}, the copy has only governance: the rest is deleted\n");
            if files_removed > 0 {
                text += &format!("removed {files_removed} file(s) of the ledger that the node has deleted\n");
            }
        }
        if self.has_constitution {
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
    pub last: String,
    /// The entry of its newest snapshot.
    pub snapshot: Option<u64>,
    /// Whether it has written a list of the copy's contents, which releases before 0.4.0 have not.
    #[serde(default)]
    pub has_contents: bool,
}

impl LastComplete {
    pub const FILE: &str = "backup.json";

    pub fn of(report: &Report) -> Self {
        Self {
            time: report.began.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_secs(),
            last: report.last.to_string(),
            snapshot: report.snapshots.newest.map(|index| index.0),
            has_contents: true,
        }
    }

    /// `None` if no backup in the `folder` was complete, or the file is damaged.
    pub fn read(folder: &Folder, listing: &Listing) -> io::Result<Option<Self>> {
        let bytes = folder.read_listed(listing, Self::FILE)?;
        Ok(bytes.and_then(|bytes| serde_json::from_slice(&bytes).ok()))
    }

    pub fn write(&self, target: &Target) -> Result<(), Failure> {
        Ok(target
            .write(Self::FILE, output::json_line(self).into())
            .map_err(unwritable(&target.place().join(Self::FILE)))?)
    }
}
