//! The simulation: an event queue, and nodes that perform their effects.

mod effects;
mod outages;
mod tally;

use std::collections::BTreeMap;

use bytes::Bytes;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use synod_consensus::{Config, ConfigError, Consensus, EntryKind, LogRecord, Promise, Restored};
use synod_types::{ConfigurationChange, ConfigurationStep, LogIndex, NodeId, Seqno, Time, Untrusted, View};

use super::checks::{Chain, Promises, fnv};
use super::disk::Disk;
use super::faults::Faults;

pub use self::tally::Tally;

/// Starts an engine.
pub type Engine = fn(&Config, Restored, Time) -> Result<Box<dyn Consensus>, ConfigError>;

pub struct Sim {
    engine: Engine,
    /// The number of initial voters.
    voters: u64,
    rng: ChaCha8Rng,
    faults: Faults,
    now: Time,
    events: BTreeMap<(Time, u64), Event>,
    event_count: u64,
    nodes: Vec<Node>,
    /// Blocked directions between nodes.
    cut: Vec<(NodeId, NodeId)>,
    promises: Promises,
    trace: u64,
    tally: Tally,
}

struct Node {
    id: NodeId,
    disk: Disk,
    /// Counts the starts. Events of an earlier start are dropped.
    life: u64,
    running: Option<Running>,
    paused_until: Time,
    last_sync: Time,
}

struct Running {
    consensus: Box<dyn Consensus>,
    chain: Chain,
    /// The promises of other nodes since this node's start.
    promises: BTreeMap<NodeId, Promise>,
    /// Pending reads, with the committed end at their start.
    reads: BTreeMap<u64, u64>,
}

#[derive(Debug)]
enum Event {
    Deliver { from: NodeId, to: NodeId, bytes: Bytes },
    Synced { node: NodeId, life: u64, number: u64 },
    LedgerRead { node: NodeId, life: u64, from: LogIndex, to: LogIndex },
    Work { node: NodeId },
    Start { node: NodeId },
    Crash,
    Cut,
    Pause,
    Transfer,
    Change,
}

impl Sim {
    pub fn new(engine: Engine, (voters, nodes): (u64, u64), seed: u64, faults: Faults) -> Self {
        let node = |id| Node {
            id: NodeId(id),
            disk: Disk::new(genesis()),
            life: 0,
            running: None,
            paused_until: Time(0),
            last_sync: Time(0),
        };
        let mut sim = Self {
            engine,
            voters,
            rng: ChaCha8Rng::seed_from_u64(seed),
            faults,
            now: Time(1_000_000),
            events: BTreeMap::new(),
            event_count: 0,
            nodes: (1..=nodes).map(node).collect(),
            cut: Vec::new(),
            promises: Promises::new(voters, genesis()),
            trace: fnv(0, seed.to_le_bytes()),
            tally: Tally::default(),
        };
        for id in 1..=nodes {
            sim.start(NodeId(id));
            sim.after(id * 1_000, Event::Work { node: NodeId(id) });
        }
        let Faults { crash_every, cut_every, pause_every, transfer_every, change_every, .. } = sim.faults;
        sim.repeat(crash_every, Event::Crash);
        sim.repeat(cut_every, Event::Cut);
        sim.repeat(pause_every, Event::Pause);
        sim.repeat(transfer_every, Event::Transfer);
        sim.repeat(change_every, Event::Change);
        sim
    }

    pub fn trace(&self) -> u64 {
        self.trace
    }

    pub fn tally(mut self) -> Tally {
        self.tally.elections = self.promises.elections() as u64;
        self.tally.committed = self.promises.committed.len() as u64;
        self.tally.events = self.event_count;
        self.tally
    }

    pub fn run_with_faults(&mut self) {
        self.run_until(self.now.after(FAULTY), |_| false);
    }

    /// Ends all faults. Then all nodes must run, converge and commit more entries.
    pub fn heal_and_agree(&mut self) {
        self.faults = self.faults.none();
        self.cut.clear();
        let fault =
            |event: &Event| matches!(event, Event::Crash | Event::Cut | Event::Pause | Event::Transfer | Event::Change);
        self.events.retain(|_, event| !fault(event));
        for node in self.nodes.iter_mut() {
            node.paused_until = self.now;
        }
        for id in (1..=self.nodes.len() as u64).map(NodeId) {
            if self.node(id).running.is_none() {
                self.start(id);
            }
        }
        let goal = self.promises.committed.len() as u64 + 20;
        let agreed = |sim: &Self| sim.members().all(|running| running.chain.committed >= goal);
        self.run_until(self.now.after(HEALING), agreed);
        let committed: Vec<_> = self.running().map(|running| running.chain.committed).collect();
        let configuration = &self.promises.configuration;
        assert!(agreed(self), "not all of {configuration:?} committed entry {goal} in {HEALING:?}: {committed:?}");
    }

