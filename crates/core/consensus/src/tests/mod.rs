//! Tests of [`Raft`]: nodes with a manual network, in which the test can hold back each message and each sync.

mod catch_up;
mod configuration;
mod elections;
mod flow;
mod group_commit;
mod quorums;
mod reads;
mod refusals;

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use synod_types::{LogIndex, NodeId, Seqno, Time, Untrusted, View};

use crate::{Append, Config, Consensus, Effect, EntryKind, LogRecord, Promise, Raft, Restored, Role, Status};

pub(crate) fn genesis() -> LogRecord {
    LogRecord {
        index: LogIndex(1),
        view: View(1),
        kind: EntryKind::Block,
        first_seqno: Seqno(1),
        count: 1,
        payload: Bytes::from_static(b"genesis"),
    }
}

pub(crate) fn config(id: u64, count: u64) -> Config {
    Config::new(NodeId(id), (1..=count).map(NodeId), 42)
}

pub(crate) fn fresh(config: &Config) -> Raft {
    Raft::new(config, Restored::new(&genesis()).unwrap(), Time(0)).unwrap()
}

/// Nodes with a simulated network and disks.
pub(crate) struct Network {
    pub nodes: Vec<Raft>,
    /// The entries that each node has reported as committed, and its log according to its effects.
    pub committed: Vec<Vec<LogRecord>>,
    pub logs: Vec<Vec<LogRecord>>,
    pub now: Time,
    /// Disconnected nodes.
    pub cut: Vec<NodeId>,
    /// Nodes with blocked disks, and their pending appends.
    pub stuck: Vec<NodeId>,
    pub waiting: Vec<VecDeque<Append>>,
    /// The promises of the second node that the first one has seen.
    pub promises: BTreeMap<(NodeId, NodeId), Promise>,
    /// All effects except sends, appends and commits.
    pub told: Vec<(NodeId, Effect)>,
}

impl Network {
    pub fn new(count: u64) -> Self {
        Self::with((1..=count).map(|id| config(id, count)))
    }

    pub fn with(configs: impl IntoIterator<Item = Config>) -> Self {
        let nodes: Vec<_> = configs.into_iter().map(|config| fresh(&config)).collect();
        let count = nodes.len();
        Self {
            nodes,
            committed: vec![vec![genesis()]; count],
            logs: vec![vec![genesis()]; count],
            now: Time(0),
            cut: vec![],
            stuck: vec![],
            waiting: vec![VecDeque::new(); count],
            promises: BTreeMap::new(),
            told: vec![],
        }
    }

    pub fn node(&mut self, id: NodeId) -> &mut Raft {
        &mut self.nodes[id.0 as usize - 1]
    }

    /// The promises of `node` that `witness` has seen.
    pub fn promised(&self, witness: NodeId, node: NodeId) -> Promise {
        self.promises.get(&(witness, node)).copied().unwrap_or_default()
    }

    /// Performs effects until there are none.
    pub fn run(&mut self) {
        while let Some(i) = (0..self.nodes.len()).find(|i| self.step(*i)) {
            while self.step(i) {}
        }
    }

    /// Performs one effect of node `i + 1`.
    fn step(&mut self, i: usize) -> bool {
        let Some(effect) = self.nodes[i].poll_effect() else { return false };
        let from = self.nodes[i].id();
        match effect {
            Effect::Send { to, bytes } => {
                if !self.cut.contains(&from) && !self.cut.contains(&to) {
                    let peer = self.node(to);
                    let admitted = peer.admit(from, Untrusted::new(bytes)).unwrap();
                    let promise = admitted.promise();
                    peer.step(admitted).unwrap();
                    self.promises.entry((to, from)).or_default().add(promise);
                }
            }
            Effect::Append(append) => {
                if let Some(from) = append.truncate_from {
                    self.logs[i].truncate(from.0 as usize - 1);
                }
                self.logs[i].extend(append.records.iter().cloned());
                self.waiting[i].push_back(append);
                if !self.stuck.contains(&from) {
                    self.sync(from);
                }
            }
            Effect::Committed { records } => self.committed[i].extend(records),
            other => self.told.push((from, other)),
        }
        true
    }

    /// Syncs the disk of `id`.
    pub fn sync(&mut self, id: NodeId) {
        let last = self.waiting[id.0 as usize - 1].drain(..).next_back();
        if let Some(last) = last {
            self.node(id).persisted(last.number);
        }
    }

    /// Advances the time to the next timeout of a connected node, and performs the effects.
    pub fn tick(&mut self) {
        self.now = self.nodes.iter().filter_map(Raft::poll_timeout).min().unwrap().max(self.now);
        self.nodes.iter_mut().for_each(|node| node.handle_timeout(self.now));
        self.run();
    }

    pub fn pass(&mut self, millis: u64) {
        let end = self.now.after(std::time::Duration::from_millis(millis));
        while self.nodes.iter().filter_map(Raft::poll_timeout).min().unwrap() <= end {
            self.tick();
        }
        self.now = end;
        self.nodes.iter_mut().for_each(|node| node.handle_timeout(end));
        self.run();
    }

