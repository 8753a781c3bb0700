//! The effects of consensus, which the node performs.

use bytes::Bytes;
use synod_types::boundary::LogRecord;
use synod_types::{LogIndex, NodeId, View};

/// An effect. Perform effects in order.
///
/// When a message replaces entries, `Truncated` comes before `Append`. A new leader gets `RoleChanged` after the
/// `Append` of its first entry. A deposed leader gets `RoleChanged` first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Send `bytes` to `to`. Loss, duplication and reordering only cost time.
    Send {
        /// The receiver. Its channel identifies the sender.
        to: NodeId,
        /// A message for the receiver's `admit`.
        bytes: Bytes,
    },
    /// A new leader has replaced entry `from` and all later ones, or the node has discarded them.
    Truncated {
        /// The first removed entry.
        from: LogIndex,
    },
    /// Write this to disk and sync it, then call `persisted`. Write appends in order.
    Append(Append),
    /// The role, the view or the known leader has changed.
    RoleChanged {
        /// The new role.
        role: Role,
        /// The current view.
        view: View,
        /// The leader of that view, if known.
        leader: Option<NodeId>,
    },
    /// The next entries are committed by a majority and synced on this node.
    Committed {
        /// Blocks and engine entries.
        records: Vec<LogRecord>,
    },
    /// A read may be answered from a state that includes entry `index`.
    ReadReady {
        /// The argument of `read_index`.
        context: u64,
        /// This entry covers everything that was acknowledged before the call of `read_index`.
        index: LogIndex,
    },
    /// A lagging follower needs entries that are not in memory. Read them from the ledger, then call `records_read`
    /// with `from` and the records, or none if the read failed.
    NeedRecords {
        /// The first entry.
        from: LogIndex,
        /// The last entry.
        to: LogIndex,
    },
}

/// A write to the log and the vote. `persisted` confirms all of it. A crash may leave any part.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Append {
    /// The argument of `persisted`. Numbers increase.
    pub number: u64,
    /// First remove this entry and all later ones.
    pub truncate_from: Option<LogIndex>,
    /// Contiguous entries; may be empty.
    pub records: Vec<LogRecord>,
    /// The vote, if it has changed. It may reach the disk before or after the records.
    pub vote: Option<Vote>,
}

/// The vote of a node: the view that it has reached, and its candidate in that view.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Vote {
    /// The highest view this node has seen.
    pub view: View,
    /// The candidate that this node voted for in that view.
    pub voted_for: Option<NodeId>,
}

/// The role of a node in its view.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// Follows the leader, or waits for one.
    Follower,
    /// Requests votes or pre-votes.
    Candidate,
    /// Orders transactions.
    Leader,
}

/// The result of an election outside the engine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Appointment {
    /// The current view.
    pub view: View,
    /// Its leader, once there is one.
    pub leader: Option<NodeId>,
}
