//! The faults of a run and their intensity, drawn from the seed.
//!
//! A run with all faults at once explores little, because nothing makes progress. So each seed enables only some kinds
//! (swarm testing: Groce et al., ISSTA 2012).

use synod_node::Lie;

use crate::consortium::{ACTORS, RESERVE};
use crate::prng::Prng;
use crate::sabotage::Sabotage;

/// A range of microseconds, both ends included.
#[derive(Clone, Copy, Debug)]
pub struct Delay {
    /// The minimum.
    pub min: u64,
    /// The maximum.
    pub max: u64,
}

/// How links deliver messages.
#[derive(Clone, Copy, Debug)]
pub enum Manner {
    /// In order and without loss, while the channel is open.
    Stream,
    /// Independently, with these chances per million.
    Datagrams {
        /// A message is lost.
        drop_ppm: u32,
        /// A message is duplicated.
        double_ppm: u32,
    },
}

/// Constant faults of the network.
#[derive(Clone, Copy, Debug)]
pub struct LinkFaults {
    /// Loss, doubling and order.
    pub manner: Manner,
    /// The basic latency, drawn once for each link.
    pub distance: Delay,
    /// An additional latency for each message.
    pub jitter: Delay,
    /// How often a message is delayed by [`LinkFaults::stall`].
    pub stall_ppm: u32,
    /// The duration of such a delay.
    pub stall: Delay,
    /// How long it takes to open a channel.
    pub dialling: Delay,
}

/// Constant faults of the disks.
#[derive(Clone, Copy, Debug)]
pub struct DiskFaults {
    /// The duration of a step without a sync.
    pub write: Delay,
    /// The duration of a sync.
    pub sync: Delay,
    /// How often a sync takes [`DiskFaults::slow`] instead.
    pub slow_ppm: u32,
    /// The duration of a slow sync.
    pub slow: Delay,
    /// How often a node crashes before a step of its disk.
    pub crash_ppm: u32,
    /// How often a read fails.
    pub read_fails_ppm: u32,
    /// How often the host returns wrong data.
    pub reads_corrupted_ppm: u32,
    /// Whether records before the newest snapshot are in an archive that cannot be read.
    pub archive_is_offline: bool,
    /// The size limit of a chunk file.
    pub chunk_bytes_max: usize,
}

/// The behaviour of clients.
#[derive(Clone, Copy, Debug)]
pub struct Workload {
    /// The number of clients, not counting one unknown actor.
    pub clients: usize,
    /// The number of operations per client before the faults end.
    pub operations: usize,
    /// The pause between a response and the next operation.
    pub think: Delay,
    /// The number of keys.
    pub keys: u64,
    /// The most calls in one request.
    pub calls_max: u64,
    /// How long a client waits for a response before it retries at another node.
    pub patience: Delay,
    /// How often a client sends a request to two nodes.
    pub hedges_ppm: u32,
}

/// The rules in the genesis document.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RuleSet {
    /// The defaults of a network.
    Default,
    /// Small blocks, with two uncommitted blocks at most.
    Tight,
    /// One block at a time.
    Serial,
    /// The last node is a validator, and every convicted node is ejected.
    Validated,
    /// The same, and followers execute half of the blocks again.
    Sampled,
    /// Leases of a minute. Of four nodes, the last is a validator.
    Leased,
}

/// A decision of the members.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Decision {
    /// Add a node.
    AddNode,
    /// Remove a node.
    RemoveNode {
        /// The node to remove.
        target: Target,
    },
    /// Replace a node.
    ReplaceNode {
        /// The node to replace.
        target: Target,
    },
    /// Replace as many nodes as possible in one decision.
    ReplaceMany,
    /// Rotate the service key.
    RotateService,
    /// Rotate the service key and replace a node in one decision.
    RotateServiceAndReplaceNode {
        /// The node to replace.
        target: Target,
    },
    /// Ask for a vote after each stop of all nodes. The members then resume the network after each pause.
    VoteAfterStops,
    /// Set the share threshold.
    SetShareThreshold {
        /// The number of share holders.
        holders: u32,
    },
    /// Remove a participant, or add it again.
    ToggleParticipant {
        /// The participant.
        number: usize,
    },
}

