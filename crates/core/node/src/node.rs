//! [`Node`]: the state machine, and the dispatch of its events.

pub mod clients;
pub mod follower;
pub mod layers;
pub mod leader;
pub mod records;
pub mod recover;
pub mod start;

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use rand_chacha::ChaCha20Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use synod_consensus::{Consensus, Effect, Promise, Restored};
use synod_types::boundary::FreeSpace;
use synod_types::{Encode, LogIndex, NodeId, Time, Untrusted, View, limits};

use crate::accountability::Accountability;
use crate::continuity::Continuity;
use crate::event::{Action, Availability, Event, Protocols, Role, Status, StopReason};
use crate::governance::tables::GovernanceTables;
use crate::key_manager::forgetting::Forgetting;
use crate::keys::epochs::DeferredMessage;
use crate::log::Log;
use crate::log::synced::REPEAT_DELAY;
use crate::membership::Membership;
use crate::node::leader::Leader;
use crate::peer::PeerMessage;
use crate::probe::Probe;
use crate::reads::Reads;
use crate::requests::Requests;
use crate::requests::inbox::Origin;
use crate::resume::unconfirmed_peers::UnconfirmedPeers;
use crate::resume::{KnownNodes, LocalState, Promises, Resuming};
use crate::snapshot::Schedule;

/// One node of a network, without its worker, disk and sockets.
///
/// ```text
///   events in:   handle(now, event)          peer bytes, requests, Executed, Persisted, Timeout
///   actions out: poll_action() until None    Send, Append, Worker, Respond, ReadLedger, Open
///   time:        poll_timeout()              when to send Timeout if no other event comes first
/// ```
///
/// The same events at the same times lead to the same actions, except for signature bytes.
pub struct Node {
    pub(crate) id: NodeId,
    pub(crate) engine: Engine,
    pub(crate) log: Log,
    pub(crate) leader: Leader,
    pub(crate) requests: Requests,
    pub(crate) reads: Reads,
    pub(crate) membership: Membership,
    pub(crate) promises: Promises,
    pub(crate) continuity: Continuity,
    pub(crate) accountability: Accountability,
    pub(crate) governance: GovernanceTables,
    pub(crate) rng: ChaCha20Rng,
    pub(crate) snapshots: Schedule,
    /// A block, until the keys for its check arrive.
    pub(crate) waiting_for_keys: Option<DeferredMessage>,
    pub(crate) forgetting: Forgetting,
    pub(crate) probe: Box<dyn Probe>,
    pub(crate) actions: VecDeque<Action>,
    /// When to look for expired requests.
    pub(crate) expiry_at: Option<Time>,
    /// The deadline and the reason of a shutdown that waits for a leadership transfer.
    pub(crate) stopping: Option<(Time, StopReason)>,
    pub(crate) stopped: bool,
}

/// The consensus engine, or the step before it runs.
pub(crate) enum Engine {
    /// The node is still reading its disk.
    Idle,
    /// Peers have not confirmed the disk yet. Without an engine the node cannot vote or acknowledge.
    Resuming { resuming: Resuming, restored: Option<Box<(synod_consensus::Config, Restored)>> },
    /// The node participates.
    Running(Box<Consensus>),
}

/// The reasons to act without an event.
#[derive(Clone, Copy)]
enum Timer {
    /// An election, a heartbeat or a retry is due. Before the engine runs: the next question to the peers.
    Consensus,
    /// The next block closes, even if more requests would fit.
    CloseBlock,
    /// The session keys must be replaced: see [`crate::keys::epochs`].
    BeginEpoch,
    /// Old session keys expire, or shares are missing: see [`crate::key_manager::forgetting`].
    OldKeys,
    /// Requests and reads may have expired.
    ExpireRequests,
    /// A leader that shuts down stops waiting for its successor.
    Stop,
    /// The peers should know the synced end of the log.
    AnnounceSynced,
    /// Proofs and leases need attention: see [`crate::accountability`].
    Review,
}

impl Timer {
    const ALL: [Self; 8] = [
        Self::Consensus,
        Self::CloseBlock,
        Self::BeginEpoch,
        Self::OldKeys,
        Self::ExpireRequests,
        Self::Stop,
        Self::AnnounceSynced,
        Self::Review,
    ];
}

