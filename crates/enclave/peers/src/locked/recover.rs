//! Disaster recovery: a locked node gets its shares as files, and continues its copy of the ledger alone.

use std::io;

use rand_chacha::ChaCha20Rng;
use rand_chacha::rand_core::SeedableRng;
use synod_crypto::{SecretRefused, random_bytes};
use synod_governance::Statement;
use synod_governance::bounded::List;
use synod_governance::limits::APPROVALS_MAX;
use synod_node::{Config, RecoverError, Recovered, RecoveryRecord, Start, StartError};
use synod_threshold::{EncryptionKeyMissing, KeyAgreement, KeyUnavailable, Recipient, RestoreRefused, SealedShares};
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
    Locked(#[from] RestoreRefused),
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

/// Opens shares of the network's keys with `key`, and encrypts them to the node that continues the ledger, or to an auditor. The type
/// of the result selects the shares. `key` is that of a node, or an actor's share key. `None` if it opens none.
///
/// # Errors
/// If a device has the key and refuses, or one side lacks its hybrid key.
pub fn seal_shares<const N: usize>(
    recovery: &RecoveryRecord,
    network: Digest,
    key: &impl KeyAgreement,
    recipient: &Recipient,
) -> Result<Option<(ActorId, SealedShares<N>)>, SealSharesError> {
    if recovery.keys.is_hybrid() && key.decryption_key().is_none() {
        return Err(SealSharesError::DecryptionKeyMissing);
    }
    let Some((holder, shares)) = recovery.open_with(network, key)? else { return Ok(None) };
    let mut rng = ChaCha20Rng::from_seed(random_bytes());
    Ok(Some((holder, recovery.keys.seal(recovery.scope(network), &shares, recipient, &mut rng)?)))
}

/// Why an organisation cannot pass on its shares.
#[derive(Debug, thiserror::Error)]
pub enum SealSharesError {
    /// The device with its key refuses.
    #[error(transparent)]
    Device(#[from] KeyUnavailable),
    /// Its own key is only on P-256.
    #[error("the network has hybrid keys, but this key has no decryption key")]
    DecryptionKeyMissing,
    /// The recipient's key is only on P-256.
    #[error(transparent)]
    Recipient(#[from] EncryptionKeyMissing),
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
