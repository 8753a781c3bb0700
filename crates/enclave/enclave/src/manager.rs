//! The manager thread: it owns the node, passes events to it and executes its actions.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender};
use std::time::{Duration, Instant};

use synod_api::{Histogram, Service};
use synod_jail::{PendingReexecution, Work};
use synod_node::{Action, Availability, Event, Node, Probe, Refusal, Report, Role, Snapshot, Stage, StopReason};
use synod_peers::{Peers, StoredSnapshots};
use synod_transport::{Clock, HostSink, ToManager};
use synod_types::boundary::{Append, Ticket, ToHost};
use synod_types::{AdapterId, LogIndex, Seqno, Time, TxId};
use synod_worker::ToWorker;
use tokio::sync::mpsc::UnboundedSender;

use crate::link_meter::LinkMeter;
use crate::publisher::Publisher;
use crate::sessions::ToSessions;
use crate::snapshots::{self, FullSnapshot};

/// How often the node gets fresh randomness. An old copy of its generator in memory then predicts no keys.
const RESEED_INTERVAL: Duration = Duration::from_secs(1);

/// How often the node compares clocks with its peers. A wrong reading moves a clock by 5 ms in this time.
const STEERING_INTERVAL: Duration = Duration::from_secs(10);

/// Work that would delay the node, such as opening a sealed block. Its result is an event.
pub type Job = Box<dyn FnOnce() -> Event + Send>;

/// The node, and the parts that its actions address.
pub struct Manager {
    /// The node.
    pub node: Node,
    /// This node's clock.
    pub clock: Clock,
    /// Shared state of all client sessions.
    pub service: Arc<Service>,
    /// Sends messages to the host.
    pub host: HostSink,
    /// The peer channels.
    pub peers: Arc<Peers>,
    /// Passes on what the node has committed.
    pub publisher: Publisher,
    /// The thread that seals snapshots.
    pub to_snapshots: Sender<FullSnapshot>,
    /// The thread that checks the blocks of other nodes.
    pub to_reexecution: Sender<PendingReexecution>,
    /// Sends slow work to the thread for errands, which ends only after this one.
    pub errands: Sender<Job>,
    /// The snapshots on disk.
    pub snapshots: StoredSnapshots,
    /// Sends messages to the sessions thread.
    pub sessions: UnboundedSender<ToSessions>,
}

impl Manager {
    /// Runs until the node stops, and returns the reason; `None` if all senders are gone.
    pub fn run(mut self, inbox: &Receiver<ToManager>) -> Option<StopReason> {
        self.node.set_probe(BlockProbe { service: Arc::clone(&self.service), last: Instant::now() });
        let mut timings = Timings::default();
        // The node's first actions name the nodes in consensus.
        if let Some(reason) = self.act(&mut timings) {
            return Some(reason);
        }
        let mut reseeded = Instant::now();
        let mut steer_at = self.clock.now();
        let mut link_meter = LinkMeter::new();
        loop {
            let first = self.wait(inbox, steer_at)?;
            if self.clock.now() >= steer_at {
                self.steer_clock();
                steer_at = self.clock.now().after(STEERING_INTERVAL);
            }
            if reseeded.elapsed() >= RESEED_INTERVAL {
                self.node.add_entropy(synod_crypto::random_bytes());
                reseeded = Instant::now();
            }
            link_meter.measure(&mut self.node, &self.peers, &self.service.telemetry.links);
            let mut requests = Vec::new();
            let mut others = Vec::new();
            let rest = std::iter::from_fn(|| inbox.try_recv().ok()).take(MESSAGES_AT_ONCE);
            for message in std::iter::once(first).chain(rest) {
                match message {
                    // Merge them into one event: after each event, the node checks whether to close a block.
                    ToManager::Event(Event::Requests(more)) if requests.is_empty() => requests = more,
                    ToManager::Event(Event::Requests(more)) => requests.extend(more),
                    other => others.push(other),
                }
            }
            if !requests.is_empty() {
                timings.arrived(&requests);
                self.node.handle(self.clock.now(), Event::Requests(requests));
            }
            let mut acted = Instant::now();
            for message in others {
                if acted.elapsed() >= ACTIONS_DELAY_MAX {
                    if let Some(reason) = self.act(&mut timings) {
                        return Some(reason);
                    }
                    acted = Instant::now();
                }
                self.handle(message, &mut timings);
            }
            if let Some(reason) = self.act(&mut timings) {
                return Some(reason);
            }
        }
    }

