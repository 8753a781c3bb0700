//! Tests of the checkers: every deliberately broken part must cause a violation.

use synod_sim::sabotage::Sabotage;
use synod_sim::{Swarm, simulate_swarm};

/// The number of seeds within which each must be found.
const SEEDS: u64 = 300;

/// Runs seeds until one fails. The violated property must be one of `claims`.
fn is_found_out(sabotage: Sabotage, claims: &[&str]) {
    let fails = |seed| {
        let swarm = Swarm { sabotage: Some(sabotage), ..Swarm::draw(seed) };
        simulate_swarm(seed, swarm, false).err()
    };
    let failure = (0..SEEDS).find_map(fails).unwrap_or_else(|| panic!("{sabotage:?} stays unnoticed"));
    assert!(claims.contains(&failure.violation.claim), "{sabotage:?}: {failure}");
}

/// The properties that a disk can violate by losing data.
const DURABILITY: [&str; 3] = [
    "a node commits only what it has synced",
    "committed entries are on the disks of a quorum",
    "only rolled-back disks are refused",
];

/// The properties that a lost vote can violate. Either the node itself notices the loss, or a peer that has seen the vote.
const VOTES: [&str; 2] = ["a node restarts after any crash", "only rolled-back disks are refused"];

#[test]
fn missing_syncs_at_start_are_detected() {
    is_found_out(Sabotage::SkipsSyncAtStart, &DURABILITY);
}

#[test]
fn early_sync_confirmations_are_detected() {
    is_found_out(Sabotage::ConfirmsBeforeSync, &DURABILITY);
}

#[test]
fn late_votes_are_detected() {
    is_found_out(Sabotage::WritesVotesLate, &VOTES);
}

#[test]
fn lost_votes_are_detected() {
    is_found_out(Sabotage::ForgetsVotes, &VOTES);
}

#[test]
fn responses_ahead_of_the_worker_are_detected() {
    is_found_out(Sabotage::AnswersOvertakeTheWorker, &["answered writes can be read"]);
}
