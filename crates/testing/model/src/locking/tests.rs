//! The rule holds, and each deviation from it fails.

use super::history::{GENESIS, HANDOVER, History, all_trees};
use super::rules::Deviation::{self, *};
use super::rules::{PROTOCOL_5, Rules, Voters};
use super::search::Case;
use super::search::Failure::{self, *};

const FIXED: [&str; 2] = ["LABC", "LABC"];
const REPLACEMENT: [&str; 2] = ["LABC", "LABD"];

/// Members replace, add or remove an honest voter, or the liar leaves or joins.
const CHANGES: [[&str; 2]; 7] = [
    REPLACEMENT,
    ["LABC", "LABCD"],
    ["LABCD", "LABC"],
    ["LABC", "ABCD"],
    ["LABC", "ABC"],
    ["ABC", "LABC"],
    ["ABCD", "LABC"],
];

fn case(voters: [&str; 2], entries: usize, views: u8) -> Case {
    let rules = Rules { deviations: &[], window: 2, writes_lazily: false, voters: voters.map(Voters::named) };
    Case { rules, views, trees: all_trees(entries, views, voters != FIXED), expected: None }
}

impl Case {
    fn with_window(self, window: usize) -> Self {
        Self { rules: Rules { window, ..self.rules }, ..self }
    }

    fn with_lazy_writes(self) -> Self {
        Self { rules: Rules { writes_lazily: true, ..self.rules }, ..self }
    }

    /// Offers only the logs whose entries have these views.
    fn with_logs(self, logs: &[&[u8]]) -> Self {
        let tree = [GENESIS].into_iter().chain(logs.iter().map(|views| History::of(views)));
        Self { trees: vec![tree.collect()], ..self }
    }

    fn fails(self, deviations: &'static [Deviation], failure: Failure) {
        Self { rules: Rules { deviations, ..self.rules }, expected: Some(failure), ..self }.check();
    }
}

#[test]
fn one_liar_causes_no_fork_and_no_stall() {
    case(FIXED, 2, 2).check();
    case(FIXED, 3, 1).check();
}

#[test]
fn a_prepare_signature_needs_no_write() {
    case(FIXED, 2, 1).with_lazy_writes().check();
    case(FIXED, 1, 2).with_lazy_writes().check();
    // The price: a voter that has lost a certificate in a crash may help to elect a leader on an old base, which costs a view.
    case(FIXED, 2, 1).with_lazy_writes().fails(&[], Stall);
}

#[test]
#[ignore = "takes minutes"]
fn lazy_writes_hold_for_twins_over_two_views() {
    let tree = vec![GENESIS, GENESIS.push(1, 0).unwrap(), GENESIS.push(1, 1).unwrap()];
    let twins = || Case { trees: vec![tree.clone()], ..case(FIXED, 2, 2) }.with_lazy_writes();
    twins().check();
    twins().fails(&[VolatilePrepare], Fork);
    twins().fails(&[TruncatesBeforeWrite], Fork);
}

#[test]
fn a_change_of_voters_causes_no_fork_and_no_dead_end() {
    for voters in CHANGES {
        case(voters, 2, 1).check();
        case(voters, 1, 2).check();
    }
}

#[test]
#[ignore = "takes minutes"]
fn the_rule_holds_for_larger_trees_and_more_views() {
    case(FIXED, 2, 3).check();
    case(FIXED, 3, 2).check();
    case(FIXED, 3, 2).with_window(3).check();
}

#[test]
#[ignore = "takes minutes"]
fn changes_of_voters_hold_for_larger_trees_and_more_views() {
    for voters in CHANGES {
        case(voters, 2, 2).check();
        case(voters, 3, 1).with_window(3).check();
    }
}

#[test]
#[ignore = "takes minutes"]
fn former_voters_release_no_lock_of_their_successors() {
    let handover = GENESIS.push(1, HANDOVER).unwrap();
    let tree = vec![GENESIS, handover, handover.push(1, 0).unwrap(), handover.push(2, 0).unwrap()];
    let conflict = || Case { trees: vec![tree.clone()], ..case(REPLACEMENT, 3, 2) };
    conflict().check();
    conflict().fails(&[EarlierBaseReleases], Fork);
}

#[test]
fn one_liar_can_stop_protocol_5() {
    case(FIXED, 2, 2).with_logs(&[&[1], &[2]]).fails(PROTOCOL_5, SplitLocks);
    // A single lock whose entry the leader replaces, and a full log at a single voter.
    case(FIXED, 2, 2).with_logs(&[&[1], &[2]]).fails(PROTOCOL_5, DeadEnd);
    case(FIXED, 3, 2).with_logs(&[&[1], &[1, 1], &[1, 1, 1]]).fails(PROTOCOL_5, DeadEnd);
    case(FIXED, 1, 3).fails(&[UnprovenViews], DeadEnd);
}

#[test]
fn weaker_locks_cause_forks() {
    for deviation in [&[VoteIgnoresLock], &[VolatilePrepare], &[VolatileLock], &[VolatileCertificate]] {
        case(FIXED, 2, 2).fails(deviation, Fork);
    }
}

#[test]
#[ignore = "takes a minute"]
fn weaker_locks_cause_forks_over_three_views() {
    for deviation in [&[LockWithoutQuorum], &[CosignatureWithoutView], &[CosignEarlierViews]] {
        case(FIXED, 2, 3).fails(deviation, Fork);
    }
    case(FIXED, 3, 3).with_logs(&[&[1], &[1, 1], &[3]]).fails(&[PrepareExtensions], Fork);
}

#[test]
fn simpler_elections_and_logs_stop_the_network() {
    for deviation in [
        &[VolatileProof],
        &[LockBeforeSync],
        &[NoRelease],
        &[RaftComparesLogs],
        &[LockedEntriesReplaced],
        &[CertificateNeedsEntry],
        &[CertificateNotPassedOn],
    ] {
        case(FIXED, 2, 2).fails(deviation, DeadEnd);
    }
    for deviation in [&[OnlyLocksRelease], &[TwinsStay]] {
        case(FIXED, 2, 2).fails(deviation, Stall);
    }
    for deviation in [&[CandidateKeepsTail], &[NoReserve]] {
        case(FIXED, 3, 1).fails(deviation, DeadEnd);
    }
}

#[test]
fn simpler_handovers_stop_the_network() {
    case(REPLACEMENT, 1, 1).fails(&[LeavesAtHandover], DeadEnd);
    case(REPLACEMENT, 2, 1).fails(&[HandoversNotPassedOn], DeadEnd);
    case(REPLACEMENT, 2, 1).fails(&[SignsPastHandover], DeadEnd);
}
