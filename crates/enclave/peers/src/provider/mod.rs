//! What a running node passes on to nodes that start: [keys](crate::provisioning), and a [copy](crate::copy) of its ledger.

mod copy_source;
mod epoch_keys;

use bytes::Bytes;
use synod_crypto::{HistoryKey, NetworkKeys, NodeKey, ServiceKey, SessionKeys};
use synod_node::RecoveryRecord;
use synod_types::{Digest, Encode, Encoder, NodeId};

use crate::provisioning::{PROVISION, PeerAddresses};

pub use self::copy_source::CopySource;
pub use self::epoch_keys::EpochKeys;

/// What this node passes on to nodes that start.
pub struct KeyProvider {
    /// The network's ID.
    pub network: Digest,
    /// The payload of the genesis block.
    pub genesis: Bytes,
    /// The first key of the service.
    pub service: ServiceKey,
    /// The session keys of the epochs in this node's log.
    pub session: EpochKeys,
    /// The addresses of this node's peers.
    pub peers: PeerAddresses,
    /// This node's key. It also decrypts the shares of its owner.
    pub own: NodeKey,
    /// The ledger and the state.
    pub copy: CopySource,
}

impl KeyProvider {
    /// The keys that `asked` contains and the history key of their epoch, if this node has them or can restore them. Without a ledger, a node
    /// asks for the first ones.
    pub(crate) async fn find(&self, asked: Option<&RecoveryRecord>) -> Option<(SessionKeys, HistoryKey)> {
        let all = self.session.all().await?;
        let network_keys =
            |session: &SessionKeys| NetworkKeys { service: self.service.clone(), session: session.clone() };
        let place = match asked {
            Some(asked) => all.iter().rposition(|session| asked.keys.is_of(&network_keys(session)))?,
            None => 0,
        };
        Some((all.get(place)?.clone(), HistoryKey::of_epochs(&self.service, &all[..=place])))
    }

    /// Encodes these keys for the node in `slot`. It adds the addresses to its `node.toml`, so removed nodes are left out.
    pub(crate) fn provision(
        &self,
        slot: NodeId,
        session: &SessionKeys,
        history: &HistoryKey,
        was_removed: impl Fn(NodeId) -> bool,
    ) -> Vec<u8> {
        let peers: Vec<_> = self.peers.iter().filter(|(node, _)| !was_removed(*node)).collect();
        let mut out = Encoder::default();
        PROVISION.encode(&mut out);
        slot.encode(&mut out);
        out.count(peers.len());
        for (node, address) in peers {
            node.encode(&mut out);
            out.bytes(address.as_bytes());
        }
        out.bytes(&self.genesis);
        out.bytes(self.service.expose_pem().as_bytes());
        out.bytes(&session.expose_bytes());
        out.raw(history.expose_secret());
        out.finish()
    }
}
