//! A node's status: its role, its progress, and whether it serves clients.

use synod_governance::entries::Pause;
use synod_types::{Digest, Epoch, LogIndex, NodeId, Seqno, TxId, View};

use super::Refusal;

/// The status of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Status {
    /// The node's slot.
    pub id: NodeId,
    /// Its role.
    pub role: Role,
    /// Its current view.
    pub view: View,
    /// The leader of that view, if known.
    pub leader: Option<NodeId>,
    /// The last transaction in its log.
    pub last: TxId,
    /// The last transaction that it knows to be committed.
    pub committed: TxId,
    /// The epoch of its last block.
    pub epoch: Epoch,
    /// The first transaction that hybrid keys protect; `None` without hybrid keys.
    pub protected_from: Option<Seqno>,
    /// Whether it lacks the private half of the encryption key that governance has for it.
    pub has_lost_decryption_key: bool,
    /// Whether less disk space is free than the operator's reserve.
    pub disk_low: bool,
    /// Whether a write or a read of the disk has missed its deadline.
    pub disk_stalled: bool,
    /// Whether less memory is free than the operator's reserve.
    pub memory_low: bool,
    /// The pause, while the network waits for a vote after a stop of all nodes.
    pub pause: Option<Pause>,
    /// The protocol numbers.
    pub protocol: Protocols,
    /// The co-signers, if entries need certificates.
    pub cosigners: Option<CosignerDigests>,
    /// The ID of the network, if actors must sign their writes for it.
    pub signed_for: Option<Digest>,
}

/// Digests of [`synod_ledger::Cosigners`], which a verifier of certified receipts can pin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CosignerDigests {
    /// Those with whom the recorded handovers begin.
    pub first: Digest,
    /// Those after the last committed entry.
    pub current: Digest,
}

/// What a node knows about the network's [protocol number](synod_governance::protocol).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Protocols {
    /// The number in the constitution.
    pub in_force: u32,
    /// The highest number that every listed node reports.
    pub known_by_all: u32,
}

/// The role of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// Waits until peers confirm its disk.
    Resuming,
    /// Follows a leader without a vote: it is not in the node list, or it has not caught up.
    Joining,
    /// Follows a leader, or waits for one.
    Follower,
    /// Follows a leader without a vote, and executes every block again.
    Validator,
    /// Follows a leader without a vote, and only applies its results.
    Replica,
    /// Requests votes.
    Candidate,
    /// Orders and executes requests.
    Leader,
    /// No longer participates: members have removed it.
    Removed,
}

impl Role {
    /// The name of the role in user output.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Resuming => "resuming",
            Self::Joining => "joining",
            Self::Follower => "follower",
            Self::Validator => "validator",
            Self::Replica => "replica",
            Self::Candidate => "candidate",
            Self::Leader => "leader",
            Self::Removed => "removed",
        }
    }
}

/// Whether a node serves clients. Its own status is always available.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Availability {
    /// The node is not in the node list, or has not caught up. It may not know the current actors.
    #[default]
    Joining,
    /// The node serves clients.
    Available,
    /// The node serves everything except applications, which get this refusal.
    GovernanceOnly(Refusal),
    /// Members have removed the node. It no longer receives their decisions.
    Removed,
}

/// A committed entry. It determines the whole history up to it, and so the state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CommitPoint {
    /// Its index.
    pub index: LogIndex,
    /// The hash chain over all entries up to it.
    pub chain: Digest,
    /// The last transaction up to it.
    pub seqno: Seqno,
}
