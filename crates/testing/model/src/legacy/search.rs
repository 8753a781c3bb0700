//! Runs the checker, once for each tree.

use std::collections::BTreeSet;
use std::time::Instant;

use stateright::{Checker, Model, Property};

use crate::legacy::cosigning::{Cosigning, State, Variant};
use crate::legacy::properties;
use crate::legacy::tree::Tree;

/// Visits all states of all trees. Panics unless each state is safe, and each witness occurs with some tree.
pub fn assert_safe(trees: Vec<Tree>, variants: &'static [Variant], witnesses: Vec<Property<Cosigning>>) {
    let start = Instant::now();
    let tree_count = trees.len();
    let mut state_count = 0;
    let mut missing: BTreeSet<_> = witnesses.iter().map(|witness| witness.name).collect();
    for tree in trees {
        let mut properties = properties::safety();
        properties.extend(witnesses.iter().filter(|witness| missing.contains(witness.name)).cloned());
        let model = Cosigning { tree, variants, properties };
        let checker = model.checker().symmetry_fn(State::representative).spawn_dfs().join();
        for (name, path) in checker.discoveries() {
            assert!(missing.remove(name), "violated: {name}\n{}\n{:?}", checker.model().tree, path.into_actions());
        }
        state_count += checker.unique_state_count();
    }
    assert!(missing.is_empty(), "no state shows {missing:?}");
    println!("{variants:?} is safe: {tree_count} trees, {state_count} states, {:.2?}", start.elapsed());
}

/// Prints the shortest violation of the safety property `name` in the first tree that has one, or panics.
pub fn assert_violated(name: &str, trees: Vec<Tree>, variants: &'static [Variant]) {
    let start = Instant::now();
    let mut state_count = 0;
    for tree in trees {
        let properties = properties::safety().into_iter().filter(|property| property.name == name).collect();
        let checker = Cosigning { tree, variants, properties }.checker().spawn_bfs().join();
        state_count += checker.unique_state_count();
        if let Some(path) = checker.discoveries().into_values().next() {
            let actions = path.into_actions();
            println!("{variants:?} violates \"{name}\": {state_count} states, {:.2?}", start.elapsed());
            println!("    {}\n    {actions:?}", checker.model().tree);
            return;
        }
    }
    panic!("{variants:?} has no violation of \"{name}\" in {state_count} states");
}
