//! Determines this node's slot.
//!
//! The genesis block lists the keys of the first nodes. A node that joined later has a slot certificate from the
//! service. Whether the node is in the node list, only the ledger says.

use synod_crypto::slot::{SlotRefused, issued_slot};
use synod_crypto::{Certificate, VerifyingKey};
use synod_ledger::GenesisPublic;
use synod_types::NodeId;

use crate::nodes::{NodeKeys, Peer};

/// Why this node's slot cannot be determined.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SlotUnknown {
    /// The certificate is for another key.
    #[error("the slot's certificate is not for the slot's key")]
    OtherKey,
    /// Neither the genesis block nor the certificate names a slot for the key.
    #[error("neither the genesis block nor the slot's certificate assigns a slot to this node's key")]
    NotTold(#[from] SlotRefused),
    /// Certificate and node list contradict each other.
    #[error("the certificate is for slot {certificate}, but the network lists the key under slot {list}")]
    Differs {
        /// The slot that the certificate names.
        certificate: NodeId,
        /// The slot under which the key is listed.
        list: NodeId,
    },
}

/// The slot of the node with `key`. The certificate's validity period is ignored: a listed node remains a node when
/// it expires.
pub fn own_slot(certificate: &Certificate, key: &VerifyingKey, genesis: &GenesisPublic) -> Result<NodeId, SlotUnknown> {
    if certificate.verifying_key().as_ref() != Ok(key) {
        return Err(SlotUnknown::OtherKey);
    }
    let listed = genesis.keys.nodes.iter().find(|(_, known)| *known == key).map(|(slot, _)| *slot);
    let shown = issued_slot(certificate.der(), &genesis.keys.service, None);
    match (listed, shown) {
        (Some(list), Ok(certificate)) if list != certificate => Err(SlotUnknown::Differs { certificate, list }),
        (Some(slot), _) => Ok(slot),
        (None, shown) => Ok(shown?),
    }
}

/// Checks the slot against the node list, as far as the ledger is replayed.
pub fn check_listed(own: Peer, nodes: &NodeKeys) -> Result<(), SlotUnknown> {
    match nodes.slot_of(own.key) {
        Some(list) if list != own.node => Err(SlotUnknown::Differs { certificate: own.node, list }),
        _ => Ok(()),
    }
}

/// Logs that an unlisted node waits to be added, and then that it was added.
pub async fn log_join_status(own: Peer, nodes: &NodeKeys) {
    let mut seen = nodes.seen();
    if nodes.slot_of(own.key).is_some() {
        return;
    }
    let (slot, key) = (own.node, own.key);
    tracing::info!(target: LOG_TARGET, %slot, %key, "the ledger on this disk does not list this node's key yet; reading newer records from other nodes");
    loop {
        nodes.changed(&mut seen).await;
        match check_listed(own, nodes) {
            Ok(()) if nodes.slot_of(own.key).is_none() => {}
            Ok(()) => return tracing::info!(target: LOG_TARGET, %slot, "added to the node list"),
            Err(error) => {
                let hint = "restart the node, unless it does so by itself";
                return tracing::error!(target: LOG_TARGET, %error, hint, "this node cannot join the network");
            }
        }
    }
}

/// The name by which operators filter these messages.
const LOG_TARGET: &str = "synod_enclave::slot";

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use synod_crypto::x509::{Validity, node_certificate};
    use synod_crypto::{NodeKey, ServiceKey, SessionKeys};
    use synod_ledger::{AdminRecord, Content, GenesisParts, check_genesis, seal_genesis};
    use synod_types::{Epoch, Time};

    use super::*;

    fn key(node: u8) -> VerifyingKey {
        NodeKey::from_seed(&[node; 32]).verifying_key().clone()
    }

    /// A network of nodes 1 and 2 whose service holds key 9.
    fn genesis(service: &ServiceKey) -> GenesisPublic {
        let keys: BTreeMap<_, _> = [1, 2].map(|node| (NodeId(node.into()), key(node))).into();
        let (content, admin) = (Content::default(), AdminRecord::default());
        let parts = GenesisParts { content: &content, admin: &admin, admin_is_public: false };
        let session = SessionKeys::generate(Epoch(1));
        let sealed = seal_genesis(service, keys, &session, [0; 32], Time(1), parts, |_| bytes::Bytes::new()).unwrap();
        check_genesis(&sealed.block).unwrap().0
    }

    #[test]
    fn slots_come_from_the_genesis_block_or_the_certificate() {
        let service = ServiceKey::from_seed(&[9; 32]);
        let genesis = genesis(&service);
        let slot = |issuer: &ServiceKey, slot, holder| {
            // Expired long ago.
            let validity = Validity { from: Time(0), until: Time(1_000_000) };
            let certificate = node_certificate(issuer, NodeId(slot), &key(holder), &[], validity).unwrap();
            own_slot(&certificate, &key(holder), &genesis)
        };
        assert_eq!(slot(&service, 2, 2), Ok(NodeId(2)));
        assert_eq!(slot(&ServiceKey::generate(), 7, 2), Ok(NodeId(2)));
        assert_eq!(slot(&service, 4, 4), Ok(NodeId(4)));
        assert_eq!(slot(&service, 2, 4), Ok(NodeId(2)), "a slot may have got a new key since");
        assert!(matches!(slot(&ServiceKey::generate(), 4, 4), Err(SlotUnknown::NotTold(_))));
        let differs = SlotUnknown::Differs { certificate: NodeId(1), list: NodeId(2) };
        assert_eq!(slot(&service, 1, 2), Err(differs));
        let validity = Validity { from: Time(0), until: Time(1_000_000) };
        let of_four = node_certificate(&service, NodeId(4), &key(4), &[], validity).unwrap();
        assert_eq!(own_slot(&of_four, &key(2), &genesis), Err(SlotUnknown::OtherKey));
    }

    #[test]
    fn a_different_slot_in_the_node_list_is_an_error() {
        let nodes = NodeKeys::new(ServiceKey::from_seed(&[9; 32]).verifying_key().clone());
        let own = Peer { node: NodeId(4), key: key(4).actor_id() };
        assert_eq!(check_listed(own, &nodes), Ok(()));
        nodes.set_list([(NodeId(4), own.key)]);
        assert_eq!(check_listed(own, &nodes), Ok(()));
        nodes.set_list([(NodeId(5), own.key)]);
        let differs = SlotUnknown::Differs { certificate: NodeId(4), list: NodeId(5) };
        assert_eq!(check_listed(own, &nodes), Err(differs));
    }
}
