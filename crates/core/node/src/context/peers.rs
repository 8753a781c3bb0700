//! The other nodes: which there are, which keys they have, and whether they respond.

use std::collections::BTreeMap;
use std::time::Duration;

use synod_consensus::PeerProgress;
use synod_crypto::VerifyingKey;
use synod_types::{Digest, LogIndex, NodeId, Time};

use crate::context::{Context, Engine};
use crate::log::quorums;
use crate::peer::KnownNodes;

/// What the secure channels have shown of the peers.
#[derive(Default)]
pub struct Channels {
    /// The authenticated keys of connected peers.
    keys: BTreeMap<NodeId, Digest>,
    /// The highest protocol that this node and each connected peer both know.
    protocols: BTreeMap<NodeId, u32>,
    /// The connected peers, with the shortest round trip that was measured on their channel.
    open: BTreeMap<NodeId, Option<Duration>>,
    /// When the last message of each participant arrived.
    last_heard: BTreeMap<NodeId, Time>,
}

impl Channels {
    /// Whether there is a channel to `peer`.
    pub fn is_open(&self, peer: NodeId) -> bool {
        self.open.contains_key(&peer)
    }

    /// The peers to which there is a channel.
    pub fn connected(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.open.keys().copied()
    }

    /// The shortest round trip to a connected peer, if one was measured.
    pub fn round_trip(&self, peer: NodeId) -> Option<Duration> {
        self.open.get(&peer).copied().flatten()
    }

    /// The digest of the key of a connected peer.
    pub fn key(&self, peer: NodeId) -> Option<&Digest> {
        self.keys.get(&peer)
    }

    /// The highest protocol that this node and a connected peer both know.
    pub fn protocol(&self, peer: NodeId) -> Option<u32> {
        self.protocols.get(&peer).copied()
    }

    /// Whether the last message of `peer` arrived less than `period` ago.
    pub fn heard_within(&self, now: Time, peer: NodeId, period: Duration) -> bool {
        self.last_heard.get(&peer).is_some_and(|at| now.since(*at) < period)
    }
}

/// What a leader knows of another participant.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct PeerLiveness {
    /// Whether the node answers, or was added so recently that it may still answer.
    pub is_reachable: bool,
    /// The last entry that it has acknowledged.
    pub matched: LogIndex,
}

/// How long a node counts as reachable after a message, unless election timeouts are longer. The engine resets its own
/// activity flags once per election timeout. This is longer than a heartbeat interval and shorter than an operator's reaction.
const HEARD_WITHIN: Duration = Duration::from_secs(1);

impl Context {
    /// Notes the digest of the key with which `peer` has authenticated.
    pub fn note_peer_key(&mut self, peer: NodeId, key: Digest) {
        self.channels.keys.insert(peer, key);
    }

    /// Notes the highest protocol that this node and `peer` both know.
    pub fn note_peer_protocol(&mut self, peer: NodeId, protocol: u32) {
        self.channels.protocols.insert(peer, protocol);
    }

    /// Notes a new channel to `peer`, which then needs no proxy.
    pub fn open_channel(&mut self, peer: NodeId) {
        self.channels.open.insert(peer, None);
        self.routes.forget_proxy(peer);
    }

    /// Forgets the handshake with `peer`, and tells the engine that the peer is unreachable.
    pub fn close_channel(&mut self, peer: NodeId) {
        self.channels.open.remove(&peer);
        self.channels.keys.remove(&peer);
        self.channels.protocols.remove(&peer);
        if let Some(consensus) = self.consensus_mut()
            && consensus.configuration().contains(peer)
        {
            consensus.unreachable(peer);
        }
    }

    /// Notes a measurement of the round trip to a connected peer.
    pub fn note_round_trip(&mut self, peer: NodeId, measured: Duration) {
        if let Some(shortest) = self.channels.open.get_mut(&peer) {
            *shortest = Some(shortest.unwrap_or(measured).min(measured));
        }
    }

    /// Notes a message of a participant.
    pub fn note_heard(&mut self, now: Time, peer: NodeId) {
        self.channels.last_heard.insert(peer, now);
    }

    /// The nodes that this node exchanges messages with.
    pub fn peers(&self) -> Vec<NodeId> {
        match &self.engine {
            Engine::Idle => Vec::new(),
            Engine::Resuming { resuming, .. } => resuming.peers().collect(),
            Engine::Running(_) => self.known_nodes().nodes().filter(|node| *node != self.id).collect(),
        }
    }

    /// All nodes that this node knows.
    pub fn known_nodes(&self) -> KnownNodes {
        match &self.engine {
            Engine::Idle => KnownNodes::default(),
            Engine::Resuming { resuming, .. } => resuming.known_nodes().clone(),
            Engine::Running(consensus) => {
                let listed = self.log.chain.last().tip.signers.keys().nodes.keys().copied();
                KnownNodes {
                    known_at: self.log.chain.committed().record.index,
                    voters: consensus.configuration().voters.clone(),
                    others: consensus.participants().chain(listed).collect(),
                    commit_size: quorums::commit_size(&self.log.chain),
                }
            }
        }
    }

    /// The liveness of all other participants, as the leader knows it.
    pub fn peer_liveness(&self, now: Time) -> BTreeMap<NodeId, PeerLiveness> {
        let Engine::Running(consensus) = &self.engine else { return BTreeMap::new() };
        let period = HEARD_WITHIN.max(consensus.election_timeout().1);
        let of = |peer: PeerProgress| {
            let is_reachable = peer.recently_active || self.channels.heard_within(now, peer.node, period);
            (peer.node, PeerLiveness { is_reachable, matched: peer.matched })
        };
        consensus.peers().into_iter().map(of).collect()
    }

    /// Whether `peer` is missing in the node lists in force, or has another key there. A removed leader stays listed
    /// until it has transferred its leadership.
    pub fn is_unlisted(&self, peer: NodeId) -> bool {
        let proved = self.channels.key(peer).copied();
        [self.log.chain.last(), self.log.chain.committed()]
            .iter()
            .all(|position| !position.tip.signers.may_lead(peer, proved))
    }

    /// Whether `peer` has a listed slot but authenticated with a key that no known list assigns to it. Its previous key
    /// still counts until the channel closes, so that the peer learns of the replacement.
    pub fn has_unlisted_key(&self, peer: NodeId) -> bool {
        let Some(proved) = self.channels.key(peer) else { return false };
        let last = self.log.chain.last().tip.signers.keys().node(peer);
        self.log.is_listed(peer)
            && !self.log.seals.key_history.had_key(peer, *proved)
            && last.is_none_or(|key| key.digest() != *proved)
    }

    /// Every key that the slot `node` has in this log.
    pub fn keys_of(&self, node: NodeId) -> impl Iterator<Item = &VerifyingKey> {
        self.log.chain.last().tip.signers.keys().node(node).into_iter().chain(self.log.seals.key_history.keys_of(node))
    }

    /// The key with which `peer` has authenticated, if this log knows it.
    pub fn key_of_peer(&self, peer: NodeId) -> Option<VerifyingKey> {
        let authenticated = self.channels.key(peer);
        self.keys_of(peer).find(|key| authenticated.is_none_or(|digest| *digest == key.digest())).cloned()
    }
}
