//! Without co-signatures, one liar makes honest nodes commit conflicting entries.

use stateright::{Checker, Model};

use crate::legacy::acknowledging::Action::{self, Acknowledge, Commit};
use crate::legacy::acknowledging::Entry::{X, Y};
use crate::legacy::acknowledging::{Acknowledging, Evidence};
use crate::legacy::properties::AGREEMENT;

/// Nodes 1, 2 and 3 acknowledge X. In the next view, nodes 1, 3 and 4 acknowledge Y in the same place.
const FORK: [Action; 6] = [
    Acknowledge { node: 2, view: 0, entry: X },
    Acknowledge { node: 3, view: 0, entry: X },
    Commit { node: 2, entry: X },
    Acknowledge { node: 3, view: 1, entry: Y },
    Acknowledge { node: 4, view: 1, entry: Y },
    Commit { node: 4, entry: Y },
];

#[test]
fn the_leaders_word_allows_a_fork() {
    check(Evidence::LeadersWord, 2).assert_discovery(AGREEMENT, FORK.to_vec());
}

#[test]
fn signed_acknowledgements_allow_a_fork() {
    check(Evidence::SignedAcknowledgements, 2).assert_discovery(AGREEMENT, FORK.to_vec());
}

#[test]
fn that_fork_needs_a_second_view() {
    check(Evidence::SignedAcknowledgements, 1).assert_no_discovery(AGREEMENT);
}

fn check(evidence: Evidence, views: usize) -> impl Checker<Acknowledging> {
    let checker = Acknowledging { evidence, views }.checker().spawn_bfs().join();
    let actions = checker.discovery(AGREEMENT).map(|path| path.into_actions());
    println!("{evidence:?}, {views} views: {} states\n    {actions:?}", checker.unique_state_count());
    checker
}