    /// Lets the clock approach the time on which the hosts agree.
    fn steer_clock(&mut self) {
        let (now, host) = (self.clock.now(), Clock::system_time());
        let agreed = self.node.compare_clocks(now, host);
        self.clock.steer(agreed);
        let offset = |time: Time| time.since(agreed).max(agreed.since(time)).as_secs();
        self.service.telemetry.metrics.clock_offset.set(offset(now));
        self.service.telemetry.metrics.host_clock_offset.set(offset(host));
    }

    /// The next message, or a timeout event at `latest` or before. `None` if all senders are gone.
    fn wait(&self, inbox: &Receiver<ToManager>, latest: Time) -> Option<ToManager> {
        let until = self.node.poll_timeout().map_or(latest, |at| at.min(latest));
        match inbox.recv_timeout(until.since(self.clock.now())) {
            Ok(message) => Some(message),
            Err(RecvTimeoutError::Timeout) => Some(ToManager::Event(Event::Timeout)),
            Err(RecvTimeoutError::Disconnected) => None,
        }
    }

    fn handle(&mut self, message: ToManager, timings: &mut Timings) {
        let metrics = &self.service.telemetry.metrics;
        let event = match message {
            ToManager::Event(event) => event,
            // The permit is released when the message is processed.
            ToManager::Peer { from, bytes, permit } => {
                self.node.handle(self.clock.now(), Event::PeerMessage { from, bytes });
                return drop(permit);
            }
        };
        match &event {
            Event::Persisted(ticket) => observe_ended(&mut timings.syncing, *ticket, &metrics.sync),
            Event::Executed(_, completed) => {
                timings.executed(|time| metrics.execute.observe(time));
                metrics.completed.add(completed.len() as u64);
            }
            Event::FreeSpace(space) => {
                metrics.disk_low.set(space.disk_low.into());
                metrics.memory_low.set(space.memory_low.into());
                metrics.disk_free.set(space.disk_mib << 20);
                metrics.memory_free.set(space.memory_mib << 20);
            }
            _ => {}
        }
        self.node.handle(self.clock.now(), event);
    }

