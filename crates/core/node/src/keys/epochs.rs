//! Epochs: each has its own session keys, so that a removed node cannot read what is written later.
//!
//! ```text
//! leader      generates keys ── EpochStart block: the keys in shares, the previous keys encrypted with them ──▶ followers
//! follower    ── RequestKeys ──▶ sender of the block ── Keys ──▶ checks the block ── acknowledges it
//! leader      seals transactions with the new keys as soon as the block is committed
//! ```
//! The leader begins an epoch when the nodes have changed, or the rules for what they run, when members decide it, and when
//! the current one is as old as the constitution allows. Only listed nodes get the keys. Nodes forget those of old epochs:
//! see [`crate::key_manager::forgetting`].

use std::collections::BTreeMap;
use std::sync::Arc;

use rand_chacha::ChaCha20Rng;
use rand_chacha::rand_core::SeedableRng;
use synod_crypto::{AdminKey, ApplicationKey, SessionKeys};
use synod_governance::Tables;
use synod_kv::{EntryRefused, State};
use synod_ledger::{Opened, SealedBlock, Tip, open};
use synod_threshold::Secret;
use synod_types::{Digest, Epoch, NodeId, Seqno, Time, Untrusted, encode_fields};

use crate::event::Action;
use crate::keys::recovery::needs_new_record;
use crate::log::chain::Position;
use crate::node::leader::Leadership;
use crate::node::{Engine, Node};
use crate::peer::PeerMessage;

/// When the session keys must be replaced.
#[derive(Clone, Copy, Debug, Default)]
pub struct EpochState {
    /// When the epoch began.
    began: Time,
    /// The last transaction before it.
    after: Seqno,
    /// Whether the next keys need other holders, rules or auditors than this epoch's, or members requested new keys.
    must_end: bool,
}

encode_fields! { EpochState { began, after, must_end } }

impl EpochState {
    /// An epoch whose first block leads to `tip`.
    pub const fn begin(tip: &Tip) -> Self {
        Self { began: tip.time, after: tip.seqno, must_end: false }
    }

    /// After a governance transaction.
    #[must_use]
    pub fn with_governance(self, before: &State, after: &State) -> Self {
        let requested = |tables| Tables::new(tables).service().map(|service| service.epochs);
        let must_end =
            || Ok::<_, EntryRefused>(requested(before)? != requested(after)? || needs_new_record(before, after)?);
        let must_end = self.must_end || must_end().expect("governance has read and written the tables");
        Self { must_end, ..self }
    }
}

/// What a node remembers of every epoch.
#[derive(Clone, Copy, Debug)]
pub struct EpochStart {
    /// The check value of its keys.
    pub check: Digest,
    /// When it began.
    pub time: Time,
    /// The last transaction before it.
    pub after: Seqno,
}

encode_fields! { EpochStart { check, time, after } }

impl EpochStart {
    /// The start of the epoch with these keys.
    pub fn new(keys: &SessionKeys, time: Time, after: Seqno) -> Self {
        Self { check: keys.check_value(), time, after }
    }
}

/// The session keys that a node knows, by their check values. They are boxed, because a map leaves copies of the values
/// that it moves.
#[derive(Clone, Debug)]
pub struct KeyRing(Arc<BTreeMap<Digest, Box<SessionKeys>>>);

impl KeyRing {
    /// The ring with these keys.
    pub fn new(keys: &[SessionKeys]) -> Self {
        Self(Arc::new(keys.iter().map(|keys| (keys.check_value(), Box::new(keys.clone()))).collect()))
    }

    /// The keys with this check value.
    pub fn find(&self, check: Digest) -> Option<&SessionKeys> {
        self.0.get(&check).map(Box::as_ref)
    }

    /// The keys of these epochs; `None` if some are unknown.
    pub fn find_all(&self, epochs: &[EpochStart]) -> Option<Vec<SessionKeys>> {
        let found: Vec<_> = epochs.iter().map(|epoch| self.find(epoch.check)).collect::<Option<_>>()?;
        Some(found.into_iter().cloned().collect())
    }

    /// Erases the keys of `epoch` and all earlier ones.
    pub fn forget_up_to(&mut self, epoch: Epoch) {
        Arc::make_mut(&mut self.0).retain(|_, keys| keys.epoch > epoch);
    }

    /// Decrypts a checked block, and returns the right keys too; `None` if they are unknown.
    pub fn open(&self, block: &SealedBlock) -> Option<(Opened, &SessionKeys)> {
        // Two leaders may have begun the same epoch. At most one of them committed it.
        let mut keys = self.0.values().map(Box::as_ref).filter(|keys| keys.epoch == block.header.epoch);
        keys.find_map(|keys| Some((open(block, keys).ok()?, keys)))
    }

    /// Adds keys.
    pub fn add(&mut self, keys: SessionKeys) {
        Arc::make_mut(&mut self.0).insert(keys.check_value(), Box::new(keys));
    }
}

/// A message with a block whose check needs unknown keys, until its sender has sent them.
pub struct DeferredMessage {
    from: NodeId,
    check: Digest,
    message: bytes::Bytes,
}

impl Node {
    /// When this node begins the next epoch; `None` if it does not lead, or must wait for another event.
    pub(crate) fn epoch_begins_at(&self) -> Option<Time> {
        let Engine::Running(consensus) = &self.engine else { return None };
        // The calls at the worker see the time of their block, which must not be before that of the previous one.
        let may_begin = self.leader.term.as_ref().is_some_and(Leadership::is_idle)
            && consensus.transferring_to().is_none()
            && self.has_committed_epoch()
            && self.participants_are_listed();
        self.epoch_ends_at().filter(|_| may_begin)
    }

