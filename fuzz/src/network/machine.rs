//! One node with its worker, and with a disk that needs no time.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::sync::Arc;

use bytes::Bytes;
use synod_crypto::{LedgerKeys, SessionKeys};
use synod_kv::State;
use synod_ledger::{Checkpoint, ServiceIdentity};
use synod_node::{
    Action, ClientRequest, Config, Event, Node, Query, Response, Snapshot, SnapshotRefused, Start, StartError,
    StopReason,
};
use synod_types::boundary::{Append, LedgerRange, LogRecord};
use synod_types::protocol::LATEST;
use synod_types::{Digest, LogIndex, NodeId, Time, Untrusted};
use synod_worker::{Reexecutor, Worker};

use crate::consortium::node_key;

/// What all nodes of a network start with.
#[derive(Clone)]
pub struct Founding {
    pub genesis: LogRecord,
    pub network: Digest,
    pub keys: LedgerKeys,
    /// Whether nodes take a snapshot after each block.
    pub takes_snapshots: bool,
}

/// An event from outside the machine.
#[derive(Clone)]
pub enum Input {
    Connected(NodeId),
    Message { from: NodeId, bytes: Bytes },
    Request(ClientRequest),
    Query(Query),
    Timeout,
}

pub struct Machine {
    pub id: NodeId,
    /// With the keys of all epochs so far.
    pub founding: Founding,
    /// The keys of the service after its first one.
    pub services: Vec<Arc<ServiceIdentity>>,
    pub log: Vec<LogRecord>,
    pub vote: Option<Bytes>,
    /// The parts of each snapshot, oldest first.
    pub snapshots: Vec<(LogIndex, Vec<Bytes>)>,
    /// `None` before the start, and after a stop.
    pub node: Option<Node>,
    pub stop_reason: Option<StopReason>,
    pub sent: Vec<(NodeId, Bytes)>,
    pub responses: Vec<Response>,
    worker: Worker,
    /// The results of actions that the node has not handled yet.
    events: VecDeque<Event>,
}

impl Machine {
    /// A stopped machine with only the genesis block.
    pub fn new(id: NodeId, founding: &Founding) -> Self {
        Self {
            id,
            founding: founding.clone(),
            services: Vec::new(),
            log: vec![founding.genesis.clone()],
            vote: None,
            snapshots: Vec::new(),
            node: None,
            stop_reason: None,
            sent: Vec::new(),
            responses: Vec::new(),
            worker: Worker::new(&[]),
            events: VecDeque::new(),
        }
    }

    /// Starts a new node from the disk. It must be able to read its newest snapshot.
    pub fn start(&mut self, now: Time) -> Result<(), StartError> {
        let start = match self.snapshots.last() {
            Some((_, parts)) => self.restore(parts).expect("a node can read its own snapshot"),
            None => self.begin_start(),
        };
        self.finish_start(now, start)
    }

    /// Begins a start from the snapshot with these parts.
    pub fn restore(&self, parts: &[Bytes]) -> Result<Start, SnapshotRefused> {
        let mut start = self.begin_start();
        start.restore(stored_parts(parts), |_manifest| Ok::<_, Infallible>(None))?;
        Ok(start)
    }

    fn begin_start(&self) -> Start {
        let Founding { genesis, keys, takes_snapshots, .. } = self.founding.clone();
        let config =
            Config { id: self.id, node_key: node_key(self.id), keys, seed: [self.id.0 as u8; 32], times: None };
        let mut start = Start::new(config, Untrusted::new(genesis)).expect("the genesis block is honest");
        start.take_snapshots(takes_snapshots.then_some(1));
        start
    }

    /// Replays the ledger, and runs the node.
    pub fn finish_start(&mut self, now: Time, mut start: Start) -> Result<(), StartError> {
        for record in &self.log[1..] {
            start.push(Untrusted::new(record.clone()))?;
        }
        self.worker = Worker::new(&[synod_log::kit()]);
        self.events.clear();
        self.node = Some(start.finish(now, self.vote.clone().map(Untrusted::new))?);
        self.settle(now);
        Ok(())
    }