/// A fault at some time.
#[derive(Clone, Copy, Debug)]
pub enum Fault {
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
    /// Disks run low on space for a while.
    LowDisk {
        /// The affected nodes.
        target: Target,
        /// The duration.
        lasts: u64,
    },
    /// A node begins to lie.
    Lie(Lie),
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

/// Everything that a seed determines before a run.
#[derive(Clone, Debug)]
pub struct Swarm {
    /// The number of nodes.
    pub nodes: u64,
    /// The rules for blocks.
    pub rules: RuleSet,
    /// The behaviour of clients.
    pub workload: Workload,
    /// The network.
    pub links: LinkFaults,
    /// The disks.
    pub disks: DiskFaults,
    /// How long the worker needs for a message.
    pub worker: Delay,
    /// How often a node crashes between two of its actions.
    pub crash_between_actions_ppm: u32,
    /// The number of the disk step, counted over all disks, before which the node crashes.
    pub crash_at_disk_step: Option<u64>,
    /// The step of a copy before which the new node loses power.
    pub crash_at_copy_step: Option<u64>,
    /// How many crashes in a million are power losses. The others end only the process, and unsynced writes survive.
    pub power_fails_ppm: u32,
    /// How many messages in a million have a changed byte in one of their blocks.
    pub corrupted_ppm: u32,
    /// A deliberately broken part. Seeds never draw one.
    pub sabotage: Option<Sabotage>,
    /// The maximum initial clock error, in microseconds.
    pub skew_max: u64,
    /// The maximum clock drift, in microseconds per second.
    pub drift_max_ppm: u64,
    /// How many bytes of committed entries a node keeps in memory.
    pub retained_bytes_max: usize,
    /// After how many bytes of the log nodes take a snapshot.
    pub snapshot_interval: Option<u64>,
    /// How many starts in a million find their newest snapshot damaged.
    pub snapshots_damaged_ppm: u32,
    /// How long faults last.
    pub faults_last: u64,
    /// Faults and their times.
    pub faults: Vec<(u64, Fault)>,
    /// The number of machines that members can add. They are off at first.
    pub new_nodes: u64,
    /// How many of them in a million start some time after they are proposed.
    pub new_nodes_start_ppm: u32,
    /// Decisions and their times.
    pub decisions: Vec<(u64, Decision)>,
}

impl Swarm {
    /// Draws the swarm of `seed`.
    pub fn draw(seed: u64) -> Self {
        let mut prng = Prng::new(seed, "swarm");
        let prng = &mut prng;
        let nodes = *prng.pick(&[1, 3, 3, 3, 3, 3, 3, 5, 5, 5]);
        let faults_last = prng.between(3_000_000, 8_000_000);
        Self {
            nodes,
            rules: *prng.pick(&[RuleSet::Default, RuleSet::Default, RuleSet::Tight, RuleSet::Serial]),
            workload: Workload::draw(prng, faults_last),
            links: LinkFaults::draw(prng),
            disks: DiskFaults::draw(prng),
            worker: *prng.pick(&[Delay::QUICK, Delay::QUICK, Delay { min: 100, max: 20_000 }]),
            crash_between_actions_ppm: *prng.pick(&[0, 0, 0, 500, 2_000]),
            crash_at_disk_step: None,
            crash_at_copy_step: None,
            power_fails_ppm: *prng.pick(&[1_000_000, 500_000, 0]),
            corrupted_ppm: *prng.pick(&[0, 0, 0, 20_000]),
            sabotage: None,
            skew_max: *prng.pick(&[0, 0, 200_000, 29_000_000]),
            drift_max_ppm: *prng.pick(&[0, 100, 20_000, 200_000]),
            retained_bytes_max: *prng.pick(&[0, 8 << 10, 64 << 20]),
            snapshot_interval: None,
            snapshots_damaged_ppm: 0,
            faults_last,
            faults: faults(prng, nodes, faults_last),
            new_nodes: 0,
            new_nodes_start_ppm: 0,
            decisions: Vec::new(),
        }
        .with_decisions(seed)
        .with_low_disks(seed)
        .with_snapshots(seed)
    }

