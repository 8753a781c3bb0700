//! The errors of peers.

use synod_types::{ConfigurationChange, DecodeError, LogIndex, NodeId, Seqno, View};

/// Why a peer's message was rejected. It had no effect, and this node continues.
///
/// Nodes are attested to run this code. So each error means a bug, a broken machine, or a disk that has lost synced
/// data, on either side.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PeerMisbehaved {
    /// The sender is this node itself, or node 0.
    #[error("node {from} is not a peer of this node")]
    NotAPeer {
        /// The sender.
        from: NodeId,
    },
    /// The message is for an election, another view or another leader, while leaders are appointed. Either node may merely lag.
    #[error("the message does not fit the appointed leader")]
    NotAppointed,
    /// The message exceeds the limit of its kind.
    #[error("message of {size} bytes exceeds the limit")]
    MessageTooLarge {
        /// Its size in bytes.
        size: usize,
    },
    /// The message cannot be decoded. Proposals and snapshots have no encoding.
    #[error("malformed message")]
    Malformed(#[from] DecodeError),
    /// A view or an index is implausibly high.
    #[error("{what} {found} is implausibly high")]
    NumberOutOfRange {
        /// The kind of number.
        what: &'static str,
        /// Its value.
        found: u64,
    },
    /// The view exceeds ours by more than the possible number of elections.
    #[error("view {found} is too far above our view {ours}")]
    ViewJump {
        /// The message's view.
        found: View,
        /// This node's view.
        ours: View,
    },
    /// Two nodes claim to lead the same view.
    #[error("acts as leader of view {view}, whose leader is node {leader}")]
    SecondLeader {
        /// The view.
        view: View,
        /// The known leader.
        leader: NodeId,
    },
    /// The views of the entries decrease, or exceed the view of the message.
    #[error("entry {index} of view {found} follows view {after} in a message of view {message}")]
    ViewsOutOfOrder {
        /// The entry.
        index: LogIndex,
        /// Its view.
        found: View,
        /// The view of the previous entry.
        after: View,
        /// The view of the message.
        message: View,
    },
    /// The configuration does not allow this change.
    #[error("entry {index} is not a valid configuration change: {change}")]
    NotAStep {
        /// The entry.
        index: LogIndex,
        /// The change.
        change: ConfigurationChange,
    },
    /// A block does not begin with the next seqno.
    #[error("entry {index} begins at seqno {found}, expected {expected}")]
    SeqnoGap {
        /// The entry.
        index: LogIndex,
        /// Its first seqno.
        found: Seqno,
        /// The next seqno.
        expected: Seqno,
    },
    /// An entry contradicts a committed one.
    #[error("entry {index} of view {found} contradicts the committed entry of view {committed}")]
    ConflictsWithCommitted {
        /// The entry.
        index: LogIndex,
        /// Its view in the message.
        found: View,
        /// Its view in our log.
        committed: View,
    },
    /// Two different entries have the same index and view.
    #[error("entry {index} of view {view} differs from ours")]
    EntryDiffers {
        /// The entry.
        index: LogIndex,
        /// Its view.
        view: View,
    },
    /// The leader believes that we have more entries: it is faulty, or our disk has lost synced entries.
    #[error("commit {commit} is beyond our last entry {last}: the leader is faulty or our disk lost synced entries")]
    CommitBeyondLog {
        /// The commit index claimed.
        commit: LogIndex,
        /// Our last entry.
        last: LogIndex,
    },
    /// A follower acknowledges or rejects an entry that we never sent.
    #[error("refers to entry {index}, beyond our last entry {last}")]
    AckBeyondLog {
        /// The entry in the message.
        index: LogIndex,
        /// Our last entry.
        last: LogIndex,
    },
    /// A follower rejects the genesis block, which all nodes have.
    #[error("rejects entry {index}, at or below the genesis block: it belongs to another network")]
    GenesisRefused {
        /// The rejected entry.
        index: LogIndex,
    },
    /// The hint lies after the rejected entry.
    #[error("rejects entry {index} with a later hint {hint}")]
    HintBeyondRefusal {
        /// The rejected entry.
        index: LogIndex,
        /// The hint.
        hint: LogIndex,
    },
    /// A peer grants a vote that this node did not request, or requested before a rollback.
    #[error("grants a vote in view {view} that we did not request in view {ours}")]
    VoteNotAskedFor {
        /// The view of the vote.
        view: View,
        /// This node's view.
        ours: View,
    },
    /// The candidate's log ends in the view of the requested vote, or in a later one.
    #[error("requests a vote in view {view} with a log that ends in view {last}")]
    CandidateAheadOfItself {
        /// The view of the requested vote.
        view: View,
        /// The view of its last entry.
        last: View,
    },
    /// A read context names the wrong node.
    #[error("read context of node {found}, expected node {expected}")]
    ForeignReadContext {
        /// The node it names.
        found: NodeId,
        /// The node it must name.
        expected: NodeId,
    },
}
