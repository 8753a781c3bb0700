//! Lets the peers of an [absent](super::absence) node confirm that the sender of a copy is still in the node list.
//!
//! A confirmation counts if the ledger of the copy lists the key of its witness. The absent node's own ledger would not do, because keys change with each reboot in
//! a cloud. A former node cannot add a key to that list without the members' signatures, and its own word counts for nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use synod_crypto::VerifyingKey;
use synod_kv::State;
use synod_types::{Digest, NodeId};
use tokio::io::{AsyncRead, AsyncWrite};

use super::LockedNode;
use super::copy_target::Sending;
use crate::copy::{Asked, NODES, invalid};
use crate::frame::read_frame;
use crate::provisioning::ProvisionError;

/// The committed node list of a peer.
pub struct NodeList {
    witness: Sending,
    /// The digests of the keys.
    keys: BTreeSet<Digest>,
}

/// The lists that have arrived.
#[derive(Clone)]
pub(super) struct Witnesses {
    pub lists: Vec<Arc<NodeList>>,
    /// False if the absent node knows only one other node. No witness may then exist, but one that does may still deny the sender.
    pub is_needed: bool,
}

impl Witnesses {
    /// Spares the transfer of a copy that [`Self::check`] would refuse for lack of any confirmation.
    pub fn check_early(&self, sender: Digest) -> Result<(), ProvisionError> {
        let confirms = |list: &Arc<NodeList>| list.witness.key != sender && list.keys.contains(&sender);
        if self.is_needed && !self.lists.iter().any(confirms) { Err(invalid(UNCONFIRMED)) } else { Ok(()) }
    }

    /// Checks the `sender` of a copy of `network`, whose ledger ends with these `nodes` and `tables`.
    pub fn check(
        &self,
        sender: Digest,
        network: Digest,
        nodes: &BTreeMap<NodeId, VerifyingKey>,
        tables: &State,
    ) -> Result<(), ProvisionError> {
        let slot_of =
            |witness: &Sending| nodes.iter().find(|(_, key)| key.digest() == witness.key).map(|(slot, _)| *slot);
        let is_known = |witness: &Sending| !self.is_needed || witness.check(network, slot_of(witness), tables).is_ok();
        // The branch of a former node lacks the keys that have joined since, so each denial counts. A false one only costs time.
        let lists = self.lists.iter().filter(|list| !list.keys.contains(&sender) || is_known(&list.witness));
        decide(sender, lists.map(|list| (list.witness.key, &list.keys)), self.is_needed)
    }
}

/// Whether more of the other nodes confirm the `sender` than deny it. Each list comes with the key of its node, which may have answered at
/// several addresses.
fn decide<'l>(
    sender: Digest,
    lists: impl Iterator<Item = (Digest, &'l BTreeSet<Digest>)>,
    needs_witness: bool,
) -> Result<(), ProvisionError> {
    let of_others = lists.filter(|(witness, _)| *witness != sender);
    let answers: BTreeMap<Digest, bool> = of_others.map(|(witness, keys)| (witness, keys.contains(&sender))).collect();
    let confirmations = answers.values().filter(|is_listed| **is_listed).count();
    let is_confirmed = 2 * confirmations > answers.len() || (answers.is_empty() && !needs_witness);
    if is_confirmed { Ok(()) } else { Err(invalid(UNCONFIRMED)) }
}

impl LockedNode {
    /// Asks a running node for its node list. The caller limits the time.
    ///
    /// # Errors
    /// If the connection fails, or the other node sends something else.
    pub async fn request_node_list<S: AsyncRead + AsyncWrite + Unpin>(
        &self,
        io: S,
    ) -> Result<NodeList, ProvisionError> {
        let (mut tls, witness) = self.request_copy(io, Asked::Nodes).await?;
        let frame = read_frame(&mut tls, NODE_LIST_BYTES_MAX).await?;
        match frame.split_first().map(|(kind, keys)| (*kind, keys.as_chunks())) {
            Some((NODES, (keys, []))) => Ok(NodeList { witness, keys: keys.iter().copied().map(Digest).collect() }),
            _ => Err(invalid("the other node sends no node list")),
        }
    }
}

impl NodeList {
    /// The digests of the listed keys.
    pub const fn keys(&self) -> &BTreeSet<Digest> {
        &self.keys
    }
}

const UNCONFIRMED: &str = "too few other peers confirm that its sender is still in the node list";

/// The largest frame with a node list: far more keys than a network may have nodes.
const NODE_LIST_BYTES_MAX: usize = 64 << 10;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn most_other_nodes_must_list_the_sender() {
        let key = |number: u8| Digest([number; 32]);
        let (with_sender, without) = (BTreeSet::from([key(1)]), BTreeSet::new());
        // The witnesses that confirm, those that deny, and whether the node takes the copy if it needs a witness, and otherwise.
        let rows: [(&[u8], &[u8], [bool; 2]); 7] = [
            (&[], &[], [false, true]),
            (&[1, 1], &[], [false, true]),
            (&[1, 2], &[], [true, true]),
            (&[1], &[2], [false, false]),
            (&[2], &[3], [false, false]),
            (&[2, 2], &[3], [false, false]),
            (&[2, 3], &[4], [true, true]),
        ];
        for (confirming, denying, expected) in rows {
            let decided = [true, false].map(|needs_witness| {
                let confirming = confirming.iter().map(|witness| (key(*witness), &with_sender));
                let denying = denying.iter().map(|witness| (key(*witness), &without));
                decide(key(1), confirming.chain(denying), needs_witness).is_ok()
            });
            assert_eq!(decided, expected, "{confirming:?} {denying:?}");
        }
    }
}
