//! The rules of the protocol: when an honest node co-signs an entry, and when a node or a verifier accepts one.

use stateright::{Model, Property};

use crate::legacy::set::Set;
use crate::legacy::tree::{EntryId, GENESIS, LIAR, NodeId, Tree};

/// A network in which the leader offers the entries of one tree.
pub struct Cosigning {
    pub tree: Tree,
    pub variants: &'static [Variant],
    pub properties: Vec<Property<Self>>,
}

/// A deviation from the protocol or from its assumptions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Variant {
    /// Node 2 lies too.
    TwoLiars,
    /// Voters co-sign entries without executing them.
    NoExecution,
    /// More than half of the voters form a certificate.
    BareMajority,
    /// Voters have no lock.
    NoLock,
    /// A crash loses the lock.
    VolatileLock,
    /// After a crash, a node no longer knows what it has committed.
    VolatileCommit,
    /// A released lock stays on disk until the next co-signature replaces it.
    LazyRelease,
    /// Only a co-signature at a higher position replaces the lock, even a released one.
    LockOnlyRises,
    /// Voters refuse to co-sign entries before their last committed one.
    NoCosignatureBelowCommit,
    /// Voters co-sign entries after a change that they have not committed.
    CosignBeforeChangeCommits,
    /// Nodes and verifiers accept a certificate under the voters that its own statement names.
    TrustNamedVoters,
    /// A node commits across changes, if they lead back to its current voters.
    CommitAcrossChanges,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct State {
    nodes: [Node; 5],
    /// The entries for which a certificate exists, with the liars' co-signatures.
    pub certified: Set,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Node {
    /// `None` for the honest voters that no change names, which are interchangeable.
    identity: Option<NodeId>,
    pub committed: EntryId,
    /// [`GENESIS`] stands for no lock, since each log contains it.
    pub lock: EntryId,
    /// The entries that this node has co-signed and that lack a certificate. Who signed a certificate affects no rule.
    pub cosigned: Set,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    Cosign { node: NodeId, entry: EntryId },
    Commit { node: NodeId, entry: EntryId },
    Crash { node: NodeId },
}

impl Cosigning {
    /// The honest nodes that are voters in some history.
    pub fn honest(&self) -> impl Iterator<Item = NodeId> {
        (1..=5).filter(|&node| !self.liars().contains(node) && (node <= 4 || self.tree.names(node)))
    }

    /// Whether `signers` suffice for a certificate of `entry`.
    pub fn is_quorum(&self, signers: Set, entry: EntryId) -> bool {
        let voters = self.tree[entry].voters_before;
        let count = (signers & voters).len();
        if self.has(Variant::BareMajority) { 2 * count > voters.len() } else { 3 * count > 2 * voters.len() }
    }

    /// The entries that offline verifiers accept, if they get all certificates and keep each set that they reach.
    pub fn verified(&self, state: &State) -> Set {
        if self.has(Variant::TrustNamedVoters) {
            return state.certified;
        }
        let mut verified = Set::from_iter([GENESIS]);
        loop {
            let is_reached = |voters| verified.iter().any(|entry| self.tree[entry].voters_after == voters);
            let more = state.certified.iter().filter(|&entry| is_reached(self.tree[entry].voters_before)).collect();
            if more == verified {
                return verified;
            }
            verified = more;
        }
    }

    fn may_cosign(&self, id: NodeId, node: &Node, entry: EntryId) -> bool {
        let tree = &self.tree;
        let has_committed_changes = tree[entry].earlier_changes.is_subset(tree[node.committed].history);
        // The leader can give the node any log that contains its last committed entry.
        !tree.conflict(entry, node.committed)
            && tree[entry].voters_before.contains(id)
            && (tree[entry].has_valid_history || self.has(Variant::NoExecution))
            && (has_committed_changes || self.has(Variant::CosignBeforeChangeCommits))
            && (!tree.conflict(entry, node.lock) || self.is_released(node))
            && (tree.extends(entry, node.committed) || !self.has(Variant::NoCosignatureBelowCommit))
    }

    fn may_commit(&self, state: &State, node: &Node, entry: EntryId) -> bool {
        let (next, last) = (&self.tree[entry], &self.tree[node.committed]);
        let crosses_change = !next.earlier_changes.is_subset(last.history);
        let has_current_voters =
            next.voters_before == last.voters_after && (!crosses_change || self.has(Variant::CommitAcrossChanges));
        state.certified.contains(entry)
            && self.tree.extends(entry, node.committed)
            && (has_current_voters || self.has(Variant::TrustNamedVoters))
    }

    /// Whether the node has committed its lock, or an entry that conflicts with it.
    fn is_released(&self, node: &Node) -> bool {
        self.tree.extends(node.committed, node.lock) || self.tree.conflict(node.committed, node.lock)
    }

    fn lock_after_cosigning(&self, node: &Node, entry: EntryId) -> EntryId {
        let keeps_lock = if self.has(Variant::LockOnlyRises) {
            self.tree[entry].history.len() <= self.tree[node.lock].history.len()
        } else {
            self.tree.extends(node.lock, entry) && !self.tree.conflict(node.lock, node.committed)
        };
        if keeps_lock || self.has(Variant::NoLock) { node.lock } else { entry }
    }

    fn cosign(&self, state: &mut State, id: NodeId, entry: EntryId) {
        let node = state.node_mut(id);
        node.lock = self.lock_after_cosigning(node, entry);
        node.cosigned = node.cosigned.with(entry);
        let signers = self.honest().filter(|&id| state.node(id).cosigned.contains(entry)).collect();
        if state.certified.contains(entry) || self.is_quorum(self.liars() | signers, entry) {
            state.certified = state.certified.with(entry);
            state.nodes.iter_mut().for_each(|node| node.cosigned = node.cosigned.without(entry));
        }
        self.erase_released_lock(state.node_mut(id));
    }

    fn commit(&self, node: &mut Node, entry: EntryId) {
        node.committed = entry;
        self.erase_released_lock(node);
    }

    fn erase_released_lock(&self, node: &mut Node) {
        if self.is_released(node) && !self.has(Variant::LazyRelease) {
            node.lock = GENESIS;
        }
    }

    fn crash(&self, node: &mut Node) {
        if self.has(Variant::VolatileLock) {
            node.lock = GENESIS;
        }
        if self.has(Variant::VolatileCommit) {
            node.committed = GENESIS;
        }
    }

    fn liars(&self) -> Set {
        let liars = Set::default().with(LIAR);
        if self.has(Variant::TwoLiars) { liars.with(2) } else { liars }
    }

    fn has(&self, variant: Variant) -> bool {
        self.variants.contains(&variant)
    }
}

impl Model for Cosigning {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        let is_interchangeable = |id| self.honest().any(|honest| honest == id) && !self.tree.names(id);
        let node = |id| Node { identity: (!is_interchangeable(id)).then_some(id), ..Node::default() };
        let certified = self.tree.ids().filter(|&entry| entry == GENESIS || self.is_quorum(self.liars(), entry));
        vec![State { nodes: [1, 2, 3, 4, 5].map(node), certified: certified.collect() }]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        for node in self.honest() {
            for entry in self.tree.ids().skip(1) {
                if self.may_cosign(node, state.node(node), entry) {
                    actions.push(Action::Cosign { node, entry });
                }
                if self.may_commit(state, state.node(node), entry) {
                    actions.push(Action::Commit { node, entry });
                }
            }
            actions.push(Action::Crash { node });
        }
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        let mut next = state.clone();
        match action {
            Action::Cosign { node, entry } => self.cosign(&mut next, node, entry),
            Action::Commit { node, entry } => self.commit(next.node_mut(node), entry),
            Action::Crash { node } => self.crash(next.node_mut(node)),
        }
        (next != *state).then_some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        self.properties.clone()
    }
}

impl State {
    pub fn node(&self, id: NodeId) -> &Node {
        &self.nodes[usize::from(id - 1)]
    }

    /// A value that is equal for states that differ only by a permutation of interchangeable nodes.
    pub fn representative(&self) -> Self {
        let mut state = self.clone();
        state.nodes.sort_unstable();
        state
    }

    fn node_mut(&mut self, id: NodeId) -> &mut Node {
        &mut self.nodes[usize::from(id - 1)]
    }
}
