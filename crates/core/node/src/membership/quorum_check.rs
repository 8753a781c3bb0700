//! Checks that a new node list or new quorums leave a reachable quorum.
//!
//! Governance rejects a list that keeps too few nodes, but it counts listed nodes, not running ones. If the remaining
//! nodes were offline, no transaction could commit, not even one that reverts the decision. The leader knows which
//! nodes are reachable and refuses to seal such a decision. Followers do not repeat this check: it affects when a
//! decision is executed, not its result. The last voter can send the ballot again.

use std::collections::{BTreeMap, BTreeSet};

use synod_crypto::VerifyingKey;
use synod_kv::State;
use synod_types::{NodeId, QuorumRule, Time};
use synod_worker::Reply;

use crate::context::Context;
use crate::governance::error;
use crate::log::quorums;

/// Why a decision must wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QuorumUnavailable {
    /// Too few of the remaining voters are reachable.
    Voters {
        /// The number of remaining voters.
        remaining: usize,
        /// The number of reachable ones among them, with unchanged keys.
        reachable: usize,
    },
    /// The second group has only nodes that do not vote yet. Commits would do without it until then.
    Group,
    /// Too few of those who would have to co-sign are reachable.
    Cosigners,
}

/// Checks that the reachable nodes can certify entries after a governance transaction that leads to `tables`.
///
/// # Errors
/// If they cannot, and the transaction changes the co-signers.
pub fn check_cosigners(now: Time, cx: &Context, tables: &State) -> Result<(), QuorumUnavailable> {
    let last = cx.log().chain.last();
    let next = last.certification.cosigners_of(last.tip.network, tables);
    let Some(next) = next.filter(|next| last.certification.cosigners() != Some(next)) else { return Ok(()) };
    let (peers, listed) = (cx.peer_liveness(now), last.tip.signers.keys());
    // A node with a new key may not have started with it yet.
    let runs = |node| {
        next.key(node) == listed.node(node) && (node == cx.id() || peers.get(&node).is_some_and(|it| it.is_reachable))
    };
    if next.suffice(runs) { Ok(()) } else { Err(QuorumUnavailable::Cosigners) }
}

/// Checks that the reachable voters that remain in `listed` are enough under `rule`. New nodes do not count until they have
/// caught up. `listed` is `None` if the list does not change.
///
/// # Errors
/// If they are not, and the decision removes a voter, replaces its key or changes the quorums.
pub fn check_remaining_quorum(
    now: Time,
    cx: &Context,
    listed: Option<&BTreeMap<NodeId, VerifyingKey>>,
    rule: &QuorumRule,
) -> Result<(), QuorumUnavailable> {
    let Some(consensus) = cx.consensus() else { unreachable!("a leader's engine runs") };
    let keys = cx.log().chain.last().tip.signers.keys();
    let listed = listed.unwrap_or(&keys.nodes);
    let voters = &consensus.configuration().voters;
    let is_unchanged = |node: &NodeId| listed.get(node).is_some_and(|key| keys.node(*node) == Some(key));
    let before = quorums::rule_at(cx.log().chain.last());
    if voters.iter().all(is_unchanged) && *rule == before {
        return Ok(());
    }
    let peer_liveness = cx.peer_liveness(now);
    let is_reachable = |node: &NodeId| *node == cx.id() || peer_liveness.get(node).is_some_and(|of| of.is_reachable);
    let remaining: BTreeSet<_> = voters.iter().copied().filter(|node| listed.contains_key(node)).collect();
    let runs = |node| is_unchanged(&node) && is_reachable(&node);
    if before.has_groups(voters) && !rule.has_groups(&remaining) {
        return Err(QuorumUnavailable::Group);
    }
    // Renewing keys and removing dead nodes is how a leader regains an election quorum, so these must not need one.
    let is_repair = rule.commit_size == before.commit_size && !voters.difference(&remaining).any(is_reachable);
    let electors = if is_repair { &QuorumRule::default() } else { rule };
    if electors.elects(&remaining, runs) && rule.commits(&remaining, runs) {
        return Ok(());
    }
    let reachable = voters.iter().filter(|node| runs(**node)).count();
    Err(QuorumUnavailable::Voters { remaining: remaining.len(), reachable })
}

/// Not 409: the same ballot succeeds once more nodes are reachable.
pub fn quorum_unavailable(why: QuorumUnavailable) -> Reply {
    let message = match why {
        QuorumUnavailable::Voters { remaining: 0, .. } => {
            "no current voter would remain: no further transaction could commit".into()
        }
        QuorumUnavailable::Voters { remaining, reachable } => {
            format!("only {reachable} of the {remaining} remaining voters can be reached: that is no quorum")
        }
        QuorumUnavailable::Cosigners => "too few voters can be reached to co-sign the next block".into(),
        QuorumUnavailable::Group => "only one group would have a current voter: add the other's nodes first".into(),
    };
    error(
        503,
        "TooFewNodesAnswer",
        &message,
        "start a quorum of the remaining nodes and wait until new nodes have caught up, then send the ballot again",
    )
}
