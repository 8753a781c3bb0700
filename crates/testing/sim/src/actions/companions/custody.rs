//! Watches the messages with which nodes generate and use the vault's key, and changes those of liars.

use bytes::Bytes;
use synod_bitcoin::message_call;
use synod_frost::Message;
use synod_types::{Decode, NodeId};

use crate::check::{Checked, violated};
use crate::world::World;

impl World {
    /// Checks a call of a companion, and returns the call that its node submits.
    pub(super) fn observe_custody(&mut self, node: NodeId, call: Bytes) -> Checked<Bytes> {
        let Some(message) = holder_message(&call) else { return Ok(call) };
        self.trace.remark(self.now, node, || format!("sends its {:?}", message.step));
        if !self.swarm.rules.is_cosigned() {
            return violated("a node signs only with co-signatures", format!("node {node} sends {:?}", message.step));
        }
        self.nonces.observe(node.0, self.machines[&node].incarnation, &message)?;
        let may_lie = self.liars.contains_key(&node) && self.healed_at.is_none() && !message.body.is_empty();
        if !may_lie || !self.companion_chance.chance(HOLDER_LIES_PPM) {
            return Ok(call);
        }
        self.probes.lies_of_holders += 1;
        let Message { id, holder, step, mut body, .. } = message;
        let place = self.companion_chance.index(body.len());
        body[place] ^= 1;
        Ok(message_call(Message::new(id, holder, step, body, &self.machines[&node].key)))
    }
}

/// The message in `call`, if [`message_call`] has made it. A tag of one byte precedes the message.
fn holder_message(call: &[u8]) -> Option<Message> {
    let message = Message::from_bytes(call.get(1..)?).ok()?;
    (message_call(message.clone()) == call).then_some(message)
}

/// How many of a liar's messages in a million have a changed bit.
const HOLDER_LIES_PPM: u32 = 300_000;