    /// Executes all pending actions of the node. Returns the reason if it stopped.
    fn act(&mut self, timings: &mut Timings) -> Option<StopReason> {
        let mut to_worker = Vec::new();
        let mut responses = Vec::new();
        let mut stopped = None;
        while let Some(action) = self.node.poll_action() {
            match action {
                Action::Send { to, lane, bytes } => {
                    self.peers.send(to, lane, bytes, &self.service.telemetry.metrics.peer_messages_dropped);
                }
                Action::Append(append) => {
                    timings.appended(&append, self.node.status().role == Role::Leader);
                    (self.host)(ToHost::Append(append));
                }
                Action::ReadLedger { ticket, range } => (self.host)(ToHost::ReadLedger { ticket, range }),
                Action::Open(opening) => drop(self.errands.send(Box::new(|| opening.run()))),
                Action::Attest(binding) => {
                    let service = Arc::clone(&self.service);
                    let _ = self.errands.send(Box::new(move || service.attester.attest(binding)));
                }
                Action::Reexecute(blocks) => to_worker.push(Work::Reexecution(blocks, self.to_reexecution.clone())),
                Action::RemoveSnapshots { from } => snapshots::remove_from(&self.snapshots, from),
                Action::Report(report) => self.tell_operator(report),
                Action::Worker(message) => {
                    let calls = match &message {
                        ToWorker::Configure(_) => Some(0),
                        other => other.execution().map(|execute| execute.calls.len()),
                    };
                    if let Some(calls) = calls {
                        let queue = &self.service.telemetry.metrics.queue;
                        timings.executing(calls, |time, calls| queue.observe_times(time, calls));
                    }
                    to_worker.push(Work::Message(message));
                }
                Action::Snapshot(snapshot) => to_worker.push(self.snapshot(snapshot)),
                Action::Restored(_) => unreachable!("a running node continues from its own state"),
                Action::Respond(more) if responses.is_empty() => responses = more,
                Action::Respond(more) => responses.extend(more),
                Action::Conflict(actor) => self.service.admission.worker_turns.note_conflict(&actor),
                Action::Reauthenticate(requests) => self.to_sessions(ToSessions::Reauthenticate(requests)),
                Action::Answer { token, result } => {
                    self.to_sessions(ToSessions::Answer { token, result: result.into() })
                }
                Action::Committed { txid, .. } => {
                    self.count_committed(txid, timings);
                    self.publisher.publish(action);
                }
                Action::ServiceRotated(ref next) => {
                    tracing::info!(key = %next.verifying_key().digest(), "the service has a new key");
                    self.publisher.publish(action);
                }
                Action::EpochBegan(ref session) => {
                    tracing::info!(epoch = %session.epoch, "the network has new session keys");
                    self.publisher.publish(action);
                }
                Action::OldKeys(report) => self.publisher.keys.session.update(report),
                Action::GovernanceCommitted(_) | Action::StateCompared { .. } => self.publisher.publish(action),
                Action::PeersChanged(nodes) => self.publisher.nodes.keep(nodes),
                Action::Availability(serving) => {
                    if serving == Availability::Removed {
                        tracing::warn!(
                            "this node was removed and no longer serves clients; shut it down once the others accept writes"
                        );
                    }
                    if serving == Availability::GovernanceOnly(Refusal::NetworkPaused) {
                        let hint = "synod node status shows how members resume it";
                        tracing::warn!(hint, "the network is paused, because all nodes were stopped");
                    }
                    self.service.admission.serving.set(serving);
                }
                Action::Stop { reason } => stopped = Some(reason),
            }
        }
        let worker = &self.service.committed.worker;
        // Sent last: sessions see a snapshot as soon as it is published, and need the views of its transactions.
        if !to_worker.is_empty() {
            worker.send(to_worker, self.node.commit_point());
        }
        if responses.iter().any(|response| response.result.is_ok()) {
            // Clients may read their own writes.
            let sessions = self.sessions.clone();
            worker.when_published(move || drop(sessions.send(ToSessions::Responses(responses))));
        } else if !responses.is_empty() {
            self.to_sessions(ToSessions::Responses(responses));
        }
        self.report(timings);
        stopped
    }

    fn tell_operator(&self, report: Report) {
        match report {
            Report::Proof(proof) => self.service.telemetry.proofs.hold(*proof),
            Report::RenewalRefused => {
                let hint =
                    "compare `synod verify node` with the rules for what nodes run, before the node is suspended";
                tracing::error!(hint, "the network does not accept the evidence for this node's lease");
            }
            Report::EntryRefused { leader, index, fault } => {
                let hint = "see Troubleshooting in the manual";
                tracing::warn!(%leader, %index, reason = %fault, hint, "this node refuses an entry of a leader");
            }
            Report::DiskDisputed { witness } => {
                let hint = "if its disk was emptied or restored from a copy, remove this node, and add a new one";
                tracing::warn!(%witness, hint, "a peer remembers more of this node than its disk contains");
            }
            Report::HandsOver { to, fault } => {
                let hint = "see synod node status, and the earlier warnings of this node";
                tracing::warn!(%to, reason = %fault, hint, "this leader cannot serve, and hands over");
            }
        }
    }

