//! Runs a seed to its end and reports the result.

use std::cell::RefCell;
use std::fmt;

use synod_types::NodeId;

use crate::adapters::Adapters;
use crate::applications;
use crate::check::{Checked, Violation};
use crate::clock::Instant;
use crate::probes::Probes;
use crate::recovery::SERVES_EVERYONE;
use crate::swarm::{Fault, Swarm};
use crate::world::World;

/// The result of a seed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Report {
    /// The digest of the event log.
    pub trace: u64,
    /// The event counters.
    pub probes: Probes,
    /// How long the cluster took to serve all clients after the faults, in microseconds.
    pub recovery: u64,
}

/// A seed with a violation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// The seed.
    pub seed: u64,
    /// The time of the violation.
    pub at: Instant,
    /// The option of `synod-sim` that draws such a swarm, after a space.
    pub option: &'static str,
    /// What does not hold.
    pub violation: Violation,
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { seed, at, option, violation } = self;
        write!(
            f,
            "seed {seed} at {at} s: {violation}\n  replay it: cargo run --release -p synod-sim --{option} --seed {seed} --log"
        )
    }
}

impl std::error::Error for Failure {}

/// Runs the cluster of `seed` to the end, including the audit. With `prints`, each event is a line on stdout.
///
/// # Errors
/// The first violation.
pub fn simulate(seed: u64, prints: bool) -> Result<Report, Failure> {
    simulate_swarm(seed, Swarm::draw(seed).with_wrong_times(seed).with_late_copies(seed).with_demands(seed), prints)
}

/// Like [`simulate`], with a node that lies.
///
/// # Errors
/// The first violation.
pub fn simulate_liar(seed: u64, prints: bool) -> Result<Report, Failure> {
    simulate_swarm(seed, Swarm::draw_with_liar(seed), prints)
}

/// Like [`simulate`], with voters that co-sign, and of which fewer than a third lie.
///
/// # Errors
/// The first violation.
pub fn simulate_cosigned(seed: u64, prints: bool) -> Result<Report, Failure> {
    simulate_swarm(
        seed,
        Swarm::draw_cosigned(seed).with_wrong_times(seed).with_late_copies(seed).with_rolled_back_cosigner(seed),
        prints,
    )
    .map_err(|it| Failure { option: " --cosigned", ..it })
}

/// Like [`simulate_cosigned`], with liars that alter, replay and withhold any message.
///
/// # Errors
/// The first violation.
pub fn simulate_tampering(seed: u64, prints: bool) -> Result<Report, Failure> {
    simulate_swarm(seed, Swarm::draw_with_tampering(seed), prints)
        .map_err(|it| Failure { option: " --tampering", ..it })
}

/// Like [`simulate`], with members that misbehave.
///
/// # Errors
/// The first violation.
pub fn simulate_members(seed: u64, prints: bool) -> Result<Report, Failure> {
    simulate_swarm(seed, Swarm::draw_with_members(seed), prints).map_err(|it| Failure { option: " --members", ..it })
}

/// Like [`simulate`], with quorums that change.
///
/// # Errors
/// The first violation.
pub fn simulate_quorums(seed: u64, prints: bool) -> Result<Report, Failure> {
    simulate_swarm(seed, Swarm::draw_with_quorums(seed), prints).map_err(|it| Failure { option: " --quorums", ..it })
}

/// Like [`simulate`], with enough nodes for relays.
///
/// # Errors
/// The first violation.
pub fn simulate_relays(seed: u64, prints: bool) -> Result<Report, Failure> {
    simulate_swarm(seed, Swarm::draw_with_relays(seed), prints).map_err(|it| Failure { option: " --relays", ..it })
}

/// Like [`simulate`], for a network whose members raise the protocol number.
///
/// # Errors
/// If a claim is violated.
pub fn simulate_upgrade(seed: u64, prints: bool) -> Result<Report, Failure> {
    simulate_swarm(seed, Swarm::draw_with_upgrade(seed), prints).map_err(|it| Failure { option: " --upgrade", ..it })
}

/// Like [`simulate`] or [`simulate_cosigned`], with nodes that skip the blocks which they have missed.
///
/// # Errors
/// The first violation.
pub fn simulate_absences(seed: u64, prints: bool) -> Result<Report, Failure> {
    simulate_swarm(seed, Swarm::draw_with_absences(seed), prints).map_err(|it| Failure { option: " --absences", ..it })
}

/// Like [`simulate`], with hybrid keys. The [oracle](crate::check::oracle) attacks what hosts have seen.
///
/// # Errors
/// The first violation.
pub fn simulate_hybrid(seed: u64, prints: bool) -> Result<Report, Failure> {
    simulate_swarm(seed, Swarm::draw_with_hybrid_keys(seed), prints).map_err(|it| Failure { option: " --hybrid", ..it })
}

/// Like [`simulate`], with all adapters, their companions and their applications.
///
/// # Errors
/// The first violation.
pub fn simulate_product(seed: u64, prints: bool) -> Result<Report, Failure> {
    simulate_swarm(seed, Swarm::draw_product(seed).with_rolled_back_cosigner(seed), prints)
        .map_err(|it| Failure { option: " --product", ..it })
}

/// How many seeds there are for each one that outlasts all timeouts: that doubles the virtual time of a run.
const TIMEOUTS_OUTLASTED_EVERY: u64 = 4;

/// Runs a cluster with the faults in `swarm`.
///
/// # Errors
/// The first violation.
pub fn simulate_swarm(seed: u64, swarm: Swarm, prints: bool) -> Result<Report, Failure> {
    let faults_last = Instant(swarm.faults_last);
    let has_liar = swarm
        .faults
        .iter()
        .any(|(_, fault)| matches!(fault, Fault::Lie(_) | Fault::Tamper { .. } | Fault::OldDisk { .. }));
    let adapters = swarm.adapters;
    let world = RefCell::new(World::new(seed, swarm, prints));
    let served = match adapters {
        Adapters::Log => world.borrow_mut().run_until(faults_last),
        Adapters::All => applications::run(seed, &world),
        Adapters::AllButCustody | Adapters::LogAtFirst => unreachable!("only lifetimes have these adapters"),
    };
    let mut world = world.into_inner();
    let outlasts_timeouts = seed.is_multiple_of(TIMEOUTS_OUTLASTED_EVERY) && !has_liar;
    match end(&mut world, seed, served, outlasts_timeouts) {
        Ok(recovery) => Ok(Report { trace: world.trace.digest(), probes: world.final_probes(), recovery }),
        Err(violation) => {
            world.trace.remark(world.now, NodeId(0), || violation.to_string());
            Err(Failure { seed, at: world.now(), option: if has_liar { " --liars" } else { "" }, violation })
        }
    }
}

/// Ends the faults, and audits the run. `served` is its result so far. Returns how long the recovery took.
fn end(world: &mut World, seed: u64, served: Checked, outlasts_timeouts: bool) -> Checked<u64> {
    let recovery = match served.and_then(|()| world.recover()) {
        Err(violation) if violation.claim == SERVES_EVERYONE && world.may_wait_for_members() => {
            world.probes.forks_left_to_members += 1;
            return Ok(0);
        }
        recovery => recovery?,
    };
    world.await_end_of_turn()?;
    world.endure_outage()?;
    world.endure_lost_node()?;
    if outlasts_timeouts {
        world.outlast_timeouts()?;
    }
    world.audit(seed)?;
    world.attack_recording()?;
    Ok(recovery)
}
