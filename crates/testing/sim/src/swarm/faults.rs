//! The faults that happen at a certain time of a run, and the nodes that they affect.

use synod_node::Lie;

use super::{ClockFault, Delay};
use crate::prng::Prng;

/// A fault at some time.
#[derive(Clone, Copy, Debug)]
pub enum Fault {
    /// A node has no channel to one other node.
    Sever {
        /// The node.
        target: Target,
        /// For how long, in microseconds.
        lasts: u64,
    },
    /// Nodes crash together and restart later.
    Crash {
        /// The affected nodes.
        target: Target,
        /// The maximum downtime, in microseconds.
        lasts: u64,
    },
    /// A node pauses, then continues.
    Pause {
        /// The affected nodes.
        target: Target,
        /// The duration.
        lasts: u64,
    },
    /// A node pauses for about as long as nodes remember request IDs, or longer.
    LongPause {
        /// The affected nodes.
        target: Target,
        /// The duration.
        lasts: u64,
        /// Whether its clock stands still too.
        stops_clock: bool,
    },
    /// One more copy of the next request arrives late, at any node.
    LateCopy {
        /// The delay.
        by: u64,
    },
    /// Some nodes are disconnected from the others.
    Partition {
        /// The affected nodes.
        target: Target,
        /// The blocked directions.
        direction: Direction,
        /// The duration.
        lasts: u64,
    },
    /// The channels of a node close and open again.
    Cut {
        /// The affected nodes.
        target: Target,
    },
    /// A node is shut down and restarted.
    Shutdown {
        /// The affected nodes.
        target: Target,
    },
    /// A node's clock jumps ahead.
    ClockStep {
        /// The affected nodes.
        target: Target,
        /// The size of the jump.
        by: u64,
    },
    /// The system clock of one machine becomes wrong.
    WrongClock {
        /// The node on that machine.
        target: Target,
        /// How it happens.
        kind: ClockFault,
        /// How far the clock is ahead; negative if it is behind.
        seconds: i64,
    },
    /// The wrong system clock is set right.
    CorrectClock,
    /// Disks run low on space for a while.
    LowDisk {
        /// The affected nodes.
        target: Target,
        /// The duration.
        lasts: u64,
    },
    /// Disks hang for a while.
    StalledDisk {
        /// The affected nodes.
        target: Target,
        /// The duration.
        lasts: u64,
    },
    /// A node begins to lie.
    Lie(Lie),
    /// A co-signer begins to tamper with its messages.
    Tamper {
        /// The node, unless enough nodes lie already.
        target: Target,
    },
    /// A co-signer gets an old disk, whether its peers notice that or not.
    OldDisk {
        /// The node.
        target: Target,
        /// How much older the disk is, in microseconds.
        loses: u64,
    },
    /// The disk of a node is rolled back while it is off.
    RollBack {
        /// The affected nodes.
        target: Target,
    },
    /// The host of a node adds an entry to its log while it is off.
    Forge {
        /// The affected nodes.
        target: Target,
    },
}

/// The nodes that a fault affects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Target {
    /// The current leader, or any node if there is none.
    Leader,
    /// Any node.
    Anyone,
    /// Any two nodes.
    Two,
    /// All nodes.
    Everyone,
}

/// The directions that a partition blocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    /// Both.
    Both,
    /// Messages to the affected nodes.
    Inbound,
    /// Messages from the affected nodes.
    Outbound,
}

/// Draws up to eight faults, most of them of a few kinds.
pub(super) fn faults(prng: &mut Prng, nodes: u64, faults_last: u64) -> Vec<(u64, Fault)> {
    let mut kinds: Vec<_> = (0..KINDS).collect();
    prng.shuffle(&mut kinds);
    kinds.truncate(prng.between(1, 3) as usize);
    let count = prng.between(0, 8);
    let mut faults = Vec::new();
    for _ in 0..count {
        let (at, kind) = (prng.between(500_000, faults_last), *prng.pick(&kinds));
        faults.push((at, fault(prng, kind)));
    }
    if nodes > 1 && prng.chance(150_000) {
        let (at, target) = (prng.between(faults_last / 4, faults_last), target(prng));
        faults.push((at, if prng.chance(800_000) { Fault::RollBack { target } } else { Fault::Forge { target } }));
    }
    faults.sort_by_key(|(at, _)| *at);
    faults
}

const KINDS: u8 = 6;

fn fault(prng: &mut Prng, kind: u8) -> Fault {
    let lasts = Delay { min: 1_000, max: 4_000_000 }.draw(prng);
    match kind {
        0 => {
            Fault::Crash { target: *prng.pick(&[Target::Leader, Target::Anyone, Target::Two, Target::Everyone]), lasts }
        }
        1 => Fault::Pause { target: target(prng), lasts },
        2 => {
            let direction = *prng.pick(&[Direction::Both, Direction::Both, Direction::Inbound, Direction::Outbound]);
            Fault::Partition { target: *prng.pick(&[Target::Leader, Target::Anyone, Target::Two]), direction, lasts }
        }
        3 => Fault::Cut { target: target(prng) },
        4 => Fault::Shutdown { target: target(prng) },
        _ => {
            let by = if prng.chance(100_000) { 300_000_000 } else { prng.between(10_000, 3_000_000) };
            Fault::ClockStep { target: target(prng), by }
        }
    }
}

pub(super) fn target(prng: &mut Prng) -> Target {
    *prng.pick(&[Target::Leader, Target::Anyone])
}