/// How often to look for expired requests: short compared to the time that they may wait.
const EXPIRY_INTERVAL: Duration = Duration::from_millis(250);

impl Node {
    /// Handles one event. `now` must not decrease between calls.
    ///
    /// # Panics
    /// If the host, the worker or the engine breaks its contract: the node stops instead of giving wrong answers.
    /// Clients and peers cannot cause a panic.
    pub fn handle(&mut self, now: Time, event: Event) {
        if self.stopped {
            return;
        }
        if self.accountability.forks.is_dropping() {
            return self.finish_dropping(&event);
        }
        self.advance(now);
        match event {
            Event::PeerAuthenticated { peer, key } => drop(self.membership.peer_keys.insert(peer, key)),
            Event::PeerProtocol { peer, protocol } => drop(self.membership.peer_protocols.insert(peer, protocol)),
            Event::PeerConnected(peer) => self.on_peer_connected(peer),
            Event::PeerClosed(peer) => self.on_peer_closed(peer),
            Event::PeerMessage { from, bytes } => self.on_peer_message(now, from, bytes),
            Event::Requests(requests) => requests.into_iter().for_each(|request| {
                self.admit(now, Origin::Client(request.token), request);
            }),
            Event::Query { token, query } => self.on_query(now, token, query),
            Event::Executed(executed) => self.on_executed(executed),
            Event::Persisted(ticket) => self.on_persisted(now, ticket),
            Event::LedgerRead { ticket, records } => self.on_ledger_read(now, ticket, records),
            Event::Opened { ticket, found } => self.on_opened(ticket, found),
            Event::Reexecuted(result) => self.on_reexecuted(now, result),
            Event::Attested { binding, evidence } => self.on_attested(now, binding, evidence.as_deref()),
            #[cfg(feature = "adversary")]
            Event::Lie(lie) => self.accountability.adversary.lie = Some(lie),
            Event::FreeSpace(space) => self.on_free_space(now, space),
            Event::SnapshotEnded(checkpoint) => self.snapshots.ended(checkpoint),
            Event::OldKeysNeeded => self.need_old_keys(now),
            Event::Timeout => {}
            Event::Shutdown => self.shut_down(now, StopReason::Shutdown),
        }
        self.settle(now);
    }

    /// The next action, if any.
    pub fn poll_action(&mut self) -> Option<Action> {
        self.actions.pop_front()
    }

    /// When to send [`Event::Timeout`] if no other event comes first.
    pub fn poll_timeout(&self) -> Option<Time> {
        Timer::ALL
            .into_iter()
            .filter_map(|timer| self.deadline(timer))
            .min()
            .filter(|_| !self.accountability.forks.is_dropping())
    }

    /// When `timer` expires, if it is set.
    fn deadline(&self, timer: Timer) -> Option<Time> {
        match timer {
            Timer::Consensus => match &self.engine {
                Engine::Idle => None,
                Engine::Resuming { resuming, .. } => Some(resuming.wakes_at()),
                Engine::Running(consensus) => consensus.poll_timeout(),
            },
            Timer::CloseBlock => self.block_closes_at(),
            Timer::BeginEpoch => self.epoch_begins_at(),
            Timer::OldKeys => self.old_keys_deadline(),
            Timer::ExpireRequests => self.expiry_at,
            Timer::Stop => self.stopping.map(|(at, _)| at),
            Timer::AnnounceSynced => self.log.synced.announce_at(),
            Timer::Review => self.review_at(),
        }
    }

    /// The status of the node.
    pub fn status(&self) -> Status {
        let last = &self.log.chain.last().tip;
        let (mut role, view, leader) = match &self.engine {
            Engine::Idle | Engine::Resuming { .. } => (Role::Resuming, last.entry_view, None),
            Engine::Running(consensus) => (role(consensus), consensus.view(), consensus.leader()),
        };
        if self.membership.removed {
            role = Role::Removed;
        } else if role == Role::Follower && self.availability() == Availability::Joining {
            // As far as this node knows, the node list does not contain its key.
            role = Role::Joining;
        } else if role == Role::Joining && self.is_validating() {
            role = Role::Validator;
        }
        let epoch = last.epoch;
        let (last, committed) = (self.log.chain.last().txid(), self.log.history.committed());
        let FreeSpace { disk_low, memory_low, .. } = self.requests.free_space;
        let pause = self.governance.committed_pause();
        let protocol = Protocols { in_force: self.governance.protocol(), known_by_all: self.protocol_of_all() };
        Status { id: self.id, role, view, leader, last, committed, epoch, disk_low, memory_low, pause, protocol }
    }