    /// When the current epoch ends. Its age alone does not end it before it has a transaction: otherwise, on slow disks, short
    /// epochs would follow each other and leave no time for transactions.
    fn epoch_ends_at(&self) -> Option<Time> {
        let last = self.log.chain.last();
        let EpochState { began, after, must_end } = last.epoch;
        match must_end {
            true => Some(Time(0)),
            false => (last.tip.seqno > after).then(|| began.after(self.governance.epoch_length())),
        }
    }

    /// Whether the first block of the epoch is committed. Then the share holders can restore its keys.
    fn has_committed_epoch(&self) -> bool {
        self.log.chain.last().tip.epoch == self.log.chain.committed().tip.epoch
    }

    /// Whether transactions may be sealed with the session keys at the end of the log.
    pub(crate) fn may_use_session_keys(&self) -> bool {
        !self.log.chain.last().epoch.must_end && self.has_committed_epoch()
    }

    /// As leader, begins the next epoch if it is due.
    pub(crate) fn begin_epoch_if_due(&mut self, now: Time) {
        // The time is the cheaper check, and this runs after each event.
        if self.epoch_ends_at().is_none_or(|at| at > now) || self.epoch_begins_at().is_none() {
            return;
        }
        let last = self.log.chain.last();
        let keys = generate(last.tip.epoch.next(), &mut self.rng);
        self.log.seals.ring.add(keys.clone());
        let block = self.log.seals.seal_epoch_start(last, self.log.moment(last.tip.open_view, now), keys);
        self.propose(block);
        self.drain_effects(now);
    }

    /// Asks the sender of a block for the keys to check it. The message with the block waits.
    pub(crate) fn request_keys(&mut self, now: Time, from: NodeId, check: Digest, message: bytes::Bytes) {
        self.waiting_for_keys = Some(DeferredMessage { from, check, message });
        self.send(from, &PeerMessage::RequestKeys(check));
        // The sender may be a removed node, which cannot restore forgotten keys any more.
        if check == self.log.chain.committed().epochs[0].check {
            self.need_old_keys(now);
        }
    }

    /// Sends keys to a listed node. It gets only those of epochs that this node's log has reached while it contains the other one.
    pub(crate) fn on_request_keys(&mut self, now: Time, from: NodeId, check: Digest) {
        let Some(epoch) = self.last_listed_epoch(from) else { return };
        match self.log.seals.ring.find(check) {
            Some(keys) if keys.epoch <= epoch => self.send(from, &PeerMessage::Keys(keys.clone())),
            None if self.log.chain.committed().epochs.iter().any(|epoch| epoch.check == check) => {
                self.defer_peer(now, from, check);
            }
            _ => {}
        }
    }

    /// The last epoch in which this node's log lists the key of `peer`; `None` if the peer is unlisted or was removed.
    pub(crate) fn last_listed_epoch(&self, peer: NodeId) -> Option<Epoch> {
        let key = self.membership.peer_keys.get(&peer)?;
        // The last entries may remove the other node. It still votes, and they may need its vote.
        let tips = [&self.log.chain.last().tip, &self.log.chain.committed().tip];
        let is_listed = |tip: &&Tip| tip.signers.keys().node(peer).is_some_and(|listed| listed.digest() == *key);
        tips.into_iter().filter(is_listed).map(|tip| tip.epoch).max()
    }

    /// Handles the message that waits for these keys. The keys are right if they match the block in it.
    pub(crate) fn on_keys(&mut self, now: Time, from: NodeId, keys: SessionKeys) {
        let is_expected = |waiting: &mut DeferredMessage| waiting.from == from && waiting.check == keys.check_value();
        if let Some(waiting) = self.waiting_for_keys.take_if(is_expected) {
            if waiting.check == self.log.chain.committed().epochs[0].check {
                self.restore_keys(now, &self.log.seals.history_key(&keys), vec![from]);
            } else {
                self.log.seals.ring.add(keys);
            }
            self.on_consensus_message(now, from, Untrusted::new(waiting.message));
        }
    }

    /// Notes the shares of keys in a committed block, and reports the keys if it begins an epoch.
    pub(crate) fn commit_keys(&mut self, position: &Position) {
        if let Some(block) = &position.block {
            self.log.key_records.note(block).expect("the block was checked before");
        }
        if position.begins_epoch() {
            self.actions.push_back(Action::EpochBegan(position.sealer.keys().clone()));
        }
    }
}

/// Random keys. Each is a scalar of P-256, so that it can be split among share holders.
///
/// Replaces the seed of `rng` afterwards. A seed determines all earlier output too, so it would keep forgotten keys in memory.
fn generate(epoch: Epoch, rng: &mut ChaCha20Rng) -> SessionKeys {
    let mut key = || *Secret::generate(rng).expose_secret();
    let keys = SessionKeys { epoch, application: ApplicationKey::new(key()), admin: AdminKey::new(key()) };
    *rng = ChaCha20Rng::from_rng(rng);
    keys
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_generator_cannot_repeat_earlier_keys() {
        let mut rng = ChaCha20Rng::from_seed([1; 32]);
        let keys = generate(Epoch(2), &mut rng);
        rng.set_word_pos(0);
        assert_ne!(generate(Epoch(2), &mut rng), keys);
    }
}
