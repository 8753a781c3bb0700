//! The way of a message from a node to the network.

use bytes::Bytes;
use synod_agreement::Message;
use synod_link::Lane;
use synod_node::PeerMessage;
use synod_types::NodeId;

use crate::check::Checked;
use crate::world::{ScheduledEvent, World};

impl World {
    /// Checks a message that the code of `node` has written, and sends it. A liar may send something else.
    pub(super) fn send(&mut self, node: NodeId, to: NodeId, lane: Lane, bytes: Bytes) -> Checked {
        if !self.slots.contains(&to) && (self.liar.is_some() || !self.liars.is_empty()) {
            // A liar has listed it.
            return Ok(());
        }
        let kind = u64::from(bytes.first().copied().unwrap_or(u8::MAX));
        self.trace.note(self.now, node, "sends", &[("to", to.0), ("kind", kind), ("size", bytes.len() as u64)]);
        let message = PeerMessage::from_bytes(&bytes).ok();
        let is_relayed = matches!(message, Some(PeerMessage::Relayed(_)));
        if self.drops_read(node, is_relayed, &bytes) {
            return Ok(());
        }
        self.probes.relayed += u64::from(is_relayed);
        self.sent_keys.note(to, &bytes);
        if message.is_some_and(|message| self.loses_request_for_lock(&message)) {
            return Ok(());
        }
        if self.tamperers.contains_key(&node) {
            self.tamper(node, to, lane, bytes);
            return Ok(());
        }
        if self.liars.contains_key(&node) {
            self.voters.note_message_of_liar(&bytes);
        } else {
            let key = self.machines[&node].key.verifying_key();
            self.statements.note(node, key, &bytes);
            self.voters.check_message(node, key, &bytes)?;
            self.check_message_to_removed_node(node, to, &bytes)?;
        }
        self.let_removed_nodes_repeat(node, to, &bytes);
        let bytes = self.corrupt(node, bytes);
        self.transmit(node, to, lane, &bytes);
        Ok(())
    }

    /// Loses some requests to lock an entry, so that the voters enter the next view with different locks.
    fn loses_request_for_lock(&mut self, message: &PeerMessage) -> bool {
        let is_request = matches!(message, PeerMessage::Agreement(message) if matches!(**message, Message::Lock(_)));
        // Other runs draw nothing.
        let ppm = self.swarm.locks_lost_ppm;
        ppm > 0 && is_request && self.chance.chance(ppm)
    }

    /// Hands a message to the channel between two nodes, if there is one.
    pub(crate) fn transmit(&mut self, from: NodeId, to: NodeId, lane: Lane, bytes: &Bytes) {
        for (at, packet) in self.network.send(self.now, from, to, lane, bytes) {
            self.queue.push(at, ScheduledEvent::Arrival(packet));
        }
    }
}
