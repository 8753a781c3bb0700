//! The retention period, and how far nodes have come with the deletion of older data.

use std::time::Duration;

use synod_types::{Digest, Time};

use crate::format::macros::{record, tagged};
use crate::limits::{HORIZON_INTERVAL_SECONDS_MAX, HORIZON_MOVES_PER_PERIOD, RETENTION_WAIT_SECONDS};

record! {
    /// How long nodes keep blocks and history.
    #[derive(Copy)]
    pub struct Retention {
        /// The age from which on nodes may delete them, in seconds.
        pub period_seconds: u64,
        /// How long members can undo this decision before nodes delete anything, in seconds.
        #[serde(default = "default_wait_seconds")]
        pub wait_seconds: u64,
    }
}

const fn default_wait_seconds() -> u64 {
    RETENTION_WAIT_SECONDS
}

impl Retention {
    /// Whether a block with the time `written` has outlived the period at the time `now`.
    pub const fn has_expired(&self, written: Time, now: Time) -> bool {
        now.since(written).as_secs() >= self.period_seconds
    }

    /// The same, with a period that is longer by this margin.
    #[must_use]
    pub const fn with_margin(self, seconds: u64) -> Self {
        Self { period_seconds: self.period_seconds.saturating_add(seconds), ..self }
    }

    /// The end of a waiting time that has `begun` at this time.
    pub fn wait_ends(&self, begun: Time) -> Time {
        begun.after(Duration::from_secs(self.wait_seconds))
    }

    /// The least time between two moves of the horizon. Each costs a snapshot, and some governance blocks that stay for ever.
    pub fn interval(&self) -> Duration {
        Duration::from_secs((self.period_seconds / HORIZON_MOVES_PER_PERIOD).clamp(1, HORIZON_INTERVAL_SECONDS_MAX))
    }
}

record! {
    /// The transaction that has set the [`Retention`].
    #[derive(Copy)]
    pub struct RetentionDecision {
        /// Its seqno.
        pub seqno: u64,
        /// Its time, in microseconds.
        pub time: u64,
        /// How much longer than the period nodes keep blocks, because some were written with times before those of a node's clock.
        pub margin_seconds: u64,
    }
}

record! {
    /// The first block that nodes must keep.
    #[derive(Copy, PartialOrd, Ord)]
    pub struct Horizon {
        /// Its index in the log.
        pub index: u64,
        /// Its first transaction; the next one if it has no transaction.
        pub seqno: u64,
        /// Its time, in microseconds. No earlier block has a later one.
        pub time: u64,
        /// The digest of the outline before it, which nodes keep.
        pub outline: Digest,
        /// The size of the blocks in that outline, without the genesis block, in bytes.
        pub outline_bytes: u64,
    }
}

record! {
    /// The horizon in force.
    #[derive(Copy)]
    pub struct HorizonMove {
        /// The horizon.
        pub horizon: Horizon,
        /// The seqno of the transaction that has moved it there.
        pub seqno: u64,
        /// The time of that transaction, in microseconds.
        pub time: u64,
    }
}

record! {
    /// What one node has reported since the decision on the [`Retention`].
    #[derive(Copy)]
    pub struct Readiness {
        /// When it has noticed the decision, in microseconds of its own clock.
        pub noticed_at: u64,
        /// The next horizon to which it agrees.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub next: Option<Horizon>,
    }
}

record! {
    /// A node's confirmation that it has deleted its files from before a horizon.
    #[derive(Copy, PartialOrd, Ord)]
    pub struct Deletion {
        /// The [index](Horizon::index) of that horizon.
        pub horizon_index: u64,
        /// The seqno of the oldest transaction of which the node may still have data. Files that reach beyond the horizon stay whole.
        pub oldest_remaining: u64,
    }
}

tagged! {
    /// What a node reports. Each time is that of its own clock, in microseconds.
    #[derive(Copy)]
    pub enum RetentionStep {
        /// It has noticed the decision, so its waiting time begins.
        0 => Noticed {
            /// Its time.
            time: u64,
        },
        /// Its waiting time has ended, a block has outlived the period, and the node has a confirmed snapshot from after that block.
        1 => Ready {
            /// Its time.
            time: u64,
            /// That block.
            horizon: Horizon,
        },
        /// It has deleted its old files.
        2 => Deleted(Deletion),
        /// New blocks have much earlier times than its clock, so they will seem older than they are.
        3 => Ahead {
            /// Its time.
            time: u64,
        },
    }
}
