//! Peer authentication: which keys belong to nodes. Shared by all threads.
//!
//! The node list comes from the committed governance tables. This node may lag behind: the current leader may have
//! joined in a transaction that this node can only receive from that leader. So a peer is accepted
//!
//! 1. if the node list contains its key, and its certificate names no other slot. The issuer of the certificate does
//!    not matter;
//! 2. otherwise, if the service issued its certificate, the certificate is valid now, no earlier list contained its
//!    key, and a newer list may assign its slot to it. Slots are assigned in order and never reused, so the slot must
//!    be higher than any slot in a list so far, or listed with another key. The certificate must be issued with the
//!    current service key, or with a key that it endorses. A stolen earlier key therefore deceives only nodes that
//!    have not learned of the rotation.
//!
//! A node without the network's keys cannot follow a rotation, and presents a certificate of the first service key. That
//! still lets it ask for shares, and for nothing else: see [`NodeKeys::applicant`].
//!
//! An unlisted peer (case 2) may act as leader and candidate: this node validates its messages, and accepts blocks
//! only if they are signed with a key of the node list in force at that block. It receives the same sealed messages
//! as any node. Its acknowledgements and votes do not count, and it cannot replace the channel of a listed node.
//!
//! Consensus applies changes of the node list step by step. It may still need a node that is no longer listed until
//! new nodes have joined. Such a node counts as listed until consensus has removed it: see [`NodeKeys::keep`].
//!
//! Any other key that only earlier lists contain belongs to a removed node. Its channels are closed after
//! [`REMOVED_GRACE`]. A node that was offline when it was removed must still learn of the removal. It may therefore
//! connect for that long, once per [`REMOVED_PAUSE`].

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::io;
use std::time::Duration;

use rustls::pki_types::CertificateDer;
use synod_crypto::VerifyingKey;
use synod_crypto::slot::{SlotRefused, endorsed_slot, issued_slot, slot_of};
use synod_governance::{NodeEntry, Tables, UnchangedTables};
use synod_kv::State;
use synod_transport::{BESIDE_MAX, Lock, key_id};
use synod_types::limits::NODES_MAX;
use synod_types::{ActorId, NodeId, Time};
use tokio::sync::watch;
use tokio::time::timeout;

/// The public keys of the nodes. Shared between threads.
#[derive(Debug)]
pub struct NodeKeys {
    /// The service key of the genesis block, which issues the certificates in the nodes' directories.
    first_service: VerifyingKey,
    /// The latest service key that this node knows.
    service: Lock<VerifyingKey>,
    grace: Duration,
    list: watch::Sender<List>,
    /// The governance tables that the list was read from.
    tables: Lock<State>,
}

#[derive(Debug, Default)]
struct List {
    nodes: BTreeMap<NodeId, ActorId>,
    /// The highest slot in any list so far.
    last: NodeId,
    /// The nodes that take part in consensus, listed or not.
    in_consensus: BTreeSet<NodeId>,
    /// The last key of each slot that is no longer listed.
    left: BTreeMap<NodeId, ActorId>,
    /// Keys that are only in earlier lists.
    removed: HashMap<ActorId, Removed>,
}

/// A node that was removed.
#[derive(Debug)]
struct Removed {
    node: NodeId,
    /// When it last connected.
    last_connection: Option<Time>,
}

/// Why a peer is accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PeerStatus {
    /// It is in the node list, or still takes part in consensus.
    Listed,
    /// The service issued its certificate: a newer list may contain it.
    Joining,
    /// It was a node. It may connect to learn of its removal.
    Removed,
}

/// A peer that was authenticated by TLS.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Peer {
    /// Its slot.
    pub node: NodeId,
    /// The digest of its public key (SubjectPublicKeyInfo, DER).
    pub key: ActorId,
}

/// Why a peer was rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PeerRejected {
    /// It was removed and connected a short time ago, or its slot has a new key.
    #[error("the key is that of a node that was removed")]
    Removed,
    /// It is not in the node list, and the service did not issue its certificate.
    #[error("the key is not in the node list")]
    Unknown(#[from] SlotRefused),
    /// It was added to the node list under another slot than its certificate names.
    #[error("the certificate is for slot {certificate}, but the node list has the key under slot {list}")]
    OtherSlot {
        /// The slot in the list.
        list: NodeId,
        /// The slot that the certificate names.
        certificate: NodeId,
    },
    /// Its certificate names a slot that belongs, or belonged, to another key.
    #[error("slot {node} belongs to another key")]
    OtherKey {
        /// The slot.
        node: NodeId,
    },
}