    /// Tells the sessions and the metrics about the state of the node.
    fn report(&self, timings: &mut Timings) {
        let (status, metrics) = (self.node.status(), &self.service.telemetry.metrics);
        let is_leader = status.role == Role::Leader;
        self.service.node.set_leads(is_leader);
        self.service.node.set_gate_facts(self.node.voters(), self.node.inventory());
        self.service.node.set_connected(self.node.connected());
        self.service.node.set_speculation_gas_min(self.node.speculation_gas_min());
        metrics.set_status(&status);
        // A follower forwards requests and executes none.
        timings.keep_waiting(if is_leader { self.node.waiting_calls() as u64 } else { 0 });
        let replicated = self.node.replicated();
        metrics.follower_lag.set(replicated.map_or(0, |(by_all, last)| last.0.saturating_sub(by_all.0)));
        match replicated {
            Some((by_all, _)) => observe_ended(&mut timings.replicating_to_all, by_all, &metrics.replicate_all),
            // This node does not lead.
            None => timings.replicating_to_all.clear(),
        }
    }

    /// Updates the metrics for a committed block that is not yet published.
    fn count_committed(&self, txid: TxId, timings: &mut Timings) {
        let metrics = &self.service.telemetry.metrics;
        let before = self.service.committed.views.last();
        metrics.blocks.count();
        metrics.transactions.add(txid.seqno.0.saturating_sub(before.seqno.0));
        observe_ended(&mut timings.replicating, txid.seqno, &metrics.replicate);
    }

    /// The step that adds the worker's part to a snapshot.
    fn snapshot(&self, node: Box<Snapshot>) -> Work {
        let events = self.service.committed.governance.log.contents();
        let thread = self.to_snapshots.clone();
        // That thread ends only after this one.
        Work::Snapshot(Box::new(move |worker| drop(thread.send(FullSnapshot { node, events, worker }))))
    }

    fn to_sessions(&self, message: ToSessions) {
        // The sessions thread ends after this thread.
        let _ = self.sessions.send(message);
    }
}

/// Start times for the histograms.
#[derive(Debug, Default)]
struct Timings {
    /// Requests that wait for execution: their arrival times and numbers of calls.
    waiting: VecDeque<(Instant, u64)>,
    /// The total number of these calls.
    waiting_calls: u64,
    /// When each unfinished block was sent to the worker.
    executing: VecDeque<Instant>,
    /// When each unsynced append was sent to the disk.
    syncing: VecDeque<(Ticket, Instant)>,
    /// Uncommitted blocks of this leader: the last transaction, and when the block was sent.
    replicating: VecDeque<(Seqno, Instant)>,
    /// Blocks of this leader that a node still lacks, and when they were sent.
    replicating_to_all: VecDeque<(LogIndex, Instant)>,
}

impl Timings {
    fn arrived(&mut self, requests: &[synod_node::ClientRequest]) {
        // The node executes governance requests itself.
        let executed = requests.iter().filter(|request| request.adapter != AdapterId::GOVERNANCE);
        let calls = executed.map(|request| request.calls.len() as u64).sum();
        if calls > 0 {
            self.waiting.push_back((Instant::now(), calls));
            self.waiting_calls += calls;
        }
    }

    /// Requests are executed in order of arrival, so the oldest calls start first. Forwarded requests are not
    /// counted: if there are many, the measured wait is too short.
    fn executing(&mut self, calls: usize, mut observe: impl FnMut(Duration, u64)) {
        let now = Instant::now();
        let mut left = calls as u64;
        while left > 0
            && let Some((since, waiting)) = self.waiting.front_mut()
        {
            let begun = left.min(*waiting);
            observe(now.duration_since(*since), begun);
            left -= begun;
            self.waiting_calls -= begun;
            *waiting -= begun;
            if *waiting == 0 {
                self.waiting.pop_front();
            }
        }
        self.executing.push_back(now);
    }

