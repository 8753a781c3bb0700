//! The events and actions of a node.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use synod_attest::Binding;
use synod_crypto::{SessionKeys, VerifyingKey};
use synod_governance::entries::Pause;
use synod_kv::State;
use synod_ledger::{Checkpoint, ServiceIdentity};
use synod_types::boundary::{Append, FreeSpace, LedgerRange, LogRecord, ReadFailed, Restart, Ticket};
use synod_types::{
    ActorId, AdapterId, Digest, Epoch, LogIndex, NodeId, RequestId, Seqno, Time, TxId, Untrusted, View, encode_variants,
};
use synod_worker::{Executed, Reply, ToWorker};

use crate::accountability::reexecution::{Reexecuted, Reexecution};
use crate::reads::opening::{Found, Opening};
use crate::snapshot::Snapshot;

/// An event. [`crate::Node::handle`] takes its time as a separate argument.
#[derive(Debug)]
pub enum Event {
    /// The next channel of `peer` is authenticated with this key. Without this event the peer has the listed key of its
    /// slot.
    PeerAuthenticated {
        /// The peer.
        peer: NodeId,
        /// The digest of the key (SubjectPublicKeyInfo, DER).
        key: Digest,
    },
    /// A channel to another node is open in both directions.
    PeerConnected(NodeId),
    /// A message from an authenticated peer.
    PeerMessage {
        /// The sender.
        from: NodeId,
        /// The message.
        bytes: Untrusted<Bytes>,
    },
    /// The channel to another node is closed. Messages in flight may be lost.
    PeerClosed(NodeId),
    /// Clients of this node sent writes.
    Requests(Vec<ClientRequest>),
    /// A query about this node or its ledger.
    Query {
        /// Identifies the answer.
        token: u64,
        /// The query.
        query: Query,
    },
    /// The worker executed a block.
    Executed(Executed),
    /// An [`Action::Append`] and all earlier ones are on disk.
    Persisted(Ticket),
    /// The answer to an [`Action::ReadLedger`].
    LedgerRead {
        /// The ticket of the read.
        ticket: Ticket,
        /// The records in order, or an error.
        records: Result<Vec<Untrusted<LogRecord>>, ReadFailed>,
    },
    /// The result of an [`Action::Open`].
    Opened {
        /// The ticket of the read that returned the block.
        ticket: Ticket,
        /// The requested data, if the block contains it.
        found: Option<Found>,
    },
    /// The result of an [`Action::Reexecute`].
    Reexecuted(Reexecuted),
    /// The answer to an [`Action::Attest`].
    Attested {
        /// The binding.
        binding: Binding,
        /// The encoded evidence; `None` if the platform has failed.
        evidence: Option<Bytes>,
    },
    /// Begin to lie.
    #[cfg(feature = "adversary")]
    Lie(crate::Lie),
    /// The free space on this node's machine has changed. A node starts with enough.
    FreeSpace(FreeSpace),
    /// An [`Action::Snapshot`] has ended, with the result of [`Snapshot::seal`]; `None` if it could not be written.
    SnapshotEnded(Option<Checkpoint>),
    /// A node that starts needs forgotten keys. [`OldKeys`] reports the result.
    OldKeysNeeded,
    /// The time of [`crate::Node::poll_timeout`] has come.
    Timeout,
    /// Shut down. A leader transfers its leadership first.
    Shutdown,
}

/// A write, authenticated and planned, not yet authorized.
#[derive(Clone, PartialEq, Eq)]
pub struct ClientRequest {
    /// Identifies the response.
    pub token: u64,
    /// The authenticated actor.
    pub actor: ActorId,
    /// The validity of that authentication.
    pub proof: Proof,
    /// Identifies the request: a retry has the same ID.
    pub request_id: RequestId,
    /// The adapter to call.
    pub adapter: AdapterId,
    /// The calls that [`synod_worker::Frontend::plan`] created from the request, at least one.
    pub calls: Vec<Bytes>,
}

impl ClientRequest {
    /// The size of the request in memory, in bytes.
    pub(crate) fn size(&self) -> usize {
        self.calls.iter().map(Bytes::len).sum()
    }
}

