//! Before protocol 7, the tables record no joins. Followers then count every validator as joined, and the leader estimates.

use std::collections::BTreeSet;

use synod_types::NodeId;

use crate::entries::JoinStage;
use crate::gate::Gate;

impl Gate {
    /// This gate as a leader sees it, to which these nodes have `acknowledged` an entry in its view.
    #[must_use]
    pub fn with_estimated_joins(mut self, acknowledged: &BTreeSet<NodeId>) -> Self {
        for (node, entry) in &self.nodes {
            if acknowledged.contains(node) {
                self.stages.insert(*node, JoinStage::Complete);
            } else if !entry.role.is_voter() {
                // It may have stopped before the last election.
                self.stages.insert(*node, JoinStage::Unconfirmed);
            }
        }
        self
    }
}
