//! [`Consensus`]: the interface for the node. `ready.rs` produces the effects.

use std::collections::{BTreeSet, VecDeque};

use bytes::Bytes;
use raft::eraftpb::{ConfChangeSingle, ConfChangeType, ConfChangeV2, ConfState, HardState, Message, MessageType};
use raft::{NO_LIMIT, RawNode, ReadOnlyOption, StateRole};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use synod_types::boundary::{EntryKind, LogRecord};
use synod_types::limits::{BLOCK_BYTES_MAX, BLOCK_TRANSACTIONS_MAX};
use synod_types::{
    Configuration, ConfigurationChange, ConfigurationStep, Decode, Encode, LogIndex, NodeId, Seqno, Time, Untrusted,
    View,
};

use crate::acks::{Acks, drop_answer, drop_included};
use crate::admit::{AdmissionContext, Admitted};
use crate::clock::Clock;
use crate::config::{APPENDS_IN_FLIGHT_MAX, Config, ConfigError, MESSAGE_ENTRIES_BYTES_MAX, Ticks};
use crate::effect::{Effect, Role, Vote};
use crate::log::{RecordsRefused, Slot, entry_of};
use crate::misbehaviour::PeerMisbehaved;
use crate::prefix::LogPrefix;
use crate::reads::Reads;
use crate::restored::Restored;
use crate::storage::LogStorage;
use crate::sync_gate::SyncGate;
use crate::translate::context_bytes;

/// The consensus state of one node. The crate documentation shows how to use it.
pub struct Consensus {
    pub(crate) id: NodeId,
    /// The initial configuration.
    start: Configuration,
    /// The current configuration: all changes up to the last committed entry.
    pub(crate) configuration: Configuration,
    pub(crate) raw: RawNode<LogStorage>,
    pub(crate) effects: VecDeque<Effect>,
    pub(crate) gate: SyncGate,
    pub(crate) acks: Acks,
    pub(crate) reads: Reads,
    /// The last reported role, so that only changes are reported.
    pub(crate) reported_role: (Role, View, Option<NodeId>),
    pub(crate) reported_vote: Vote,
    /// The number of the last append with a vote, until it is synced.
    pub(crate) pending_vote: Option<u64>,
    /// The last view in which vote requests were sent.
    pub(crate) asked: Option<View>,
    /// The last commit index that was announced without a block.
    pub(crate) announced: u64,
    /// Incremented by each call that may change the result of `admit`.
    pub(crate) stamp: u64,
    clock: Clock,
    ticks: Ticks,
    rng: ChaCha8Rng,
    /// Whether this node starts elections.
    campaigns: bool,
    /// The election timeout in ticks, and the role and term for which it was drawn.
    election_ticks: usize,
    drawn_for: (StateRole, u64),
}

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

/// Too many reads are waiting for confirmation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("too many reads are waiting for confirmation")]
pub struct TooManyReads;

/// The state has changed between `admit` and `step`, so the message had no effect. Admit it again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the state has changed since the message was admitted")]
pub struct StaleAdmission;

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

impl Consensus {
    /// Creates a follower from `restored`. It waits for a leader, or for its election timeout.
    ///
    /// # Errors
    /// If `config` contradicts itself.
    pub fn new(config: &Config, restored: Restored, now: Time) -> Result<Self, ConfigError> {
        let ticks = config.ticks()?;
        let start = Configuration::of(config.voters.iter().copied());
        let vote = restored.vote();
        let Restored { mut log, .. } = restored;
        log.set_bytes_max(config.retained_bytes_max);
        log.release(0);
        let applied = log.applied();
        let hard_state = HardState {
            term: vote.view.0,
            vote: vote.voted_for.map_or(raft::INVALID_ID, |node| node.0),
            commit: applied,
            ..HardState::default()
        };
        let refused = ConfigError::ConfigurationNotAllowed;
        let configuration = log.configuration_at(&start, applied).ok_or(refused.clone())?;
        log.configuration_at(&start, log.last()).ok_or(refused)?;
        let storage = LogStorage { log, hard_state, configuration: conf_state(&configuration) };
        let raw = RawNode::new(&engine_config(config.id, ticks, applied), storage, &silent_logger())
            .expect("Config::ticks has checked the configuration");

        let mut rng = seeded(config.seed, config.id);
        let incarnation = rng.next_u64();
        let mut consensus = Self {
            id: config.id,
            start,
            configuration,
            effects: VecDeque::new(),
            gate: SyncGate::default(),
            acks: Acks::default(),
            reads: Reads::new(config.id, incarnation, ticks.heartbeat),
            reported_role: (Role::Follower, vote.view, None),
            reported_vote: vote,
            pending_vote: None,
            asked: None,
            announced: applied,
            stamp: 0,
            clock: Clock::new(now, config.tick, ticks.election_max),
            ticks,
            rng,
            campaigns: true,
            election_ticks: 0,
            drawn_for: (StateRole::Leader, 0),
            raw,
        };
        consensus.settle();
        Ok(consensus)
    }

