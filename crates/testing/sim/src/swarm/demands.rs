//! Clients and nodes that ask for more than they need: rare situations, made common.

use super::{RuleSet, Swarm};
use crate::prng::Prng;

impl Swarm {
    /// Adds demanding clients and nodes to some runs. All other draws stay the same.
    #[must_use]
    pub fn with_demands(mut self, seed: u64) -> Self {
        let prng = &mut Prng::new(seed, "demands");
        self.rereads_ppm = *prng.pick(&[0, 0, 0, 500_000]);
        self.do_removed_nodes_ask = prng.chance(500_000);
        self.forged_copies_ppm = *prng.pick(&[0, 500_000]);
        if self.rules == RuleSet::Default && prng.chance(200_000) {
            self.rules = RuleSet::Speculated;
            self.counts_ppm = 500_000;
        }
        self
    }
}
