//! [`Raft`]: [`Consensus`] with the `raft` library. `ready.rs` produces the effects.

mod appointment;
mod limit;
mod proposals;
mod quorums;
mod settings;
mod status;

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use raft::eraftpb::{HardState, Message, MessageType};
use raft::{RawNode, StateRole};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use synod_types::boundary::LogRecord;
use synod_types::{Configuration, ConfigurationChange, Decode, LogIndex, NodeId, QuorumRule, Time, Untrusted, View};

use self::limit::CommitLimit;
use self::quorums::FlexibleQuorums;
use self::settings::{conf_state, engine_config, silent_logger};
use crate::acks::{Acks, drop_answer, drop_included};
use crate::admit::AdmissionContext;
use crate::admitted::Admitted;
use crate::clock::Clock;
use crate::config::{Config, ConfigError, Ticks};
use crate::consensus::Consensus;
use crate::effect::{Appointment, Effect, Role, Vote};
use crate::errors::{ChangeError, ProposeError, StaleAdmission, TooManyReads, TransferError};
use crate::flow::{Flow, probe_without_entries};
use crate::format::PeerMessage;
use crate::log::RecordsRefused;
use crate::misbehaviour::PeerMisbehaved;
use crate::reads::Reads;
use crate::restored::Restored;
use crate::status::Status;
use crate::storage::LogStorage;
use crate::sync_gate::SyncGate;
use crate::translate::context_bytes;

/// The engine that networks use.
pub struct Raft {
    pub(crate) id: NodeId,
    /// The initial configuration.
    start: Configuration,
    /// The current configuration: all changes up to the last committed entry.
    pub(crate) configuration: Configuration,
    pub(crate) raw: RawNode<LogStorage>,
    pub(crate) effects: VecDeque<Effect>,
    pub(crate) gate: SyncGate,
    pub(crate) acks: Acks,
    pub(crate) flow: Flow,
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
    pub(crate) announcement_delay: Duration,
    /// When the current commit index must be announced.
    pub(crate) announce_at: Option<Time>,
    /// The time of the current event.
    pub(crate) now: Time,
    /// Incremented by each call that may change the result of `admit`.
    pub(crate) stamp: u64,
    /// The first discarded entry, until an append removes it from the disk.
    pub(crate) discarded_from: Option<LogIndex>,
    appointment: Option<Appointment>,
    /// The node for which an appointed leader has stopped proposing.
    successor: Option<NodeId>,
    quorums: FlexibleQuorums,
    commit_limit: CommitLimit,
    clock: Clock,
    ticks: Ticks,
    /// The length of a tick in the [`Config`].
    configured_tick: Duration,
    rng: ChaCha8Rng,
    /// Whether this node starts elections.
    campaigns: bool,
    /// Whether it never will again.
    has_retired: bool,
    /// The election timeout in ticks, and the role and term for which it was drawn.
    election_ticks: usize,
    drawn_for: (StateRole, u64),
}

impl Raft {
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
            flow: Flow::default(),
            reads: Reads::new(config.id, incarnation, ticks.heartbeat),
            reported_role: (Role::Follower, vote.view, None),
            reported_vote: vote,
            pending_vote: None,
            asked: None,
            announced: applied,
            announcement_delay: Duration::ZERO,
            announce_at: None,
            now,
            stamp: 0,
            discarded_from: None,
            appointment: None,
            successor: None,
            quorums: FlexibleQuorums::default(),
            commit_limit: CommitLimit::new(applied),
            clock: Clock::new(now, config.tick, ticks.election_max),
            ticks,
            configured_tick: config.tick,
            rng,
            campaigns: true,
            has_retired: false,
            election_ticks: 0,
            drawn_for: (StateRole::Leader, 0),
            raw,
        };
        consensus.settle();
        Ok(consensus)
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
            appointment: self.appointment,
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

