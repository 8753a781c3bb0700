//! Disaster recovery: a locked node gets its shares as files, and continues its copy of the ledger alone.

use std::error::Error;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use rand_chacha::ChaCha20Rng;
use rand_chacha::rand_core::SeedableRng;
use synod_crypto::{LedgerKeys, SecretRefused, random_bytes};
use synod_governance::Statement;
use synod_governance::bounded::List;
use synod_governance::limits::APPROVALS_MAX;
use synod_kv::Entry;
use synod_ledger::SealedBlock;
use synod_lsm::Manifest;
use synod_node::{
    Config, HeldPayloads, MapsSink, PayloadRecords, RecoverError, Recovered, RecoveryRecord, Start, StartError,
};
use synod_threshold::{EncryptionKeyMissing, KeyAgreement, KeyUnavailable, Recipient, RestoreRefused, SealedShares};
use synod_types::boundary::{EntryKind, SealedFiles};
use synod_types::{ActorId, Decode, Digest, LogIndex, NodeId, Seqno, Untrusted};

use crate::locked::LockedNode;
use crate::stored::StoredLedger;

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

/// A continued ledger.
pub struct Continuation {
    /// What the node adds to the ledger.
    pub recovered: Recovered,
    /// The entry of the snapshot from which the node has continued; `None` if it has read the whole ledger.
    pub snapshot: Option<LogIndex>,
    /// The newer snapshots, each with the reason why it is not usable.
    pub unusable: Vec<(LogIndex, String)>,
    /// The payloads that the node must store.
    pub payloads: HeldPayloads,
}

impl LockedNode {
    /// Continues `ledger` with this node alone, after its last block. It is the same as in [`Self::new`]. The node begins with the newest
    /// snapshot that has a voucher, and whose files are all in `history`.
    ///
    /// # Errors
    /// If there are too few shares or approvals, or the ledger is invalid.
    pub fn continue_ledger(
        &self,
        ledger: &StoredLedger,
        history: &Arc<dyn SealedFiles>,
        approvals: List<Statement, APPROVALS_MAX>,
    ) -> Result<Continuation, ContinueError> {
        let keys = self.restore_keys()?;
        let mut unusable = Vec::new();
        let mut restored = None;
        for index in ledger.snapshots.shared()? {
            // A forged state may violate an assertion before the ledger refutes it.
            match catch_unwind(AssertUnwindSafe(|| self.read_from_snapshot(index, &keys, ledger, history))) {
                Ok(Ok(start)) => {
                    restored = Some((start, Some(index)));
                    break;
                }
                Ok(Err(error)) => unusable.push((index, with_causes(&*error))),
                Err(_) => unusable.push((index, "its state is invalid".into())),
            }
        }
        let ((start, payloads), snapshot) = match restored {
            Some(restored) => restored,
            None => (read_records(self.begin(keys, ledger)?, PayloadRecords::default(), ledger)?, None),
        };
        let recovered = start.recover(self.calendar.now(), approvals)?;
        let payloads = payloads.held_by(self.owner_in(&recovered));
        Ok(Continuation { recovered, snapshot, unusable, payloads })
    }

    /// The ID of this node's owner. The plan may name that actor by a later key.
    fn owner_in(&self, recovered: &Recovered) -> ActorId {
        let block = recovered.records.iter().find_map(|record| SealedBlock::from_shared(&record.payload).ok());
        let shares = block.and_then(|block| RecoveryRecord::of_block(&block).ok()?);
        let owner = shares.and_then(|shares| shares.owner(self.key.verifying_key()));
        owner.expect("the block of a recovery gives a share to the owner of its node")
    }

    fn begin(&self, keys: LedgerKeys, ledger: &StoredLedger) -> Result<Start, ContinueError> {
        // Its tables determine the slot.
        let config =
            Config { id: NodeId::default(), node_key: self.key.clone(), keys, seed: random_bytes(), times: None };
        Ok(Start::new(config, (ledger.records)(LogIndex(1)).next().ok_or(ContinueError::Empty)??)?)
    }

    /// Reads the snapshot of the entry `index`, and the records after it.
    fn read_from_snapshot(
        &self,
        index: LogIndex,
        keys: &LedgerKeys,
        ledger: &StoredLedger,
        history: &Arc<dyn SealedFiles>,
    ) -> Result<(Start, PayloadRecords), Box<dyn Error>> {
        let mut start = self.begin(keys.clone(), ledger)?;
        let voucher = self.stored_voucher(index, keys, ledger)?;
        start.accept_snapshots(voucher.map(|voucher| (index, voucher)).into_iter().collect());
        let mut sink = SnapshotSink { history, payloads: PayloadRecords::default() };
        start.restore_into(ledger.snapshots.parts(index), &mut sink, || ())?;
        let (start, payloads) = read_records(start, sink.payloads, ledger)?;
        start.check_snapshot_confirmed()?;
        Ok((start, payloads))
    }
}

/// Reads the records that `start` needs, up to the last block, and applies them to the `payloads`.
fn read_records(
    mut start: Start,
    mut payloads: PayloadRecords,
    ledger: &StoredLedger,
) -> Result<(Start, PayloadRecords), ContinueError> {
    let mut unsigned = Vec::new();
    for record in (ledger.records)(start.next_index()) {
        let record = record?.danger_unchecked("only its kind is read before the start checks it");
        let is_signed = record.kind == EntryKind::Block;
        unsigned.push(record);
        // The signature of a block covers the entries before it. Those after the last block may be forged.
        for record in unsigned.drain(..if is_signed { unsigned.len() } else { 0 }) {
            start.push(Untrusted::new(record))?;
            start.drain_writes(|writes| payloads.apply(writes));
        }
    }
    // All entries of the copy continue, whether they were committed or not.
    start.uncommitted_writes().for_each(|writes| payloads.apply(writes));
    Ok((start, payloads))
}

/// Keeps only the payloads of the worker's state, and checks that these are the files of its history. No peer could replace one.
struct SnapshotSink<'f> {
    history: &'f Arc<dyn SealedFiles>,
    payloads: PayloadRecords,
}

impl MapsSink for SnapshotSink<'_> {
    fn insert(&mut self, entry: Entry<'_>) {
        self.payloads.insert(entry);
    }

    /// The digest of a shared snapshot does not depend on the result.
    fn finish(&mut self, _: Seqno, _: &[ActorId], manifest: &[u8]) -> Result<Digest, Box<dyn Error + Send + Sync>> {
        match Manifest::decode(manifest)?.first_without_root(Arc::clone(self.history)) {
            Some(number) => Err(format!("file number {number} of its history is missing or damaged").into()),
            None => Ok(Digest::default()),
        }
    }
}

fn with_causes(error: &dyn Error) -> String {
    error.source().map_or_else(|| error.to_string(), |cause| format!("{error}: {}", with_causes(cause)))
}
