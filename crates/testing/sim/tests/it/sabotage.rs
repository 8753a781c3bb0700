//! Tests of the checkers: every deliberately broken part must cause a violation.

use synod_sim::outages::{CLIENTS_ARE_SENT_ON, QUORUM_SERVES, READS_FOLLOW_WRITES};
use synod_sim::sabotage::Sabotage;
use synod_sim::swarm::Fault;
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

/// Each of the two faults finds it alone.
#[test]
fn requests_without_an_expiry_are_detected() {
    let is_pause = |fault: &Fault| matches!(fault, Fault::LongPause { .. });
    let is_copy = |fault: &Fault| matches!(fault, Fault::LateCopy { .. });
    for expected in [(true, false), (false, true)] {
        let fails = |seed| {
            let swarm = Swarm::draw(seed).with_late_copies(seed);
            let faults = || swarm.faults.iter().map(|(_, fault)| fault);
            if (faults().any(is_pause), faults().any(is_copy)) != expected {
                return None;
            }
            simulate_swarm(seed, Swarm { sabotage: Some(Sabotage::DropsExpiries), ..swarm }, false).err()
        };
        let failure = (0..10 * SEEDS).find_map(fails).expect("late copies stay unnoticed");
        let claims = ["a request is executed at most once", "a request has one response"];
        assert!(claims.contains(&failure.violation.claim), "{failure}");
        eprintln!("{failure}");
        let seed = failure.seed;
        let report = simulate_swarm(seed, Swarm::draw(seed).with_late_copies(seed), false).unwrap();
        assert!(report.probes.expired > 0, "seed {seed}");
    }
}

/// Like [`is_found_out`], among the swarms of `draw` that end with an outage.
fn is_found_in_an_outage(sabotage: Sabotage, draw: fn(u64) -> Swarm, claims: &[&str]) {
    let swarms = (0..SEEDS).map(|seed| (seed, Swarm { sabotage: Some(sabotage), ..draw(seed) }));
    let mut with_outages = swarms.filter(|(_, swarm)| swarm.outage.is_some());
    let failure = with_outages.find_map(|(seed, swarm)| simulate_swarm(seed, swarm, false).err());
    let failure = failure.unwrap_or_else(|| panic!("{sabotage:?} stays unnoticed"));
    assert!(claims.contains(&failure.violation.claim), "{sabotage:?}: {failure}");
    println!("{sabotage:?}: {failure}");
}

#[test]
fn disks_without_a_deadline_are_detected() {
    for draw in [Swarm::draw, Swarm::draw_cosigned] {
        is_found_in_an_outage(Sabotage::WaitsForDiskForever, draw, &[QUORUM_SERVES, CLIENTS_ARE_SENT_ON]);
    }
}

#[test]
fn reads_without_detours_are_detected() {
    is_found_in_an_outage(Sabotage::RelaysNoReads, Swarm::draw_cosigned, &[READS_FOLLOW_WRITES]);
}
