//! Plans how the consensus configuration follows the node list: one single-node change at a time, and never to a
//! configuration without a reachable quorum.
//!
//! ```text
//!  1. remove nodes that are no longer listed, unreachable ones first; a leader transfers its leadership before
//!  2. add listed nodes as learners, which receive the log but do not count in quorums
//!  3. promote learners that have caught up to voters; validators and replicas stay learners
//! ```
//! Removals come first because the leader seals no transactions before they are done. A voter stays until new nodes are
//! voters if its removal would
//!
//! - leave no reachable majority: nothing could commit, not even the promotion of the new nodes;
//! - leave fewer voters than a majority of the node list, while a reachable new node can become one: acknowledged
//!   writes would be on fewer disks than the node list promises.

use std::collections::{BTreeMap, BTreeSet};

use synod_types::{Configuration, ConfigurationChange, ConfigurationStep, LogIndex, NodeId, Quorums};

use crate::context::peers::PeerLiveness;

/// How many entries a learner may lag behind the last committed one when it is promoted: as many as any follower that
/// the leader waits for.
pub const CAUGHT_UP_WITHIN: u64 = 64;

/// The next step of a leader towards the node list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// Change the consensus configuration.
    Change(ConfigurationChange),
    /// Transfer leadership to a remaining node.
    TransferLeadership,
}

/// The state that determines the next step.
#[derive(Debug)]
pub struct ReconfigurationInput<'s> {
    /// The leader.
    pub own: NodeId,
    /// Whether the leader is listed with its own key.
    pub may_lead: bool,
    /// The voters in the node list.
    pub listed: &'s BTreeSet<NodeId>,
    /// The validators and the replicas in the node list.
    pub learners: &'s BTreeSet<NodeId>,
    /// The consensus configuration.
    pub configuration: &'s Configuration,
    /// The last committed entry.
    pub committed: LogIndex,
    /// The other participants.
    pub peers: BTreeMap<NodeId, PeerLiveness>,
}

