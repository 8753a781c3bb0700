//! Governance events, for members who watch and for sessions that have to end.
//!
//! Events are not stored. Executing the request again produces the same events.

use synod_misbehaviour::Offence;
use synod_types::{ActorId, Digest, NodeId, Seqno};

use crate::entries::{Bond, Consequence, Decision, Source};
use crate::proposals::tally::Choice;
use crate::tables::ProposalId;

/// An effect of a governance transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// A proposal was submitted.
    Proposed {
        /// Its id.
        id: ProposalId,
        /// The proposer.
        proposer: ActorId,
        /// The digest that ballots refer to.
        digest: Digest,
    },
    /// A ballot was counted.
    Voted {
        /// The proposal.
        id: ProposalId,
        /// The member.
        member: ActorId,
        /// The member's choice.
        choice: Choice,
        /// The origin of the ballot: signed, or cast by a standing rule.
        source: Source,
    },
    /// A proposal was closed: accepted, rejected, failed, withdrawn or expired.
    Closed {
        /// The proposal.
        id: ProposalId,
        /// The decision.
        decision: Decision,
    },
    /// An actor was added.
    ActorAdded {
        /// The actor.
        id: ActorId,
    },
    /// An actor's certificate, pins or revocation list changed. Its open sessions have to reauthenticate.
    ActorChanged {
        /// The actor.
        id: ActorId,
    },
    /// An actor was removed. Its open sessions end.
    ActorRemoved {
        /// The actor.
        id: ActorId,
    },
    /// Members continued the ledger with a new node after a disaster.
    Recovered {
        /// The node.
        node: NodeId,
        /// The members who approved it.
        members: Vec<ActorId>,
    },
    /// All nodes have stopped, and the network serves no applications until members resume it.
    Paused {
        /// The last transaction before the pause.
        after: Seqno,
    },
    /// A proof of misbehaviour was recorded.
    Convicted {
        /// The culprit.
        node: NodeId,
        /// What it did.
        offence: Offence,
        /// What happens to it.
        consequence: Consequence,
        /// The digest of the proof.
        proof: Digest,
    },
    /// The service has a new key, because a convicted node or a former operator may know the previous one.
    ServiceKeyReplaced,
    /// A node has renewed its lease.
    LeaseRenewed {
        /// The node.
        node: NodeId,
    },
    /// A node has not renewed its lease, and is suspended.
    LeaseEnded {
        /// The node.
        node: NodeId,
    },
    /// A bond has changed without a vote.
    BondChanged {
        /// The digest of its key.
        key: Digest,
        /// The bond now.
        bond: Bond,
    },
    /// A node has no bond at its deadline, and is suspended.
    BondMissing {
        /// The node.
        node: NodeId,
    },
    /// A node has replaced its key without a vote.
    KeyRenewed {
        /// The node.
        node: NodeId,
        /// The digest of its new key.
        key: Digest,
    },
    /// Enough nodes have agreed to delete the data before a transaction.
    HorizonMoved {
        /// That transaction.
        before: Seqno,
    },
    /// A node has confirmed that it has deleted its files from before the horizon.
    DeletionConfirmed {
        /// The node.
        node: NodeId,
        /// The oldest transaction of which it may still have data.
        oldest_remaining: Seqno,
    },
    /// A member registered a standing rule.
    RuleSet {
        /// The member.
        member: ActorId,
        /// The rule's digest.
        rule: Digest,
    },
    /// A member removed a standing rule.
    RuleRemoved {
        /// The member.
        member: ActorId,
        /// The rule's digest.
        rule: Digest,
    },
}
