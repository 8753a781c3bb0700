//! Where the liars can bring one honest node with the proofs that they have, and what it signs on the way.

use std::collections::HashMap;

use crate::behaviour::{Behaviour, START, StateId, Transition};
use crate::node::{Node, Position};
use crate::statements::{StatementSet, includes};

/// A position in the list of runs.
pub type RunId = usize;

/// The runs of one node. Of two runs to the same state, only the one with more signatures is of use to the liars.
pub struct Reach<'n> {
    behaviour: Behaviour<'n>,
    runs: Vec<Run>,
    /// For each state: what the runs to it have signed.
    signed_by_state: Vec<Vec<StatementSet>>,
}

/// A sequence of steps from the start.
#[derive(Clone, Copy)]
struct Run {
    state: StateId,
    /// The node's signatures. Each was made before the proof of its statement existed, so it can be part of that proof.
    signed: StatementSet,
    /// The run without its last step, and that step.
    last_step: Option<(RunId, Transition)>,
}

/// A run, and what the node has signed in it.
#[derive(Clone, Copy)]
pub struct Outcome {
    pub run: RunId,
    pub signed: StatementSet,
}

impl<'n> Reach<'n> {
    /// The runs that need no proof.
    pub fn new(behaviour: Behaviour<'n>) -> Self {
        let start = Run { state: START, signed: behaviour.signed_at_start, last_step: None };
        let mut reach = Self { behaviour, runs: Vec::new(), signed_by_state: Vec::new() };
        reach.add(start);
        reach.continue_from(0, 0);
        reach
    }

    pub const fn run_count(&self) -> usize {
        self.runs.len()
    }

    pub const fn state_count(&self) -> usize {
        self.behaviour.state_count()
    }

    /// The node at the end of `run`.
    pub fn node(&self, run: RunId) -> &Node<'n> {
        self.behaviour.node(self.runs[run].state)
    }

    /// Continues all runs, now that the liars have the proof `latest`, which is one of `proofs`.
    pub fn extend(&mut self, proofs: StatementSet, latest: StatementSet) {
        let earlier_runs = self.runs.len();
        for id in 0..earlier_runs {
            self.continue_run(id, proofs, |needs| needs == latest);
        }
        self.continue_from(earlier_runs, proofs);
    }

    /// Keeps only the first `count` runs, which undoes [`Self::extend`].
    pub fn truncate(&mut self, count: usize) {
        for run in self.runs.drain(count..) {
            self.signed_by_state[run.state].pop();
        }
    }

    /// The runs with the most signatures.
    pub fn best_outcomes(&self) -> Vec<Outcome> {
        let mut best = Vec::new();
        for (run, Run { signed, .. }) in self.runs.iter().enumerate() {
            keep_if_best(&mut best, Outcome { run, signed: *signed });
        }
        best
    }

    /// For each position: the runs to it that have contributed most to `proofs`. Later runs are preferred, as they have used more proofs.
    pub fn outcomes_by_position(&self, proofs: StatementSet) -> Vec<Outcome> {
        let mut best = HashMap::<Position, Vec<Outcome>>::new();
        for (run, Run { signed, .. }) in self.runs.iter().enumerate().rev() {
            keep_if_best(best.entry(self.node(run).position()).or_default(), Outcome { run, signed: signed & proofs });
        }
        let mut outcomes = Vec::from_iter(best.into_values().flatten());
        outcomes.sort_by_key(|outcome| outcome.run);
        outcomes
    }

    /// A run whose last step has raised the view without a proof.
    pub fn unproven_view(&self) -> Option<RunId> {
        self.runs.iter().position(|run| run.last_step.is_some_and(|(_, transition)| transition.is_unproven_view))
    }

    /// The steps of `run`, in words.
    pub fn describe(&self, mut run: RunId) -> Vec<&str> {
        let mut steps = Vec::new();
        while let Some((earlier, transition)) = self.runs[run].last_step {
            steps.push(self.behaviour.describe(transition.step));
            run = earlier;
        }
        steps.reverse();
        steps
    }

    /// Continues the runs from `first` on in every way, and also those that this adds.
    fn continue_from(&mut self, first: RunId, proofs: StatementSet) {
        let mut id = first;
        while id < self.runs.len() {
            self.continue_run(id, proofs, |needs| includes(proofs, needs));
            id += 1;
        }
    }

    /// Adds one step to the run `id`, in each way for whose needs `is_wanted` is true.
    fn continue_run(&mut self, id: RunId, proofs: StatementSet, is_wanted: impl Fn(StatementSet) -> bool) {
        let Run { state, signed, .. } = self.runs[id];
        let is_outdone = self.signed_by_state[state].iter().any(|other| *other != signed && includes(*other, signed));
        if is_outdone {
            return;
        }
        let transitions = self.behaviour.transitions(state, proofs).iter().filter(|it| is_wanted(it.needs));
        for transition in Vec::from_iter(transitions.copied()) {
            let signed = signed | (transition.signed & !proofs);
            self.add(Run { state: transition.to, signed, last_step: Some((id, transition)) });
        }
    }

    fn add(&mut self, run: Run) {
        self.signed_by_state.resize_with(self.behaviour.state_count(), Vec::new);
        let known = &mut self.signed_by_state[run.state];
        if !known.iter().any(|signed| includes(*signed, run.signed)) {
            known.push(run.signed);
            self.runs.push(run);
        }
    }
}

/// Adds `outcome` unless another has all of its signatures, and removes those that it outdoes.
fn keep_if_best(best: &mut Vec<Outcome>, outcome: Outcome) {
    if !best.iter().any(|other| includes(other.signed, outcome.signed)) {
        best.retain(|other| !includes(outcome.signed, other.signed));
        best.push(outcome);
    }
}
