//! The agreement holds within each case, and the search finds the failure when an assumption is broken.

use crate::case::Failure::{self, Fork, Stall, TwoPrepared, UnprovenView};
use crate::case::{Case, Requests, Sabotage, Writes};
use crate::history::GENESIS;
use crate::search::{Counterexample, Coverage, search};

/// One liar of four owns the only view, and offers two conflicting entries.
const ONE_VIEW: Case = Case {
    voters: ["aLbc"; 2],
    logs: &["a", "b"],
    views: 1,
    writes: Writes::Quick,
    requests: Requests::Timely,
    elections_max: 1,
    sabotage: None,
};

/// An honest voter owns the second view.
const TWO_VIEWS: Case = Case { views: 2, ..ONE_VIEW };

/// Members replace, add or remove an honest voter, or the liar leaves or joins.
const CHANGES: [[&str; 2]; 7] = [
    ["aLbc-", "aLb-d"],
    ["aLbc-", "aLbcd"],
    ["aLbcd", "aLbc-"],
    ["aLbc-", "a-bcd"],
    ["aLbc", "a-bc"],
    ["a-bc", "aLbc"],
    ["a-bcd", "aLbc-"],
];

const SAFETY: &[Failure] = &[Fork, TwoPrepared, UnprovenView];
const ALL: &[Failure] = &[Fork, TwoPrepared, UnprovenView, Stall];

/// Also asserts that the search reaches a certificate of each offered entry. Otherwise, it might pass by doing nothing.
fn assert_free_of(failures: &[Failure], case: Case) {
    let coverage = search(case, failures).unwrap_or_else(|Counterexample(story)| panic!("{story}"));
    let Coverage { states, sequences, recoveries, certified } = coverage;
    println!("{case:?}\n    {states} states, {sequences} sequences of proofs, {recoveries} recoveries");
    assert_eq!(certified, case.entries().filter(|entry| *entry != GENESIS).collect(), "{case:?}");
}

fn assert_found(failure: Failure, case: Case) {
    let Err(Counterexample(story)) = search(case, &[failure]) else { panic!("no {failure:?} in {case:?}") };
    println!("{story}");
}

const fn sabotaged(sabotage: Sabotage, case: Case) -> Case {
    Case { sabotage: Some(sabotage), ..case }
}

/// One election may be needed for the handover, and another one after it.
const fn changing(voters: [&'static str; 2], logs: &'static [&'static str]) -> Case {
    Case { voters, logs, elections_max: 2, ..ONE_VIEW }
}

#[test]
fn one_liar_causes_no_fork_and_no_stall() {
    assert_free_of(ALL, TWO_VIEWS);
}

#[test]
fn a_prepare_signature_needs_no_write() {
    assert_free_of(SAFETY, Case { voters: ["abLc"; 2], writes: Writes::Slow, requests: Requests::Early, ..ONE_VIEW });
    // It relies on the log instead.
    assert_found(TwoPrepared, sabotaged(Sabotage::TruncatesBeforeWrite, ONE_VIEW));
    assert_found(Fork, sabotaged(Sabotage::DiskLosesEntry, ONE_VIEW));
}

#[test]
fn a_replacement_of_a_voter_causes_no_stall() {
    assert_free_of(ALL, changing(CHANGES[0], &["H"]));
}

#[test]
fn an_owner_of_most_voters_causes_no_fork() {
    assert_free_of(SAFETY, Case { voters: ["LLLLabc"; 2], ..ONE_VIEW });
    assert_found(Fork, Case { voters: ["LMNOabc"; 2], ..ONE_VIEW });
}

#[test]
fn two_liars_of_four_break_every_guarantee() {
    for failure in ALL {
        assert_found(*failure, Case { voters: ["aLMb"; 2], ..TWO_VIEWS });
    }
}

#[test]
fn a_disk_that_loses_the_lock_causes_a_fork() {
    assert_found(Fork, sabotaged(Sabotage::DiskLosesLock, TWO_VIEWS));
}

#[test]
fn a_log_that_loses_the_locked_entry_causes_a_stall() {
    assert_found(Stall, sabotaged(Sabotage::ReplacesLockedEntries, ONE_VIEW));
}

#[test]
#[ignore = "belongs to the nightly run"]
fn the_rule_holds_for_a_longer_branch() {
    assert_free_of(ALL, Case { logs: &["a", "aa", "b"], ..ONE_VIEW });
}

#[test]
#[ignore = "belongs to the nightly run"]
fn the_rule_holds_with_slow_writes() {
    assert_free_of(SAFETY, Case { writes: Writes::Slow, ..TWO_VIEWS });
}

#[test]
#[ignore = "belongs to the nightly run"]
fn the_rule_holds_for_other_owners() {
    assert_free_of(ALL, Case { voters: ["abLc"; 2], ..TWO_VIEWS });
    assert_free_of(ALL, Case { voters: ["aLbcc"; 2], ..ONE_VIEW });
}

#[test]
#[ignore = "belongs to the nightly run"]
fn changes_of_voters_cause_no_fork_and_no_stall() {
    for voters in CHANGES {
        assert_free_of(ALL, changing(voters, &["H", "a"]));
    }
    assert_free_of(SAFETY, Case { views: 2, ..changing(CHANGES[0], &["H", "Ha"]) });
}

#[test]
#[ignore = "belongs to the nightly run"]
fn a_node_that_missed_the_handover_needs_its_certificate() {
    let case = Case { views: 2, ..changing(["a-bc", "aLbc"], &["H", "Ha"]) };
    assert_free_of(ALL, case);
    assert_found(Stall, sabotaged(Sabotage::HidesHandover, case));
}
