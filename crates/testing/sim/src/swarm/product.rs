//! Swarms with all adapters and companions.

use super::faults::{faults, target};
use super::{Decision, Delay, Fault, RuleSet, Swarm, Workload};
use crate::adapters::Adapters;
use crate::prng::Prng;

impl Swarm {
    /// Draws a swarm with all adapters. In every second one, voters co-sign and hold bitcoin.
    ///
    /// Nodes lie only there. Without co-signatures a lie may take effect, and then no application can check its results.
    pub fn draw_product(seed: u64) -> Self {
        let prng = &mut Prng::new(seed, "product");
        let drawn = Self::draw(seed);
        let (nodes, rules) = *prng.pick(&NETWORKS);
        let faults_last = prng.between(6_000_000, 16_000_000);
        let faults = faults(prng, nodes, faults_last);
        // The applications make most of the load.
        let think = Delay { min: 0, max: faults_last };
        let mut swarm = Self {
            nodes,
            rules,
            adapters: Adapters::All,
            companion_faults_ppm: *prng.pick(&[0, 20_000, 200_000]),
            workload: Workload { clients: 1, operations: 3, think, ..drawn.workload },
            liars_max: Self::calm(nodes).liars_max,
            faults_last,
            faults,
            new_nodes: 0,
            decisions: Vec::new(),
            ..drawn
        };
        match prng.below(3) {
            0 => swarm.change_one_node(prng),
            1 if rules.is_cosigned() => swarm.add_liar(prng),
            _ => {}
        }
        // With co-signatures, a node with an old disk counts as a liar. And members would have to remove it before they change another.
        if rules.is_cosigned() || !swarm.decisions.is_empty() {
            swarm.faults.retain(|(_, fault)| !matches!(fault, Fault::RollBack { .. } | Fault::Forge { .. }));
        }
        swarm.faults.sort_by_key(|(at, _)| *at);
        swarm
    }

    /// The manual asks for one change at a time while the network holds bitcoin.
    fn change_one_node(&mut self, prng: &mut Prng) {
        self.new_nodes = 1;
        self.new_nodes_start_ppm = 700_000;
        let target = target(prng);
        let changes =
            [Decision::AddNode, Decision::ReplaceNode { target }, Decision::RotateServiceAndReplaceNode { target }];
        self.decisions.push((prng.between(500_000, self.faults_last), *prng.pick(&changes)));
    }

    fn add_liar(&mut self, prng: &mut Prng) {
        let lies = self.lies();
        self.faults.push((prng.between(500_000, self.faults_last * 2 / 3), Fault::Lie(*prng.pick(&lies))));
    }
}

/// The numbers of nodes, with the rules. Half of them have co-signatures.
const NETWORKS: [(u64, RuleSet); 12] = [
    (1, RuleSet::Default),
    (3, RuleSet::Default),
    (3, RuleSet::Tight),
    (3, RuleSet::Serial),
    (3, RuleSet::Speculated),
    (4, RuleSet::Sampled),
    (4, RuleSet::Cosigned),
    (4, RuleSet::Cosigned),
    (5, RuleSet::Cosigned),
    (4, RuleSet::Signed),
    (4, RuleSet::Signed),
    (5, RuleSet::Signed),
];