    /// Advances the time until all connected nodes follow a leader.
    pub fn elect(&mut self) -> NodeId {
        for _ in 0..1_000 {
            self.tick();
            let network = |node: &&Raft| !self.cut.contains(&node.id());
            let leader = self.nodes.iter().filter(network).find(|node| node.role() == Role::Leader);
            if let Some(leader) = leader.map(Raft::id)
                && self.nodes.iter().filter(network).all(|node| node.leader() == Some(leader))
            {
                return leader;
            }
        }
        panic!("no leader");
    }

    /// A network with a leader, which is returned first, and its followers.
    pub fn elected(count: u64) -> (Self, NodeId, Vec<NodeId>) {
        let mut network = Self::new(count);
        let leader = network.elect();
        let others = (1..=count).map(NodeId).filter(|node| *node != leader).collect();
        (network, leader, others)
    }

    pub fn propose(&mut self, node: NodeId, payload: &'static [u8]) -> LogRecord {
        let record = next_block(self.node(node), payload);
        self.node(node).propose(&record).unwrap();
        record
    }

    pub fn last_committed(&self, node: NodeId) -> &LogRecord {
        self.committed[node.0 as usize - 1].last().unwrap()
    }
}

/// A block with two transactions at the next position of `leader`.
pub(crate) fn next_block(leader: &Raft, payload: &'static [u8]) -> LogRecord {
    let place = leader.next_block().unwrap();
    LogRecord {
        index: place.index,
        view: place.view,
        kind: EntryKind::Block,
        first_seqno: place.first_seqno,
        count: 2,
        payload: Bytes::from_static(payload),
    }
}

/// All current effects of `node`.
pub(crate) fn effects(node: &mut Raft) -> Vec<Effect> {
    std::iter::from_fn(|| node.poll_effect()).collect()
}

#[test]
fn three_nodes_elect_a_leader_and_commit_what_it_proposes() {
    let (mut network, leader, _) = Network::elected(3);
    let one = network.propose(leader, b"one");
    let two = network.propose(leader, b"two");
    network.run();
    assert_eq!((one.first_seqno, two.first_seqno), (Seqno(2), Seqno(4)));
    for committed in &network.committed {
        assert_eq!(committed.len(), 4, "genesis, the engine's entry, two blocks");
        assert_eq!(committed[1].kind, EntryKind::Engine);
        assert_eq!(committed[2..], [one.clone(), two.clone()]);
    }
}

#[test]
fn only_leaders_propose_and_only_at_the_log_end() {
    use crate::ProposeError::{NotLeader, NotNext, TooLarge};
    let (mut network, leader, others) = Network::elected(3);
    let block = next_block(network.node(leader), b"block");
    assert_eq!(network.node(others[0]).propose(&block), Err(NotLeader { leader: Some(leader) }));

    let expected = network.node(leader).next_block().unwrap();
    let elsewhere = [
        LogRecord { index: block.index.next(), ..block.clone() },
        LogRecord { view: View(block.view.0 + 1), ..block.clone() },
        LogRecord { first_seqno: block.first_seqno.next(), ..block.clone() },
        LogRecord { kind: EntryKind::Engine, ..block.clone() },
    ];
    for record in elsewhere {
        assert_eq!(network.node(leader).propose(&record), Err(NotNext { expected }));
    }
    let crowded = LogRecord { count: 4_097, ..block.clone() };
    assert_eq!(network.node(leader).propose(&crowded), Err(TooLarge { count: 4_097, size: 5 }));
    let large = LogRecord { payload: vec![0; (32 << 20) + 1].into(), ..block.clone() };
    assert!(matches!(network.node(leader).propose(&large), Err(TooLarge { .. })));

    assert_eq!(network.node(leader).propose(&block), Ok(()));
    assert!(matches!(network.node(leader).propose(&block), Err(NotNext { .. })), "its place is taken");
}

#[test]
fn stale_admissions_have_no_effect() {
    let (mut network, leader, others) = Network::elected(3);
    network.propose(leader, b"block");
    let sends = effects(network.node(leader)).into_iter().filter_map(|effect| match effect {
        Effect::Send { to, bytes } if to == others[0] => Some(bytes),
        _ => None,
    });
    let bytes = sends.last().unwrap();
    let follower = network.node(others[0]);
    let admitted = follower.admit(leader, Untrusted::new(bytes.clone())).unwrap();
    follower.read_index(1).unwrap();
    let last = follower.last();
    assert_eq!(follower.step(admitted), Err(crate::StaleAdmission));
    assert_eq!(follower.last(), last);
    let admitted = follower.admit(leader, Untrusted::new(bytes)).unwrap();
    assert_eq!(admitted.entries().records.len(), 1);
    assert_eq!(follower.step(admitted), Ok(()));
    assert_eq!(follower.last().0, last.0.next());
}

#[test]
fn the_value_can_move_to_another_thread() {
    fn moves<T: Send>() {}
    moves::<Raft>();
}
