//! What a starting node believes of its peers. It can verify the network's keys, but not what members have decided about the node
//! since the end of its ledger.
//!
//! Once the node has run, only peers that this ledger lists are witnesses: a liar may have added others to `node.toml`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use synod_types::{NodeId, Threshold};
use tokio::time::Instant;

/// How long a node waits for more witnesses: several rounds of requests. After that, the other peers count as failed.
const WITNESSES_AWAITED_FOR: Duration = Duration::from_secs(3);

/// Which key of a node a peer has accepted, by its place, and for which slot.
pub type Acceptance = (usize, NodeId);

/// The answers to a new node, or to one with a next key. With the wrong key or slot, it would stop again, or overwrite the listed key.
#[derive(Default)]
pub struct Acceptances {
    /// `None` for a peer that accepts no key of the node.
    by_peer: BTreeMap<NodeId, Option<Acceptance>>,
    first_at: Option<Instant>,
}

impl Acceptances {
    /// Notes that `peer` accepts no key of the node.
    pub fn note_refusal(&mut self, peer: NodeId) {
        self.by_peer.insert(peer, None);
    }

    /// Forgets the outdated answer of `peer`.
    pub fn forget(&mut self, peer: NodeId) {
        self.by_peer.remove(&peer);
    }

    /// Notes the answer of `peer`, and returns whether the node acts on it. Only the `known` nodes count as witnesses.
    pub fn confirm(&mut self, now: Instant, known: &BTreeSet<NodeId>, peer: NodeId, acceptance: Acceptance) -> bool {
        if known.len() < Threshold::PARTIES_TO_TOLERATE_A_LIAR {
            return true;
        }
        self.by_peer.insert(peer, Some(acceptance));
        let witnesses =
            |claim: Option<Acceptance>| known.iter().filter(|node| self.by_peer.get(node) == Some(&claim)).count();
        let supporters = witnesses(Some(acceptance));
        let has_most = self.by_peer.values().all(|other| witnesses(*other) <= supporters);
        let is_overdue = now >= *self.first_at.get_or_insert(now) + WITNESSES_AWAITED_FOR;
        Threshold::Witnesses.is_met(supporters, known.len()) || is_overdue && has_most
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

    #[test]
    fn one_peer_of_four_chooses_neither_the_key_nor_the_slot() {
        let mut acceptances = Acceptances::default();
        let now = Instant::now();
        let mut confirm = |peer, key, slot| acceptances.confirm(now, &slots(1..=4), NodeId(peer), (key, NodeId(slot)));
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
        assert!(!acceptances.confirm(now, &slots(1..=4), NodeId(2), acceptance));
        assert!(acceptances.confirm(now + WITNESSES_AWAITED_FOR, &slots(1..=4), NodeId(2), acceptance));
    }

    #[test]
    fn refusals_outweigh_a_liar_for_any_time() {
        let mut acceptances = Acceptances::default();
        acceptances.note_refusal(NodeId(3));
        acceptances.note_refusal(NodeId(4));
        let start = Instant::now();
        for now in [start, start + 10 * WITNESSES_AWAITED_FOR] {
            assert!(!acceptances.confirm(now, &slots(1..=4), NodeId(2), (0, NodeId(1))));
        }
    }

    #[test]
    fn invented_peers_do_not_confirm_a_removal() {
        let listed = slots(1..=4);
        assert!(!confirm_removal(&slots(4..=20), &slots(2..=20), &listed));
        assert!(confirm_removal(&slots(3..=4), &slots(2..=4), &listed));
    }
}
