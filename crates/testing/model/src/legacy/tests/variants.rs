//! What happens without each rule.

use crate::legacy::cosigning::Variant::*;
use crate::legacy::properties::{AGREEMENT, VALIDITY};
use crate::legacy::search::{assert_safe, assert_violated};
use crate::legacy::tree::Kind::{Add, Forged, Remove, Write};
use crate::legacy::tree::Tree;

#[test]
fn two_liars_can_fork() {
    assert_violated(AGREEMENT, Tree::all(2, &[Write]), &[TwoLiars]);
}

#[test]
fn voters_must_execute() {
    assert_violated(VALIDITY, Tree::all(1, &[Forged]), &[NoExecution]);
}

#[test]
fn voters_need_a_lock() {
    assert_violated(AGREEMENT, Tree::all(2, &[Write]), &[NoLock]);
}

#[test]
fn the_lock_must_survive_a_crash() {
    assert_violated(AGREEMENT, Tree::all(2, &[Write]), &[VolatileLock]);
}

/// Of four voters, a majority is also more than two thirds. So the voters must change first.
#[test]
fn a_bare_majority_can_fork() {
    for change in [Add(5), Remove(4)] {
        assert_violated(AGREEMENT, Tree::all(3, &[Write, change]), &[BareMajority]);
    }
}

#[test]
fn new_voters_must_not_count_early() {
    let trees = vec![Tree::of_branches(&[&[Write], &[Add(5), Remove(4), Write]])];
    assert_violated(AGREEMENT, trees, &[CosignBeforeChangeCommits, TrustNamedVoters]);
}

/// The liar co-signs alone after an entry that makes it the only voter.
#[test]
fn certificates_must_lead_from_genesis() {
    assert_violated(VALIDITY, Tree::all(2, &[Forged, Write]), &[TrustNamedVoters]);
}

/// The new voters certify an entry of one branch. A verifier reaches the same set through the other branch.
#[test]
fn voters_must_commit_earlier_changes_first() {
    let tree = Tree::of_branches(&[&[Remove(4), Add(5)], &[Remove(4), Add(5), Write]]);
    assert_violated(AGREEMENT, vec![tree.clone()], &[CosignBeforeChangeCommits]);
    assert_safe(vec![tree], &[], vec![]);
}

/// The quorums before and after a single change share an honest voter.
#[test]
fn one_early_change_does_no_harm() {
    for change in [Add(5), Remove(4)] {
        assert_safe(Tree::all(4, &[Write, change]), &[CosignBeforeChangeCommits, TrustNamedVoters], vec![]);
    }
}

/// Some honest voter of each certificate has committed the changes before it, so their certificates exist.
#[test]
fn committing_across_changes_does_no_harm() {
    assert_safe(Tree::all(4, &[Write, Add(4), Remove(4)]), &[CommitAcrossChanges], vec![]);
}

/// Once the lock is erased, only the commit keeps the entry in the log.
#[test]
fn a_commit_that_erases_the_lock_must_be_durable() {
    assert_violated(AGREEMENT, Tree::all(2, &[Write]), &[VolatileCommit]);
}

/// After a release, a co-signature of an old entry moves the lock below the commit, which a crash then loses.
#[test]
fn keeping_a_released_lock_is_not_enough() {
    let tree = Tree::of_branches(&[&[Write, Write]]).with_branch(1, &[Write, Write]).with_branch(3, &[Write]);
    assert_violated(AGREEMENT, vec![tree], &[VolatileCommit, LazyRelease]);
}

#[test]
fn a_lock_at_or_after_the_commit_is_enough() {
    let variants = &[VolatileCommit, LazyRelease, NoCosignatureBelowCommit];
    assert_safe(Tree::all(5, &[Write]), variants, vec![]);
    assert_safe(Tree::all(3, &[Write, Add(5), Remove(4)]), variants, vec![]);
}

/// Otherwise, a released lock on a long branch lets the voter co-sign conflicting entries of a shorter one.
#[test]
fn a_lower_cosignature_must_replace_a_released_lock() {
    let tree = Tree::of_branches(&[&[Write, Write], &[Write, Write]]).with_branch(3, &[Write]);
    assert_violated(AGREEMENT, vec![tree.clone()], &[LazyRelease, LockOnlyRises]);
    assert_safe(vec![tree], &[LazyRelease], vec![]);
}

/// The search for safe models uses symmetry and another order than the search for violations.
#[test]
#[should_panic(expected = "violated: accepted entries do not conflict")]
fn the_search_with_symmetry_finds_forks_too() {
    assert_safe(Tree::all(2, &[Write]), &[NoLock], vec![]);
}
