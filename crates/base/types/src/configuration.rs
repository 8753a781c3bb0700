//! The nodes in consensus, and configuration changes of one node at a time.

use std::collections::BTreeSet;

use crate::{NodeId, Quorums, encode_fields, encode_variants};

/// The nodes that take part in consensus.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Configuration {
    /// The voters: a majority of them commits.
    pub voters: BTreeSet<NodeId>,
    /// The learners: they receive the log and do not vote.
    pub learners: BTreeSet<NodeId>,
}

/// A configuration change that adds, promotes or removes one node. Majorities before and after it then always overlap
/// (Raft dissertation, section 4.1).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConfigurationChange {
    /// The step.
    pub step: ConfigurationStep,
    /// The node.
    pub node: NodeId,
}

/// The kinds of [`ConfigurationChange`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum ConfigurationStep {
    /// Adds a new node as a learner.
    AddLearner = 0,
    /// Promotes a learner to a voter.
    Promote = 1,
    /// Removes a voter or a learner.
    Remove = 2,
}

impl Configuration {
    /// Creates a configuration without learners.
    pub fn of(voters: impl IntoIterator<Item = NodeId>) -> Self {
        Self { voters: voters.into_iter().collect(), learners: BTreeSet::new() }
    }

    /// Whether `node` is a voter or a learner.
    pub fn contains(&self, node: NodeId) -> bool {
        self.voters.contains(&node) || self.learners.contains(&node)
    }

    /// The quorums of the voters.
    pub fn quorums(&self) -> Quorums {
        Quorums::majorities_of(self.voters.len())
    }

    /// All nodes: voters, then learners.
    pub fn members(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.voters.iter().chain(&self.learners).copied()
    }

    /// The configuration after `change`; `None` if the change is not valid: it adds a node that is present, promotes
    /// a node that is not a learner, or removes an absent node or the last voter.
    pub fn after(&self, change: ConfigurationChange) -> Option<Self> {
        let ConfigurationChange { step, node } = change;
        let mut next = self.clone();
        let is_step = match step {
            ConfigurationStep::AddLearner => node != NodeId(0) && !self.contains(node) && next.learners.insert(node),
            ConfigurationStep::Promote => next.learners.remove(&node) && next.voters.insert(node),
            ConfigurationStep::Remove => next.learners.remove(&node) || next.voters.remove(&node),
        };
        (is_step && !next.voters.is_empty()).then_some(next)
    }
}

/// The size of an encoded [`ConfigurationChange`].
pub const CONFIGURATION_CHANGE_SIZE: usize = 9;

encode_fields! { ConfigurationChange as "configuration change" { step, node } }
encode_variants! { ConfigurationStep { AddLearner, Promote, Remove } }

impl std::fmt::Display for ConfigurationChange {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let step = match self.step {
            ConfigurationStep::AddLearner => "add learner",
            ConfigurationStep::Promote => "promote",
            ConfigurationStep::Remove => "remove",
        };
        write!(f, "{step} {}", self.node)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Decode, Encode};

    const fn change(step: ConfigurationStep, node: u64) -> ConfigurationChange {
        ConfigurationChange { step, node: NodeId(node) }
    }

    #[test]
    fn nodes_join_as_learners() {
        use ConfigurationStep::{AddLearner, Promote, Remove};
        let mut now = Configuration::of([1, 2].map(NodeId));
        for (step, node, voters, learners) in [
            (AddLearner, 3, &[1, 2][..], &[3][..]),
            (Promote, 3, &[1, 2, 3], &[]),
            (AddLearner, 4, &[1, 2, 3], &[4]),
            (Remove, 1, &[2, 3], &[4]),
            (Remove, 4, &[2, 3], &[]),
            (Remove, 2, &[3], &[]),
        ] {
            now = now.after(change(step, node)).unwrap();
            let ids = |nodes: &[u64]| nodes.iter().map(|node| NodeId(*node)).collect::<BTreeSet<_>>();
            assert_eq!((&now.voters, &now.learners), (&ids(voters), &ids(learners)));
        }
        for (step, node) in [(AddLearner, 3), (AddLearner, 0), (Promote, 3), (Promote, 9), (Remove, 9), (Remove, 3)] {
            assert_eq!(now.after(change(step, node)), None, "{}", change(step, node));
        }
    }

    #[test]
    fn configuration_changes_are_encoded_in_nine_bytes() {
        let bytes = change(ConfigurationStep::Promote, 0x0102).to_bytes();
        assert_eq!(bytes, [1, 2, 1, 0, 0, 0, 0, 0, 0]);
        assert_eq!(bytes.len(), CONFIGURATION_CHANGE_SIZE);
        assert_eq!(ConfigurationChange::from_bytes(&bytes), Ok(change(ConfigurationStep::Promote, 0x0102)));
        assert!(ConfigurationChange::from_bytes(&[&[3], &bytes[1..]].concat()).is_err());
        assert!(ConfigurationChange::from_bytes(&bytes[..8]).is_err());
    }
}
