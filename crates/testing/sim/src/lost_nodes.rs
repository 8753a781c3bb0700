//! A node that stays dead, while members change the others without care.
//!
//! All other faults end, so a decision that needs a dead node would only wait. Here, it would stop the network for good. This follows
//! the recovery from those faults: a leader that has just been paused may rightly believe that it has heard from the node.

use synod_governance::{Action, RemoveNode};
use synod_types::NodeId;

use crate::check::Checked;
use crate::governor::READABLE;
use crate::machine::Fate;
use crate::world::World;

/// How long the node is dead before members act, in microseconds. A leader with a slow clock has noticed it by then.
const NOTICED_AFTER: u64 = 5_000_000;

impl World {
    /// Loses a node, lets members attempt the decisions of the swarm, and then removes it. Clients must be served after each step.
    ///
    /// # Errors
    /// The first violation.
    pub(crate) fn endure_lost_node(&mut self) -> Checked {
        let attempts = self.swarm.attempts_after_loss.clone();
        if attempts.is_empty() {
            return Ok(());
        }
        let node = *self.chance.pick(&Vec::from_iter(self.truth.listed()));
        if !self.can_lose(node) {
            return Ok(());
        }
        self.trace.note(self.now, node, "is lost for good", &[]);
        self.probes.nodes_lost += 1;
        self.kill(node);
        self.machine(node).fate = Fate::Refused;
        self.run_until(self.now.plus(NOTICED_AFTER))?;
        for decision in attempts {
            self.attempt(decision);
            self.write_and_settle()?;
        }
        if self.truth.is_listed(node) {
            self.decide_on(Action::RemoveNode(RemoveNode { node }));
            self.write_and_settle()?;
        }
        // The configuration counts as committed after the next transaction.
        self.write_and_settle()
    }

    /// Whether the network is healthy, and the manual promises that it continues without `node`.
    fn can_lose(&self, node: NodeId) -> bool {
        let tables = self.tables();
        let voters = self.truth.listed().len();
        let has_defaults =
            tables.quorums().expect(READABLE).is_none() && tables.settings().expect(READABLE).share_threshold.is_none();
        has_defaults
            && voters >= 3
            && self.participants().len() == voters
            && self.probes.corrupted == 0
            && !self.are_liars_needed(node)
    }
}
