//! The table of one honest node's states and transitions. The real code runs once for each state and step.

use std::collections::HashMap;

use synod_types::{NodeId, View};

use crate::case::{Requests, Writes};
use crate::disk::fingerprint;
use crate::liar::{self, Step};
use crate::network::Network;
use crate::node::{Event, Node};
use crate::statements::{StatementSet, Statements, includes};

/// A position in the table of states.
pub type StateId = usize;

/// The state in which the search begins: view 1 has begun, and has no leader yet.
pub const START: StateId = 0;

pub struct Behaviour<'n> {
    /// What the node has signed on its way to [`START`]. The owner of view 1 has voted for itself.
    pub signed_at_start: StatementSet,
    network: &'n Network,
    statements: &'n Statements,
    steps: Vec<Step>,
    states: Vec<State<'n>>,
    by_fingerprint: HashMap<u64, StateId>,
}

struct State<'n> {
    node: Node<'n>,
    /// The node has taken all steps that need no other proofs than these.
    tried: Option<StatementSet>,
    /// The steps among them that have had an effect.
    transitions: Vec<Transition>,
}

#[derive(Clone, Copy)]
pub struct Transition {
    pub step: usize,
    /// See [`Step::needs`].
    pub needs: StatementSet,
    pub signed: StatementSet,
    pub to: StateId,
    pub is_unproven_view: bool,
}

impl<'n> Behaviour<'n> {
    pub fn new(network: &'n Network, statements: &'n Statements, id: NodeId) -> Self {
        let mut node = Node::new(network, id);
        node.handle(&Event::Receive(vec![(network.liars[0], liar::all_timeouts(network, View(0)))]));
        let signed_at_start = statements.set_of(&node.handle(&Event::Sync).signed);
        assert_eq!(node.view(), View(1));
        let steps = liar::steps(network, statements, id);
        let mut behaviour =
            Self { signed_at_start, network, statements, steps, states: Vec::new(), by_fingerprint: HashMap::new() };
        let start = behaviour.intern(node, false);
        assert_eq!(start, START);
        behaviour
    }

    pub fn node(&self, state: StateId) -> &Node<'n> {
        &self.states[state].node
    }

    pub fn describe(&self, step: usize) -> &str {
        &self.steps[step].description
    }

    pub const fn state_count(&self) -> usize {
        self.states.len()
    }

    /// The transitions from `state` that are possible with `proofs`. The result may have others too.
    pub fn transitions(&mut self, state: StateId, proofs: StatementSet) -> &[Transition] {
        let tried = self.states[state].tried;
        let is_tried = |needs| tried.is_some_and(|tried| includes(tried, needs));
        if !is_tried(proofs) {
            for step in 0..self.steps.len() {
                let needs = self.steps[step].needs;
                if includes(proofs, needs) && !is_tried(needs) {
                    let transition = self.take(state, step);
                    self.states[state].transitions.extend(transition);
                }
            }
            // No step needs two proofs, so this union promises no step that was left out.
            self.states[state].tried = Some(proofs | tried.unwrap_or(0));
        }
        &self.states[state].transitions
    }

    /// Runs the real code. Returns `None` if the step is not possible, or has no effect.
    fn take(&mut self, state: StateId, step: usize) -> Option<Transition> {
        let Step { ref event, needs, may_raise_view, .. } = self.steps[step];
        let before = self.node(state);
        let awaits_sync = before.is_writing() && self.network.case.writes == Writes::Quick;
        if awaits_sync && !matches!(event, Event::Sync | Event::Crash) {
            return None;
        }
        let mut node = before.clone();
        let signed = self.statements.set_of(&node.handle(event).signed);
        let is_unanswered = event.is_request() && signed == 0 && node.position() == before.position();
        if is_unanswered && self.network.case.requests == Requests::Timely {
            return None;
        }
        let is_unchanged = node.identity() == before.identity();
        if is_unchanged && signed == 0 {
            return None;
        }
        let is_unproven_view = node.view() > before.view() && !may_raise_view;
        let to = if is_unchanged { state } else { self.intern(node, is_unproven_view) };
        Some(Transition { step, needs, signed, to, is_unproven_view })
    }

    /// A state after an unproven view stays apart, so that a run which reaches it with a proof does not hide the failure.
    fn intern(&mut self, node: Node<'n>, is_unproven_view: bool) -> StateId {
        let fingerprint = fingerprint(&(node.identity(), is_unproven_view));
        *self.by_fingerprint.entry(fingerprint).or_insert_with(|| {
            self.states.push(State { node, tried: None, transitions: Vec::new() });
            self.states.len() - 1
        })
    }
}
