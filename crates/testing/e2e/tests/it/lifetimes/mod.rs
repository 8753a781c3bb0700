//! Lifetimes with real processes: the [explorer](synod_explorer) uses the commands of `synod`, as an operator would.
//!
//! A replay repeats the operations, but not their timing. A failure keeps the directory of its network, with the commands in
//! `journal.log`. Do not replace `synod` during a run, because the keys of the nodes are sealed to it.

mod commands;
mod damage;
mod founding;
mod http;
mod machine;
mod operator;
mod processes;
mod proposals;
mod receipts;
mod recovery;

use std::sync::Mutex;
use std::time::Instant;
use std::{env, thread};

use synod_explorer::{Coverage, Kind, Operation, Plan, Rules, coverage_table};

#[test]
fn a_short_lifetime_keeps_all_promises() {
    let seed = 4;
    let operations = "admit-too-many,replace-actor-key,damage-disk,renew-node-key,backup,replace-machine,recover";
    let plan = Plan { operations: parse(operations), ..Plan::draw(seed, false) };
    assert_eq!(plan.founding.rules, Rules::Signed);
    let coverage = play(seed, &plan).unwrap_or_else(|failure| panic!("{failure}"));
    let done: Vec<Kind> = coverage.keys().filter(|(_, mode)| *mode == "signed").map(|(kind, _)| *kind).collect();
    assert_eq!(done.len(), plan.operations.len(), "{done:?}");
}

#[test]
fn a_lifetime_continues_after_a_deletion() {
    let seed = 1;
    let operations = "archive,toggle-retention,replace-machine,damage-disk,restart-all,backup,recover";
    let plan = Plan { operations: parse(operations), ..Plan::draw(seed, false) };
    let coverage = play(seed, &plan).unwrap_or_else(|failure| panic!("{failure}"));
    assert_eq!(coverage.keys().filter(|(_, mode)| *mode == "deleting").count(), 5, "{coverage:?}");
}

/// Plays `LIFETIME_COUNT` seeds from `LIFETIME_SEED` on. `LIFETIME_OPERATIONS` replaces the operations that they draw, and
/// `LIFETIME_KEEP` keeps the directories of successful lifetimes too.
#[test]
#[ignore = "takes minutes for each seed"]
fn drawn_lifetimes_keep_all_promises() {
    let number = |name, default| env::var(name).map_or(default, |text| text.parse::<u64>().expect(name));
    let first = number("LIFETIME_SEED", 0);
    let seeds = Mutex::new(first..first + number("LIFETIME_COUNT", 1));
    let next_seed = || seeds.lock().unwrap().next();
    let play_remaining_seeds = || {
        let mut results = Vec::new();
        while let Some(seed) = next_seed() {
            results.push(play(seed, &plan_of(seed)));
        }
        results
    };
    let results: Vec<_> = thread::scope(|scope| {
        let players: Vec<_> = (0..NETWORKS_AT_ONCE).map(|_| scope.spawn(play_remaining_seeds)).collect();
        players.into_iter().flat_map(|player| player.join().unwrap()).collect()
    });
    let mut total = Coverage::new();
    let mut failures = Vec::new();
    for result in results {
        match result {
            Ok(coverage) => {
                for (operation_and_mode, count) in coverage {
                    *total.entry(operation_and_mode).or_default() += count;
                }
            }
            Err(failure) => failures.push(failure),
        }
    }
    println!("{}", coverage_table(&total, false));
    assert!(failures.is_empty(), "{}", failures.join("\n\n"));
    assert!(
        total.keys().any(|(_, mode)| ["plain", "co-signed"].contains(mode)),
        "no lifetime has carried out an operation"
    );
}

fn plan_of(seed: u64) -> Plan {
    let drawn = Plan::draw(seed, false);
    match env::var("LIFETIME_OPERATIONS") {
        Ok(operations) => Plan { operations: parse(&operations), ..drawn },
        Err(_) => drawn,
    }
}

fn parse(operations: &str) -> Vec<Operation> {
    operations.split_terminator(',').map(|operation| operation.parse().unwrap()).collect()
}

/// Plays a lifetime in a new directory. The error says how to replay it.
fn play(seed: u64, plan: &Plan) -> Result<Coverage, String> {
    let started = Instant::now();
    let mut folder = tempfile::Builder::new().prefix(&format!("synod-lifetime-{seed}-")).tempdir().unwrap();
    let mut begun = Vec::new();
    let lived = operator::live(folder.path(), seed, plan, &mut begun);
    folder.disable_cleanup(lived.is_err() || env::var_os("LIFETIME_KEEP").is_some());
    let verdict = if lived.is_ok() { "ok" } else { "FAILED" };
    let path = folder.path().display();
    println!("seed {seed}: {verdict} after {} steps and {:.0?} in {path}", begun.len(), started.elapsed());
    lived.map_err(|violation| {
        let operations: Vec<_> = begun.iter().map(Operation::to_string).collect();
        let variables = format!("LIFETIME_SEED={seed} LIFETIME_OPERATIONS={}", operations.join(","));
        format!("seed {seed}: {violation}\n  kept {path}\n  replay it: {variables} {REPLAY}")
    })
}

const REPLAY: &str = "./test.sh --all --ignored lifetimes::drawn";

/// A network keeps about one core busy.
const NETWORKS_AT_ONCE: usize = 2;
