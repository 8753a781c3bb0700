//! How many voters it takes to commit an entry or to elect a leader.
//!
//! Consensus needs only that each election quorum intersects each commit quorum (Howard et al., "Flexible Paxos", 2016). Raft
//! also needs that election quorums intersect each other. So commits may take less than a majority, if elections take more.

use std::collections::{BTreeMap, BTreeSet};

use crate::NodeId;

/// Whether the voters that count are more than two thirds of the nodes, and of their organisations. Each item is a node's organisation, and
/// whether the node counts. An organisation counts with a majority of its nodes.
pub fn are_two_thirds<O: Ord>(voters: impl IntoIterator<Item = (O, bool)>) -> bool {
    let (mut margins, mut all, mut counting) = (BTreeMap::<O, isize>::new(), 0, 0);
    for (organisation, counts) in voters {
        *margins.entry(organisation).or_default() += if counts { 1 } else { -1 };
        (all, counting) = (all + 1, counting + usize::from(counts));
    }
    3 * counting > 2 * all && 3 * margins.values().filter(|margin| **margin > 0).count() > 2 * margins.len()
}

/// The quorum sizes of a set of voters.
///
/// The methods differ in the property that the caller relies on.
///
/// ```
/// use synod_types::Quorums;
///
/// let quorums = Quorums::majorities_of(4);
/// assert!(quorums.commits(3) && !quorums.commits(2));
/// let quorums = Quorums::with_commit_size(5, 2);
/// assert!(quorums.commits(2) && quorums.elects(4) && !quorums.elects(3));
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Quorums {
    commit: usize,
    election: usize,
}

impl Quorums {
    /// The quorums of this many `voters`. Recorded governance results depend on these sizes, so they must not change.
    pub const fn majorities_of(voters: usize) -> Self {
        Self::with_commit_size(voters, usize::MAX)
    }

    /// The quorums in which `commit` voters commit, but no more than a majority. Elections take as many as must overlap with them.
    pub const fn with_commit_size(voters: usize, commit: usize) -> Self {
        let majority = voters / 2 + 1;
        if commit < majority {
            Self { commit, election: voters + 1 - commit }
        } else {
            Self { commit: majority, election: majority }
        }
    }

    /// Whether an entry is committed once `count` voters have stored it.
    pub const fn commits(self, count: usize) -> bool {
        count >= self.commit
    }

    /// Whether `count` voters can elect a leader.
    pub const fn elects(self, count: usize) -> bool {
        count >= self.election
    }

    /// Whether `count` voters are enough to rely on their intersection with every commit quorum. Exactly half of the voters
    /// are not accepted, although they intersect every majority.
    pub const fn meets_every_commit(self, count: usize) -> bool {
        count >= self.election
    }
}

/// The quorums that members have chosen, for whichever nodes vote. The default is majorities.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct QuorumRule {
    /// How many voters commit an entry, if that is less than a majority. At least 2.
    pub commit_size: Option<usize>,
    /// Divisions of nodes into numbered groups. A commit needs two groups of each division that has two among the voters.
    pub divisions: Vec<BTreeMap<NodeId, usize>>,
}

impl QuorumRule {
    /// Whether this is the default.
    pub const fn is_majority(&self) -> bool {
        self.commit_size.is_none() && self.divisions.is_empty()
    }

    /// The sizes for this many `voters`.
    pub fn sizes(&self, voters: usize) -> Quorums {
        Quorums::with_commit_size(voters, self.commit_size.unwrap_or(usize::MAX))
    }

    /// Whether an entry is committed if the `voters` for which `holds` is true have stored it.
    pub fn commits(&self, voters: &BTreeSet<NodeId>, holds: impl Fn(NodeId) -> bool) -> bool {
        let holders = || voters.iter().filter(|voter| holds(**voter));
        let is_spread = |groups| spans_two(groups, holders()) || !spans_two(groups, voters.iter());
        self.sizes(voters.len()).commits(holders().count()) && self.divisions.iter().all(is_spread)
    }

    /// Whether the `voters` for which `votes` is true elect a leader.
    pub fn elects(&self, voters: &BTreeSet<NodeId>, votes: impl Fn(NodeId) -> bool) -> bool {
        self.sizes(voters.len()).elects(voters.iter().filter(|voter| votes(**voter)).count())
    }

    /// Whether the `voters` for which `runs` is true can both elect a leader and commit.
    pub fn suffice(&self, voters: &BTreeSet<NodeId>, runs: impl Fn(NodeId) -> bool) -> bool {
        self.elects(voters, &runs) && self.commits(voters, &runs)
    }

    /// Whether each division has two groups among the `voters`.
    pub fn has_groups(&self, voters: &BTreeSet<NodeId>) -> bool {
        self.divisions.iter().all(|groups| spans_two(groups, voters.iter()))
    }
}

fn spans_two<'n>(groups: &BTreeMap<NodeId, usize>, nodes: impl Iterator<Item = &'n NodeId>) -> bool {
    let mut groups = nodes.filter_map(|node| groups.get(node));
    groups.next().is_some_and(|first| groups.any(|other| other != first))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn elections_overlap_with_commits_and_with_each_other() {
        for (voters, size) in (1..=64).flat_map(|voters| (2..=65).map(move |size| (voters, size))) {
            let Quorums { commit, election } = Quorums::with_commit_size(voters, size);
            assert!(commit + election > voters && 2 * election > voters && election <= voters, "{size} of {voters}");
        }
    }

    #[test]
    fn a_commit_needs_two_groups_if_the_voters_have_two() {
        let groups = [(1, 0), (2, 0), (3, 1)].map(|(node, group)| (NodeId(node), group));
        let rule = QuorumRule { commit_size: Some(2), divisions: vec![groups.into()] };
        let commits = |voters: &[u64], holders: &[u64]| {
            rule.commits(&voters.iter().copied().map(NodeId).collect(), |node| holders.contains(&node.0))
        };
        assert_eq!(
            [&[1, 3][..], &[1, 2], &[1, 2, 4, 5], &[3]].map(|holders| commits(&[1, 2, 3, 4, 5], holders)),
            [true, false, false, false]
        );
        assert!(commits(&[1, 2, 4, 5], &[1, 2]));
    }
}