    fn run_until(&mut self, end: Time, done: impl Fn(&Self) -> bool) {
        while !done(self) {
            let event = self.events.first_key_value().map(|((time, _), _)| *time);
            let wake = self.nodes.iter().filter_map(Node::wake).min();
            let Some(next) = [event, wake].into_iter().flatten().min().filter(|next| *next <= end) else {
                self.now = end;
                return;
            };
            self.now = self.now.max(next);
            if wake == Some(next) {
                let node = self.nodes.iter().find(|node| node.wake() == wake).expect("a node wakes").id;
                self.at(node, |_| ());
            } else {
                let (_, event) = self.events.pop_first().expect("an event comes first");
                self.event_count += 1;
                self.note(1, &[]);
                self.happen(event);
            }
        }
    }

    fn happen(&mut self, event: Event) {
        match event {
            Event::Deliver { from, to, bytes } => self.deliver(from, to, bytes),
            Event::Synced { node, life, number } => {
                if self.node(node).life == life && self.node(node).running.is_some() {
                    self.node_mut(node).disk.sync(number);
                    self.at(node, |running| running.consensus.persisted(number));
                }
            }
            Event::LedgerRead { node, life, from, to } => self.ledger_read(node, life, from, to),
            Event::Work { node } => {
                let again = 5_000 + self.draw(30_000);
                self.after(again, Event::Work { node });
                self.work(node);
            }
            Event::Start { node } => {
                if self.node(node).running.is_none() {
                    self.start(node);
                }
            }
            Event::Crash => {
                self.repeat(self.faults.crash_every, Event::Crash);
                self.crash();
            }
            Event::Cut => {
                self.repeat(self.faults.cut_every, Event::Cut);
                self.cut();
            }
            Event::Pause => {
                self.repeat(self.faults.pause_every, Event::Pause);
                let until = self.now.after(micros(self.draw(1_500_000)));
                let node = self.any_node();
                self.node_mut(node).paused_until = until;
            }
            Event::Change => {
                self.repeat(self.faults.change_every, Event::Change);
                self.change();
            }
            Event::Transfer => {
                self.repeat(self.faults.transfer_every, Event::Transfer);
                let (node, to) = (self.any_node(), self.any_node());
                if self.at(node, |running| running.consensus.transfer_leadership(to).is_ok()) == Some(true) {
                    self.tally.transfers += 1;
                }
            }
        }
    }

    fn deliver(&mut self, from: NodeId, to: NodeId, bytes: Bytes) {
        if self.node(to).paused_until > self.now {
            let wait = self.node(to).paused_until.since(self.now).as_micros() as u64;
            return self.after(wait, Event::Deliver { from, to, bytes });
        }
        self.at(to, |running| {
            let admitted = running.consensus.admit(from, Untrusted::new(bytes));
            let admitted = admitted.unwrap_or_else(|refused| panic!("{to} refuses {from}: {refused}"));
            running.promises.entry(from).or_default().add(admitted.promise());
            running.chain.verify(admitted.entries());
            running.consensus.step(admitted).unwrap();
        });
    }

    /// The leader adds, promotes or removes a node.
    fn change(&mut self) {
        let (step, node, seen) = (self.draw(5), self.any_node(), self.draw(2) == 0);
        for leader in (1..=self.nodes.len() as u64).map(NodeId) {
            let changed = self.at(leader, |running| {
                let consensus = &mut running.consensus;
                let has_log = consensus.peers().iter().any(|peer| peer.node == node && peer.matched > LogIndex(1));
                let step = match step {
                    0 | 1 if consensus.configuration().voters.len() > 1 => ConfigurationStep::Remove,
                    // A learner with an empty log may be promoted too: that only costs time.
                    _ if consensus.configuration().contains(node) && (has_log || seen) => ConfigurationStep::Promote,
                    _ => ConfigurationStep::AddLearner,
                };
                consensus.change_configuration(ConfigurationChange { step, node }).is_ok()
            });
            if changed == Some(true) {
                self.tally.changes += 1;
            }
        }
    }