    /// Draws a swarm of four voters and a validator, in which a voter lies. Every fourth one has no other faults.
    pub fn draw_with_liar(seed: u64) -> Self {
        let (mut prng, drawn) = (Prng::new(seed, "liar"), Self::draw(seed));
        let Self { faults_last, snapshot_interval, .. } = drawn;
        let mut swarm = if prng.chance(250_000) {
            Self { workload: drawn.workload, faults_last, snapshot_interval, ..Self::calm(0) }
        } else {
            drawn
        };
        // With the liar, no second node may be lost for good.
        swarm.faults.retain(|(_, fault)| !matches!(fault, Fault::RollBack { .. } | Fault::Forge { .. }));
        let lies =
            [Lie::Equivocate, Lie::Equivocate, Lie::DenyAcknowledgement, Lie::ForgeWriteSet, Lie::ForgeAdmission];
        swarm.faults.push((prng.between(500_000, faults_last * 2 / 3), Fault::Lie(*prng.pick(&lies))));
        let rules = *prng.pick(&[RuleSet::Validated, RuleSet::Validated, RuleSet::Sampled]);
        // Five nodes verify many signatures for each block, and a lie needs only a few blocks.
        let (clients, operations) = (swarm.workload.clients.min(3), swarm.workload.operations.min(10));
        let workload = Workload {
            clients,
            operations,
            think: Delay { min: 0, max: 3 * faults_last / operations as u64 },
            ..swarm.workload
        };
        // Nodes compare and confirm only the entries that they have in memory.
        Self { nodes: 5, rules, workload, retained_bytes_max: 64 << 20, new_nodes: 0, decisions: Vec::new(), ..swarm }
    }

    /// Whether a lie is the only reason for which a node may fail.
    pub fn is_only_lying(&self) -> bool {
        let is_calm = self.links.stall_ppm
            + self.disks.slow_ppm
            + self.disks.crash_ppm
            + self.crash_between_actions_ppm
            + self.corrupted_ppm
            == 0;
        is_calm
            && self.skew_max == 0
            && matches!(self.links.manner, Manner::Stream)
            && matches!(self.faults[..], [(_, Fault::Lie(_))])
    }

    /// Adds snapshots to most runs. All other draws stay the same.
    fn with_snapshots(self, seed: u64) -> Self {
        let mut prng = Prng::new(seed, "snapshots");
        let snapshot_interval = *prng.pick(&[None, Some(1), Some(5_000), Some(50_000)]);
        let snapshots_damaged_ppm = *prng.pick(&[0, 200_000]);
        let disks = DiskFaults { archive_is_offline: prng.chance(300_000), ..self.disks };
        Self { snapshot_interval, snapshots_damaged_ppm, disks, ..self }
    }

    /// Adds low disk space to some runs. All other draws stay the same.
    fn with_low_disks(mut self, seed: u64) -> Self {
        let mut prng = Prng::new(seed, "disk space");
        if prng.chance(LOW_DISKS_PPM) {
            let target = *prng.pick(&[Target::Anyone, Target::Two, Target::Two, Target::Everyone]);
            let (at, lasts) = (prng.between(500_000, self.faults_last), prng.between(100_000, 4_000_000));
            self.faults.push((at, Fault::LowDisk { target, lasts }));
            self.faults.sort_by_key(|(at, _)| *at);
        }
        self
    }

    /// Adds decisions to some runs. All other draws stay the same.
    fn with_decisions(mut self, seed: u64) -> Self {
        let mut prng = Prng::new(seed, "decisions");
        if !prng.chance(DECIDING_PPM) {
            return self;
        }
        self.new_nodes = RESERVE;
        self.new_nodes_start_ppm = 700_000;
        for _ in 0..prng.between(1, 5) {
            let at = prng.between(500_000, self.faults_last);
            let decision = decision(&mut prng);
            self.decisions.push((at, decision));
            if decision == Decision::VoteAfterStops {
                let crash = Fault::Crash { target: Target::Everyone, lasts: 500_000 };
                self.faults.extend([(); 2].map(|()| (prng.between(at, self.faults_last), crash)));
            }
        }
        self.faults.sort_by_key(|(at, _)| *at);
        self.decisions.sort_by_key(|(at, _)| *at);
        // Members would have to remove a voter that is lost for good, which they do not know here.
        let is_for_good = |fault: &Fault| matches!(fault, Fault::RollBack { .. } | Fault::Forge { .. });
        self.faults.retain(|(_, fault)| !is_for_good(fault));
        self
    }