impl ReconfigurationInput<'_> {
    /// The next step towards the list. `may_promote` can hold back a learner that has caught up.
    pub fn next_step(&self, may_promote: impl Fn(NodeId) -> bool) -> Option<Step> {
        let (listed, configuration) = (self.listed, self.configuration);
        if configuration.learners == *self.learners && configuration.voters == *listed && self.may_lead {
            return None;
        }
        let change = |step, node| Some(Step::Change(ConfigurationChange { step, node }));
        let leaving = configuration
            .members()
            .filter(|node| !listed.contains(node) && !self.learners.contains(node) && *node != self.own);
        if let Some(node) = leaving.filter(|node| self.can_remove(*node)).min_by_key(|node| self.of(*node)) {
            return change(ConfigurationStep::Remove, node);
        }
        if !self.may_lead && configuration.voters.intersection(listed).any(|node| self.is_reachable(*node)) {
            return Some(Step::TransferLeadership);
        }
        if let Some(node) = listed.union(self.learners).find(|node| !configuration.contains(**node)) {
            return change(ConfigurationStep::AddLearner, *node);
        }
        let learner = configuration
            .learners
            .intersection(listed)
            .find(|node| self.has_caught_up(**node) && may_promote(**node))?;
        change(ConfigurationStep::Promote, *learner)
    }

    fn of(&self, node: NodeId) -> PeerLiveness {
        self.peers.get(&node).copied().unwrap_or_default()
    }

    fn is_reachable(&self, node: NodeId) -> bool {
        node == self.own || self.of(node).is_reachable
    }

    /// Whether consensus still works without `node`, which is not listed.
    fn can_remove(&self, node: NodeId) -> bool {
        let voters = &self.configuration.voters;
        if !voters.contains(&node) {
            return true;
        }
        let remaining = || voters.iter().filter(|voter| **voter != node);
        let (count, reachable) = (remaining().count(), remaining().filter(|voter| self.is_reachable(**voter)).count());
        let may_become_voter = |new_node: &NodeId| match self.configuration.learners.contains(new_node) {
            true => self.is_reachable(*new_node),
            // It is not a learner yet, so its liveness is unknown.
            false => !voters.contains(new_node),
        };
        remaining().any(|voter| self.listed.contains(voter))
            && Quorums::majorities_of(count).commits(reachable)
            && (Quorums::majorities_of(self.listed.len()).commits(count) || !self.listed.iter().any(may_become_voter))
    }

    fn has_caught_up(&self, learner: NodeId) -> bool {
        // The engine treats a new learner as active. Only an acknowledgement shows that it is reachable.
        let PeerLiveness { is_reachable, matched } = self.of(learner);
        is_reachable && matched > LogIndex(0) && matched.0 + CAUGHT_UP_WITHIN >= self.committed.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nodes(ids: &[u64]) -> BTreeSet<NodeId> {
        ids.iter().copied().map(NodeId).collect()
    }

    /// The next step of leader `own`. The nodes in `reachable` answer and have the whole log.
    fn step(own: u64, (voters, learners): (&[u64], &[u64]), listed: &[u64], reachable: &[u64]) -> Option<Step> {
        let (listed, configuration) =
            (nodes(listed), Configuration { voters: nodes(voters), learners: nodes(learners) });
        let presence = |node: NodeId| match reachable.contains(&node.0) {
            true => PeerLiveness { is_reachable: true, matched: LogIndex(100) },
            false => PeerLiveness { is_reachable: false, matched: LogIndex(90) },
        };
        let peers = configuration.members().map(|node| (node, presence(node))).collect();
        let (own, committed, configuration) = (NodeId(own), LogIndex(100), &configuration);
        let may_lead = listed.contains(&own);
        ReconfigurationInput { own, may_lead, listed: &listed, learners: &[].into(), configuration, committed, peers }
            .next_step(|_| true)
    }

    #[expect(clippy::unnecessary_wraps, reason = "as what it is compared with")]
    fn change(step: ConfigurationStep, node: u64) -> Option<Step> {
        Some(Step::Change(ConfigurationChange { step, node: NodeId(node) }))
    }

    use ConfigurationStep::{AddLearner, Promote, Remove};

    #[test]
    fn unlisted_nodes_are_removed_first_starting_with_unreachable_ones() {
        let all = &[1, 2, 3, 4][..];
        assert_eq!(step(2, (&[1, 2, 3], &[]), &[2, 3, 4], all), change(Remove, 1));
        assert_eq!(step(1, (&[1, 2, 3, 4, 5], &[]), &[1, 2, 3], &[1, 2, 3, 4]), change(Remove, 5));
        assert_eq!(step(1, (&[1, 2, 3], &[4]), &[1, 2, 3], &[1, 2]), change(Remove, 4), "a learner may always go");
        assert_eq!(step(1, (&[1, 2, 3], &[]), &[2, 3], all), Some(Step::TransferLeadership));
        assert_eq!(step(1, (&[1, 2, 3], &[]), &[1, 2, 3], all), None);
        assert_eq!(step(1, (&[1, 2], &[]), &[1], &[1, 2]), change(Remove, 2));
    }

    #[test]
    fn nodes_needed_for_a_reachable_majority_stay() {
        // Node 3 is unreachable.
        assert_eq!(step(1, (&[1, 2, 3], &[]), &[2, 3, 4], &[1, 2]), Some(Step::TransferLeadership));
        assert_eq!(step(2, (&[1, 2, 3], &[]), &[2, 3, 4], &[1, 2]), change(AddLearner, 4));
        assert_eq!(step(2, (&[1, 2, 3], &[4]), &[2, 3, 4], &[1, 2]), None, "it has not come yet");
        assert_eq!(step(2, (&[1, 2, 3], &[4]), &[2, 3, 4], &[1, 2, 4]), change(Promote, 4));
        assert_eq!(step(2, (&[1, 2, 3, 4], &[]), &[2, 3, 4], &[1, 2, 4]), change(Remove, 1));
        assert_eq!(step(2, (&[2, 3, 4], &[]), &[2, 3, 4], &[2, 4]), None);
    }

    #[test]
    fn voters_stay_a_majority_of_the_node_list() {
        assert_eq!(step(1, (&[1, 2, 3], &[]), &[1, 2, 4, 5, 6], &[1, 2, 3]), change(AddLearner, 4));
        assert_eq!(step(1, (&[1, 2, 3], &[4, 5, 6]), &[1, 2, 4, 5, 6], &[1, 2, 3, 5]), change(Promote, 5));
        assert_eq!(step(1, (&[1, 2, 3, 5], &[4, 6]), &[1, 2, 4, 5, 6], &[1, 2, 3, 5]), change(Remove, 3));
        assert_eq!(step(1, (&[1, 2, 3], &[4, 5, 6]), &[1, 2, 4, 5, 6], &[1, 2, 3]), change(Remove, 3), "none has come");
    }

    #[test]
    fn voters_wait_for_a_replacement_when_all_leave() {
        assert_eq!(step(1, (&[1], &[]), &[2], &[1]), change(AddLearner, 2));
        assert_eq!(step(1, (&[1], &[2]), &[2], &[1]), None);
        assert_eq!(step(1, (&[1], &[2]), &[2], &[1, 2]), change(Promote, 2));
        assert_eq!(step(1, (&[1, 2], &[]), &[2], &[1, 2]), Some(Step::TransferLeadership));
        assert_eq!(step(2, (&[1, 2], &[]), &[2], &[1, 2]), change(Remove, 1));
        // An unreachable voter does not get the leadership.
        assert_eq!(step(1, (&[1, 2, 3], &[]), &[3, 4], &[1, 2]), change(AddLearner, 4));
    }
}
