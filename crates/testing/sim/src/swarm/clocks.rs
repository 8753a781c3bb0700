//! Swarms in which one machine has a wrong clock, or one leader lies about the time.

use synod_node::Lie;

use super::faults::target;
use super::{Decision, Fault, Swarm};
use crate::prng::Prng;

/// How a clock becomes wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClockFault {
    /// The system clock is set, and the node restarts with that time.
    AtStart,
    /// The system clock jumps while the node runs. The node takes that time only if it restarts.
    HostJumps,
    /// The node's monotonic clock jumps forward with the system clock, as after the migration of a VM.
    NodeJumps,
}

/// The errors of a clock, in seconds: around each tolerance, an hour, and three years.
const ERRORS: [i64; 6] = [5, 35, 35, 70, 3_600, 3 * 365 * 86_400];

/// How many suitable runs in a million have a wrong time.
const WRONG_TIMES_PPM: u32 = 300_000;

impl Swarm {
    /// Adds a wrong clock, or a leader that lies about the time, to some runs. The others stay the same.
    #[must_use]
    pub fn with_wrong_times(self, seed: u64) -> Self {
        let mut prng = Prng::new(seed, "wrong times");
        // With fewer voters, no majority of the clocks is right.
        let keeps_its_voters = self.decisions.iter().all(|(_, decision)| *decision == Decision::ShortenTurns);
        if self.nodes < 3 || !keeps_its_voters || !prng.chance(WRONG_TIMES_PPM) {
            return self;
        }
        if self.rules.is_cosigned() && prng.chance(300_000) {
            self.with_hurrying_liar(seed)
        } else {
            self.with_wrong_clock(seed)
        }
    }

    /// Gives one machine a wrong clock. In most runs, it stays wrong.
    #[must_use]
    pub fn with_wrong_clock(self, seed: u64) -> Self {
        let prng = &mut Prng::new(seed, "wrong clock");
        let mut swarm = self.with_true_time();
        let kind =
            *prng.pick(&[ClockFault::AtStart, ClockFault::AtStart, ClockFault::HostJumps, ClockFault::NodeJumps]);
        let is_behind = kind != ClockFault::NodeJumps && prng.chance(500_000);
        let seconds = *prng.pick(&ERRORS) * if is_behind { -1 } else { 1 };
        let at = prng.between(500_000, swarm.faults_last * 2 / 3);
        swarm.faults.push((at, Fault::WrongClock { target: target(prng), kind, seconds }));
        if prng.chance(300_000) {
            swarm.faults.push((prng.between(at + 1, swarm.faults_last), Fault::CorrectClock));
        }
        swarm.faults.sort_by_key(|(at, _)| *at);
        swarm
    }

    /// Lets one voter give its blocks the latest time that the others may accept.
    #[must_use]
    pub fn with_hurrying_liar(self, seed: u64) -> Self {
        let mut swarm = self.with_true_time();
        let at = Prng::new(seed, "hurrying liar").between(500_000, swarm.faults_last / 2);
        swarm.faults.push((at, Fault::Lie(Lie::HurryTime)));
        swarm.faults.sort_by_key(|(at, _)| *at);
        swarm
    }

    /// Makes all clocks right, and removes the faults that would count as a second faulty node. Turns are short, so that each voter leads.
    fn with_true_time(mut self) -> Self {
        self.faults.retain(|(_, fault)| {
            !matches!(fault, Fault::ClockStep { .. } | Fault::Lie(_) | Fault::RollBack { .. } | Fault::Forge { .. })
        });
        if self.rules.is_cosigned() {
            self.decisions = vec![(0, Decision::ShortenTurns)];
        }
        Self {
            has_true_time: true,
            reports_protocols: true,
            skew_max: self.skew_max.min(200_000),
            drift_max_ppm: self.drift_max_ppm.min(100),
            ..self
        }
    }
}
