//! Swarms whose nodes copy a snapshot whenever they start behind one.

use super::{Delay, Direction, Fault, RuleSet, Swarm, Target, Workload};
use crate::prng::Prng;

/// The longest absence, in microseconds. One follows the other, so that a quorum stays.
const ABSENCE_MAX: u64 = 5_000_000;

/// How many absences a run has.
const ABSENCES: u64 = 3;

impl Swarm {
    /// Draws a swarm with or without co-signatures. It has few other faults, because the network must commit and confirm a snapshot
    /// while a node is away.
    pub fn draw_with_absences(seed: u64) -> Self {
        let (mut prng, drawn) = (Prng::new(seed, "absences"), Self::draw(seed));
        let (nodes, rules) = *prng.pick(&[(3, RuleSet::Default), (5, RuleSet::Default), (4, RuleSet::Cosigned)]);
        let faults_last = ABSENCES * ABSENCE_MAX;
        let mut faults = Vec::new();
        for absence in 0..ABSENCES {
            // A leader that is cut off before its crash keeps entries that the others replace.
            let (at, target) = (absence * ABSENCE_MAX + 2_000_000, *prng.pick(&[Target::Leader, Target::Anyone]));
            if target == Target::Leader {
                faults.push((at, Fault::Partition { target, direction: Direction::Both, lasts: 400_000 }));
            }
            faults.push((at + 150_000, Fault::Crash { target, lasts: ABSENCE_MAX }));
        }
        let operations = 60;
        let think = Delay { min: 0, max: 2 * faults_last / operations as u64 };
        let calm = Self::calm(nodes);
        Self {
            rules,
            workload: Workload { clients: 3, operations, think, ..drawn.workload },
            links: if prng.chance(250_000) { drawn.links } else { calm.links },
            power_fails_ppm: drawn.power_fails_ppm,
            faults_last,
            faults,
            // With less, nodes are still writing when the next one is due, and so have none in common.
            snapshot_interval: Some(10_000),
            copies_after_absences: true,
            ..Self::calm(nodes)
        }
    }
}
