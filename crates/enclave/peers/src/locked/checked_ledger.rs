//! Verifies the ledger of a copy while its records arrive.

use bytes::Bytes;
use synod_crypto::{AuditorKeys, SessionKeys};
use synod_ledger::{DeferredChecks, KeyHistory, SealedBlock, Tip, VerifiedEntry, Verifier, check_genesis};
use synod_node::{Audit, KeyRecords, ReceivedState};
use synod_types::boundary::{EntryKind, LogRecord};
use synod_types::chunk::{FileHeader, append_record};
use synod_types::{Decode, Digest};

use crate::copy::invalid;
use crate::provisioning::ProvisionError;

/// A ledger whose order and governance transactions were checked from the genesis block on. It is verified once all its
/// [`PendingRecords`] are.
pub(super) struct CheckedLedger {
    verifier: Verifier,
    pub(super) audit: Audit,
    /// The chain over all its entries, according to the enclave of the sender.
    pub(super) chain: Digest,
    /// The state after the last entry.
    pub(super) tip: Tip,
    key_history: KeyHistory,
    key_records: KeyRecords,
    /// The state that the sender claims for a later entry.
    pub(super) expected: Option<ReceivedState>,
}

impl CheckedLedger {
    pub(super) fn begin(genesis: &LogRecord, session: &[SessionKeys], chain: Digest) -> Result<Self, ProvisionError> {
        let (public, tip) = check_genesis(&SealedBlock::from_shared(&genesis.payload)?).map_err(invalid)?;
        let mut file = FileHeader { network: tip.network, first_index: genesis.index }.to_bytes().to_vec();
        append_record(genesis, &mut file);
        let mut ledger = Self {
            verifier: Verifier::new(),
            audit: Audit::new(AuditorKeys::new(session)),
            chain,
            tip,
            key_history: KeyHistory::new(&public.keys),
            key_records: KeyRecords::default(),
            expected: None,
        };
        ledger.check(file.into())?.verify()?;
        Ok(ledger)
    }

    /// Checks the next chunk file, and returns its records.
    pub(super) fn check(&mut self, file: Bytes) -> Result<PendingRecords, ProvisionError> {
        let Self { verifier, audit, tip, key_history, key_records, expected, .. } = self;
        let mut records = Vec::new();
        let mut check = |entry: &VerifiedEntry<'_>| {
            if let Some(block) = entry.block {
                // Both ignore application blocks, which are not verified yet.
                audit.block(block).map_err(invalid)?;
                key_records.note(block)?;
            }
            *tip = entry.tip.clone();
            key_history.note(tip.signers.keys());
            if let Some(state) = expected.take_if(|state| state.index() == tip.index)
                && !state.is_after(tip, key_history, key_records)
            {
                return Err(invalid("the snapshot does not belong to the ledger"));
            }
            records.push(entry.record.clone());
            Ok::<_, ProvisionError>(())
        };
        let mut checked = Ok(());
        let on_entry = |entry: &VerifiedEntry<'_>| {
            if checked.is_ok() {
                checked = check(entry);
            }
        };
        let deferred = verifier.file_deferring("copy", file, on_entry).map_err(invalid)?;
        checked?;
        if records.last().is_none_or(|last| last.kind != EntryKind::Block) {
            return Err(invalid("no signature covers the last records"));
        }
        Ok(PendingRecords { records, deferred })
    }
}

/// Records that continue the ledger, but may be forged. The last one is a block.
pub(super) struct PendingRecords {
    records: Vec<LogRecord>,
    deferred: DeferredChecks,
}

impl PendingRecords {
    /// Checks their digests and signatures.
    pub(super) fn verify(self) -> Result<Vec<LogRecord>, ProvisionError> {
        self.deferred.run().map_err(invalid)?;
        Ok(self.records)
    }
}
