//! Why an engine refuses a call.

use synod_types::{ConfigurationChange, LogIndex, NodeId, Seqno, View};

/// The position of the next block. A block is sealed for one position.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NextBlock {
    /// Its index.
    pub index: LogIndex,
    /// Its view.
    pub view: View,
    /// Its first seqno.
    pub first_seqno: Seqno,
}

/// Why a block cannot be proposed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// This node is not the leader.
    #[error("this node does not lead")]
    NotLeader {
        /// The leader, if known.
        leader: Option<NodeId>,
    },
    /// A leadership transfer is in progress. Try again after each event: a failed transfer ends after the minimum
    /// election timeout.
    #[error("leadership is being transferred to node {to}")]
    TransferPending {
        /// The next leader.
        to: NodeId,
    },
    /// The record was sealed for another position.
    #[error("the record does not extend the log; expected {expected:?}")]
    NotNext {
        /// The position of the next block.
        expected: NextBlock,
    },
    /// Followers would reject the block.
    #[error("a record with {count} transactions in {size} bytes exceeds the limit of a block")]
    TooLarge {
        /// The number of transactions.
        count: u32,
        /// The size of its payload.
        size: usize,
    },
}

/// Why the configuration cannot be changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ChangeError {
    /// This node cannot propose entries now.
    #[error(transparent)]
    NotNow(#[from] ProposeError),
    /// Another change is pending, or this view has no committed entry yet. Try again after each event.
    #[error("another configuration change is pending, or this view has no committed entry")]
    Pending,
    /// The current configuration does not allow the change.
    #[error("the configuration does not allow this change: {change}")]
    NotAStep {
        /// The change.
        change: ConfigurationChange,
    },
    /// A leader cannot remove itself. It must transfer its leadership first.
    #[error("a leader cannot remove itself")]
    Leader,
}

/// Why leadership cannot be transferred.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TransferError {
    /// This node is not the leader.
    #[error("this node does not lead")]
    NotLeader,
    /// Only another voter can lead.
    #[error("node {to} is not another voter")]
    NotAPeer {
        /// The requested node.
        to: NodeId,
    },
}

/// Too many reads are waiting for confirmation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("too many reads are waiting for confirmation")]
pub struct TooManyReads;

/// The state has changed between `admit` and `step`, so the message had no effect. Admit it again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the state has changed since the message was admitted")]
pub struct StaleAdmission;
