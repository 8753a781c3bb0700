//! What a starting node believes of its peers. It can verify the network's keys, but not what members have decided about the node
//! since the end of its ledger.
//!
//! The witnesses are the nodes that its ledger lists. If that ledger does not list the node itself, they are the peers that the operator has
//! configured, because a liar may have [reported](super::reported_peers) the others.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use synod_types::{NodeId, Threshold};
use tokio::time::Instant;

/// How long a node waits for more witnesses: several rounds of requests. After that, the other peers count as failed.
const WITNESSES_AWAITED_FOR: Duration = Duration::from_secs(3);

/// Which key of a node a peer has accepted, by its index among the node's keys, and for which slot.
pub type Acceptance = (usize, NodeId);

/// The peers whose answers count.
#[derive(Clone)]
pub struct Witnesses {
    /// The nodes that the ledger lists. If it does not list this node, those that the operator has configured.
    pub known: BTreeSet<NodeId>,
    /// The other nodes that it asks.
    pub asked: BTreeSet<NodeId>,
    /// Those of them that the operator has not configured. They may all be one liar.
    pub reported: BTreeSet<NodeId>,
}

impl Witnesses {
    /// The witnesses that are certainly different nodes.
    pub fn configured(&self) -> Self {
        Self { known: self.known.clone(), asked: &self.asked - &self.reported, reported: BTreeSet::new() }
    }
}

/// The answers to a new node, or to one with a next key. With the wrong key or slot, it cannot take part until it starts again.
#[derive(Default)]
pub struct Acceptances {
    /// `None` for a peer that accepts no key of the node.
    by_peer: BTreeMap<NodeId, Option<Acceptance>>,
    /// The peers to which a request has ended, in whatever way.
    heard: BTreeSet<NodeId>,
    first_at: Option<Instant>,
}

impl Acceptances {
    /// Notes what `peer` accepts.
    pub fn note(&mut self, peer: NodeId, acceptance: Acceptance) {
        self.heard.insert(peer);
        self.by_peer.insert(peer, Some(acceptance));
    }

    /// Notes that `peer` accepts no key of the node.
    pub fn note_refusal(&mut self, peer: NodeId) {
        self.heard.insert(peer);
        self.by_peer.insert(peer, None);
    }

    /// Forgets the outdated answer of `peer`.
    pub fn forget(&mut self, peer: NodeId) {
        self.heard.insert(peer);
        self.by_peer.remove(&peer);
    }

    /// Notes the answer of `peer`, and returns whether the node starts with it.
    pub fn confirm(&mut self, now: Instant, witnesses: &Witnesses, peer: NodeId, acceptance: Acceptance) -> bool {
        self.note(peer, acceptance);
        if self.is_witnessed(witnesses, acceptance) {
            return true;
        }
        let supporters = self.supporters(witnesses, Some(acceptance));
        let has_most = self.by_peer.values().all(|other| self.supporters(witnesses, *other) <= supporters);
        let is_overdue = now >= *self.first_at.get_or_insert(now) + WITNESSES_AWAITED_FOR;
        if witnesses.known.len() < Threshold::PARTIES_TO_TOLERATE_A_LIAR {
            // There may be no second witness, but the fastest peer must not decide alone.
            return is_overdue || has_most && witnesses.asked.is_subset(&self.heard);
        }
        is_overdue && has_most
    }

    /// Whether so many peers agree on `acceptance` that one of them is honest.
    pub fn is_witnessed(&self, witnesses: &Witnesses, acceptance: Acceptance) -> bool {
        let supporters = self.supporters(witnesses, Some(acceptance));
        supporters > 1 && Threshold::Witnesses.is_met(supporters, witnesses.known.len())
    }

    /// Whether `acceptance` is witnessed, or the node has no peer that could still say something else.
    pub fn is_conclusive(&self, witnesses: &Witnesses, acceptance: Acceptance) -> bool {
        self.is_witnessed(witnesses, acceptance) || self.is_unanimous(witnesses, acceptance)
    }

    /// Whether all asked peers agree on `acceptance`.
    pub fn is_unanimous(&self, witnesses: &Witnesses, acceptance: Acceptance) -> bool {
        witnesses.asked.iter().all(|peer| self.by_peer.get(peer) == Some(&Some(acceptance)))
    }

    /// Whether the peers have conclusively accepted something else than `own`. Reported peers cannot overrule configured ones.
    pub fn agree_on_other_than(&self, witnesses: &Witnesses, own: Acceptance) -> bool {
        let mut others = self.by_peer.values().flatten().filter(|other| **other != own);
        !self.is_witnessed(&witnesses.configured(), own) && others.any(|other| self.is_conclusive(witnesses, *other))
    }