    /// Shortens the first election timeout to one heartbeat and the random part. Call it after a start, once the channels to the
    /// peers are open. The rest of the timeout only tolerates lost heartbeats of a known leader. If there is a leader, its
    /// followers refuse the pre-vote (Raft dissertation, section 9.6).
    pub fn shorten_first_election_timeout(&mut self) {
        self.raw.raft.election_elapsed = self.ticks.election_min.saturating_sub(self.ticks.heartbeat);
    }

    /// Advances the clock to `now`, and performs all heartbeats, elections and retries that are due.
    ///
    /// Call this first in each event, so that the event is handled at its own time.
    pub fn handle_timeout(&mut self, now: Time) {
        let ticks = self.clock.advance(now);
        if ticks == 0 {
            return;
        }
        for _ in 0..ticks {
            let raft = &mut self.raw.raft;
            if !self.campaigns && raft.state != StateRole::Leader {
                // This is long enough to grant votes to others, and too short to request any.
                let most = self.election_ticks.saturating_sub(2).max(self.ticks.election_min);
                raft.election_elapsed = raft.election_elapsed.min(most);
            }
            self.raw.tick();
            self.redraw_election_timeout();
        }
        if let Some(question) = self.reads.passed(ticks) {
            self.raw.read_index(context_bytes(Some(question)).to_vec());
        }
        self.settle();
    }

    /// The latest time for the next call of [`Consensus::handle_timeout`].
    pub fn poll_timeout(&self) -> Option<Time> {
        let raft = &self.raw.raft;
        let engine = if raft.state == StateRole::Leader {
            let heartbeat = raft.heartbeat_timeout().saturating_sub(raft.heartbeat_elapsed());
            heartbeat.min(raft.election_timeout().saturating_sub(raft.election_elapsed))
        } else if raft.promotable() && self.campaigns {
            self.election_ticks.saturating_sub(raft.election_elapsed)
        } else {
            // Only the check for an active leader is due, which matters when a candidate requests a vote.
            self.ticks.election_max
        };
        let ticks = self.reads.next_retry().map_or(engine as u64, |retry| retry.min(engine as u64));
        Some(self.clock.after(ticks.max(1)))
    }

    /// The position of the next block.
    ///
    /// # Errors
    /// If this node is not the leader, or is transferring its leadership.
    pub fn next_block(&self) -> Result<NextBlock, ProposeError> {
        let raft = &self.raw.raft;
        if raft.state != StateRole::Leader {
            return Err(ProposeError::NotLeader { leader: self.leader() });
        }
        if let Some(to) = raft.lead_transferee {
            return Err(ProposeError::TransferPending { to: NodeId(to) });
        }
        let log = &self.raw.store().log;
        let first_seqno = log.next_seqno_after(log.last()).expect("the last entry is in the window or before it");
        Ok(NextBlock { index: LogIndex(log.last() + 1), view: View(raft.term), first_seqno: Seqno(first_seqno) })
    }

