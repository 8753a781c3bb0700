//! Creates, exchanges and forgets session keys. [`crate::keys::epochs`] describes the protocol.

pub mod forgetting;
pub mod rotation;

use std::time::Duration;

use synod_crypto::SessionKeys;
use synod_ledger::Tip;
use synod_types::{Digest, Epoch, NodeId, Time, Untrusted};

use crate::context::Context;
use crate::key_manager::forgetting::{Forgetting, RoundEnded};
use crate::peer::PeerMessage;

/// The keys that a node waits for, and those that it has forgotten.
#[derive(Default)]
pub struct KeyManager {
    /// A block, until the keys for its check arrive.
    deferred: Option<DeferredMessage>,
    forgetting: Forgetting,
    /// How many keys peers have sent since the unused ones were last forgotten.
    received_count: usize,
    /// Until when the node expects the next keys for a message that spans several epochs.
    catches_up_until: Time,
}

/// A message with a block whose check needs unknown keys, until the node that was asked has sent them.
struct DeferredMessage {
    from: NodeId,
    asked: NodeId,
    check: Digest,
    message: bytes::Bytes,
}

/// What can continue after a peer has sent the requested keys.
pub struct KeysReceived {
    /// The round of requests for shares, if the keys have ended it.
    pub round: Option<RoundEnded>,
    /// The sender of the message.
    pub from: NodeId,
    /// The consensus message that has waited.
    pub message: Untrusted<bytes::Bytes>,
}

impl KeyManager {
    /// Asks the sender of a block for the keys to check it, or its proxy: keys are never relayed. The message with the block waits.
    pub fn request_keys(&mut self, now: Time, cx: &mut Context, from: NodeId, check: Digest, message: bytes::Bytes) {
        let asked = cx.proxy(from).unwrap_or(from);
        self.deferred = Some(DeferredMessage { from, asked, check, message });
        cx.send(asked, &PeerMessage::RequestKeys(check));
        // The sender may be a removed node, which cannot restore forgotten keys any more.
        if check == cx.log().chain.committed().history_epoch().1.check {
            self.need_old_keys(now, cx);
        }
    }

    /// Sends keys to a listed node. It gets only those of epochs that this node's log has reached while it contains the other one.
    pub fn on_request_keys(&mut self, now: Time, cx: &mut Context, from: NodeId, check: Digest) {
        let Some(epoch) = last_listed_epoch(cx, from) else { return };
        match cx.log().seals.ring.find(check) {
            Some(keys) if keys.epoch <= epoch => cx.send(from, &PeerMessage::Keys(keys.clone())),
            None if cx.log().chain.committed().epochs.iter().any(|epoch| epoch.check == check) => {
                self.defer_peer(now, cx, from, check);
            }
            _ => {}
        }
    }

    /// Accepts keys that a message waits for. The keys are right if they match the block in it.
    #[must_use]
    pub fn on_keys(&mut self, now: Time, cx: &mut Context, from: NodeId, keys: SessionKeys) -> Option<KeysReceived> {
        let deferred =
            self.deferred.take_if(|deferred| deferred.asked == from && deferred.check == keys.check_value())?;
        let round = if deferred.check == cx.log().chain.committed().history_epoch().1.check {
            let history = cx.log().seals.history_key(&keys);
            self.restore_keys(now, cx, &history, vec![from])
        } else {
            self.keep_received(cx, keys);
            None
        };
        // The entries before the block may be committed by now, and the engine would then ignore the whole append.
        let rest = match cx.consensus() {
            Some(consensus) => consensus.skip_committed(deferred.message),
            None => deferred.message,
        };
        Some(KeysReceived { round, from: deferred.from, message: Untrusted::new(rest) })
    }

    /// Notes that the message which has waited was handled again. If it waits for more keys, this node has missed several epochs.
    pub fn note_continued(&mut self, now: Time) {
        self.catches_up_until = if self.deferred.is_some() { now.after(NEXT_KEYS_AWAITED_FOR) } else { Time(0) };
    }

    /// Whether this node is fetching one epoch's keys after the other, for a message of `leader`.
    pub fn is_catching_up(&self, now: Time, leader: NodeId) -> bool {
        now < self.catches_up_until && self.deferred.as_ref().is_some_and(|deferred| deferred.from == leader)
    }

    /// Keeps keys from a peer, whose block may never reach the log. They need not expire either, because the peer chooses their epoch.
    /// Forgetting unused keys is safe: if their block arrives again, the node asks again.
    fn keep_received(&mut self, cx: &mut Context, keys: SessionKeys) {
        if self.received_count == UNUSED_KEYS_MAX {
            cx.forget_unused_session_keys();
            self.received_count = 0;
        }
        self.received_count += 1;
        cx.add_session_keys(keys);
    }
}

/// A node forgets unused session keys whenever peers have sent this many. The search visits all epochs, which would slow down a
/// node that catches up if it followed each key.
const UNUSED_KEYS_MAX: usize = 64;

/// How long a node that catches up waits for the next keys. Afterwards it lets the leader send the message again, which repeats the request.
const NEXT_KEYS_AWAITED_FOR: Duration = Duration::from_secs(1);

/// The last epoch in which this node's log lists the key of `peer`; `None` if the peer is unlisted or was removed.
fn last_listed_epoch(cx: &Context, peer: NodeId) -> Option<Epoch> {
    let key = cx.channels().key(peer)?;
    // The last entries may remove the other node. It still votes, and they may need its vote.
    let tips = [&cx.log().chain.last().tip, &cx.log().chain.committed().tip];
    let is_listed = |tip: &&Tip| tip.signers.keys().node(peer).is_some_and(|listed| listed.digest() == *key);
    tips.into_iter().filter(is_listed).map(|tip| tip.epoch).max()
}
