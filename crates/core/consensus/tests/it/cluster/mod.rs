//! Clusters in simulated time, each determined by a seed. They know their engine only through the trait `Consensus`.
//!
//! The network drops, duplicates, delays and reorders messages, and has partitions, also in one direction. Nodes crash,
//! lose unsynced data or keep a part of it, pause and restart. These properties are checked at every effect: each view
//! has one leader; each node's log is one chain; a committed entry is on the disks of a majority and is the same on all
//! nodes; acknowledgements and votes are on the sender's disk; a read index covers everything that was committed before
//! the read. At the end the faults stop. Then all nodes must converge, keep every committed entry, and commit more.

mod checks;
mod disk;
mod faults;
mod sim;

use faults::Faults;
use sim::Sim;

/// Runs a seed to its end. Returns the digest of all events.
fn run(nodes: u64, seed: u64) -> (u64, sim::Tally) {
    run_with((nodes, nodes), seed, Faults::drawn(seed))
}

fn run_with(nodes: (u64, u64), seed: u64, faults: Faults) -> (u64, sim::Tally) {
    let mut sim = Sim::new(synod_consensus::start, nodes, seed, faults);
    sim.run_with_faults();
    sim.heal_and_agree();
    (sim.trace(), sim.tally())
}

fn run_all(nodes: u64, seeds: std::ops::Range<u64>) {
    let mut tally = sim::Tally::default();
    for seed in seeds {
        let (_, one) = run(nodes, seed);
        tally.add(&one);
    }
    println!("{nodes} nodes: {tally:?}");
    // Checks that the intended faults and code paths were reached.
    assert!(tally.elections > 0 && tally.truncations > 0 && tally.crashes > 0, "{tally:?}");
    assert!(tally.ledger_reads > 0 && tally.reads_answered > 0 && tally.transfers > 0, "{tally:?}");
}

#[test]
fn three_nodes_keep_every_promise_under_faults() {
    run_all(3, 0..250);
}

#[test]
fn five_nodes_keep_every_promise_under_faults() {
    run_all(5, 10_000..10_120);
}

#[test]
fn membership_changes_under_faults_keep_every_promise() {
    let mut tally = sim::Tally::default();
    for seed in 40_000..40_200 {
        let faults = Faults { change_every: 150_000, ..Faults::drawn(seed) };
        tally.add(&run_with((3, 6), seed, faults).1);
    }
    println!("up to six nodes: {tally:?}");
    assert!(tally.changes > 1_000 && tally.truncations > 0 && tally.crashes > 0, "{tally:?}");
}

#[test]
fn single_nodes_elect_themselves_and_survive_crashes() {
    for seed in 20_000..20_020 {
        run(1, seed);
    }
}

#[test]
#[should_panic = "not on a majority's disks"]
fn an_engine_that_commits_alone_is_caught() {
    let reckless: sim::Engine = |config, restored, now| {
        let mut engine = synod_consensus::start(config, restored, now)?;
        engine.set_quorum_rules(vec![synod_types::QuorumRule { commit_size: Some(1), divisions: Vec::new() }]);
        Ok(engine)
    };
    Sim::new(reckless, (3, 3), 0, Faults::drawn(0).none()).run_with_faults();
}

#[test]
fn the_same_seed_gives_the_same_events() {
    for seed in 30_000..30_010 {
        assert_eq!(run(3, seed), run(3, seed), "seed {seed}");
    }
    assert_ne!(run(3, 30_000).0, run(3, 30_001).0);
}

/// Replays one seed: `SYNOD_SEED=17 SYNOD_NODES=5 cargo test -p synod-consensus cluster::replay -- --ignored --nocapture`
#[test]
#[ignore = "needs a seed in SYNOD_SEED"]
fn replay_the_seed_of_the_environment() {
    let number = |name: &str| std::env::var(name).ok().map(|text| text.parse::<u64>().expect("a number"));
    let seed = number("SYNOD_SEED").expect("set SYNOD_SEED to the seed that has failed");
    let (trace, tally) = run(number("SYNOD_NODES").unwrap_or(3), seed);
    println!("trace {trace:016x} {tally:?}");
}