    fn supporters(&self, witnesses: &Witnesses, claim: Option<Acceptance>) -> usize {
        witnesses.known.intersection(&witnesses.asked).filter(|node| self.by_peer.get(node) == Some(&claim)).count()
    }
}

/// Whether the `claimants` are enough of the `configured` peers to convince a node that it was removed.
pub fn confirm_removal(claimants: &BTreeSet<NodeId>, configured: &BTreeSet<NodeId>, listed: &BTreeSet<NodeId>) -> bool {
    let witnesses = configured & listed;
    Threshold::Removal.is_met(claimants.len(), configured.len())
        && Threshold::Witnesses.is_met((claimants & &witnesses).len(), witnesses.len() + 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn slots(slots: impl IntoIterator<Item = u64>) -> BTreeSet<NodeId> {
        slots.into_iter().map(NodeId).collect()
    }

    /// The witnesses of node 1 in a network with this many nodes.
    fn among(nodes: u64) -> Witnesses {
        Witnesses { known: slots(1..=nodes), asked: slots(2..=nodes), reported: BTreeSet::new() }
    }

    #[test]
    fn the_fastest_of_few_peers_does_not_decide_alone() {
        let mut acceptances = Acceptances::default();
        let now = Instant::now();
        assert!(!acceptances.confirm(now, &among(3), NodeId(2), (0, NodeId(1))));
        acceptances.forget(NodeId(3));
        assert!(acceptances.confirm(now, &among(3), NodeId(2), (0, NodeId(1))), "the other peer is down");
    }

    #[test]
    fn one_peer_cannot_restart_a_running_node() {
        let mut acceptances = Acceptances::default();
        let own = (0, NodeId(1));
        for peer in [2, 99] {
            acceptances.note(NodeId(peer), (1, NodeId(1)));
            assert!(!acceptances.agree_on_other_than(&among(4), own));
        }
        acceptances.note(NodeId(3), (1, NodeId(1)));
        assert!(acceptances.agree_on_other_than(&among(4), own));
    }

    #[test]
    fn a_liar_under_reported_slots_cannot_overrule_configured_peers() {
        let witnesses = Witnesses { reported: slots(2..=4), ..among(7) };
        let mut acceptances = Acceptances::default();
        let old_key = (1, NodeId(1));
        let next_key = (0, NodeId(1));
        for peer in 2..=7 {
            acceptances.note(NodeId(peer), if peer <= 4 { old_key } else { next_key });
        }
        assert!(acceptances.agree_on_other_than(&witnesses, old_key));
        assert!(!acceptances.agree_on_other_than(&witnesses, next_key));
    }

    #[test]
    fn one_peer_of_four_chooses_neither_the_key_nor_the_slot() {
        let mut acceptances = Acceptances::default();
        let now = Instant::now();
        let mut confirm = |peer, key, slot| acceptances.confirm(now, &among(4), NodeId(peer), (key, NodeId(slot)));
        assert!(!confirm(2, 0, 1));
        assert!(!confirm(2, 0, 1), "a repetition");
        assert!(!confirm(99, 0, 1), "an invented peer");
        assert!(!confirm(3, 1, 1));
        assert!(!confirm(2, 1, 7));
        assert!(confirm(4, 1, 1));
    }

    #[test]
    fn the_only_running_peer_is_believed_after_a_while() {
        let mut acceptances = Acceptances::default();
        let now = Instant::now();
        let acceptance = (0, NodeId(1));
        assert!(!acceptances.confirm(now, &among(4), NodeId(2), acceptance));
        assert!(acceptances.confirm(now + WITNESSES_AWAITED_FOR, &among(4), NodeId(2), acceptance));
    }

    #[test]
    fn refusals_outweigh_a_liar_for_any_time() {
        let mut acceptances = Acceptances::default();
        acceptances.note_refusal(NodeId(3));
        acceptances.note_refusal(NodeId(4));
        let start = Instant::now();
        for now in [start, start + 10 * WITNESSES_AWAITED_FOR] {
            assert!(!acceptances.confirm(now, &among(4), NodeId(2), (0, NodeId(1))));
        }
    }

    #[test]
    fn invented_peers_do_not_confirm_a_removal() {
        let listed = slots(1..=4);
        assert!(!confirm_removal(&slots(4..=20), &slots(2..=20), &listed));
        assert!(confirm_removal(&slots(3..=4), &slots(2..=4), &listed));
    }
}
