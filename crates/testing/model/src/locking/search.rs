//! Searches all states of a case for a failure, and prints the shortest way to it.

use std::collections::{HashMap, VecDeque};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use super::attack::{Attack, State};
use super::history::History;
use super::progress::{has_split_locks, is_dead_end, is_stall};
use super::rules::Deviation::UnprovenViews;
use super::rules::{NAMES, NODES, Rules};
use super::voter::Node;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Failure {
    Fork,
    DeadEnd,
    /// A dead end in which two honest nodes are locked on different histories.
    SplitLocks,
    Stall,
}

pub struct Case {
    pub rules: Rules,
    pub views: u8,
    pub trees: Vec<Vec<History>>,
    /// The failure to look for. With `None`, the search looks for all, and must find none.
    pub expected: Option<Failure>,
}

impl Case {
    /// Panics unless the search ends as expected.
    pub fn check(&self) {
        let mut search = Search { case: self, verdicts: HashMap::new(), states: 0 };
        let found =
            self.trees.iter().find_map(|tree| search.explore(&Attack::new(self.rules, self.views, tree.clone())));
        let (failure, steps) = found.unzip();
        println!("{:?}: {failure:?} after {} states", self.rules.deviations, search.states);
        steps.iter().flatten().for_each(|step| println!("    {step}"));
        assert_eq!(failure, self.expected, "{:?}", self.rules.deviations);
    }
}

struct Search<'c> {
    case: &'c Case,
    /// Whether the honest nodes make progress. Many states differ only in what the liar knows.
    verdicts: HashMap<u64, Option<Failure>>,
    states: usize,
}

impl Search<'_> {
    /// Searches breadth first. Returns the first failure, with the steps that lead to it.
    fn explore(&mut self, attack: &Attack) -> Option<(Failure, Vec<String>)> {
        let rules = self.case.rules;
        let start = attack.start();
        let mut parents = HashMap::new();
        parents.insert(fingerprint(rules, &start), fingerprint(rules, &start));
        let mut queue = VecDeque::from([start]);
        while let Some(state) = queue.pop_front() {
            self.states += 1;
            let parent = fingerprint(rules, &state);
            if let Some(failure) = self.failure(attack, &state) {
                return Some((failure, trace(rules, attack, &parents, parent)));
            }
            attack.successors(&state, |_, _, next| {
                parents.entry(fingerprint(rules, &next)).or_insert_with(|| {
                    queue.push_back(next);
                    parent
                });
            });
        }
        None
    }

    fn failure(&mut self, attack: &Attack, state: &State) -> Option<Failure> {
        let Case { rules, views, expected, .. } = *self.case;
        let is_wanted = |failure| expected.is_none_or(|expected| expected == failure);
        if is_wanted(Failure::Fork) && attack.has_fork(state) {
            return Some(Failure::Fork);
        }
        // With view proofs, each node can reach the latest view. They sign nothing before the view after that.
        let view_of = |node: Node| if rules.has(UnprovenViews) { node.view } else { views };
        let nodes = state.nodes.map(|node| Node {
            view: view_of(node),
            unprepared_from: 0,
            written: Default::default(),
            ..node
        });
        let forbids_stalls = expected.is_some() || rules.voters[0] == rules.voters[1] && !rules.writes_lazily;
        let key = fingerprint(rules, &State { nodes, signed: [0; NODES], proofs: 0, certified: 0 });
        *self.verdicts.entry(key).or_insert_with(|| {
            if expected == Some(Failure::SplitLocks) && has_split_locks(nodes) && is_dead_end(rules, nodes) {
                Some(Failure::SplitLocks)
            } else if is_wanted(Failure::DeadEnd) && is_dead_end(rules, nodes) {
                Some(Failure::DeadEnd)
            } else if is_wanted(Failure::Stall) && forbids_stalls && is_stall(rules, nodes) {
                Some(Failure::Stall)
            } else {
                None
            }
        })
    }
}

/// Describes the steps from the start to the state with the fingerprint `last`.
fn trace(rules: Rules, attack: &Attack, parents: &HashMap<u64, u64>, mut last: u64) -> Vec<String> {
    let mut path = Vec::new();
    while parents[&last] != last {
        path.push(last);
        last = parents[&last];
    }
    let mut state = attack.start();
    let mut lines = Vec::new();
    for wanted in path.into_iter().rev() {
        let mut found = None;
        attack.successors(&state, |id, step, next| {
            if found.is_none() && fingerprint(rules, &next) == wanted {
                found = Some((id, step, next));
            }
        });
        let (id, step, next) = found.expect("the search has taken this step");
        let remark = if next.certified == state.certified { "" } else { ", which completes a certificate" };
        lines.push(format!("{} {step}{remark}", NAMES[id]));
        state = next;
    }
    for id in rules.nodes() {
        let name = NAMES[id];
        let Node { view, log, base, lock, .. } = state.nodes[id];
        let lock = lock.map_or("none".to_string(), |lock| lock.entry.to_string());
        lines.push(format!("=> {name}: view {view}, log {log}, base {base}, lock {lock}"));
    }
    lines
}

/// A sum does not depend on the order of nodes with the same role.
fn fingerprint(rules: Rules, state: &State) -> u64 {
    let hasher = BuildHasherDefault::<DefaultHasher>::new();
    let nodes = rules.nodes().map(|id| hasher.hash_one((rules.role(id), state.nodes[id], state.signed[id])));
    hasher.hash_one((nodes.fold(0, u64::wrapping_add), state.proofs, state.certified))
}
