//! With one liar, honest nodes and verifiers accept neither conflicting nor forged entries.

use crate::legacy::properties::witnesses;
use crate::legacy::search::assert_safe;
use crate::legacy::tree::Kind::{self, Add, Forged, Remove, Write};
use crate::legacy::tree::{LIAR, Tree};

/// Voters can join, leave, replace each other, and return to an earlier set.
const ALL_KINDS: &[Kind] = &[Write, Forged, Add(5), Remove(5), Add(4), Remove(4)];

#[test]
fn is_safe_when_a_voter_joins() {
    assert_safe(Tree::all(4, &[Write, Forged, Add(5)]), &[], witnesses());
}

#[test]
fn is_safe_when_an_honest_voter_leaves() {
    assert_safe(Tree::all(4, &[Write, Forged, Remove(4)]), &[], witnesses());
}

#[test]
fn is_safe_when_the_liar_leaves() {
    assert_safe(Tree::all(4, &[Write, Forged, Remove(LIAR)]), &[], witnesses());
}

#[test]
fn is_safe_with_several_changes() {
    assert_safe(Tree::all(4, ALL_KINDS), &[], witnesses());
}

#[test]
#[ignore = "takes minutes"]
fn is_safe_with_five_entries() {
    assert_safe(Tree::all(5, ALL_KINDS), &[], witnesses());
}
