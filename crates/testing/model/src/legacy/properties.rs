//! What holds in each state, and what some state must show, so that a check is not vacuous.

use stateright::Property;

use crate::legacy::cosigning::{Cosigning, State};
use crate::legacy::set::Set;
use crate::legacy::tree::{GENESIS, LIAR};

pub const AGREEMENT: &str = "accepted entries do not conflict";
pub const VALIDITY: &str = "no accepted history has a forged entry";

pub fn safety() -> Vec<Property<Cosigning>> {
    vec![Property::always(AGREEMENT, accepted_entries_agree), Property::always(VALIDITY, accepted_entries_are_valid)]
}

pub fn witnesses() -> Vec<Property<Cosigning>> {
    vec![
        Property::sometimes("all honest nodes commit a certified entry", all_have_committed),
        Property::sometimes("a node commits an entry that new voters certified", new_voters_have_certified),
        Property::sometimes("a conflicting certificate releases a lock", has_left_a_branch),
        Property::sometimes("no certificate can form without the liar", |model, state| {
            is_split(model, state, Set::default())
        }),
        Property::sometimes("no certificate can form even with the liar", |model, state| {
            is_split(model, state, Set::from_iter([LIAR]))
        }),
    ]
}

/// The entries that an honest node or a verifier accepts, each with its history.
fn accepted(model: &Cosigning, state: &State) -> Set {
    model.verified(state) | model.honest().map(|id| state.node(id).committed).collect()
}

fn accepted_entries_agree(model: &Cosigning, state: &State) -> bool {
    let accepted = accepted(model, state);
    accepted.iter().any(|last| accepted.is_subset(model.tree[last].history))
}

fn accepted_entries_are_valid(model: &Cosigning, state: &State) -> bool {
    accepted(model, state).iter().all(|entry| model.tree[entry].has_valid_history)
}

fn all_have_committed(model: &Cosigning, state: &State) -> bool {
    model.honest().all(|id| state.node(id).committed != GENESIS)
}

fn new_voters_have_certified(model: &Cosigning, state: &State) -> bool {
    model.honest().any(|id| model.tree[state.node(id).committed].voters_before != model.tree[GENESIS].voters_after)
}

/// Whether a node is locked on an entry that conflicts with one that it co-signed earlier.
fn has_left_a_branch(model: &Cosigning, state: &State) -> bool {
    let mut nodes = model.honest().map(|id| state.node(id));
    nodes.any(|node| node.cosigned.iter().any(|earlier| model.tree.conflict(earlier, node.lock)))
}

/// Whether the honest voters of genesis are locked on first entries, and no entry has a quorum even with `liars`.
/// Then no larger tree has a certificate either, because each further entry needs the voters of a first one.
fn is_split(model: &Cosigning, state: &State, liars: Set) -> bool {
    let voters = || model.honest().filter(|&id| model.tree[GENESIS].voters_after.contains(id));
    let is_first = |entry| entry != GENESIS && model.tree[entry].parent == GENESIS;
    let locked_on = |entry| voters().filter(|&id| state.node(id).lock == entry).collect();
    voters().all(|id| state.node(id).committed == GENESIS && is_first(state.node(id).lock))
        && model.tree.ids().all(|entry| !model.is_quorum(liars | locked_on(entry), entry))
}
