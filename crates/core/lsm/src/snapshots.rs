//! Which files the snapshots on a node's disk use. The store removes none of them.

use std::collections::{BTreeSet, VecDeque};

use synod_types::encode_fields;

/// The snapshots of a node.
#[derive(Clone, Copy, Debug)]
pub struct Snapshots {
    /// The number that the node keeps.
    pub kept: usize,
    /// The number on disk that are older than the one with the manifest.
    pub older: usize,
    /// The number on disk that the node has set aside. A later start may still use them.
    pub set_aside: usize,
    /// Whether the node fetches missing files from its peers. A snapshot is then usable without them.
    pub may_lack_files: bool,
}

/// Which snapshots stay on disk when a new one is complete.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rotation {
    /// This many of the newest, including the new one.
    pub newest: u32,
    /// Whether the oldest one stays too. A node that has deleted old blocks needs a confirmed snapshot, however old that is.
    pub keeps_oldest: bool,
}

encode_fields! { Rotation { newest, keeps_oldest } }

impl Rotation {
    /// Only the `count` newest snapshots stay.
    pub fn newest(count: usize) -> Self {
        Self { newest: u32::try_from(count).unwrap_or(u32::MAX), keeps_oldest: false }
    }

    /// Whether a snapshot stays that has `newer` snapshots after it, among `count` in all.
    pub const fn keeps(self, newer: usize, count: usize) -> bool {
        newer < self.newest as usize || (self.keeps_oldest && newer + 1 == count)
    }
}

/// The files of each snapshot on disk, the oldest snapshot first.
pub(crate) struct UsedFiles(VecDeque<SnapshotFiles>);

struct SnapshotFiles {
    /// The complete runs of its state.
    runs: u64,
    numbers: BTreeSet<u64>,
}

impl UsedFiles {
    /// For a node that starts from a snapshot with these `runs` and `listed` files, and whose host has the `present` files.
    pub fn at_start(snapshots: Snapshots, runs: u64, listed: &BTreeSet<u64>, present: &BTreeSet<u64>) -> Self {
        // An older snapshot may use any file, except for those that were written later.
        let mut of_older = present.clone();
        of_older.retain(|number| listed.last().is_none_or(|newest| number <= newest));

        let mut all = VecDeque::new();
        all.extend((0..snapshots.older).map(|_| SnapshotFiles { runs: 0, numbers: of_older.clone() }));
        all.push_back(SnapshotFiles { runs, numbers: listed.clone() });
        // Those that are set aside are newer, and may use any file.
        all.extend((0..snapshots.set_aside).map(|_| SnapshotFiles { runs, numbers: present.clone() }));
        Self(all)
    }

    /// Adds the newest snapshot, and drops those that `rotation` removes.
    pub fn add(&mut self, runs: u64, numbers: BTreeSet<u64>, rotation: Rotation) {
        self.0.push_back(SnapshotFiles { runs, numbers });
        let count = self.0.len();
        let mut newer = count;
        self.0.retain(|_| {
            newer -= 1;
            rotation.keeps(newer, count)
        });
    }

    /// Drops the snapshots with fewer complete `runs`.
    pub fn forget_before(&mut self, runs: u64) {
        self.0.retain(|snapshot| snapshot.runs >= runs);
    }

    /// Whether a snapshot uses the file with this number.
    pub fn contains(&self, number: u64) -> bool {
        self.0.iter().any(|snapshot| snapshot.numbers.contains(&number))
    }
}