    /// A cluster without faults, for scenarios that inject their own.
    pub fn calm(nodes: u64) -> Self {
        Self {
            nodes,
            rules: RuleSet::Default,
            workload: Workload::none(),
            links: LinkFaults::none(),
            disks: DiskFaults::none(),
            worker: Delay::QUICK,
            crash_between_actions_ppm: 0,
            crash_at_disk_step: None,
            crash_at_copy_step: None,
            power_fails_ppm: 1_000_000,
            corrupted_ppm: 0,
            sabotage: None,
            skew_max: 0,
            drift_max_ppm: 0,
            retained_bytes_max: 0,
            snapshot_interval: None,
            snapshots_damaged_ppm: 0,
            faults_last: 0,
            faults: Vec::new(),
            new_nodes: 0,
            new_nodes_start_ppm: 0,
            decisions: Vec::new(),
        }
    }
}

/// How many runs in a million have low disk space.
const LOW_DISKS_PPM: u32 = 200_000;

/// How many runs in a million have decisions.
const DECIDING_PPM: u32 = 300_000;

fn decision(prng: &mut Prng) -> Decision {
    match prng.below(16) {
        0..3 => Decision::AddNode,
        3..5 => Decision::RemoveNode { target: target(prng) },
        5..8 => Decision::ReplaceNode { target: target(prng) },
        8 => Decision::ToggleParticipant { number: prng.index(ACTORS) },
        9..11 => Decision::RotateService,
        11 => Decision::RotateServiceAndReplaceNode { target: target(prng) },
        12..14 => Decision::VoteAfterStops,
        14 => Decision::SetShareThreshold { holders: *prng.pick(&[1, 2, 3, 4]) },
        _ => Decision::ReplaceMany,
    }
}

/// Draws up to eight faults, most of them of a few kinds.
fn faults(prng: &mut Prng, nodes: u64, faults_last: u64) -> Vec<(u64, Fault)> {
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

fn target(prng: &mut Prng) -> Target {
    *prng.pick(&[Target::Leader, Target::Anyone])
}

impl Delay {
    /// The delay of an idle machine.
    pub const QUICK: Self = Self { min: 20, max: 400 };
}

impl LinkFaults {
    fn draw(prng: &mut Prng) -> Self {
        let datagrams = Manner::Datagrams { drop_ppm: 20_000, double_ppm: 20_000 };
        let manner = *prng.pick(&[Manner::Stream, Manner::Stream, Manner::Stream, datagrams]);
        let quiet = Self { manner, ..Self::none() };
        match prng.below(3) {
            0 => quiet,
            1 => Self { distance: Delay { min: 1_000, max: 60_000 }, ..quiet },
            _ => Self { stall_ppm: 10_000, stall: Delay { min: 1_000, max: 900_000 }, ..quiet },
        }
    }

    /// A local network.
    pub const fn none() -> Self {
        Self {
            manner: Manner::Stream,
            distance: Delay { min: 100, max: 1_000 },
            jitter: Delay { min: 0, max: 300 },
            stall_ppm: 0,
            stall: Delay { min: 0, max: 0 },
            dialling: Delay { min: 500, max: 60_000 },
        }
    }
}

impl DiskFaults {
    fn draw(prng: &mut Prng) -> Self {
        let sound = Self { chunk_bytes_max: *prng.pick(&[4 << 10, 16 << 10, 1 << 20]), ..Self::none() };
        match prng.below(5) {
            0 => Self { slow_ppm: 30_000, slow: Delay { min: 10_000, max: 1_500_000 }, ..sound },
            1 => Self { crash_ppm: 4_000, ..sound },
            2 => Self { sync: Delay { min: 5_000, max: 40_000 }, ..sound },
            3 => Self { read_fails_ppm: 200_000, reads_corrupted_ppm: 200_000, ..sound },
            _ => sound,
        }
    }

    /// A disk without faults.
    pub const fn none() -> Self {
        Self {
            write: Delay { min: 5, max: 50 },
            sync: Delay { min: 300, max: 3_000 },
            slow_ppm: 0,
            slow: Delay { min: 0, max: 0 },
            crash_ppm: 0,
            read_fails_ppm: 0,
            reads_corrupted_ppm: 0,
            archive_is_offline: false,
            chunk_bytes_max: 1 << 20,
        }
    }
}

impl Workload {
    fn draw(prng: &mut Prng, faults_last: u64) -> Self {
        let operations = prng.between(5, 40);
        // Most clients are active for about as long as the faults last. Short delays are more frequent.
        let spread = Delay { min: 0, max: 3 * faults_last / operations };
        Self {
            clients: prng.between(1, 5) as usize,
            operations: operations as usize,
            think: *prng.pick(&[Delay { min: 0, max: 1_000 }, spread, spread]),
            keys: *prng.pick(&[1, 3, 8]),
            calls_max: *prng.pick(&[1, 4, 12]),
            patience: *prng.pick(&[Delay { min: 100_000, max: 1_000_000 }, Delay { min: 1_000_000, max: 5_000_000 }]),
            hedges_ppm: *prng.pick(&[0, 0, 300_000]),
        }
    }

    /// No operations.
    pub const fn none() -> Self {
        Self {
            clients: 2,
            operations: 0,
            think: Delay { min: 0, max: 0 },
            keys: 3,
            calls_max: 1,
            patience: Delay { min: 1_000_000, max: 1_000_000 },
            hedges_ppm: 0,
        }
    }
}
