//! Runs: memtables that end after the same block on all nodes. The files that consist of them then have the same content everywhere.

use synod_types::{Decoder, Seqno};

/// The number of runs whose entries form a segment.
pub const RUNS_PER_SEGMENT: u64 = 64;

/// The smallest and the largest run, whatever a lying leader writes to [`crate::RUN_BYTES`].
pub(crate) const RUN_BYTES_RANGE: (u64, u64) = (256, 64 << 20);

/// How far the runs of a state have come.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Runs {
    /// The number of complete runs.
    pub complete: u64,
    /// What blocks have added to the next one, in bytes.
    pub open_bytes: u64,
}

/// Why a memtable has ended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Cut {
    /// It has reached a size that this node has chosen.
    #[default]
    Own,
    /// Runs follow it.
    LastOwn {
        /// Their size.
        run_bytes: u64,
    },
    /// It is the run with this number. The first one is 1.
    Run(u64),
    /// It is a run whose last block has moved the [horizon](crate::HORIZON). All nodes delete the same files after it.
    Deletion {
        /// The number of the run.
        run: u64,
        /// The first transaction whose entries must stay.
        horizon: Seqno,
    },
}

/// The first byte of a [manifest](crate::DiskMaps::manifest) whose files are the same on all nodes. Their description follows, as bytes.
pub const AGREED_MANIFEST: u8 = 2;

/// The description of the files in `manifest`, if all nodes have the same one for this state.
pub fn agreed_part(manifest: &[u8]) -> Option<&[u8]> {
    let mut input = Decoder::new(manifest);
    input.constant(AGREED_MANIFEST).ok()?;
    input.bytes(usize::MAX).ok()
}