impl Consensus for Raft {
    fn handle_timeout(&mut self, now: Time) {
        let ticks = self.clock.advance(now);
        self.now = now;
        if ticks == 0 && self.announce_at.is_none_or(|at| now < at) {
            return;
        }
        for _ in 0..ticks {
            let raft = &mut self.raw.raft;
            if self.appointment.is_some() && raft.state != StateRole::Leader {
                self.tick_as_appointed_follower();
                continue;
            }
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

    fn poll_timeout(&self) -> Option<Time> {
        let raft = &self.raw.raft;
        let engine = if raft.state == StateRole::Leader {
            let heartbeat = raft.heartbeat_timeout().saturating_sub(raft.heartbeat_elapsed());
            heartbeat.min(raft.election_timeout().saturating_sub(raft.election_elapsed))
        } else if self.appointment.is_some() && self.leader().is_none() {
            self.ticks.election_max
        } else if raft.promotable() && self.campaigns {
            self.election_ticks.saturating_sub(raft.election_elapsed)
        } else {
            // Only the check for an active leader is due, which matters when a candidate requests a vote.
            self.ticks.election_max
        };
        let ticks = self.reads.next_retry().map_or(engine as u64, |retry| retry.min(engine as u64));
        self.announce_at.into_iter().chain([self.clock.after(ticks.max(1))]).min()
    }

    fn set_election_timeout(&mut self, timeout: Option<Duration>) {
        self.clock.set_tick(timeout.map_or(self.configured_tick, |timeout| timeout / self.ticks.election_min as u32));
    }

    fn set_announcement_delay(&mut self, delay: Duration) {
        self.announcement_delay = delay;
    }

    fn shorten_first_election_timeout(&mut self) {
        self.raw.raft.election_elapsed = self.ticks.election_min.saturating_sub(self.ticks.heartbeat);
    }

    fn admit(&self, from: NodeId, bytes: Untrusted<Bytes>) -> Result<Admitted, PeerMisbehaved> {
        self.admission_context().admit(from, bytes)
    }

    fn admit_unlisted(
        &self,
        from: NodeId,
        bytes: Untrusted<Bytes>,
        counts_in_quorum: bool,
        commit_max: LogIndex,
    ) -> Result<Admitted, PeerMisbehaved> {
        AdmissionContext { counts_in_quorum, commit_max: Some(commit_max.0), ..self.admission_context() }
            .admit(from, bytes)
    }

    fn skip_committed(&self, message: Bytes) -> Bytes {
        let committed = LogIndex(self.raw.raft.raft_log.committed);
        let rest = PeerMessage::from_shared(&message).ok().and_then(|append| append.entries_after(committed));
        rest.map_or(message, |rest| rest.to_bytes())
    }

    fn step(&mut self, admitted: Admitted) -> Result<(), StaleAdmission> {
        if admitted.stamp != self.stamp {
            return Err(StaleAdmission);
        }
        if let Some((mut message, last)) = admitted.into_message::<Message>() {
            message.mut_entries().retain(|entry| entry.index <= last.0);
            let is_announcement = self.acks.is_announcement(self.raw.raft.term, &message);
            let (from, term) = (message.from, message.term);
            let response = match message.msg_type {
                MessageType::MsgAppendResponse if !message.reject => Some(Some(message.index)),
                MessageType::MsgHeartbeatResponse => Some(None),
                _ => None,
            };
            if self.is_held_back(&message) {
                self.count_vote(message);
            } else {
                // The engine returns errors only for dropped proposals and unknown senders, which `admit` excludes.
                self.raw.step(message).expect("the engine accepts admitted messages");
            }
            if is_announcement {
                drop_answer(&mut self.raw.raft.msgs);
            }
            if let Some(accepted) = response.filter(|_| self.role() == Role::Leader && term == self.raw.raft.term) {
                self.flow.on_response(&mut self.raw.raft, from, accepted);
            }
            self.settle();
        }
        Ok(())
    }

    fn note_alive(&mut self, peer: NodeId) {
        let raft = &mut self.raw.raft;
        match raft.state {
            StateRole::Follower if raft.leader_id == peer.0 => raft.election_elapsed = 0,
            StateRole::Leader => raft.mut_prs().get_mut(peer.0).into_iter().for_each(|it| it.recent_active = true),
            _ => {}
        }
    }

    fn unreachable(&mut self, node: NodeId) {
        self.acks.unreachable(node);
        self.raw.report_unreachable(node.0);
        self.settle();
    }

    fn persisted(&mut self, number: u64) {
        let Some((last, mut messages)) = self.gate.synced(number) else { return };
        self.raw.on_persist_ready(last);
        self.pending_vote.take_if(|vote| *vote <= last);
        drop_included(&mut messages);
        self.send_synced(&messages);
        self.settle();
    }

    fn records_read(&mut self, from: LogIndex, records: &[LogRecord]) -> Result<(), RecordsRefused> {
        self.raw.mut_store().log.fetched(from.0, records)?;
        match self.role() {
            Role::Leader if records.is_empty() => probe_without_entries(&mut self.raw.raft, from.0),
            Role::Leader => self.send_fetched(),
            _ => self.raw.mut_store().log.forget_fetched(),
        }
        self.settle();
        Ok(())
    }

    fn read_index(&mut self, context: u64) -> Result<(), TooManyReads> {
        if !self.reads.add(context) {
            return Err(TooManyReads);
        }
        self.settle();
        Ok(())
    }

    fn forget_read(&mut self, context: u64) {
        self.reads.forget(context);
    }

    fn propose(&mut self, record: &LogRecord) -> Result<(), ProposeError> {
        self.propose_block(record)
    }

    fn change_configuration(&mut self, change: ConfigurationChange) -> Result<LogRecord, ChangeError> {
        self.propose_change(change)
    }

    fn set_quorum_rules(&mut self, rules: Vec<QuorumRule>) {
        self.follow_rules(rules);
    }

    fn limit_commits(&mut self, limit: Option<LogIndex>) {
        self.set_commit_limit(limit);
    }

    fn commit(&mut self, index: LogIndex) {
        self.commit_unasked(index);
    }

    fn transfer_leadership(&mut self, to: NodeId) -> Result<(), TransferError> {
        if self.role() != Role::Leader {
            return Err(TransferError::NotLeader);
        }
        if to == self.id || !self.configuration.voters.contains(&to) {
            return Err(TransferError::NotAPeer { to });
        }
        match self.appointment {
            Some(_) => self.successor = Some(to),
            None => self.raw.transfer_leader(to.0),
        }
        self.settle();
        Ok(())
    }

    fn skip_to(&mut self, view: View) -> bool {
        let is_elected = self.role() == Role::Leader && self.appointment.is_none();
        if !is_elected || view <= self.view() || !self.is_synced() {
            return false;
        }
        self.raw.raft.become_follower(view.0 - 1, raft::INVALID_ID);
        self.settle();
        if self.campaigns {
            // As in a transfer, the voters do not wait for the last leader to fall silent.
            let id = self.id.0;
            let term = self.raw.raft.term;
            let order = Message { msg_type: MessageType::MsgTimeoutNow, from: id, to: id, term, ..Message::default() };
            self.raw.raft.step(order).expect("a follower accepts this message");
            self.settle();
        }
        true
    }

    fn appoint(&mut self, appointment: Option<Appointment>) {
        self.follow_appointment(appointment);
    }

    fn discard_after(&mut self, last: LogIndex) {
        self.shorten_log(last);
    }

    fn stop_campaigning(&mut self) {
        self.has_retired = true;
        self.campaigns = false;
        self.settle();
    }

    fn pause_campaigning(&mut self, is_paused: bool) {
        self.campaigns = !is_paused && !self.has_retired;
        // Nodes that resume together must not all have the longest timeout. No leader has term 0.
        self.drawn_for = (StateRole::Leader, 0);
        self.settle();
    }

    fn poll_effect(&mut self) -> Option<Effect> {
        self.effects.pop_front()
    }
}

/// The engine's "no node" as `None`.
pub(crate) fn node(id: u64) -> Option<NodeId> {
    (id != raft::INVALID_ID).then_some(NodeId(id))
}

fn seeded(seed: u64, id: NodeId) -> ChaCha8Rng {
    let mut bytes = [0; 32];
    bytes[..8].copy_from_slice(&seed.to_le_bytes());
    bytes[8..16].copy_from_slice(&id.0.to_le_bytes());
    ChaCha8Rng::from_seed(bytes)
}

/// The most unconfirmed reads of peers at a leader: each node has one read in progress, and may have repeated it.
const PEER_READS_MAX: usize = 256;
