//! [`Consensus`]: all that a node asks of an engine.

use std::time::Duration;

use bytes::Bytes;
use synod_types::boundary::LogRecord;
use synod_types::{ConfigurationChange, LogIndex, NodeId, QuorumRule, Time, Untrusted, View};

use crate::admitted::Admitted;
use crate::effect::{Appointment, Effect};
use crate::errors::{ChangeError, ProposeError, StaleAdmission, TooManyReads, TransferError};
use crate::log::RecordsRefused;
use crate::misbehaviour::PeerMisbehaved;
use crate::status::Status;

/// Replicates one log on one node. The crate's documentation shows the order of calls.
///
/// # Contract
/// The ledger's format, the detection of rollbacks and the proofs of misbehaviour rely on these properties. Raft, Viewstamped
/// Replication and Multi-Paxos without gaps can have them. An engine without a standing leader cannot.
///
/// 1. **Determinism.** The same calls with the same times and [seed](crate::Config::seed) give the same effects.
/// 2. **One leader for each view.** Views only grow, and a node's vote is on its disk before it counts.
/// 3. **Log matching.** Index and view identify an entry, and all entries before it. A view begins with one entry of the kind
///    [`Engine`](crate::EntryKind::Engine). The engine adds no other entry itself, and never changes one.
/// 4. **Leader completeness.** A node votes only for a log whose last view and index are at least its own.
/// 5. **Durability.** An entry commits once a quorum of the [rules](Self::set_quorum_rules) has synced it. Acknowledgements and
///    [`Effect::Committed`] wait for [`Self::persisted`]. A committed entry is never truncated.
/// 6. **Checked entries.** An entry of a peer is appended only after [`Admitted::entries`] has shown it.
/// 7. **Any network.** Messages may be lost, repeated and reordered, and no bytes cause a panic. Followers in step get equal bytes, so
///    that the node can broadcast them.
///
/// While the caller [appoints](Self::appoint) the leaders, it answers for properties 2 and 4, and decides what commits.
///
/// # Adding an engine
/// Implement this trait and [`Status`] in this crate. Give its messages a first byte of their own, and teach [`Summary`](crate::Summary)
/// to read them. `tests/it/cluster` checks the first six properties through the trait: add the engine's constructor there. Then
/// let [`start`](crate::start) choose it, by a protocol number. Nodes and their simulator know only the trait.
pub trait Consensus: Status + Send {
    /// Advances the clock to `now`, and performs all heartbeats, elections and retries that are due.
    ///
    /// Call this first in each event, so that the event is handled at its own time.
    fn handle_timeout(&mut self, now: Time);

    /// The latest time for the next call of [`Self::handle_timeout`].
    fn poll_timeout(&self) -> Option<Time>;

    /// Stretches or shrinks all times, so that the minimum election timeout is `timeout`. `None` restores those of the [`Config`](crate::Config).
    fn set_election_timeout(&mut self, timeout: Option<Duration>);

    /// Lets a leader wait this long before it announces a commit with a message of its own. A block may carry it meanwhile.
    fn set_announcement_delay(&mut self, delay: Duration);

    /// Shortens the first election timeout to one heartbeat and the random part. Call it after a start, once the channels to the
    /// peers are open. The rest of the timeout only tolerates lost heartbeats of a known leader. If there is a leader, its
    /// followers refuse the pre-vote (Raft dissertation, section 9.6).
    fn shorten_first_election_timeout(&mut self);

    /// Decodes and validates a message of `from`. The state does not change: verify [`Admitted::entries`], then call
    /// [`Self::step`].
    ///
    /// Payloads are slices of `bytes` and keep them in memory.
    ///
    /// # Errors
    /// If no correct peer sends such a message.
    fn admit(&self, from: NodeId, bytes: Untrusted<Bytes>) -> Result<Admitted, PeerMisbehaved>;

    /// Like [`Self::admit`], for a sender that is not in the node list, as far as this node knows. Members may
    /// have added it in an entry that only the sender can provide. So it may act as leader or candidate, with
    /// restrictions: it can only append entries that are followed by a signed block, which the caller verifies. It can
    /// commit entries only up to `commit_max`, which the caller knows from another source. It cannot answer reads or
    /// transfer leadership.
    ///
    /// Its votes, acknowledgements and reads count if `counts_in_quorum` is true and it participates.
    ///
    /// # Errors
    /// If no correct peer sends such a message.
    fn admit_unlisted(
        &self,
        from: NodeId,
        bytes: Untrusted<Bytes>,
        counts_in_quorum: bool,
        commit_max: LogIndex,
    ) -> Result<Admitted, PeerMisbehaved>;