impl NodeKeys {
    /// Starts with the first key of the service, and without a node list.
    pub fn new(service: VerifyingKey) -> Self {
        Self {
            first_service: service.clone(),
            service: Lock::new(service),
            grace: REMOVED_GRACE,
            list: watch::Sender::default(),
            tables: Lock::default(),
        }
    }

    /// Sets how long a removed node keeps its channels.
    pub const fn set_grace(&mut self, grace: Duration) {
        self.grace = grace;
    }

    /// Sets the nodes that take part in consensus, listed or not.
    pub fn keep(&self, in_consensus: BTreeSet<NodeId>) {
        self.list.send_if_modified(|list| {
            let is_new = list.in_consensus != in_consensus;
            list.in_consensus = in_consensus;
            is_new
        });
    }

    /// Replaces the service key. Certificates of earlier keys then authenticate only listed nodes.
    pub(crate) fn rotated(&self, service: VerifyingKey) {
        *self.service.lock() = service;
    }

    /// Replaces the node list.
    pub(crate) fn set_list(&self, nodes: impl IntoIterator<Item = (NodeId, ActorId)>) {
        let nodes: BTreeMap<_, _> = nodes.into_iter().collect();
        self.list.send_if_modified(|list| {
            if list.nodes == nodes {
                return false;
            }
            list.last = list.last.max(nodes.keys().next_back().copied().unwrap_or_default());
            let before = std::mem::replace(&mut list.nodes, nodes);
            list.left.extend(before.iter().map(|(node, key)| (*node, *key)));
            list.left.retain(|node, _| !list.nodes.contains_key(node));
            list.removed.extend(before.into_iter().map(|(node, key)| (key, Removed { node, last_connection: None })));
            list.nodes.values().for_each(|key| {
                list.removed.remove(key);
            });
            true
        });
    }

    /// Replaces the node list by that of these governance tables.
    ///
    /// # Panics
    /// If the tables are malformed. The node validates them before it applies them.
    pub fn govern(&self, state: &State) {
        let before = std::mem::replace(&mut *self.tables.lock(), state.clone());
        if UnchangedTables::between(&before, state).nodes() {
            return;
        }
        let nodes = Tables::new(state).nodes().expect("the node has read these tables");
        // Governance accepts only valid keys.
        let key = |node: &NodeEntry| VerifyingKey::from_spki_der(&node.public_key).ok();
        self.set_list(nodes.into_iter().filter_map(|(id, node)| Some((id, key(&node)?.actor_id()))));
    }

    /// The governance tables that the list comes from.
    pub fn tables(&self) -> State {
        self.tables.lock().clone()
    }

