//! Attacks all files that hosts have seen, and the approvals of recoveries, as if elliptic curves were broken.
//!
//! | the attacker has | it must read | it must not get |
//! |---|---|---|
//! | every discrete logarithm | messages from before the vote on hybrid keys | a message in a later committed block, a later snapshot, or a key of a hybrid epoch |
//! | these, and the auditors' keys | | a later snapshot, or a key of a hybrid epoch that no auditor was granted |
//! | these, and the session keys and link key of the first or the last hybrid epoch | | a key of another hybrid epoch |
//! | every secret of ML-KEM | | any message or key |
//! | every private key | all committed messages, which shows that the attack works | |
//!
//! The oracle knows only the paths in [`attacker`], so it cannot replace a review. It attacks no credential of a source, and no message
//! between peers: the simulation has no TLS, and other tests cover links.

mod attacker;
mod recording;
mod targets;

use std::collections::BTreeSet;

use synod_crypto::kem::Half;
use synod_ledger::BlockKind;
use synod_types::boundary::LogRecord;
use synod_types::{Digest, LogIndex, Seqno};

use self::attacker::{Attacker, Findings};
pub use self::recording::Recording;
use self::targets::Targets;
use super::{Checked, violated};
use crate::machine::blocks;

/// What the attacks have shown.
#[derive(Clone, Copy, Debug, Default)]
pub struct Outcome {
    /// Blocks with messages that logarithms have opened. All precede the vote.
    pub exposed: u64,
    /// Blocks with messages that they have not.
    pub protected: u64,
    /// Hybrid epochs that auditors have opened with their grants.
    pub granted: u64,
}

/// Carries out all attacks. `vote` is the transaction that has decided on hybrid keys; 0 if the network was founded with them.
///
/// # Errors
/// If an attacker gets more than the table allows, or less than it demands.
pub fn check(recording: &Recording, committed: &[LogRecord], vote: Seqno) -> Checked<Outcome> {
    let targets = Targets::of(recording);
    let ledger = Ledger::new(committed, vote);
    let mut with_logarithms = Attacker::new(&targets, Half::Curve);
    let found = with_logarithms.attack();
    ledger.check_secrecy(&found)?;

    let with_all_keys = with_logarithms.clone().with_all_private_keys().attack();
    let messages: BTreeSet<_> = with_all_keys.messages.intersection(&ledger.after).copied().collect();
    if let Some(block) = ledger.private.difference(&with_all_keys.opened).next() {
        return violated("the oracle opens the ledger if it has all private keys", format!("not the block {block}"));
    }
    if with_all_keys.last_snapshot != recording.snapshots.iter().map(|snapshot| snapshot.index).max() {
        return violated("the oracle opens the ledger if it has all private keys", "not the last snapshot");
    }
    let exposed = found.messages.intersection(&ledger.before).count();
    if exposed != with_all_keys.messages.intersection(&ledger.before).count() {
        return violated("logarithms open the blocks before the vote", format!("only {exposed} of them"));
    }

    let found = Attacker::new(&targets, Half::Lattice).attack();
    if !found.opened.is_empty() || !found.epochs.is_empty() {
        return violated("the secrets of ML-KEM open nothing", format!("{} blocks", found.opened.len()));
    }

    let found = with_logarithms.clone().with_auditors_keys().attack();
    if let Some(keys) = found.hybrid_epochs().find(|keys| !recording.granted.contains(&keys.epoch)) {
        return violated("auditors with logarithms open only their hybrid epochs", format!("epoch {}", keys.epoch));
    }
    ledger.check_snapshots("auditors with logarithms open no snapshot from after the vote", &found)?;
    let granted = found.hybrid_epochs().count();

    let first = with_all_keys.hybrid_epochs().min_by_key(|keys| keys.epoch);
    for stolen in first.into_iter().chain(with_all_keys.hybrid_epochs().max_by_key(|keys| keys.epoch)) {
        let found = with_logarithms.clone().with_keys_of_epoch(stolen).attack();
        if let Some(keys) = found.hybrid_epochs().find(|keys| *keys != stolen) {
            let seen = format!("those of epoch {} open epoch {}", stolen.epoch, keys.epoch);
            return violated("the keys of one epoch and logarithms open no other hybrid epoch", seen);
        }
    }
    Ok(Outcome { exposed: exposed as u64, protected: messages.len() as u64, granted: granted as u64 })
}

/// The committed blocks, by their digests.
#[derive(Default)]
struct Ledger {
    /// Those up to the vote.
    before: BTreeSet<Digest>,
    after: BTreeSet<Digest>,
    /// Those with an encrypted part.
    private: BTreeSet<Digest>,
    /// The first entry with a transaction of an actor after the vote.
    first_protected: Option<LogIndex>,
}

impl Ledger {
    fn new(committed: &[LogRecord], vote: Seqno) -> Self {
        let mut ledger = Self::default();
        for block in blocks(committed) {
            let (header, digest) = (&block.header, recording::digest_of(&block));
            if !block.application.is_empty() || !block.admin.is_empty() {
                ledger.private.insert(digest);
            }
            if header.first_seqno <= vote {
                ledger.before.insert(digest);
                continue;
            }
            ledger.after.insert(digest);
            if matches!(header.kind, BlockKind::Application | BlockKind::Governance) {
                ledger.first_protected.get_or_insert(header.index);
            }
        }
        ledger
    }

    fn check_secrecy(&self, found: &Findings<'_>) -> Checked {
        const CLAIM: &str = "logarithms reveal nothing from after the vote on hybrid keys";
        if let Some(block) = found.messages.intersection(&self.after).next() {
            return violated(CLAIM, format!("the messages in the block {block}"));
        }
        if let Some(keys) = found.hybrid_epochs().next() {
            return violated(CLAIM, format!("a key of epoch {}", keys.epoch));
        }
        self.check_snapshots(CLAIM, found)
    }

    fn check_snapshots(&self, claim: &'static str, found: &Findings<'_>) -> Checked {
        match found.last_snapshot.filter(|index| self.first_protected.is_some_and(|first| *index >= first)) {
            Some(index) => violated(claim, format!("the snapshot after entry {index}")),
            None => Ok(()),
        }
    }
}
