//! Removed nodes that keep asking. An honest one stops when it learns of its removal, and so would test no guard.

use bytes::Bytes;
use synod_governance::Tables;
use synod_node::{Event, PeerMessage, Role};
use synod_types::{NodeId, Untrusted};

use crate::check::{Checked, violated};
use crate::governor::READABLE;
use crate::swarm::Delay;
use crate::world::{Local, World};

impl World {
    /// Lets removed nodes send `to` the same message as `node` just has. Their hosts could guess most messages.
    ///
    /// A removed node begins once `to` has dismissed it. Until then, a network without co-signatures trusts it.
    pub(crate) fn let_removed_nodes_repeat(&mut self, node: NodeId, to: NodeId, bytes: &Bytes) {
        if !self.swarm.do_removed_nodes_ask {
            return;
        }
        if PeerMessage::from_bytes(bytes).is_ok_and(|message| message == PeerMessage::Removed) {
            // A starting node goes by the word of its peers. Once it runs, its own log may list the node again.
            if let Some(process) = self.process(node).filter(|process| process.node.status().role != Role::Resuming) {
                process.dismissed.insert(to);
            }
            return;
        }
        let dismissed = self.process(to).map(|process| process.dismissed.clone()).unwrap_or_default();
        for removed in dismissed {
            if self.network.stands(removed, to) {
                self.probes.messages_of_removed_nodes += 1;
                let repeated = Event::PeerMessage { from: removed, bytes: Untrusted::new(bytes.clone()) };
                self.plan(Delay::QUICK.max, to, Local::Done(repeated));
            }
        }
    }

    /// Checks that a node gives no secret to a peer of whose removal it knows.
    pub(crate) fn check_message_to_removed_node(&self, node: NodeId, to: NodeId, bytes: &Bytes) -> Checked {
        if self.truth.is_listed(to) || !self.knows_of_removal(node, to) {
            return Ok(());
        }
        match PeerMessage::from_bytes(bytes) {
            Ok(PeerMessage::Keys(_) | PeerMessage::Share(_)) => {
                violated("a removed node gets no keys and no shares", format!("node {node} sends them to node {to}"))
            }
            _ => Ok(()),
        }
    }

    /// Whether `node` has committed the removal of `peer`.
    fn knows_of_removal(&self, node: NodeId, peer: NodeId) -> bool {
        if self.truth.is_listed(peer) || peer == node {
            return false;
        }
        let Some(process) = &self.machines[&node].process else { return false };
        let tables = Tables::new(process.node.governance_tables().committed());
        peer < tables.next_slot().expect(READABLE) && tables.node(peer).expect(READABLE).is_none()
    }
}