/// The validity of a session's authentication. The node that orders a request may know newer governance decisions than
/// the node with the session, so it compares them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Proof {
    /// The last governance transaction in the tables that authenticated the actor.
    pub seqno: Seqno,
    /// The earliest expiry of the certificates.
    pub valid_until: Time,
}

impl Proof {
    /// For requests that a node makes itself. No session has it.
    pub const OF_NODE: Self = Self { seqno: Seqno(u64::MAX), valid_until: Time(u64::MAX) };
}

/// A query about this node or its ledger.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Query {
    /// The status of the node.
    Status,
    /// The status of a transaction.
    Transaction(TxId),
    /// The id of the committed transaction with this seqno.
    TransactionAt(Seqno),
    /// The receipt of a committed transaction, for this actor.
    Receipt(TxId, ActorId),
    /// The committed transaction from which on a read that begins now is linearizable.
    ReadIndex,
}

/// The answer to a [`Query`].
#[derive(Clone, PartialEq, Eq)]
pub enum QueryAnswer {
    /// To [`Query::Status`].
    Status(Status),
    /// To [`Query::Transaction`].
    Transaction(TxStatus),
    /// To [`Query::TransactionAt`].
    TransactionAt(TxId),
    /// To [`Query::Receipt`]: a COSE receipt.
    Receipt(Bytes),
    /// To [`Query::Receipt`]: transactions up to this one are archived, and this node cannot read the archive.
    Archived(TxId),
    /// Only the actor that has sent the transaction gets its receipt.
    Private,
    /// To [`Query::ReadIndex`]: a snapshot with this transaction is recent enough.
    ReadIndex(TxId),
}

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
    /// Whether less disk space is free than the operator's reserve.
    pub disk_low: bool,
    /// Whether less memory is free than the operator's reserve.
    pub memory_low: bool,
    /// The pause, while the network waits for a vote after a stop of all nodes.
    pub pause: Option<Pause>,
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

/// A new service identity.
#[derive(Clone, Debug)]
pub struct NewService {
    /// The identity. It signs from the next transaction on.
    pub identity: Arc<ServiceIdentity>,
    /// The transaction with the members' decision, signed by the previous identity.
    pub decided: TxId,
    /// The time of its block.
    pub time: Time,
}

impl NewService {
    /// The public key.
    pub fn verifying_key(&self) -> &VerifyingKey {
        self.identity.verifying_key()
    }
}

/// The status of a transaction ID. `Committed` and `Invalid` are final.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TxStatus {
    /// This node does not know the transaction.
    Unknown,
    /// The transaction is in this node's log and not yet committed.
    Pending,
    /// The transaction is committed.
    Committed,
    /// The transaction can never commit: its seqno or its view was superseded.
    Invalid,
}

impl TxStatus {
    /// The name of the status in user output.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Unknown => "Unknown",
            Self::Pending => "Pending",
            Self::Committed => "Committed",
            Self::Invalid => "Invalid",
        }
    }
}

