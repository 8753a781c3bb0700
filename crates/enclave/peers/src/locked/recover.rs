//! Disaster recovery: a locked node gets its shares as files, and continues its copy of the ledger alone.

use std::io;

use rand_chacha::ChaCha20Rng;
use rand_chacha::rand_core::SeedableRng;
use synod_crypto::{SecretRefused, VerifyingKey, random_bytes};
use synod_governance::Statement;
use synod_governance::bounded::List;
use synod_governance::limits::APPROVALS_MAX;
use synod_node::{Config, RecoverError, Recovered, RecoveryRecord, Start, StartError};
use synod_threshold::{KeyAgreement, KeyUnavailable, PublicKey, SealedKeyShares, SealedSessionShares, TooFewShares};
use synod_types::boundary::{EntryKind, LogRecord};
use synod_types::{ActorId, Digest, NodeId, Untrusted};

use crate::locked::LockedNode;

/// Why a node cannot continue a ledger.
#[derive(Debug, thiserror::Error)]
pub enum ContinueError {
    /// The ledger is empty.
    #[error("the ledger contains no genesis block")]
    Empty,
    /// A record could not be read.
    #[error("the ledger could not be read")]
    Unreadable(#[from] io::Error),
    /// More share holders must send their shares.
    #[error("the network's keys cannot be restored")]
    Locked(#[from] TooFewShares),
    /// The keys do not open those of earlier epochs.
    #[error("the network's keys do not open its earlier epochs")]
    Keys(#[from] SecretRefused),
    /// The ledger is invalid.
    #[error(transparent)]
    Ledger(#[from] StartError),
    /// The members' approvals are not sufficient.
    #[error(transparent)]
    Refused(#[from] RecoverError),
}

/// Opens the shares of the network's keys with `key`, and encrypts them to the node that continues the ledger. `key` is that of a
/// node, or an actor's share key. `None` if it opens none.
///
/// # Errors
/// If a device has the key, and refuses.
pub fn seal_shares(
    recovery: &RecoveryRecord,
    network: Digest,
    key: &impl KeyAgreement,
    recipient: &VerifyingKey,
) -> Result<Option<(ActorId, SealedKeyShares)>, KeyUnavailable> {
    let (scope, recipient) = (recovery.scope(network), PublicKey::from(recipient));
    let opened = recovery.open_with(network, key)?;
    Ok(opened.map(|(holder, shares)| (holder, recovery.keys.seal(scope, &shares, &recipient, &mut rng()))))
}

/// Like [`seal_shares`], but only the shares of the session keys, for an auditor.
///
/// # Errors
/// As [`seal_shares`].
pub fn seal_auditor_shares(
    recovery: &RecoveryRecord,
    network: Digest,
    key: &impl KeyAgreement,
    auditor: &VerifyingKey,
) -> Result<Option<(ActorId, SealedSessionShares)>, KeyUnavailable> {
    let (scope, auditor) = (recovery.scope(network), PublicKey::from(auditor));
    let opened = recovery.open_with(network, key)?;
    Ok(opened
        .map(|(holder, shares)| (holder, recovery.keys.seal_session(scope, &shares.session, &auditor, &mut rng()))))
}

fn rng() -> ChaCha20Rng {
    ChaCha20Rng::from_seed(random_bytes())
}

impl LockedNode {
    /// Continues the ledger with this node alone, after its last block. `records` are the same as in [`Self::new`].
    ///
    /// # Errors
    /// If there are too few shares or approvals, or the ledger is invalid.
    pub fn continue_ledger(
        &self,
        records: impl IntoIterator<Item = io::Result<LogRecord>>,
        approvals: List<Statement, APPROVALS_MAX>,
    ) -> Result<Recovered, ContinueError> {
        let keys = self.restore_keys()?;
        // Its tables determine the slot.
        let config =
            Config { id: NodeId::default(), node_key: self.key.clone(), keys, seed: random_bytes(), times: None };
        let mut records = records.into_iter();
        let genesis = records.next().ok_or(ContinueError::Empty)??;
        let mut start = Start::new(config, Untrusted::new(genesis))?;
        let mut unsigned = Vec::new();
        for record in records {
            let record = record?;
            let is_signed = record.kind == EntryKind::Block;
            unsigned.push(record);
            // The signature of a block covers the entries before it. Those after the last block may be forged.
            for record in unsigned.drain(..if is_signed { unsigned.len() } else { 0 }) {
                start.push(Untrusted::new(record))?;
                // No worker needs them.
                while start.poll_action().is_some() {}
            }
        }
        Ok(start.recover(self.calendar.now(), approvals)?)
    }
}
