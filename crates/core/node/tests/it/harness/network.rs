//! The channels between nodes: partitions, reconnections and forged messages.

use bytes::Bytes;
use synod_node::Event;
use synod_types::{Digest, NodeId, Untrusted};

use super::Cluster;

impl Cluster {
    /// Delivers a forged message of `from` to `node`.
    pub fn deliver_message(&mut self, node: NodeId, from: NodeId, message: Vec<u8>) {
        let bytes = Untrusted::new(Bytes::from(message));
        self.events.push_back((node, Event::PeerMessage { from, bytes }));
    }

    /// Connects `node` to `peer`, which has authenticated with the key of digest `key`.
    pub fn authenticate(&mut self, node: NodeId, peer: NodeId, key: Digest) {
        self.events.push_back((node, Event::PeerAuthenticated { peer, key }));
        self.events.push_back((node, Event::PeerConnected(peer)));
    }

    /// Blocks all messages between the nodes of `one` and those of `other`.
    pub fn partition(&mut self, one: &[NodeId], other: &[NodeId]) {
        for (a, b) in one.iter().flat_map(|a| other.iter().map(move |b| (*a, *b))) {
            self.blocked.extend([(a, b), (b, a)]);
        }
        let blocked = &self.blocked;
        let gets_through = |to: NodeId, event: &Event| match event {
            Event::PeerMessage { from, .. } | Event::PeerConnected(from) => !blocked.contains(&(*from, to)),
            _ => true,
        };
        self.events.retain(|(to, event)| gets_through(*to, event));
    }

    /// Blocks all messages from one node to another, but not the reverse direction.
    pub fn silence(&mut self, from: NodeId, to: NodeId) {
        self.blocked.insert((from, to));
    }

    /// Unblocks all messages on the existing channels.
    pub fn heal(&mut self) {
        self.blocked.clear();
    }

    /// Connects `node` to `peer`.
    pub(super) fn connect(&mut self, node: NodeId, peer: NodeId) {
        if let Some(key) = self.peer_keys.get(&peer).copied() {
            self.events.push_back((node, Event::PeerAuthenticated { peer, key }));
        }
        self.events.push_back((node, Event::PeerConnected(peer)));
    }

    /// Unblocks all messages, with new channels.
    pub fn reconnect(&mut self) {
        for (from, to) in std::mem::take(&mut self.blocked) {
            self.connect(to, from);
        }
    }
}