    /// The rest of an append that contains the last committed entry. Other messages are returned unchanged. [`Self::admit`] ignores
    /// all entries of an append that begins with a committed one.
    fn skip_committed(&self, message: Bytes) -> Bytes;

    /// Applies a valid message.
    ///
    /// # Errors
    /// If another call came between `admit` and `step`. The message then has no effect.
    fn step(&mut self, admitted: Admitted) -> Result<(), StaleAdmission>;

    /// Bytes of a message from `peer` are arriving. That counts like a heartbeat or its response, because on a slow link the
    /// message may take longer than an election timeout. It confirms no read.
    fn note_alive(&mut self, peer: NodeId);

    /// The channel to `node` has closed. Messages may be lost, so a leader probes the follower again.
    fn unreachable(&mut self, node: NodeId);

    /// The host has synced [`Append`](crate::Append) `number` and all earlier ones.
    ///
    /// Unknown and repeated numbers have no effect.
    fn persisted(&mut self, number: u64);

    /// Answers [`Effect::NeedRecords`] with records from its `from` on, or none if the read failed. Each such effect
    /// needs an answer, otherwise the follower never catches up.
    ///
    /// The caller must verify that these are the appended records: followers verify them too, and would reject this
    /// node's messages.
    ///
    /// # Errors
    /// If the records were not requested, or differ from this log.
    fn records_read(&mut self, from: LogIndex, records: &[LogRecord]) -> Result<(), RecordsRefused>;

    /// Requests an index for a linearizable read. [`Effect::ReadReady`] returns it with the same `context`. Works on
    /// every node, and repeats the request until it is confirmed.
    ///
    /// # Errors
    /// If too many reads are waiting.
    fn read_index(&mut self, context: u64) -> Result<(), TooManyReads>;

    /// Cancels the read with this `context`.
    fn forget_read(&mut self, context: u64);

    /// Appends and replicates a block that was sealed for the current [`Status::next_block`].
    ///
    /// # Errors
    /// If this node cannot propose entries, or `record` does not extend the log.
    fn propose(&mut self, record: &LogRecord) -> Result<(), ProposeError>;

    /// Appends and replicates a configuration change. Each node applies it when it commits there. The record is part of
    /// [`Effect::Append`], and followers verify it like any other entry.
    ///
    /// # Errors
    /// If this node cannot propose entries, another change is pending, or the configuration does not allow this one.
    fn change_configuration(&mut self, change: ConfigurationChange) -> Result<LogRecord, ChangeError>;

    /// Sets the rule at the committed entry, and all later ones in the log. Call it after the effects that change these, before the
    /// next message or sync. A rule that no longer applies only makes quorums larger.
    fn set_quorum_rules(&mut self, rules: Vec<QuorumRule>);

    /// Commits no later entry than `limit` from now on, whatever quorums store or leaders say. [`Status::replicated`] shows what it
    /// holds back. It may be called between [`Self::admit`] and [`Self::step`].
    fn limit_commits(&mut self, limit: Option<LogIndex>);

    /// Commits the entries up to `index`, for which the caller has a proof, and those that the limit no longer holds back.
    ///
    /// # Panics
    /// If the log ends before `index`.
    fn commit(&mut self, index: LogIndex);

    /// Transfers leadership to `to`. The node accepts no proposals until `to` leads or the minimum election timeout has
    /// passed. An appointed leader only stops proposing, until the next appointment.
    ///
    /// # Errors
    /// If this node is not the leader, or `to` is not another voter.
    fn transfer_leadership(&mut self, to: NodeId) -> Result<(), TransferError>;

    /// Ends this node's leadership, and asks the voters at once to elect it in `view`. Returns false, and does nothing, unless it is
    /// the [synced](Status::is_synced) leader of an earlier view, and was not [appointed](Self::appoint).
    fn skip_to(&mut self, view: View) -> bool;

    /// Suspends elections, and sets the view and its leader. The view may be an earlier one. With `None`, elections resume, and the
    /// current leader stays.
    ///
    /// # Panics
    /// If the log has entries of a later view. To lead, this node must be a [synced](Status::is_synced) voter without entries of that view.
    fn appoint(&mut self, appointment: Option<Appointment>);

    /// Removes the entries after `last`. They leave the disk with the next append.
    ///
    /// # Panics
    /// If one of them is committed, or this node is not a [synced](Status::is_synced) follower.
    fn discard_after(&mut self, last: LogIndex);

    /// Stops this node from starting elections. It still votes and follows a leader.
    fn stop_campaigning(&mut self);

    /// Like [`Self::stop_campaigning`], for as long as `is_paused` is true.
    fn pause_campaigning(&mut self, is_paused: bool);

    /// The next effect.
    fn poll_effect(&mut self) -> Option<Effect>;
}