    /// The last log entry that all nodes have on disk, and the last one of this node; `None` unless it leads.
    pub fn replicated(&self) -> Option<(LogIndex, LogIndex)> {
        let Engine::Running(consensus) = &self.engine else { return None };
        Some((consensus.matched_by_all()?, self.log.chain.last().tip.index))
    }

    /// Mixes fresh randomness into the generator, so that [`crate::Config::seed`] does not determine the keys of later epochs.
    pub fn add_entropy(&mut self, fresh: [u8; 32]) {
        let mut old = [0; 32];
        self.rng.fill_bytes(&mut old);
        self.rng = ChaCha20Rng::from_seed(synod_crypto::sha256(&[&old, &fresh]).0);
    }

    /// The number of application calls that wait for a block or a leader.
    pub const fn waiting_calls(&self) -> usize {
        self.requests.inbox.queued_calls()
    }

    /// The governance tables.
    pub const fn governance_tables(&self) -> &GovernanceTables {
        &self.governance
    }

    /// Notifies `probe` of the stages that blocks pass in this node.
    pub fn set_probe(&mut self, probe: impl Probe + 'static) {
        self.probe = Box::new(probe);
    }

    /// Starts the node after it has read its disk.
    pub(crate) fn begin(&mut self, now: Time) {
        self.keep_keys(now);
        self.advance(now);
        self.settle(now);
    }

    /// Advances all clocks to `now`.
    fn advance(&mut self, now: Time) {
        match &mut self.engine {
            Engine::Idle => {}
            Engine::Resuming { resuming, .. } => {
                if resuming.is_time_to_ask(now) && !self.membership.removed {
                    self.ask_all();
                }
            }
            Engine::Running(consensus) => consensus.handle_timeout(now),
        }
        self.drain_effects(now);
        for timer in [Timer::OldKeys, Timer::ExpireRequests, Timer::Stop, Timer::AnnounceSynced, Timer::Review] {
            if self.deadline(timer).is_some_and(|at| at <= now) {
                self.on_timer(now, timer);
            }
        }
    }

    fn on_timer(&mut self, now: Time, timer: Timer) {
        match timer {
            // Every event advances the engine first, and begins an epoch or closes a block that is due at its end.
            Timer::Consensus | Timer::BeginEpoch | Timer::CloseBlock => {}
            Timer::OldKeys => self.on_old_keys_timer(now),
            Timer::ExpireRequests => self.expire(now),
            Timer::Stop => {
                let (_, reason) = self.stopping.expect("the timer is set");
                self.stop(reason);
            }
            Timer::AnnounceSynced => self.announce_synced(now),
            Timer::Review => self.review(now),
        }
    }

    /// Processes the consequences of an event, then sends the responses.
    fn settle(&mut self, now: Time) {
        self.resume_if_confirmed(now);
        self.drain_effects(now);
        self.reconfigure(now);
        self.begin_epoch_if_due(now);
        self.establish_continuity(now);
        self.pump(now);
        self.drain_effects(now);
        let is_idle = self.requests.inbox.is_idle() && self.reads.is_idle();
        self.expiry_at = if is_idle { None } else { self.expiry_at.or(Some(now.after(EXPIRY_INTERVAL))) };
        self.announce_peers();
        self.flush_answers();
        self.announce_availability();
        self.drop_dead_branch();
        self.stop_if_outdated();
    }

    /// Handles the effects of the engine until none is left.
    pub(crate) fn drain_effects(&mut self, now: Time) {
        loop {
            let Engine::Running(consensus) = &mut self.engine else { return };
            let Some(effect) = consensus.poll_effect() else { return };
            match effect {
                Effect::Send { to, bytes } => self.send_consensus(to, bytes),
                Effect::Truncated { from } => self.on_truncated(from),
                Effect::Append(append) => self.on_append(append),
                Effect::RoleChanged { role, view, leader } => self.on_role_changed(now, role, view, leader),
                Effect::Committed { records } => {
                    for record in &records {
                        self.on_committed(record);
                        self.check_continuity(now);
                    }
                }
                Effect::ReadReady { context, index } => self.on_read_ready(context, index),
                Effect::NeedRecords { from, to } => self.read_for_peer(from, to),
            }
        }
    }