    /// Appends and replicates a block that was sealed for the current [`Consensus::next_block`].
    ///
    /// # Errors
    /// If this node cannot propose entries, or `record` does not extend the log.
    pub fn propose(&mut self, record: &LogRecord) -> Result<(), ProposeError> {
        let expected = self.next_block()?;
        let place = NextBlock { index: record.index, view: record.view, first_seqno: record.first_seqno };
        if place != expected || record.kind != EntryKind::Block {
            return Err(ProposeError::NotNext { expected });
        }
        let (count, size) = (record.count, record.payload.len());
        if count as usize > BLOCK_TRANSACTIONS_MAX || size > BLOCK_BYTES_MAX {
            return Err(ProposeError::TooLarge { count, size });
        }
        let entries = vec![entry_of(record)].into();
        let message = Message { msg_type: MessageType::MsgPropose, from: self.id.0, entries, ..Message::default() };
        self.raw.step(message).expect("a leader without a pending transfer and without a size limit takes a proposal");
        let log = &self.raw.raft.raft_log;
        assert_eq!(
            (log.last_index(), log.last_term()),
            (place.index.0, place.view.0),
            "appended where it was sealed for"
        );
        self.settle();
        Ok(())
    }

    /// Appends and replicates a configuration change. Each node applies it when it commits there. The record is part of
    /// [`Effect::Append`], and followers verify it like any other entry.
    ///
    /// # Errors
    /// If this node cannot propose entries, another change is pending, or the configuration does not allow this one.
    pub fn change_configuration(&mut self, change: ConfigurationChange) -> Result<LogRecord, ChangeError> {
        let place = self.next_block()?;
        let log = &self.raw.store().log;
        // A leader must first commit an entry of its own view, so that it knows which earlier changes are committed
        // (dissertation, section 4.1, with its later correction).
        if log.is_changing() || log.view(log.applied()) != Some(place.view.0) {
            return Err(ChangeError::Pending);
        }
        if self.configuration.after(change).is_none() {
            return Err(ChangeError::NotAStep { change });
        }
        if change.step == ConfigurationStep::Remove && change.node == self.id {
            return Err(ChangeError::Leader);
        }
        let record = LogRecord {
            index: place.index,
            view: place.view,
            kind: EntryKind::Configuration,
            first_seqno: place.first_seqno,
            count: 0,
            payload: change.to_bytes().into(),
        };
        // This bypasses the engine's proposal, which would decode the data as its own message type.
        let raft = &mut self.raw.raft;
        let is_appended = raft.append_entry(&mut [entry_of(&record)]);
        assert!(is_appended, "a leader without a size limit appends");
        raft.pending_conf_index = place.index.0;
        raft.bcast_append();
        self.settle();
        Ok(record)
    }

    /// Applies a committed configuration change.
    pub(crate) fn apply_change(&mut self, record: &LogRecord) {
        let change =
            ConfigurationChange::from_bytes(&record.payload).expect("the entry was checked when it was appended");
        self.configuration = self.configuration.after(change).expect("the entry was checked when it was appended");
        let kind = match change.step {
            ConfigurationStep::AddLearner => ConfChangeType::AddLearnerNode,
            ConfigurationStep::Promote => ConfChangeType::AddNode,
            ConfigurationStep::Remove => ConfChangeType::RemoveNode,
        };
        let single = ConfChangeSingle { node_id: change.node.0, change_type: kind, ..ConfChangeSingle::default() };
        let engine_change = ConfChangeV2 { changes: vec![single].into(), ..ConfChangeV2::default() };
        let state = self.raw.apply_conf_change(&engine_change).expect("the engine takes a step of one node");
        assert!(is_same(&state, &self.configuration), "the engine and we agree on who takes part");
        // The engine lets a removed leader continue. This node won the election while its removal was pending.
        let raft = &mut self.raw.raft;
        if raft.state == StateRole::Leader && !self.configuration.voters.contains(&self.id) {
            raft.become_follower(raft.term, raft::INVALID_ID);
        }
    }

    /// Decodes and validates a message of `from`. The state does not change: verify [`Admitted::entries`], then call
    /// [`Consensus::step`].
    ///
    /// Payloads are slices of `bytes` and keep them in memory.
    ///
    /// # Errors
    /// If no correct peer sends such a message.
    pub fn admit(&self, from: NodeId, bytes: Untrusted<Bytes>) -> Result<Admitted, PeerMisbehaved> {
        self.admission_context().admit(from, bytes)
    }