    /// Drops the youngest entries above `calls`: those requests were refused on arrival.
    fn keep_waiting(&mut self, calls: u64) {
        while self.waiting_calls > calls
            && let Some((_, last)) = self.waiting.back_mut()
        {
            let gone = (self.waiting_calls - calls).min(*last);
            self.waiting_calls -= gone;
            *last -= gone;
            if *last == 0 {
                self.waiting.pop_back();
            }
        }
    }

    fn executed(&mut self, observe: impl FnOnce(Duration)) {
        if let Some(since) = self.executing.pop_front() {
            observe(since.elapsed());
        }
    }

    fn appended(&mut self, append: &Append, is_leader: bool) {
        let now = Instant::now();
        self.syncing.push_back((append.ticket, now));
        if append.truncate_from.is_some() {
            self.replicating.clear();
        }
        let blocks = append.records.iter().filter(|record| is_leader && record.count > 0);
        let free = BLOCKS_TIMED_MAX - self.replicating_to_all.len();
        self.replicating_to_all.extend(blocks.clone().take(free).map(|block| (block.index, now)));
        self.replicating.extend(blocks.map(|block| (Seqno(block.first_seqno.0 + u64::from(block.count) - 1), now)));
    }
}

/// Removes the entries up to `upto`, and records the time since each has begun.
fn observe_ended<K: Ord>(begun: &mut VecDeque<(K, Instant)>, upto: K, histogram: &Histogram) {
    while let Some((_, since)) = begun.pop_front_if(|(key, _)| *key <= upto) {
        histogram.observe(since.elapsed());
    }
}

/// The blocks whose replication to all nodes is timed at once. While a node is down, later ones are not timed.
const BLOCKS_TIMED_MAX: usize = 1_024;

/// Measures how long sealing and signing take.
struct BlockProbe {
    service: Arc<Service>,
    last: Instant,
}

impl Probe for BlockProbe {
    fn passed(&mut self, stage: Stage) {
        let now = Instant::now();
        let took = now.duration_since(self.last);
        match stage {
            Stage::Executed => {}
            Stage::Sealed => self.service.telemetry.metrics.seal.observe(took),
            Stage::Signed => self.service.telemetry.metrics.sign.observe(took),
        }
        self.last = now;
    }
}

/// Messages handled before the node's actions are executed.
const MESSAGES_AT_ONCE: usize = 256;

/// After this time, the actions are executed before further messages. Checking several large blocks takes as long as an election
/// timeout, and the responses to heartbeats must not wait for all of them.
const ACTIONS_DELAY_MAX: Duration = Duration::from_millis(10);

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use synod_node::{ClientRequest, SessionValidity};
    use synod_types::{ActorId, RequestId};

    use super::*;

    fn requests(adapter: AdapterId, count: usize) -> Vec<ClientRequest> {
        let (actor, request_id) = (ActorId::default(), RequestId::default());
        let request = ClientRequest {
            token: 1,
            connection: 0,
            actor,
            validity: SessionValidity::default(),
            request_id,
            adapter,
            calls: vec![Bytes::new()],
            speculations: Vec::new(),
            signed: None,
        };
        vec![request; count]
    }

    #[test]
    fn refused_and_governance_requests_do_not_count_as_waiting() {
        let mut timings = Timings::default();
        timings.arrived(&requests(AdapterId::GOVERNANCE, 3));
        timings.arrived(&requests(AdapterId(0), 2));
        timings.arrived(&requests(AdapterId(0), 5));
        timings.keep_waiting(3);
        assert_eq!(timings.waiting.iter().map(|(_, calls)| *calls).collect::<Vec<_>>(), [2, 1]);
        let mut observed = 0;
        timings.executing(3, |_, calls| observed += calls);
        assert_eq!((observed, timings.waiting.len(), timings.waiting_calls), (3, 0, 0));
        timings.arrived(&requests(AdapterId(0), 1));
        timings.keep_waiting(0);
        assert_eq!((timings.waiting.len(), timings.waiting_calls), (0, 0));
    }
}
