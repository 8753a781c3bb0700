//! The reasons for which a node stops, and whether it may be restarted.

use synod_types::boundary::Restart;
use synod_types::{LogIndex, NodeId};

/// Why a node stopped. [`StopReason::restart`] says whether it may be restarted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StopReason {
    /// The operator stopped the node.
    #[error("shut down as asked")]
    Shutdown,
    /// A peer saw this node acknowledge an entry that is missing on its disk.
    #[error(
        "the disk of node {node} was rolled back: node {witness} saw it acknowledge entry {seen_index} of view {seen_view}, but its log ends at entry {own_index} of view {own_view}"
    )]
    DiskRolledBack {
        /// This node.
        node: NodeId,
        /// The peer that saw the acknowledgement.
        witness: NodeId,
        /// The view of the acknowledged entry.
        seen_view: u64,
        /// The index of the acknowledged entry.
        seen_index: u64,
        /// The view of the last entry on disk.
        own_view: u64,
        /// The index of the last entry on disk.
        own_index: u64,
    },
    /// A peer saw this node in a later view than the one on its disk, or saw a vote that is missing there.
    #[error(
        "the disk of node {node} was rolled back: node {witness} saw it in view {seen_view}, but its vote record ends at view {own_view}"
    )]
    VoteRolledBack {
        /// This node.
        node: NodeId,
        /// The peer that saw the view or the vote.
        witness: NodeId,
        /// The view that the peer saw.
        seen_view: u64,
        /// The view on disk.
        own_view: u64,
    },
    /// Members have replaced the credential of this node's slot.
    #[error("members replaced the key of node {node}; start the node with its new key")]
    CredentialReplaced {
        /// This node.
        node: NodeId,
    },
    /// The node has not renewed its lease, or was convicted.
    #[error("node {node} is suspended; it needs a new key, on which members vote")]
    Suspended {
        /// This node.
        node: NodeId,
    },
    /// Members have raised the protocol beyond what this program knows.
    #[error("the network uses protocol {in_force}, and this program knows only up to {known}; upgrade it")]
    ProtocolUnknown {
        /// The network's protocol.
        in_force: u32,
        /// The highest one of this program.
        known: u32,
    },
    /// Members have added an adapter that this program lacks.
    #[error("members have added an adapter that this program lacks; start the node with a program that contains it")]
    AdapterUnknown,
    /// The node renews its lease with a new enclave.
    #[error("restarting to renew the lease")]
    LeaseRenewal,
    /// A leader has shown this node a history that no quorum has committed.
    #[error("restarting without the entries from {from} on, which a leader has shown to too few nodes")]
    BranchDropped {
        /// The first dropped entry.
        from: LogIndex,
    },
}

impl StopReason {
    /// Whether the node may be restarted with the same disk.
    pub const fn restart(&self) -> Restart {
        match self {
            Self::Shutdown | Self::ProtocolUnknown { .. } | Self::AdapterUnknown => Restart::Allowed,
            Self::DiskRolledBack { .. } | Self::VoteRolledBack { .. } => Restart::Refused,
            Self::CredentialReplaced { .. } | Self::Suspended { .. } => Restart::Allowed,
            Self::LeaseRenewal | Self::BranchDropped { .. } => Restart::Required,
        }
    }
}
