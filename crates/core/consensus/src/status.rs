//! [`Status`]: the part of the interface that changes nothing.

use std::time::Duration;

use synod_types::boundary::LogRecord;
use synod_types::{Configuration, ConfigurationChange, LogIndex, NodeId, Seqno, View};

use crate::effect::{Appointment, Role};
use crate::errors::{NextBlock, ProposeError};
use crate::prefix::LogPrefix;

/// What a node can read about its role, its log and its peers.
pub trait Status {
    /// This node's slot.
    fn id(&self) -> NodeId;

    /// The role of this node in [`Self::view`].
    fn role(&self) -> Role;

    /// The current view.
    fn view(&self) -> View;

    /// The leader of that view, if known.
    fn leader(&self) -> Option<NodeId>;

    /// Whether `view` is within the bounds for the views of peers.
    fn may_enter(&self, view: View) -> bool;

    /// The minimum and the maximum election timeout.
    fn election_timeout(&self) -> (Duration, Duration);

    /// The current configuration, as committed.
    fn configuration(&self) -> &Configuration;

    /// All nodes in the current configuration or in a later, uncommitted one.
    fn participants(&self) -> Box<dyn Iterator<Item = NodeId> + '_>;

    /// The configuration change at entry `index`, if there is one.
    fn change_at(&self, index: LogIndex) -> Option<ConfigurationChange>;

    /// Whether a configuration change is pending.
    fn is_changing_configuration(&self) -> bool;

    /// The target of a leadership transfer in progress.
    fn transferring_to(&self) -> Option<NodeId>;

    /// The last [appointment](crate::Consensus::appoint). [`Self::leader`] differs from it while that leader is silent, or has lost its quorum.
    fn appointment(&self) -> Option<Appointment>;

    /// Whether no append waits for the disk.
    fn is_synced(&self) -> bool;

    /// The last entry of the log, which may not be synced yet, and its view.
    fn last(&self) -> (LogIndex, View);

    /// The last entry that was reported in [`Effect::Committed`](crate::effect::Effect::Committed), or restored as committed.
    fn committed(&self) -> LogIndex;

    /// The last entry that would be committed without [a limit](crate::Consensus::limit_commits). A follower has only its leader's word.
    fn replicated(&self) -> LogIndex;

    /// The view of entry `index`, if the log contains it.
    fn view_at(&self, index: LogIndex) -> Option<View>;

    /// The entry at `index`, if it is still in memory: see [`Config::retained_bytes_max`](crate::config::Config::retained_bytes_max).
    fn record(&self, index: LogIndex) -> Option<LogRecord>;

    /// The last entry that has at most this index and this view, or else 0.
    fn last_up_to(&self, index: LogIndex, view: View) -> LogIndex;

    /// The log up to the committed entry `last`, for a snapshot. `next_seqno` follows it.
    fn prefix(&self, last: LogIndex, next_seqno: Seqno) -> LogPrefix;

    /// The progress of each peer, ordered by node; empty unless this node leads.
    fn peers(&self) -> Vec<PeerProgress>;

    /// The last entry that all nodes have on disk, including those without a vote; `None` unless this node leads.
    fn matched_by_all(&self) -> Option<LogIndex>;

    /// The position of the next block.
    ///
    /// # Errors
    /// If this node is not the leader, or is transferring its leadership.
    fn next_block(&self) -> Result<NextBlock, ProposeError>;

    /// Whether a leader should seal no transactions yet. The next election would need the vote of a node that is still a learner.
    fn awaits_promotion(&self) -> bool;
}

/// The replication progress of a peer, as the leader knows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PeerProgress {
    /// The peer.
    pub node: NodeId,
    /// The last entry that it has acknowledged in this view.
    pub matched: LogIndex,
    /// Whether it has sent a message since the last quorum check.
    pub recently_active: bool,
}