    /// Passes `input` to the node, and performs all actions that follow from it.
    pub fn handle(&mut self, now: Time, input: Input) {
        match input {
            Input::Connected(peer) => {
                let key = node_key(peer).verifying_key().digest();
                self.events.push_back(Event::PeerAuthenticated { peer, key });
                self.events.extend([Event::PeerProtocol { peer, protocol: LATEST }, Event::PeerConnected(peer)]);
            }
            Input::Message { from, bytes } => {
                self.events.push_back(Event::PeerMessage { from, bytes: Untrusted::new(bytes) });
            }
            Input::Request(request) => self.events.push_back(Event::Requests(vec![request])),
            Input::Query(query) => self.events.push_back(Event::Query { token: 0, query }),
            Input::Timeout => self.events.push_back(Event::Timeout),
        }
        self.settle(now);
    }

    /// The committed governance tables, if the node runs.
    pub fn tables(&self) -> Option<&State> {
        Some(self.node.as_ref()?.governance_tables().committed())
    }

    /// The state of the adapters after the last block.
    pub const fn state(&self) -> &State {
        self.worker.layers().tip()
    }

    fn settle(&mut self, now: Time) {
        loop {
            while let Some(action) = self.node.as_mut().and_then(Node::poll_action) {
                self.perform(action);
            }
            let Some((node, event)) = self.node.as_mut().zip(self.events.pop_front()) else { return };
            node.handle(now, event);
            node.do_deferred_work(now);
        }
    }

    fn perform(&mut self, action: Action) {
        match action {
            Action::Send { to, bytes, .. } => self.sent.push((to, bytes)),
            Action::Respond(responses) => self.responses.extend(responses),
            Action::Append(append) => self.append(append),
            Action::ReadLedger { ticket, range } => {
                let records = self.log.iter().filter(|record| is_within(record, range));
                let records = Ok(records.cloned().map(Untrusted::new).collect());
                self.events.push_back(Event::LedgerRead { ticket, records });
            }
            Action::Open(opening) => self.events.push_back(opening.run()),
            Action::Seal(sealing) => self.events.push_back(sealing.run()),
            Action::Worker(message) => {
                if let Some(executed) = self.worker.handle(message) {
                    self.events.push_back(Event::Executed(executed, self.worker.take_completed()));
                }
            }
            Action::Reexecute(blocks) => {
                let base = self.worker.snapshot_at(blocks.base());
                self.events.push_back(blocks.run(&mut Reexecutor::new(&[synod_log::kit()]), base));
            }
            Action::Snapshot(snapshot) => self.take_snapshot(&snapshot),
            Action::RemoveSnapshots { from } => self.snapshots.retain(|(index, _)| *index < from),
            Action::EpochBegan(keys) => self.keep_keys(keys),
            Action::ServiceRotated(service) => self.services.push(service.identity),
            Action::Stop { reason } => {
                self.stop_reason = Some(reason);
                self.node = None;
            }
            _ => {}
        }
    }

    fn append(&mut self, Append { ticket, truncate_from, records, vote }: Append) {
        if let Some(from) = truncate_from {
            self.log.retain(|record| record.index < from);
        }
        self.log.extend(records);
        self.vote = vote.or(self.vote.take());
        self.events.push_back(Event::Persisted(ticket));
    }

    fn take_snapshot(&mut self, snapshot: &Snapshot) {
        let mut parts = Vec::new();
        let Ok(checkpoint) = snapshot.seal(&self.worker.snapshot(), Vec::new(), |part| {
            parts.push(part);
            Ok::<_, Infallible>(())
        });
        self.snapshots.push((snapshot.index(), parts));
        // Without a size, the next snapshot does not wait for the log to grow by as much.
        self.events.push_back(Event::SnapshotEnded(Some(Checkpoint { size: 0, ..checkpoint })));
    }

    fn keep_keys(&mut self, keys: SessionKeys) {
        if !self.founding.keys.session.contains(&keys) {
            self.founding.keys.session.push(keys);
        }
    }
}

/// The parts of a snapshot as a host returns them.
pub fn stored_parts(parts: &[Bytes]) -> impl Iterator<Item = Result<Untrusted<Bytes>, Infallible>> {
    parts.iter().map(|part| Ok(Untrusted::new(part.clone())))
}

fn is_within(record: &LogRecord, range: LedgerRange) -> bool {
    match range {
        LedgerRange::Indexes { from, to, .. } => (from..=to).contains(&record.index),
        LedgerRange::Covering(seqno) => {
            (record.first_seqno..record.first_seqno.plus(record.count.into())).contains(&seqno)
        }
    }
}