    /// Like [`Consensus::admit`], for a sender that is not in the node list, as far as this node knows. Members may
    /// have added it in an entry that only the sender can provide. So it may act as leader or candidate, with
    /// restrictions: it can only append entries that are followed by a signed block, which the caller verifies. It can
    /// commit entries only up to `commit_max`, which the caller knows from another source. It cannot answer reads or
    /// transfer leadership.
    ///
    /// Its votes, acknowledgements and reads count if `counts_in_quorum` is true and it participates.
    ///
    /// # Errors
    /// If no correct peer sends such a message.
    pub fn admit_unlisted(
        &self,
        from: NodeId,
        bytes: Untrusted<Bytes>,
        counts_in_quorum: bool,
        commit_max: LogIndex,
    ) -> Result<Admitted, PeerMisbehaved> {
        AdmissionContext { counts_in_quorum, commit_max: Some(commit_max.0), ..self.admission_context() }
            .admit(from, bytes)
    }

    /// Applies a valid message.
    ///
    /// # Errors
    /// If another call came between `admit` and `step`. The message then has no effect.
    pub fn step(&mut self, admitted: Admitted) -> Result<(), StaleAdmission> {
        if admitted.stamp != self.stamp {
            return Err(StaleAdmission);
        }
        if let Some(message) = admitted.message {
            let is_announcement = self.acks.is_announcement(self.raw.raft.term, &message);
            // The engine returns errors only for dropped proposals and unknown senders, which `admit` excludes.
            self.raw.step(message).expect("the engine accepts admitted messages");
            if is_announcement {
                drop_answer(&mut self.raw.raft.msgs);
            }
            self.settle();
        }
        Ok(())
    }

    /// The host has synced [`Append`](crate::Append) `number` and all earlier ones.
    ///
    /// Unknown and repeated numbers have no effect.
    pub fn persisted(&mut self, number: u64) {
        let Some((last, mut messages)) = self.gate.synced(number) else { return };
        self.raw.on_persist_ready(last);
        self.pending_vote.take_if(|vote| *vote <= last);
        drop_included(&mut messages);
        self.send_synced(&messages);
        self.settle();
    }

    /// Requests an index for a linearizable read. [`Effect::ReadReady`] returns it with the same `context`. Works on
    /// every node, and repeats the request until it is confirmed.
    ///
    /// # Errors
    /// If too many reads are waiting.
    pub fn read_index(&mut self, context: u64) -> Result<(), TooManyReads> {
        if !self.reads.add(context) {
            return Err(TooManyReads);
        }
        self.settle();
        Ok(())
    }

    /// Cancels the read with this `context`.
    pub fn forget_read(&mut self, context: u64) {
        self.reads.forget(context);
    }

    /// Transfers leadership to `to`. The node accepts no proposals until `to` leads or the minimum election timeout has
    /// passed.
    ///
    /// # Errors
    /// If this node is not the leader, or `to` is not another voter.
    pub fn transfer_leadership(&mut self, to: NodeId) -> Result<(), TransferError> {
        if self.role() != Role::Leader {
            return Err(TransferError::NotLeader);
        }
        if to == self.id || !self.configuration.voters.contains(&to) {
            return Err(TransferError::NotAPeer { to });
        }
        self.raw.transfer_leader(to.0);
        self.settle();
        Ok(())
    }

    /// Stops this node from starting elections. It still votes and follows a leader.
    pub fn stop_campaigning(&mut self) {
        self.campaigns = false;
        self.settle();
    }

    /// The channel to `node` has closed. Messages may be lost, so a leader probes the follower again.
    pub fn unreachable(&mut self, node: NodeId) {
        self.acks.unreachable(node);
        self.raw.report_unreachable(node.0);
        self.settle();
    }