    fn on_role_changed(&mut self, now: Time, role: synod_consensus::Role, view: View, leader: Option<NodeId>) {
        self.stop_leading();
        if let (Some(unconfirmed_peers), Some(_)) = (&mut self.promises.unconfirmed_peers, leader) {
            unconfirmed_peers.note_view(view);
        }
        if role == synod_consensus::Role::Leader {
            self.start_leading(now, view);
        }
        if let Some((_, reason)) = self.stopping.filter(|_| role != synod_consensus::Role::Leader) {
            self.stop(reason);
        }
        self.requests.inbox.recall(now, leader.map(|leader| (leader, view)));
    }

    /// Sends a message.
    ///
    /// # Panics
    /// If the message exceeds the size limit: the receiver would close the channel, and a retry would close it again.
    pub(crate) fn send(&mut self, to: NodeId, message: &PeerMessage) {
        #[cfg(feature = "adversary")]
        let Some(message) = self.distort(to, message) else { return };
        let bytes = Bytes::from(message.to_bytes());
        assert!(bytes.len() <= limits::PEER_MESSAGE_BYTES_MAX, "blocks and batches are smaller than a message may be");
        self.actions.push_back(Action::Send { to, bytes });
    }

    fn on_peer_connected(&mut self, peer: NodeId) {
        self.requests.inbox.recall_from(peer);
        if self.notify_if_removed(peer) {
            return;
        }
        let is_unconfirmed = self.promises.is_unconfirmed(peer);
        // This must be the first message on a new channel: the peer has seen nothing yet of this node since its start.
        if self.promises.unconfirmed_peers.is_none() || is_unconfirmed {
            self.send(peer, &PeerMessage::Resume);
        }
        // A peer that is starting needs this too, because this node may have stopped before it could announce its log
        // end. An unconfirmed peer gets it after its answer.
        if !is_unconfirmed {
            self.announce_to(&[peer]);
        }
    }

    fn on_peer_closed(&mut self, peer: NodeId) {
        self.membership.peer_keys.remove(&peer);
        self.membership.peer_protocols.remove(&peer);
        if let Engine::Running(consensus) = &mut self.engine
            && consensus.configuration().contains(peer)
        {
            consensus.unreachable(peer);
        }
    }

    /// Drops messages that cannot be decoded: the channel authenticates the sender, not the content.
    fn on_peer_message(&mut self, now: Time, from: NodeId, bytes: Untrusted<Bytes>) {
        let Ok(message) = bytes.check(|bytes| PeerMessage::from_bytes(&bytes)) else { return };
        if self.notify_if_removed(from) || self.ignores(from) {
            return;
        }
        match message {
            // An unlisted peer, or one with an unlisted key, may have joined since and may lead, so its consensus
            // messages count. It must not forward requests or remove this node, and its log end is not remembered.
            PeerMessage::Forward(_) | PeerMessage::Removed if !self.log.is_listed(from) => {}
            PeerMessage::Forward(_) | PeerMessage::Removed | PeerMessage::Synced { .. }
                if self.membership.has_unlisted_key(&self.log, from) => {}
            PeerMessage::Consensus(message) => self.receive_consensus(now, from, message),
            PeerMessage::Forward(requests) => requests.into_iter().for_each(|request| {
                self.admit(now, Origin::Peer(from, request.token), request);
            }),
            // Requests go only to listed leaders, so responses must come from one.
            PeerMessage::ForwardReply(_) if self.listed_leader() != Some(from) => {}
            PeerMessage::ForwardReply(responses) => {
                responses.into_iter().for_each(|response| self.on_forward_reply(from, response));
            }
            PeerMessage::Resume => {
                let (promise, known_nodes) = (self.promises.of_peers.of(from), self.known_nodes());
                self.send(from, &PeerMessage::Remembered { promise, known_nodes });
            }
            PeerMessage::Remembered { promise, known_nodes } => self.on_remembered(now, from, promise, known_nodes),
            PeerMessage::Synced { acknowledged, space_low, continuous } => {
                let (view, index) = acknowledged.signed.statement.entry.rank();
                self.on_acknowledged(now, from, &acknowledged);
                self.repeat_search(from);
                self.promises.of_peers.note(from, Promise::acknowledged(view, index, view));
                self.requests.disk_space.update(from, space_low);
                if let Some(prefix) = continuous.filter(|_| self.log.is_listed(from)) {
                    self.on_continuous_peer(now, prefix);
                }
            }
            PeerMessage::Removed => self.leave(),
            PeerMessage::RequestKeys(check) => self.on_request_keys(now, from, check),
            PeerMessage::Keys(keys) => self.on_keys(now, from, keys),
            PeerMessage::RequestShare(record) => self.on_request_share(from, &record),
            PeerMessage::Share(share) => self.on_share(now, from, &share),
            PeerMessage::RequestAcknowledgement { .. } if self.key_of_peer(from).is_none() => {}
            PeerMessage::RequestAcknowledgement { view, index } => self.on_request_acknowledgement(from, view, index),
            PeerMessage::Acknowledged(acknowledged) => {
                if self.on_acknowledged(now, from, &acknowledged) {
                    self.search_fork(from);
                }
            }
            PeerMessage::Challenge(lease) => self.on_challenge(from, *lease),
            PeerMessage::Proof(proof) => {
                self.on_proof(now, from, *proof);
                self.repeat_search(from);
            }
        }
    }