/// An action. The caller performs actions in order.
pub enum Action {
    /// Send a message to a node. The message may be lost.
    Send {
        /// The receiver.
        to: NodeId,
        /// The message. It may contain plaintext, so it belongs only on the secure channel.
        bytes: Bytes,
    },
    /// Write records to disk, then send [`Event::Persisted`].
    Append(Append),
    /// Read records from the ledger, then send [`Event::LedgerRead`].
    ReadLedger {
        /// Identifies the result.
        ticket: Ticket,
        /// The records to read.
        range: LedgerRange,
    },
    /// Call [`Opening::run`] on another thread, then send the event that it returns.
    Open(Opening),
    /// Send a message to the worker.
    Worker(ToWorker),
    /// Take [`synod_worker::Worker::snapshot`] after the messages to the worker so far. Seal both on another thread with
    /// [`Snapshot::seal`], store the parts, then send [`Event::SnapshotEnded`].
    Snapshot(Box<Snapshot>),
    /// Take [`synod_worker::Worker::snapshot_at`] for [`Reexecution::base`] after the messages to the worker so far. Call
    /// [`Reexecution::run`] with it on another thread, then send the event that it returns.
    Reexecute(Reexecution),
    /// Ask the platform for evidence with this binding, then send [`Event::Attested`].
    Attest(Binding),
    /// Remove the snapshots of this entry and all later ones, before the next action.
    RemoveSnapshots {
        /// The entry.
        from: LogIndex,
    },
    /// Tell the operator.
    Report(Report),
    /// The leader has announced the digest of its state after an entry of the log, in a block that is committed.
    StateCompared {
        /// The entry. This node has a snapshot of its state there.
        index: LogIndex,
        /// The last committed block, and the chain over all entries up to it. The block with the digest is up to there.
        committed: (LogIndex, Digest),
        /// Whether this node's state is the same.
        is_equal: bool,
    },
    /// The node continues from a snapshot. This stands for all earlier reports.
    Restored(Box<RestoredHistory>),
    /// Send responses to clients.
    Respond(Vec<Response>),
    /// Authenticate the clients of these requests again, with tables that contain all committed transactions, then
    /// resend the requests. The node has not executed them: the authentication may be outdated.
    Reauthenticate(Vec<ClientRequest>),
    /// Answer a query.
    Answer {
        /// The query's token.
        token: u64,
        /// The answer or the refusal.
        result: Result<QueryAnswer, Refusal>,
    },
    /// This transaction and all earlier ones are committed, and the worker knows it.
    Committed {
        /// Its id.
        txid: TxId,
        /// Its block's time.
        time: Time,
    },
    /// The transaction of the last `Committed` gave the service a new identity. The response follows later.
    ServiceRotated(NewService),
    /// An epoch with these session keys has begun. Nodes that start need them to open the ledger.
    EpochBegan(SessionKeys),
    /// Log what has happened to the keys of old epochs, and erase copies of forgotten ones.
    OldKeys(OldKeys),
    /// The transaction of the last `Committed` changed governance. The response follows later.
    GovernanceCommitted(GovernanceCommitted),
    /// The nodes that need channels from now on: the listed nodes, and those still in the consensus configuration.
    /// Reconfiguration needs channels between them.
    PeersChanged(BTreeSet<NodeId>),
    /// The availability to clients has changed. Responses to waiting clients come earlier.
    Availability(Availability),
    /// The node stops. This is the last action.
    Stop {
        /// The reason, without private data.
        reason: StopReason,
    },
}

/// What an operator must know about accountability.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Report {
    /// The node holds this proof. It replaces an earlier one against the same node for the same kind of offence.
    Proof(Box<synod_misbehaviour::Proof>),
    /// Governance does not accept the evidence for this node's lease.
    RenewalRefused,
}

/// What has happened to the session keys of old epochs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OldKeys {
    /// The node has forgotten keys.
    Forgotten {
        /// The last forgotten epoch.
        upto: Epoch,
    },
    /// The node has all keys again.
    Restored {
        /// The keys of all committed epochs, the first one first.
        keys: Vec<SessionKeys>,
        /// The nodes whose shares it has combined, or the leader that has sent the first keys.
        from: Vec<NodeId>,
    },
    /// Too few share holders have responded.
    Unavailable {
        /// The number of valid shares.
        found: usize,
        /// The threshold.
        needed: usize,
    },
    /// The node has sent its owner's share of the history key.
    ShareSent {
        /// The receiver.
        to: NodeId,
    },
    /// A share does not match the node's recovery record.
    ShareRefused {
        /// The sender.
        from: NodeId,
    },
}

/// What has happened before a snapshot.
#[derive(Clone)]
pub struct RestoredHistory {
    /// The last transaction of each view, ascending.
    pub views: Vec<TxId>,
    /// The last governance transaction, without its events.
    pub governed: GovernanceCommitted,
    /// The service identities after the first one, oldest first.
    pub services: Vec<NewService>,
    /// The session keys of the epochs after the first one, oldest first.
    pub session_keys: Vec<SessionKeys>,
    /// As given to [`Snapshot::seal`].
    pub events: Bytes,
}