    /// Answers [`Effect::NeedRecords`] with records from its `from` on, or none if the read failed. Each such effect
    /// needs an answer, otherwise the follower never catches up.
    ///
    /// The caller must verify that these are the appended records: followers verify them too, and would reject this
    /// node's messages.
    ///
    /// # Errors
    /// If the records were not requested, or differ from this log.
    pub fn records_read(&mut self, from: LogIndex, records: &[LogRecord]) -> Result<(), RecordsRefused> {
        self.raw.mut_store().log.fetched(from.0, records)?;
        if self.role() == Role::Leader {
            self.send_fetched();
        } else {
            self.raw.mut_store().log.forget_fetched();
        }
        self.settle();
        Ok(())
    }

    /// The next effect.
    pub fn poll_effect(&mut self) -> Option<Effect> {
        self.effects.pop_front()
    }

    /// This node's slot.
    pub fn id(&self) -> NodeId {
        self.id
    }

    /// The role of this node in [`Consensus::view`].
    pub fn role(&self) -> Role {
        match self.raw.raft.state {
            StateRole::Follower => Role::Follower,
            StateRole::PreCandidate | StateRole::Candidate => Role::Candidate,
            StateRole::Leader => Role::Leader,
        }
    }

    /// The current view.
    pub fn view(&self) -> View {
        View(self.raw.raft.term)
    }

    /// The leader of that view, if known.
    pub fn leader(&self) -> Option<NodeId> {
        node(self.raw.raft.leader_id)
    }

    /// The current configuration, as committed.
    pub const fn configuration(&self) -> &Configuration {
        &self.configuration
    }

    /// All nodes in the current configuration or in a later, uncommitted one.
    pub fn participants(&self) -> impl Iterator<Item = NodeId> + '_ {
        let under_way = self.raw.store().log.changes_under_way().map(|change| change.node);
        self.configuration.members().chain(under_way)
    }

    /// The configuration change at entry `index`, if there is one.
    pub fn change_at(&self, index: LogIndex) -> Option<ConfigurationChange> {
        self.raw.store().log.change_at(index.0)
    }

    /// Whether a configuration change is pending.
    pub fn is_changing_configuration(&self) -> bool {
        self.raw.store().log.is_changing()
    }

    /// The target of a leadership transfer in progress.
    pub fn transferring_to(&self) -> Option<NodeId> {
        self.raw.raft.lead_transferee.map(NodeId)
    }

    /// The last entry of the log, which may not be synced yet, and its view.
    pub fn last(&self) -> (LogIndex, View) {
        let log = &self.raw.store().log;
        (LogIndex(log.last()), View(log.last_view()))
    }

    /// The last entry that was reported in [`Effect::Committed`], or restored as committed.
    pub fn committed(&self) -> LogIndex {
        LogIndex(self.raw.store().log.applied())
    }

    /// The view of entry `index`, if the log contains it.
    pub fn view_at(&self, index: LogIndex) -> Option<View> {
        self.raw.store().log.view(index.0).map(View)
    }

    /// The entry at `index`, if it is still in memory: see [`Config::retained_bytes_max`].
    pub fn record(&self, index: LogIndex) -> Option<LogRecord> {
        self.raw.store().log.slot(index.0).map(Slot::record)
    }

    /// The last entry that has at most this index and this view; 0 if there is none.
    pub fn last_up_to(&self, index: LogIndex, view: View) -> LogIndex {
        let log = &self.raw.store().log;
        LogIndex(log.last_up_to_view(index.0.min(log.last()), view.0))
    }

    /// The log up to the committed entry `last`, for a snapshot. `next_seqno` follows it.
    pub fn prefix(&self, last: LogIndex, next_seqno: Seqno) -> LogPrefix {
        self.raw.store().log.prefix(last.0, next_seqno)
    }

    /// The progress of each peer, ordered by node; empty unless this node leads.
    pub fn peers(&self) -> Vec<PeerProgress> {
        if self.role() != Role::Leader {
            return Vec::new();
        }
        let progress = |node: &NodeId| {
            let progress = self.raw.raft.prs().get(node.0)?;
            let matched = LogIndex(progress.matched);
            Some(PeerProgress { node: *node, matched, recently_active: progress.recent_active })
        };
        let others: Vec<_> = self.configuration.members().filter(|node| *node != self.id).collect();
        others.iter().filter_map(progress).collect()
    }

    /// The last entry that all nodes have on disk, including those without a vote; `None` unless this node leads.
    pub fn matched_by_all(&self) -> Option<LogIndex> {
        let matched = self.raw.raft.prs().iter().map(|(_, progress)| LogIndex(progress.matched));
        matched.min().filter(|_| self.role() == Role::Leader)
    }

    fn admission_context(&self) -> AdmissionContext<'_> {
        let raft = &self.raw.raft;
        AdmissionContext {
            id: self.id,
            start: &self.start,
            configuration: &self.configuration,
            role: raft.state,
            view: self.view(),
            leader: self.leader(),
            committed: raft.raft_log.committed,
            asked: self.asked,
            incarnation: self.reads.incarnation(),
            takes_reads: raft.pending_read_count() < PEER_READS_MAX,
            log: &self.raw.store().log,
            stamp: self.stamp,
            counts_in_quorum: true,
            commit_max: None,
        }
    }

    /// The engine draws a random election timeout whenever its role or term changes (`reset`). This replaces it with
    /// one that derives from the seed, so that runs can be replayed.
    pub(crate) fn redraw_election_timeout(&mut self) {
        let raft = &mut self.raw.raft;
        let drawn_for = (raft.state, raft.term);
        if !self.campaigns {
            self.election_ticks = self.ticks.election_max - 1;
        } else if drawn_for != self.drawn_for {
            let spread = self.ticks.election_max - self.ticks.election_min;
            self.election_ticks = self.ticks.election_min + self.rng.next_u32() as usize % spread;
            self.drawn_for = drawn_for;
        }
        raft.set_randomized_election_timeout(self.election_ticks);
    }
}

