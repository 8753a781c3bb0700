//! All bytes that hosts have seen during a run, and the private keys of its parties.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use synod_crypto::{ActorKey, NodeKey, sha256};
use synod_ledger::SealedBlock;
use synod_node::RecoveryRecord;
use synod_threshold::SealedKeyShares;
use synod_types::boundary::LogRecord;
use synod_types::{ActorId, Decode, Digest, Epoch, LogIndex};

/// It keeps what nodes later cut off or delete, and what a recovery loses.
#[derive(Debug, Default)]
pub struct Recording {
    /// The blocks, by [`digest_of`].
    pub(super) blocks: BTreeMap<Digest, SealedBlock>,
    pub(super) snapshots: Vec<Snapshot>,
    pub(super) approvals: Vec<Approval>,
    /// All records and files, including the blocks.
    pub(super) bytes: BTreeSet<Bytes>,
    /// The keys of all nodes so far.
    pub node_keys: Vec<NodeKey>,
    /// The share keys, by their owners.
    pub share_keys: BTreeMap<ActorId, ActorKey>,
    /// The keys of the auditors.
    pub auditors: Vec<ActorKey>,
    /// The epochs that members have granted to any of them.
    pub granted: BTreeSet<Epoch>,
}

#[derive(Debug)]
pub(super) struct Snapshot {
    pub node: NodeKey,
    /// The last entry in it that no recovery has lost.
    pub index: LogIndex,
    pub parts: Vec<Bytes>,
}

/// The shares that a holder sends to the node that recovers the network.
#[derive(Debug)]
pub(super) struct Approval {
    pub record: RecoveryRecord,
    pub holder: ActorId,
    pub node: NodeKey,
    pub shares: SealedKeyShares,
}

impl Recording {
    /// Notes records of a ledger.
    pub fn note_records(&mut self, records: &[LogRecord]) {
        for record in records {
            if self.bytes.insert(record.payload.clone())
                && let Ok(block) = SealedBlock::from_shared(&record.payload)
            {
                self.blocks.insert(digest_of(&block), block);
            }
        }
    }

    /// Notes the `ledger` of a recovery. Its entries from `first_new` on replace lost ones, so no earlier snapshot contains them.
    pub fn note_recovery(&mut self, ledger: &[LogRecord], first_new: LogIndex) {
        self.note_records(ledger);
        for snapshot in &mut self.snapshots {
            snapshot.index = snapshot.index.min(LogIndex(first_new.0 - 1));
        }
    }

    /// Notes the parts of a snapshot of `node` after the entry `index`.
    pub fn note_snapshot(&mut self, node: &NodeKey, index: LogIndex, parts: &[Bytes]) {
        self.snapshots.push(Snapshot { node: node.clone(), index, parts: parts.to_vec() });
        self.bytes.extend(parts.iter().cloned());
    }

    /// Notes the shares in `record` that `holder` has encrypted to `node`.
    pub fn note_approval(&mut self, record: &RecoveryRecord, holder: ActorId, node: &NodeKey, shares: SealedKeyShares) {
        self.approvals.push(Approval { record: record.clone(), holder, node: node.clone(), shares });
    }

    /// Notes other files. The keys of payloads and of older entries are in blocks and snapshots, so the attack ends there.
    pub fn note_files(&mut self, files: impl IntoIterator<Item = Bytes>) {
        self.bytes.extend(files);
    }
}

/// Identifies a block, whichever signatures its copy has.
pub(super) fn digest_of(block: &SealedBlock) -> Digest {
    sha256(&[&block.header.chain.0, &block.application, &block.admin, &block.public])
}
