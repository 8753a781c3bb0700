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

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use synod_crypto::SessionKeys;
use synod_governance::Tables;
use synod_kv::{EntryRefused, State};
use synod_ledger::{Opened, SealedBlock, Tip, open};
use synod_types::{Digest, Epoch, Seqno, Time, encode_fields};

use crate::keys::recovery::needs_new_record;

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

    /// When the current epoch ends. Its age alone does not end it before it has a transaction: otherwise, on slow disks, short
    /// epochs would follow each other and leave no time for transactions.
    pub fn ends_at(&self, tip: &Tip, length: Duration) -> Option<Time> {
        match self.must_end {
            true => Some(Time(0)),
            false => (tip.seqno > self.after).then(|| self.began.after(length)),
        }
    }

    /// Whether the keys must be replaced before the next transaction.
    pub const fn must_end(&self) -> bool {
        self.must_end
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

    /// Erases all keys but those with these check values.
    pub fn retain(&mut self, checks: &BTreeSet<Digest>) {
        Arc::make_mut(&mut self.0).retain(|check, _| checks.contains(check));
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
