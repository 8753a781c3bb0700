//! The states into which the liar can bring the honest nodes.

use std::fmt;

use super::history::{GENESIS, History};
use super::rules::Deviation::*;
use super::rules::{NODES, Rules};
use super::voter::{Claim, Node};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Vote,
    Prepare,
    Cosign,
}

/// What voters sign.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Statement {
    kind: Kind,
    view: u8,
    base: History,
    entry: History,
}

/// A set of statements, by their places in [`Attack::statements`].
type Statements = u128;

#[derive(Clone, Copy, PartialEq, Eq)]
pub struct State {
    pub nodes: [Node; NODES],
    /// What each honest node has signed, as long as it lacks a quorum.
    pub signed: [Statements; NODES],
    /// The election proofs and prepare proofs.
    pub proofs: Statements,
    /// The entries with a certificate, by their places in the tree.
    pub certified: u8,
}

#[derive(Clone, Copy)]
pub enum Step {
    Enter(u8),
    Learn(History),
    Follow(Statement),
    Append(History),
    Sign(Statement),
    LoseLastEntry,
    Write,
    Crash,
}

/// The liar's steps with the entries of one tree.
pub struct Attack {
    rules: Rules,
    views: u8,
    /// Begins with the genesis.
    tree: Vec<History>,
    statements: Vec<Statement>,
}

impl Attack {
    pub fn new(rules: Rules, views: u8, tree: Vec<History>) -> Self {
        let mut statements = Vec::new();
        for view in 1..=views {
            for &base in &tree {
                for &entry in tree.iter().filter(|entry| entry.contains(base)) {
                    let is_signable = entry.last_view() <= view && entry.backlog() <= rules.signable_max();
                    let kinds: &[Kind] =
                        if entry == base { &[Kind::Vote] } else { &[Kind::Vote, Kind::Prepare, Kind::Cosign] };
                    if is_signable {
                        statements.extend(kinds.iter().map(|&kind| Statement { kind, view, base, entry }));
                    }
                }
            }
        }
        assert!(statements.len() <= Statements::BITS as usize, "the bounds are too large");
        Self { rules, views, tree, statements }
    }

    pub fn start(&self) -> State {
        let mut state =
            State { nodes: [Node { view: 1, ..Node::default() }; NODES], signed: [0; NODES], proofs: 0, certified: 0 };
        self.collect_votes(&mut state);
        state
    }

    /// Calls `visit` with each step of a node, and the state after it.
    pub fn successors(&self, state: &State, mut visit: impl FnMut(usize, Step, State)) {
        for id in self.rules.nodes() {
            for step in self.steps(state, &state.nodes[id]) {
                let mut next = *state;
                self.take(&mut next, id, step);
                if next != *state {
                    self.collect_votes(&mut next);
                    self.forget_useless(&mut next);
                    visit(id, step, next);
                }
            }
        }
    }

    fn steps(&self, state: &State, node: &Node) -> Vec<Step> {
        let mut steps = Vec::with_capacity(32);
        steps.extend((node.view + 1..=self.views).map(Step::Enter));
        steps.extend(self.certified(state).map(Step::Learn));

        // A node obeys a leader only after it has taken an election proof of its view.
        let mut has_leader = self.rules.has(SinglePhase);
        for proof in self.each(state.proofs).filter(|it| it.kind == Kind::Vote && it.view == node.view) {
            let mut following = *node;
            following.follow(self.rules, proof.base, proof.entry);
            if following == *node {
                has_leader = true;
            } else {
                steps.push(Step::Follow(proof));
            }
        }
        if has_leader {
            steps.extend(self.tree.iter().copied().map(Step::Append));
            let asked_for = if self.rules.has(SinglePhase) { Kind::Cosign } else { Kind::Prepare };
            let requests = self.statements.iter().filter(|it| it.kind == asked_for && it.view == node.view);
            steps.extend(requests.filter(|it| it.base == node.base).copied().map(Step::Sign));
            let proofs = self.each(state.proofs).filter(|it| it.kind == Kind::Prepare && it.base == node.base);
            steps.extend(proofs.map(|proof| Step::Sign(Statement { kind: Kind::Cosign, ..proof })));
        }
        steps.extend([Step::LoseLastEntry, Step::Write, Step::Crash]);
        steps
    }

    fn take(&self, state: &mut State, id: usize, step: Step) {
        let rules = self.rules;
        let before = state.nodes[id];
        let node = &mut state.nodes[id];
        match step {
            Step::Enter(view) => node.enter(view),
            Step::Learn(certified) => node.learn(rules, certified),
            Step::Follow(proof) => node.follow(rules, proof.base, proof.entry),
            Step::Append(entry) => node.append(rules, entry),
            Step::LoseLastEntry => node.lose_last_entry(rules),
            Step::Write => node.write(rules),
            Step::Crash => node.crash(rules),
            Step::Sign(statement) if !rules.voters_on(statement.base).honest[id] => {}
            Step::Sign(statement) => {
                let signs = match statement.kind {
                    Kind::Prepare => node.prepare(rules, statement.entry),
                    Kind::Cosign if rules.has(SinglePhase) => node.cosign_in_one_phase(rules, statement.entry),
                    Kind::Cosign => node.cosign(rules, statement.view, statement.entry),
                    Kind::Vote => unreachable!("votes are collected after each step"),
                };
                if signs {
                    self.add_signature(state, id, statement);
                }
            }
        }
        let node = &mut state.nodes[id];
        let has_locked = matches!(step, Step::Sign(_)) && node.lock != before.lock;
        let has_truncated = !node.log.contains(before.log) && !rules.has(TruncatesBeforeWrite);
        if node.view > before.view || has_locked || has_truncated {
            node.write(rules);
        }
    }

