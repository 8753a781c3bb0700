//! Adds what a quick recovery needs to the copy of a ledger: the node's shared snapshots with their history, and the indexes of the files.

use std::io::ErrorKind;
use std::path::Path;

use synod_daemon::ledger_files::shared_snapshots;
use synod_host::{RecordReader, SnapshotSource, copy_snapshots};
use synod_types::LogIndex;

use crate::failure::{Failure, Hint};
use crate::output;

/// The snapshots that a backup has copied.
#[derive(Default)]
pub(super) struct CopiedSnapshots {
    /// The entry of the newest one.
    pub newest: Option<LogIndex>,
    /// The size of the files that were new, in bytes.
    pub bytes_written: u64,
}

impl CopiedSnapshots {
    /// Copies the snapshots of `source` to `dir`, whose records end before `end`. Returns false if the node has
    /// replaced them with later ones meanwhile.
    pub fn update(&mut self, source: SnapshotSource<'_>, dir: &Path, end: LogIndex) -> Result<bool, Failure> {
        let mut snapshots = shared_snapshots(source)
            .hint("the ledger in the copy is current; run the command again, or add --ledger-only")?;
        if snapshots.is_empty() {
            return Ok(true);
        }
        snapshots.retain(|index| *index < end);
        let spinner = output::spinner("copying the snapshots and the history");
        let progress = |bytes| {
            self.bytes_written += bytes;
            spinner.set_message(format!("copied {} MiB of snapshots and history", self.bytes_written >> 20));
        };
        let copied = copy_snapshots(source, dir, &snapshots, progress).and_then(|generation| {
            let newest = generation.snapshots.last().copied();
            generation.remove_older(dir).map(|()| newest)
        });
        if let Err(error) = &copied
            && error.kind() == ErrorKind::AlreadyExists
        {
            eprintln!("warning: the copy keeps its earlier snapshots, and gets no new one: {error}");
            eprintln!(
                "hint: the copy is from another node, or one of these files is damaged; its ledger is current, but a recovery \
                 takes longer each day, so back up into a new directory"
            );
            return Ok(true);
        }
        self.newest = copied.map_err(|error| {
            let what = format!("cannot copy the snapshots to {}: {error}", dir.display());
            Failure::new(
                what,
                "the ledger in the copy is current; free some space and run the command again, or add --ledger-only",
            )
        })?;
        // Without them, a recovery reads each file once.
        if let Err(error) = RecordReader::Directory(dir.into()).store_indexes() {
            eprintln!("warning: cannot index the copy: {error}");
        }
        Ok(self.newest.is_some())
    }
}