    /// The application: the leader proposes blocks, all nodes read.
    fn work(&mut self, node: NodeId) {
        for _ in 0..self.draw(3) {
            let (count, filler) = (self.draw(4) as u32, self.draw(600) as usize);
            self.at(node, |running| running.order(count, filler));
        }
        if self.draw(3) == 0 {
            let (number, committed) = (self.event_count, self.promises.committed.len() as u64);
            self.at(node, |running| {
                running.reads.insert(number, committed);
                running.consensus.read_index(number).unwrap();
            });
        }
    }

    fn ledger_read(&mut self, node: NodeId, life: u64, from: LogIndex, to: LogIndex) {
        if self.node(node).life != life {
            return;
        }
        self.tally.ledger_reads += 1;
        let (fails, bytes) = (self.draw(10) == 0, 1 + self.draw(3_000) as usize);
        let disk = &self.node(node).disk;
        let mut left = bytes;
        let fits = |record: &&LogRecord| {
            let fits = left > 0 && !fails;
            left = left.saturating_sub(record.payload.len() + 1);
            fits
        };
        let range = &disk.records[from.0 as usize - 1..to.0 as usize];
        let records: Vec<LogRecord> = range.iter().take_while(fits).cloned().collect();
        self.at(node, |running| running.consensus.records_read(from, &records).unwrap());
    }

    /// Calls `what` on `node` and performs the effects. `None` if the node is not running.
    fn at<T>(&mut self, node: NodeId, what: impl FnOnce(&mut Running) -> T) -> Option<T> {
        let now = self.now;
        let running = self.node_mut(node).running.as_mut()?;
        running.consensus.handle_timeout(now);
        self.handle_ready(node);
        let done = what(self.node_mut(node).running.as_mut()?);
        self.handle_ready(node);
        Some(done)
    }

    fn chain(&mut self, node: NodeId) -> &mut Chain {
        &mut self.node_mut(node).running.as_mut().expect("it runs: it has effects").chain
    }

    /// The running participants.
    fn members(&self) -> impl Iterator<Item = &Running> {
        let configuration = &self.promises.configuration;
        let members = self.nodes.iter().filter(|node| configuration.contains(node.id));
        members.filter_map(|node| node.running.as_ref())
    }

    fn running(&self) -> impl Iterator<Item = &Running> {
        self.nodes.iter().filter_map(|node| node.running.as_ref())
    }

    fn node(&self, id: NodeId) -> &Node {
        &self.nodes[id.0 as usize - 1]
    }

    fn node_mut(&mut self, id: NodeId) -> &mut Node {
        &mut self.nodes[id.0 as usize - 1]
    }

    fn any_node(&mut self) -> NodeId {
        NodeId(1 + self.draw(self.nodes.len() as u64))
    }

    fn draw(&mut self, below: u64) -> u64 {
        self.rng.next_u64() % below.max(1)
    }

    fn repeat(&mut self, every: u64, event: Event) {
        if every > 0 {
            let wait = every / 2 + self.draw(every);
            self.after(wait, event);
        }
    }

    fn after(&mut self, wait: u64, event: Event) {
        self.event_count += 1;
        self.events.insert((self.now.after(micros(wait)), self.event_count), event);
    }

    fn note(&mut self, who: u64, what: &[u8]) {
        self.trace = fnv(self.trace, self.now.0.to_le_bytes().into_iter().chain(who.to_le_bytes()));
        self.trace = fnv(self.trace, what.iter().copied());
    }
}

impl Running {
    /// Proposes a block if this node is the leader.
    fn order(&mut self, count: u32, filler: usize) {
        let Ok(place) = self.consensus.next_block() else { return };
        let record = LogRecord {
            index: place.index,
            view: place.view,
            kind: EntryKind::Block,
            first_seqno: place.first_seqno,
            count,
            payload: self.chain.payload(self.chain.committed_seqno(), filler),
        };
        self.consensus.propose(&record).unwrap();
    }
}

impl Node {
    fn wake(&self) -> Option<Time> {
        let timeout = self.running.as_ref()?.consensus.poll_timeout()?;
        Some(timeout.max(self.paused_until))
    }
}

fn micros(micros: u64) -> std::time::Duration {
    std::time::Duration::from_micros(micros)
}

fn genesis() -> LogRecord {
    LogRecord {
        index: LogIndex(1),
        view: View(1),
        kind: EntryKind::Block,
        first_seqno: Seqno(1),
        count: 1,
        payload: Bytes::from_static(b"genesis"),
    }
}

/// How long faults last, and how long the cluster may take to converge afterwards.
const FAULTY: std::time::Duration = std::time::Duration::from_secs(8);
const HEALING: std::time::Duration = std::time::Duration::from_secs(20);