    fn ask_all(&mut self) {
        for peer in self.peers() {
            self.send(peer, &PeerMessage::Resume);
        }
    }

    fn on_remembered(&mut self, now: Time, from: NodeId, seen: Promise, known_nodes: KnownNodes) {
        let (was_unconfirmed, is_unlisted) =
            (self.promises.is_unconfirmed(from), self.membership.is_unlisted(&self.log, from));
        let checked = match (&mut self.engine, &mut self.promises.unconfirmed_peers) {
            (Engine::Resuming { resuming, .. }, _) => {
                resuming.is_unlisted(from, is_unlisted);
                resuming.confirm(now, from, seen, known_nodes)
            }
            (Engine::Running(consensus), Some(unconfirmed_peers)) => {
                let vote = self.promises.vote_record.vote;
                let view_at = |index| consensus.view_at(index);
                let standing = LocalState { node: self.id, vote, last: consensus.last(), view_at: &view_at };
                unconfirmed_peers.confirm(&standing, from, seen, !is_unlisted)
            }
            (Engine::Idle | Engine::Running(_), _) => Ok(()),
        };
        match checked {
            Err(reason) => self.stop(reason),
            // An unlisted peer stays unconfirmed, and could mistake this for a memory from before this node's start.
            Ok(()) if was_unconfirmed && !self.promises.is_unconfirmed(from) => self.announce_to(&[from]),
            Ok(()) => {}
        }
    }

    fn resume_if_confirmed(&mut self, now: Time) {
        let Engine::Resuming { resuming, restored } = &mut self.engine else { return };
        if self.stopped || !resuming.is_confirmed(now) {
            return;
        }
        let (config, restored) = *restored.take().expect("a node resumes once");
        let (disk, confirmed) = resuming.confirmed();
        self.promises.unconfirmed_peers = Some(UnconfirmedPeers::new(confirmed, disk));
        let mut consensus = Consensus::new(&config, restored, now).expect("the configuration was checked at start");
        consensus.shorten_first_election_timeout();
        if self.membership.removed {
            consensus.stop_campaigning();
        }
        self.engine = Engine::Running(Box::new(consensus));
        // A node on another branch accepts no append, so only the repeated announcement shows its log to the peers.
        self.log.synced.announce_by(now.after(REPEAT_DELAY));
        // The next start should not have to apply as much of the ledger as this one.
        self.take_snapshot_if_due();
    }
}

fn role(consensus: &Consensus) -> Role {
    match consensus.role() {
        _ if !consensus.configuration().voters.contains(&consensus.id()) => Role::Joining,
        synod_consensus::Role::Follower => Role::Follower,
        synod_consensus::Role::Candidate => Role::Candidate,
        synod_consensus::Role::Leader => Role::Leader,
    }
}

impl std::fmt::Debug for Node {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Node").field("status", &self.status()).finish_non_exhaustive()
    }
}