/// A committed governance transaction.
#[derive(Clone)]
pub struct GovernanceCommitted {
    /// The transaction ID.
    pub txid: TxId,
    /// Its entry in the log, or that of a later committed block, and the chain over all entries up to there.
    pub committed: (LogIndex, Digest),
    /// Its ledger time.
    pub time: Time,
    /// The governance tables after it.
    pub state: State,
    /// Its events, in order.
    pub events: Vec<synod_governance::Event>,
}

/// The answer to a [`ClientRequest`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Response {
    /// The request's token.
    pub token: u64,
    /// One reply per call, or a refusal.
    pub result: Result<Answer, Refusal>,
}

/// The result of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Answer {
    /// The request's last transaction, which is committed. For a read-only request, the last transaction that it saw.
    pub txid: TxId,
    /// One reply per call, in order.
    pub replies: Vec<Reply>,
}

/// Why a request was refused. The client may send the same request again with the same ID.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[repr(u8)]
pub enum Refusal {
    /// The limit of waiting requests is reached.
    #[error("too many requests are waiting")]
    TooManyPending = 0,
    /// The actor was neither a member nor a participant when the request was ordered.
    #[error("the actor is neither a member nor a participant of this network")]
    NotAuthorized = 1,
    /// No leader responded in time, or a lost leader may have executed the request.
    #[error("no leader answered in time")]
    NoLeader = 2,
    /// The request contains no call, or too many.
    #[error("the request has no calls or too many")]
    CallCountNotAllowed = 3,
    /// The transaction is not committed, so it has no receipt.
    #[error("the transaction is not committed")]
    NotCommitted = 4,
    /// The ledger could not be read at that position.
    #[error("the ledger could not be read")]
    LedgerUnreadable = 5,
    /// The node is stopping.
    #[error("the node is stopping")]
    Stopping = 6,
    /// The network does not have the requested adapter.
    #[error("the network has no such adapter")]
    NoSuchAdapter = 7,
    /// The writes and replies of the request alone exceed the size of a block.
    #[error("the writes and replies of the request exceed the size of a block")]
    TooLarge = 8,
    /// The actor has used this request ID for another request.
    #[error("the request id was used for another request")]
    RequestIdReused = 9,
    /// Members have removed the node.
    #[error("this node was removed from the network")]
    NodeRemoved = 10,
    /// Peers have not yet confirmed this node's disk.
    #[error("the node is starting; its peers have not confirmed its disk yet")]
    Starting = 11,
    /// Governance has changed since the session was authenticated, or its certificates have expired.
    #[error("the caller's authorization may have changed; retry the request")]
    Reauthenticate = 12,
    /// Too many nodes have little disk space. The rest is reserved for governance, with a share for each actor.
    #[error("too many nodes are low on disk space or memory; the rest is reserved for governance")]
    DiskSpaceLow = 13,
    /// The node has forgotten keys that the request needs, and too few share holders have responded.
    #[error("the request needs the keys of an old epoch, and the nodes of too few organisations respond")]
    KeysUnavailable = 14,
    /// All nodes have stopped, and the constitution asks for a vote before applications continue.
    #[error("the network is paused, because all nodes were stopped")]
    NetworkPaused = 15,
}

impl Refusal {
    /// The refusal to send if the request may have been executed.
    pub(crate) const fn in_doubt(self) -> Self {
        match self {
            Self::Stopping | Self::LedgerUnreadable | Self::KeysUnavailable => self,
            _ => Self::NoLeader,
        }
    }
}

encode_variants! {
    Refusal {
        TooManyPending, NotAuthorized, NoLeader, CallCountNotAllowed, NotCommitted, LedgerUnreadable, Stopping, NoSuchAdapter,
        TooLarge, RequestIdReused, NodeRemoved, Starting, Reauthenticate, DiskSpaceLow, KeysUnavailable,
        NetworkPaused
    }
}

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
            Self::Shutdown => Restart::Allowed,
            Self::DiskRolledBack { .. } | Self::VoteRolledBack { .. } => Restart::Refused,
            Self::CredentialReplaced { .. } | Self::Suspended { .. } => Restart::Allowed,
            Self::LeaseRenewal | Self::BranchDropped { .. } => Restart::Required,
        }
    }
}