    /// Gives the liar every vote that a node would sign now.
    fn collect_votes(&self, state: &mut State) {
        if self.rules.has(SinglePhase) {
            return;
        }
        for (id, node) in state.nodes.into_iter().enumerate() {
            if !self.rules.voters_on(node.base).honest[id] {
                continue;
            }
            let locks = self.each(state.proofs).filter(|it| it.kind == Kind::Prepare);
            let with_lock = locks.map(|proof| Claim { base: proof.base, entry: proof.entry, lock_view: proof.view });
            let without_lock = Claim { base: node.base, entry: node.base, lock_view: 0 };
            for claim in with_lock.chain([without_lock]) {
                if node.accepts_claim(self.rules, claim) && claim.entry.last_view() <= node.view {
                    let vote = Statement { kind: Kind::Vote, view: node.view, base: claim.base, entry: claim.entry };
                    self.add_signature(state, id, vote);
                }
            }
        }
    }

    fn add_signature(&self, state: &mut State, id: usize, mut statement: Statement) {
        let quorum = self.rules.voters_on(statement.base).quorum_beside_liar();
        if statement.kind == Kind::Cosign && self.has_cosignatures_without_view() {
            statement.view = self.views;
        }
        if statement.kind == Kind::Cosign && self.rules.has(SinglePhase) {
            statement.base = GENESIS;
        }
        let bit = 1 << self.statements.iter().position(|it| *it == statement).expect("all statements are listed");
        let entry_bit = 1 << self.tree.iter().position(|it| *it == statement.entry).expect("the entry is in the tree");
        let is_complete = match statement.kind {
            Kind::Cosign => state.certified & entry_bit != 0,
            Kind::Vote | Kind::Prepare => state.proofs & bit != 0,
        };
        if is_complete {
            return;
        }
        state.signed[id] |= bit;
        let needed = if statement.kind == Kind::Prepare && self.rules.has(LockWithoutQuorum) { 1 } else { quorum };
        if state.signed.iter().filter(|signed| *signed & bit != 0).count() < needed {
            return;
        }
        state.signed.iter_mut().for_each(|signed| *signed &= !bit);
        match statement.kind {
            Kind::Cosign => state.certified |= entry_bit,
            Kind::Vote | Kind::Prepare => state.proofs |= bit,
        }
    }

    fn has_cosignatures_without_view(&self) -> bool {
        self.rules.has(CosignatureWithoutView) || self.rules.has(SinglePhase)
    }

    /// Keeps the search small: removes the signatures and proofs that no node can act on again. That relies on views and
    /// bases that only grow, and on signatures that belong to one view.
    fn forget_useless(&self, state: &mut State) {
        let rules = self.rules;
        if self.has_cosignatures_without_view() || rules.has(CosignEarlierViews) || rules.has(VolatileCertificate) {
            return;
        }
        let nodes = state.nodes;
        let has_left_view = |node: &Node, statement: &Statement| node.view > statement.view;
        let has_left_base = |node: &Node, statement: &Statement| node.durable_base(rules).len() > statement.base.len();
        let signed = state.signed;
        for id in rules.nodes() {
            state.signed[id] = self.without(signed[id], |place, statement| {
                let voters = rules.voters_on(statement.base);
                let mut missing =
                    rules.nodes().filter(|other| voters.honest[*other] && signed[*other] & 1 << place == 0);
                missing.all(|other| has_left_view(&nodes[other], statement) || has_left_base(&nodes[other], statement))
            });
        }
        state.proofs = self.without(state.proofs, |_, proof| match proof.kind {
            Kind::Vote => rules.nodes().all(|id| has_left_view(&nodes[id], proof)),
            Kind::Prepare | Kind::Cosign => rules.nodes().all(|id| has_left_base(&nodes[id], proof)),
        });
    }

    fn certified(&self, state: &State) -> impl Iterator<Item = History> + Clone {
        let certified = state.certified;
        (0..self.tree.len()).filter(move |place| certified & 1 << place != 0).map(|place| self.tree[place])
    }

    pub fn has_fork(&self, state: &State) -> bool {
        self.certified(state).any(|first| self.certified(state).any(|second| first.conflicts_with(second)))
    }

    fn each(&self, set: Statements) -> impl Iterator<Item = Statement> + use<'_> {
        places(set).map(|place| self.statements[place])
    }

    fn without(&self, set: Statements, is_removed: impl Fn(usize, &Statement) -> bool) -> Statements {
        places(set)
            .filter(|place| is_removed(*place, &self.statements[*place]))
            .fold(set, |set, place| set & !(1 << place))
    }
}

/// The places of the set bits.
fn places(mut set: Statements) -> impl Iterator<Item = usize> {
    std::iter::from_fn(move || {
        let place = (set != 0).then(|| set.trailing_zeros() as usize)?;
        set &= set - 1;
        Some(place)
    })
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Enter(view) => write!(f, "enters view {view}"),
            Self::Learn(entry) => write!(f, "gets the certificate of {entry}"),
            Self::Follow(Statement { base, entry, .. }) if base == entry => {
                write!(f, "gets an election proof for base {base} and no lock")
            }
            Self::Follow(Statement { base, entry, .. }) => {
                write!(f, "gets an election proof for base {base} and a lock on {entry}")
            }
            Self::Append(entry) => write!(f, "takes the log {entry}"),
            Self::Sign(Statement { kind: Kind::Prepare, view, entry, .. }) => {
                write!(f, "prepares {entry} in view {view}")
            }
            Self::Sign(Statement { view, entry, .. }) => write!(f, "co-signs {entry} in view {view}"),
            Self::LoseLastEntry => write!(f, "crashes, and loses its last entry"),
            Self::Write => write!(f, "writes its record"),
            Self::Crash => write!(f, "crashes"),
        }
    }
}