fn conf_state(configuration: &Configuration) -> ConfState {
    let ids = |nodes: &BTreeSet<NodeId>| nodes.iter().map(|node| node.0).collect::<Vec<_>>();
    ConfState::from((ids(&configuration.voters), ids(&configuration.learners)))
}

fn is_same(state: &ConfState, configuration: &Configuration) -> bool {
    let nodes = |ids: &[u64]| ids.iter().copied().map(NodeId).collect::<BTreeSet<_>>();
    nodes(state.get_voters()) == configuration.voters && nodes(state.get_learners()) == configuration.learners
}

/// The engine's "no node" as `None`.
pub(crate) fn node(id: u64) -> Option<NodeId> {
    (id != raft::INVALID_ID).then_some(NodeId(id))
}

fn engine_config(id: NodeId, ticks: Ticks, applied: u64) -> raft::Config {
    raft::Config {
        id: id.0,
        election_tick: ticks.election_min,
        heartbeat_tick: ticks.heartbeat,
        min_election_tick: ticks.election_min,
        max_election_tick: ticks.election_max,
        applied,
        max_size_per_msg: MESSAGE_ENTRIES_BYTES_MAX,
        max_inflight_msgs: APPENDS_IN_FLIGHT_MAX,
        check_quorum: true,
        pre_vote: true,
        read_only_option: ReadOnlyOption::Safe,
        // `announce_commit` does this with fewer messages.
        skip_bcast_commit: true,
        // The size of a combined message would be unbounded.
        batch_append: false,
        priority: 0,
        // The engine would drop an executed block. Requests are limited before execution.
        max_uncommitted_size: NO_LIMIT,
        max_committed_size_per_ready: NO_LIMIT,
    }
}

/// The engine's log lines add nothing to the effects, and some contain whole messages.
fn silent_logger() -> slog::Logger {
    slog::Logger::root(slog::Discard, slog::o!())
}

fn seeded(seed: u64, id: NodeId) -> ChaCha8Rng {
    let mut bytes = [0; 32];
    bytes[..8].copy_from_slice(&seed.to_le_bytes());
    bytes[8..16].copy_from_slice(&id.0.to_le_bytes());
    ChaCha8Rng::from_seed(bytes)
}

/// The most unconfirmed reads of peers at a leader: each node has one read in progress, and may have repeated it.
const PEER_READS_MAX: usize = 256;
