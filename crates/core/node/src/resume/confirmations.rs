//! When a node may co-sign after its start: once voters that its own ledger names have confirmed its disk.
//!
//! A new or long-absent node may know none of the current voters. They can confirm its disk, but only the ledger shows who they are,
//! and the node gets the ledger only when it participates. With co-signatures, one peer may also lie about the voters. So a node starts
//! in two steps:
//!
//! 1. **It participates** once a quorum of any list of voters that a peer claims has confirmed its disk: see
//!    [`Resuming`](super::Resuming). It adopts nothing from that list. It follows the leader, and commits only what the ledger
//!    proves: see [`crate::log::certification`].
//! 2. **It co-signs** once the confirmations are also a quorum of the voters at its committed entry, and that entry is not before
//!    its admission. Otherwise the first node after a recovery, which was the only voter, could confirm any wiped disk for ever.
//!
//! # Why a false list does no harm
//! A liar can claim to be the only voter, and so let a node with a rolled-back disk take the first step. That node may then vote twice,
//! or lack entries that it has acknowledged. This cannot change what commits, because certificates assume nothing about consensus. If
//! members have switched co-signatures off meanwhile, they trust every node, and a liar needs no such trick.
//!
//! Certificates do assume that an honest voter remembers its lock. The second step guards that. A confirmation counts there only if
//!
//! - **it is about the disk at the start.** A lying leader could refill the log with other entries of the same indexes and views, which
//!   promises do not tell apart;
//! - **the peer had a key that the ledger lists for its slot.** Every node can issue certificates for other slots;
//! - **the peer knew no later voters.** Otherwise, a liar could show the ledger only up to retired voters, who remember nothing.
//!
//! # Why an honest network lets the node co-sign
//! A true list is in the ledger, so the quorum of the first step also completes the second, when the node has caught up. After a false
//! list, the other voters confirm when they connect: the question is the first message on each channel. Only a peer that has seen a new
//! promise before, through a proxy, cannot confirm until one of the two restarts.

use std::collections::BTreeMap;

use synod_consensus::Promise;
use synod_types::limits::NODES_MAX;
use synod_types::{Digest, NodeId};

use crate::peer::KnownNodes;
use crate::resume::Disk;

/// The peers that have confirmed the disk with which a node has started.
#[derive(Debug)]
pub struct Confirmations {
    node: NodeId,
    at_start: Disk,
    /// The earliest nodes that each peer has claimed to know, by its slot and the digest of its key. No digest stands for the listed key.
    known_by: BTreeMap<(NodeId, Option<Digest>), KnownNodes>,
}

/// With this many confirmations, a starting node ignores those of further unlisted peers. It is many times the peers of a network, so only
/// forged certificates lead there.
const CONFIRMATIONS_MAX: usize = 16 * NODES_MAX;

impl Confirmations {
    /// No peer has confirmed the disk of `node` yet.
    pub const fn new(node: NodeId, at_start: Disk) -> Self {
        Self { node, at_start, known_by: BTreeMap::new() }
    }

    /// Whether answers of unlisted peers must be ignored.
    pub fn is_full(&self) -> bool {
        self.known_by.len() >= CONFIRMATIONS_MAX
    }

    /// Notes the answer of `peer`, which has authenticated with `key`, if the disk had all promises that the peer has `seen`.
    pub fn note(&mut self, peer: NodeId, key: Option<Digest>, seen: Promise, known_nodes: &KnownNodes) {
        if self.at_start.check(self.node, peer, seen).is_err() {
            return;
        }
        let earliest = self.known_by.entry((peer, key)).or_insert_with(|| known_nodes.clone());
        // A peer that restarts may forget the commit of a handover, whose new certificate may then need this node.
        if known_nodes.known_at < earliest.known_at {
            earliest.clone_from(known_nodes);
        }
    }

    /// Whether the peers are a quorum of the `committed` voters, together with this node. `has_key` says whether the ledger lists a key for
    /// a slot.
    pub fn are_quorum_of(&self, committed: &KnownNodes, has_key: impl Fn(NodeId, Digest) -> bool) -> bool {
        let has_confirmed = |voter: NodeId| {
            self.known_by.iter().any(|(&(peer, key), known_nodes)| {
                peer == voter && !known_nodes.supersedes(committed) && key.is_none_or(|key| has_key(peer, key))
            })
        };
        committed.is_quorum(|voter| voter == self.node || has_confirmed(voter))
    }
}

#[cfg(test)]
mod tests {
    use synod_types::{LogIndex, View};

    use super::*;

    const LISTED: Digest = Digest([1; 32]);
    const FORGED: Digest = Digest([2; 32]);

    fn voters(known_at: u64, nodes: std::ops::RangeInclusive<u64>) -> KnownNodes {
        KnownNodes { known_at: LogIndex(known_at), voters: nodes.map(NodeId).collect(), ..KnownNodes::default() }
    }

    /// Node 4 with only the genesis block. Node 3 has confirmed that, so one more peer makes a quorum of four.
    fn one_short() -> Confirmations {
        let mut confirmations = Confirmations::new(NodeId(4), Disk::new((LogIndex(1), View(1))));
        confirmations.note(NodeId(3), Some(LISTED), Promise::default(), &voters(1, 1..=4));
        confirmations
    }

    fn suffice(confirmations: &Confirmations, committed: &KnownNodes) -> bool {
        confirmations.are_quorum_of(committed, |_, key| key == LISTED)
    }

    #[test]
    fn only_listed_voters_that_miss_no_promise_count() {
        let rows = [
            (2, LISTED, Promise::default(), true),
            (2, FORGED, Promise::default(), false),
            (2, LISTED, Promise::seen_in(View(2)), false),
            (5, LISTED, Promise::default(), false),
        ];
        for (peer, key, seen, expected) in rows {
            let mut confirmations = one_short();
            confirmations.note(NodeId(peer), Some(key), seen, &voters(9, 1..=4));
            assert_eq!(suffice(&confirmations, &voters(1, 1..=4)), expected, "{peer}, {key:?}, {seen:?}");
        }
    }

    #[test]
    fn a_truncated_ledger_completes_no_quorum() {
        let mut confirmations = one_short();
        confirmations.note(NodeId(2), Some(LISTED), Promise::default(), &voters(30, 2..=5));
        assert!(!suffice(&confirmations, &voters(10, 1..=4)));
        assert!(!suffice(&confirmations, &voters(20, 1..=5)));
        assert!(suffice(&confirmations, &voters(25, 2..=5)));
    }

    #[test]
    fn a_peer_that_forgets_a_handover_counts_before_it() {
        let mut confirmations = one_short();
        confirmations.note(NodeId(2), Some(LISTED), Promise::default(), &voters(11, 1..=5));
        assert!(!suffice(&confirmations, &voters(10, 1..=4)));
        confirmations.note(NodeId(2), Some(LISTED), Promise::default(), &voters(9, 1..=4));
        assert!(suffice(&confirmations, &voters(10, 1..=4)));
    }
}