    /// Authenticates a peer that has proved possession of `key`, the key of `certificate`. It presented the
    /// certificates `between` as well.
    ///
    /// # Errors
    /// If the key belongs to no node.
    pub(crate) fn peer(
        &self,
        key: ActorId,
        certificate: &[u8],
        between: &[CertificateDer<'_>],
        now: Time,
    ) -> Result<Peer, PeerRejected> {
        if let Some(known) = self.known(key, certificate, now) {
            return known;
        }
        // Hold no lock while verifying certificates of an unauthenticated peer.
        let node = self.issued_slot(certificate, between, now)?;
        let peer = Peer { node, key };
        if self.list.borrow().accepts(peer) { Ok(peer) } else { Err(PeerRejected::OtherKey { node }) }
    }

    /// Like [`Self::peer`] for a node that asks for the network's keys. The first service key may have issued its certificate, even
    /// after a rotation. That key may be stolen, but an unlisted node gets only the shares of a recovery record that lists it.
    ///
    /// # Errors
    /// If the key belongs to no node.
    pub(crate) fn applicant(
        &self,
        key: ActorId,
        certificate: &[u8],
        between: &[CertificateDer<'_>],
        now: Time,
    ) -> Result<Peer, PeerRejected> {
        let rejected = match self.peer(key, certificate, between, now) {
            Err(rejected @ PeerRejected::Unknown(_)) => rejected,
            decided => return decided,
        };
        let Ok(node) = issued_slot(certificate, &self.first_service, Some(now)) else { return Err(rejected) };
        let peer = Peer { node, key };
        if self.list.borrow().accepts(peer) { Ok(peer) } else { Err(rejected) }
    }

    /// Like [`Self::peer`] for the certificates of a TLS connection, the peer's own first.
    ///
    /// # Errors
    /// If they are missing, or belong to no node.
    pub(crate) fn authenticate(&self, certificates: &[CertificateDer<'_>], now: Time) -> io::Result<Peer> {
        let (own, between) = certificates.split_first().ok_or_else(|| io::Error::other(NO_CERTIFICATE))?;
        let key = key_id(own).map_err(io::Error::other)?;
        self.peer(key, own, between, now).map_err(io::Error::other)
    }

    /// Like [`Self::applicant`] for the certificates of a TLS connection, the peer's own first.
    ///
    /// # Errors
    /// If they are missing, or belong to no node.
    pub(crate) fn authenticate_applicant(&self, certificates: &[CertificateDer<'_>], now: Time) -> io::Result<Peer> {
        let (own, between) = certificates.split_first().ok_or_else(|| io::Error::other(NO_CERTIFICATE))?;
        let key = key_id(own).map_err(io::Error::other)?;
        self.applicant(key, own, between, now).map_err(io::Error::other)
    }

    /// Looks the key up in the lists; `None` if no list has contained it.
    fn known(&self, key: ActorId, certificate: &[u8], now: Time) -> Option<Result<Peer, PeerRejected>> {
        let list = self.list.borrow();
        if let Some(node) = list.active_slot(key) {
            // A node with the wrong slot would misinterpret messages to the other slot.
            return Some(match slot_of(certificate) {
                Ok(shown) if shown != node => Err(PeerRejected::OtherSlot { list: node, certificate: shown }),
                _ => Ok(Peer { node, key }),
            });
        }
        let Removed { node, last_connection } = list.removed.get(&key)?;
        // If the slot has a new key, the old key is rejected.
        let is_free = !list.nodes.contains_key(node);
        let may_come = is_free && last_connection.is_none_or(|at| now.since(at) >= REMOVED_PAUSE);
        Some(if may_come { Ok(Peer { node: *node, key }) } else { Err(PeerRejected::Removed) })
    }

    /// The slot in a certificate issued with the service key in force, or with a later key that it endorses.
    fn issued_slot(&self, own: &[u8], between: &[CertificateDer<'_>], now: Time) -> Result<NodeId, SlotRefused> {
        let service = self.service.lock().clone();
        // More certificates only cost time to verify.
        let between = between.get(..BESIDE_MAX).unwrap_or(between);
        endorsed_slot(own, between, &service, Some(now))
    }

    /// Records that `peer` connects at `now`, and returns why it is accepted.
    pub(crate) fn begin(&self, peer: Peer, now: Time) -> PeerStatus {
        let mut status = PeerStatus::Joining;
        self.list.send_if_modified(|list| {
            if list.active_slot(peer.key).is_some() {
                status = PeerStatus::Listed;
            } else if let Some(removed) = list.removed.get_mut(&peer.key) {
                removed.last_connection = Some(now);
                status = PeerStatus::Removed;
            }
            // The list has not changed: wake no subscriber.
            false
        });
        status
    }

    /// The nodes with this operator key.
    pub(crate) fn operated_by(&self, key: ActorId) -> Vec<NodeId> {
        let mut keys = Tables::new(&self.tables()).operator_keys().expect("the node has read these tables");
        keys.retain(|_, operator| synod_crypto::sha256(&[operator]).0 == key.0);
        keys.into_keys().collect()
    }

    /// The keys in the node list.
    pub fn listed_keys(&self) -> Vec<ActorId> {
        self.list.borrow().nodes.values().copied().collect()
    }

    /// The slot of a key in the node list.
    pub fn slot_of(&self, key: ActorId) -> Option<NodeId> {
        self.list.borrow().slot_of(key)
    }

    /// Waits until the node list contains `key`, and returns its slot.
    pub async fn until_listed(&self, key: ActorId) -> NodeId {
        let mut seen = self.seen();
        loop {
            if let Some(slot) = self.slot_of(key) {
                return slot;
            }
            self.changed(&mut seen).await;
        }
    }

    /// The nodes in consensus with a higher slot than `own`. Empty if `own` was removed.
    pub(crate) fn above(&self, own: NodeId) -> Vec<NodeId> {
        let list = self.list.borrow();
        if list.was_removed(own) { Vec::new() } else { list.active_nodes().filter(|node| *node > own).collect() }
    }

    /// Whether `node` was removed.
    pub(crate) fn has_left(&self, node: NodeId) -> bool {
        self.list.borrow().was_removed(node)
    }

    /// Whether the node list contains the slot of `peer` with another key.
    pub(crate) fn slot_has_other_key(&self, peer: Peer) -> bool {
        self.list.borrow().nodes.get(&peer.node).is_some_and(|key| *key != peer.key)
    }

    /// Whether `node` is in the node list.
    pub(crate) fn is_listed(&self, node: NodeId) -> bool {
        self.list.borrow().nodes.contains_key(&node)
    }

    /// The nodes that `own` dials: those with lower slots. If no list has contained `own` yet, also unknown lower
    /// slots that a newer list may contain. Empty if `own` was removed.
    pub(crate) fn to_dial(&self, own: NodeId) -> Vec<NodeId> {
        let list = self.list.borrow();
        if list.was_removed(own) {
            return Vec::new();
        }
        let unknown = (list.last.0 + 1).max(own.0.saturating_sub(NODES_MAX as u64))..own.0;
        let known = list.active_nodes().filter(|node| *node < own && *node <= list.last);
        known.chain(unknown.map(NodeId)).collect()
    }

    /// Completes when the list has changed since `seen` was created or last passed to this function.
    pub(crate) async fn changed(&self, seen: &mut ListSeen) {
        if seen.0.changed().await.is_err() {
            // The sender is gone: there are no more changes.
            std::future::pending::<()>().await;
        }
    }

    /// A marker of the current list for [`NodeKeys::changed`].
    pub(crate) fn seen(&self) -> ListSeen {
        ListSeen(self.list.subscribe())
    }

    /// Completes when `peer` was removed and its grace period has elapsed.
    pub(crate) async fn removal_grace_elapsed(&self, peer: Peer) {
        let mut list = self.list.subscribe();
        // This fails only when the list is dropped, and the channels with it.
        while list.wait_for(|list| !list.accepts(peer)).await.is_ok() {
            if timeout(self.grace, list.wait_for(|list| list.accepts(peer))).await.is_err() {
                return;
            }
        }
    }
}

/// Marks a version of the node list.
pub struct ListSeen(watch::Receiver<List>);

impl List {
    fn slot_of(&self, key: ActorId) -> Option<NodeId> {
        self.nodes.iter().find(|(_, known)| **known == key).map(|(node, _)| *node)
    }

    /// The slot of this key, if the node is listed or still takes part in consensus.
    fn active_slot(&self, key: ActorId) -> Option<NodeId> {
        let left = || self.left.iter().find(|(node, known)| **known == key && self.in_consensus.contains(node));
        self.slot_of(key).or_else(|| left().map(|(node, _)| *node))
    }

    /// The listed nodes, and those that still take part in consensus.
    fn active_nodes(&self) -> impl Iterator<Item = NodeId> + '_ {
        let unlisted = self.in_consensus.iter().filter(|node| !self.nodes.contains_key(node));
        self.nodes.keys().chain(unlisted).copied()
    }

    /// Whether the slot was assigned and its node has been removed.
    fn was_removed(&self, slot: NodeId) -> bool {
        slot <= self.last && !self.nodes.contains_key(&slot) && !self.in_consensus.contains(&slot)
    }

    /// Whether the peer takes part in consensus, or a newer list may contain it.
    fn accepts(&self, Peer { node, key }: Peer) -> bool {
        if let Some(slot) = self.active_slot(key) {
            return slot == node;
        }
        (self.last < node || self.nodes.contains_key(&node)) && !self.removed.contains_key(&key)
    }
}

const NO_CERTIFICATE: &str = "the peer sent no certificate";

/// How long a removed node keeps its channels. In this time the engine sends it the commit of its own removal.
const REMOVED_GRACE: Duration = Duration::from_secs(10);

/// The minimum time between two connections of a removed node.
const REMOVED_PAUSE: Duration = Duration::from_secs(60);

#[cfg(test)]
#[path = "nodes_tests.rs"]
mod tests;
