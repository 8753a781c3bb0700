//! Stalled disks among the other faults of a run, and the [outage](crate::outages) that follows them.

use super::{Decision, Fault, RuleSet, Swarm, Target};
use crate::prng::Prng;

/// A single fault that lasts for long, and leaves a quorum healthy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outage {
    /// The disk of the leader hangs.
    LeadersDisk,
    /// The disk of a follower hangs.
    FollowersDisk,
    /// Only the links of one follower work.
    Star,
    /// One follower is down, and the link between two others is broken.
    LinkAndNode,
}

const OUTAGES: [Outage; 4] = [Outage::LeadersDisk, Outage::FollowersDisk, Outage::Star, Outage::LinkAndNode];

/// How many runs in a million have stalled disks among their faults.
const STALLS_PPM: u32 = 150_000;

/// How many runs in a million end with an outage.
const OUTAGE_PPM: u32 = 120_000;

impl Swarm {
    /// Adds stalled disks to some runs. All other draws stay the same.
    pub(super) fn with_stalled_disks(mut self, seed: u64) -> Self {
        let mut prng = Prng::new(seed, "disk stalls");
        if prng.chance(STALLS_PPM) {
            for _ in 0..prng.between(1, 2) {
                let targets = [Target::Leader, Target::Leader, Target::Anyone, Target::Two, Target::Everyone];
                let target = *prng.pick(&targets);
                // Early and long, because a node reacts only after some seconds.
                let at = prng.between(500_000, self.faults_last / 2);
                let lasts = prng.between(2_000_000, 7_000_000);
                self.faults.push((at, Fault::StalledDisk { target, lasts }));
            }
            self.faults.sort_by_key(|(at, _)| *at);
        }
        self
    }

    /// The stalled disks among the faults.
    pub(super) fn stalled_disks(&self) -> impl Iterator<Item = (u64, Fault)> {
        self.faults.iter().copied().filter(|(_, fault)| matches!(fault, Fault::StalledDisk { .. }))
    }

    /// Lets some runs end with an outage. All other draws stay the same.
    pub(super) fn with_outage(self, seed: u64) -> Self {
        let mut prng = Prng::new(seed, "outage");
        Self { outage: prng.chance(OUTAGE_PPM).then(|| *prng.pick(&OUTAGES)), ..self }
    }

    /// Makes room for the outage of a run with co-signatures: a liar or a change of the voters may use up all tolerance for faults.
    pub(super) fn spare_quorum_for_outage(&mut self) {
        if self.outage.is_some() && matches!(self.rules, RuleSet::Cosigned | RuleSet::Signed) {
            self.faults.retain(|(_, fault)| !matches!(fault, Fault::Lie(_)));
            self.decisions.retain(|(_, decision)| *decision == Decision::ShortenTurns);
        }
    }
}
