//! A node that was absent for long copies a snapshot as a new node does, and fetches the blocks that it has missed while it runs.
//!
//! It differs from a new node in three ways. It keeps its promises, so its vote record [follows the copy](synod_node::SealedVote::after_copy).
//! It has most of the history. And it knows the network at the time when it stopped: a copy must have the last change of nodes and keys
//! from then, and with co-signatures, the co-signers from then or their successors must confirm it.
//!
//! Without co-signatures, any node that was listed at that time can sign a false branch, with which this node might never start again. No
//! check of the blocks can rule that out. So other peers must [confirm](super::witnesses) that the sender is still listed.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use synod_crypto::LedgerKeys;
use synod_governance::Tables;
use synod_governance::protocol::Feature;
use synod_ledger::{BlockHeader, BlockKind, Cosigners, SealedBlock};
use synod_lsm::{AgreedFile, Manifest};
use synod_node::{EntryRef, KeyRecords, cosigners_in_vote, open_manifest, open_snapshot};
use synod_types::boundary::EntryKind;
use synod_types::{Decode, LogIndex, Seqno, Untrusted};

use super::overlap::{Overlap, Replacement};
use super::witnesses::{NodeList, Witnesses};
use super::{LockedNode, keys_with};
use crate::copy::invalid;
use crate::provisioning::{Provision, ProvisionError};
use crate::stored::{StoredLedger, is_in_outline};

/// What a node had when it stopped.
#[derive(Clone)]
pub struct Absence {
    /// The time since its last block.
    pub duration: Duration,
    /// Its last record.
    pub last: LogIndex,
    /// The first record of its last file.
    last_file: LogIndex,
    /// Its last block, if that file has one.
    pub(super) last_block: Option<EntryRef>,
    /// The last transaction that this block calls committed.
    committed: Seqno,
    /// Whether its last file begins with a committed block, from which it could fetch the records that a copy skips.
    pub can_fetch_gap: bool,
    /// Whether a copy may begin after its ledger.
    pub may_leave_gap: bool,
    /// Its sealed vote record.
    pub(super) vote: Bytes,
    /// Its last recovery record, which names the nodes and their rules.
    pub(super) recovery: Bytes,
    /// The last co-signers that it has followed, if the network has any.
    pub(super) cosigners: Option<Cosigners>,
    /// The entry of its newest readable snapshot; 0 if it has none.
    pub snapshot: LogIndex,
    /// The files with history that this snapshot lists.
    pub(super) files: Vec<AgreedFile>,
    /// What its peers say about the nodes of today; `None` unless it [needs that](Self::needs_witnesses).
    pub(super) witnesses: Option<Witnesses>,
    /// `None` if it can do without a copy.
    pub(super) replacement: Option<Replacement>,
}

impl Absence {
    /// Whether the node takes a copy only from a sender that other peers confirm.
    pub const fn needs_witnesses(&self) -> bool {
        self.witnesses.is_some()
    }

    /// Whether the node takes a snapshot of the entry `index`.
    pub(super) fn may_store(&self, index: LogIndex) -> bool {
        match &self.replacement {
            Some(replacement) => index > replacement.after && !replacement.intact.contains(&index),
            None => index > self.last,
        }
    }

    /// The overlap with a copy that begins with the record `first`; `None` if that leaves a gap.
    pub(super) fn overlap_from(&self, first: LogIndex) -> Result<Option<Overlap>, ProvisionError> {
        if first > self.last.next() {
            if !self.may_leave_gap {
                return Err(invalid("its records would leave a gap that this node cannot fill"));
            }
            return Ok(None);
        }
        let replacement =
            self.replacement.as_ref().ok_or_else(|| invalid("its records overlap the ledger of this node"))?;
        Ok(Some(Overlap::new(replacement, first, self.committed)))
    }

    /// Asks for a [replacement](LockedNode::ask_for_replacement) whose records begin before the node's last file. That needs neither a gap nor
    /// luck with the ends of files, but all later records must fit into memory.
    pub fn ask_for_overlap(&mut self) {
        if let Some(replacement) = &mut self.replacement {
            replacement.from = LogIndex(self.last_file.0 - 1).max(replacement.first_kept);
        }
    }

    /// Accepts a copy without the last recovery record of the node's `ledger`, unless it knows that record to be committed. A later leader
    /// may have replaced it. But it may also have removed the sender, so a witness must confirm each sender now. Returns whether anything changes.
    pub fn do_without_uncommitted_record(&mut self, ledger: &StoredLedger) -> bool {
        let Some(recovery) = committed_recovery(ledger, self.committed).filter(|earlier| *earlier != self.recovery)
        else {
            return false;
        };
        self.recovery = recovery;
        if let Some(witnesses) = &mut self.witnesses {
            witnesses.is_needed = true;
        }
        true
    }

    /// Adds the [answer](LockedNode::request_node_list) of a peer.
    pub fn add_witness(&mut self, list: NodeList) {
        if let Some(witnesses) = &mut self.witnesses {
            witnesses.lists.push(Arc::new(list));
        }
    }
}

impl LockedNode {
    /// The absence of this node, whose `ledger` ends with the file that begins at `last_file`. `None` if it cannot take a copy: its
    /// network has no shared snapshots, or it does not know its co-signers.
    pub fn absence(
        &self,
        ledger: &StoredLedger,
        last_file: LogIndex,
        vote: Untrusted<Bytes>,
        Provision { keys, slot, .. }: &Provision,
    ) -> Option<Absence> {
        let public = self.ledger.as_ref()?;
        if !Tables::new(&public.tables).has(Feature::Segments).ok()? {
            return None;
        }
        let LastFile { last, blocks, has_certificate } = LastFile::read(ledger, last_file)?;
        let vote = vote.danger_unchecked("it is opened before it counts");
        let cosigners = cosigners_in_vote(&keys.service, *slot, self.network, &vote);
        if has_certificate && cosigners.is_none() {
            return None;
        }
        let can_fetch_gap = blocks.as_ref().is_some_and(|(first_block, last_block)| {
            first_block.index == last_file
                && (last_file == LogIndex(1) || last_block.committed >= first_block.first_seqno)
        });
        let files_of = |index: LogIndex| {
            let (ends, number) = ledger.snapshots.ends(index).ok()?;
            let manifest = open_manifest(ends, number, self.network, &self.key, |check| keys_with(keys, check)).ok()?;
            Some((index, Manifest::decode(&manifest).ok()?.agreed_files().collect()))
        };
        // Their roots authenticate these files, also if the list is forged.
        let (snapshot, files) = ledger.snapshots.shared().ok()?.into_iter().find_map(files_of).unwrap_or_default();
        let witnesses =
            cosigners.is_none().then(|| Witnesses { lists: Vec::new(), is_needed: self.listed_nodes().len() > 2 });
        let last_block = blocks.as_ref().map(|(_, last_block)| last_block);
        Some(Absence {
            duration: last_block.map_or(Duration::MAX, |last_block| self.calendar.now().since(last_block.time)),
            last,
            last_file,
            last_block: last_block.map(EntryRef::of_block),
            committed: last_block.map_or(Seqno(0), |last_block| last_block.committed),
            can_fetch_gap,
            may_leave_gap: true,
            vote,
            cosigners,
            recovery: Bytes::copy_from_slice(public.records.recovery_bytes()),
            snapshot,
            files,
            witnesses,
            replacement: None,
        })
    }

    /// Changes `absence` so that a copy may [overlap](super::overlap) the node's `ledger`, which has all records from `first_kept` on. The
    /// snapshot of that copy must follow the entry `after`.
    pub fn ask_for_replacement(
        &self,
        absence: &mut Absence,
        ledger: &StoredLedger,
        first_kept: LogIndex,
        after: LogIndex,
        keys: &LedgerKeys,
    ) {
        let is_intact = |index: &LogIndex| {
            let find_keys = |check| keys_with(keys, check);
            let parts = open_snapshot(ledger.snapshots.parts(*index), self.network, &self.key, find_keys);
            parts.is_ok_and(|mut parts| parts.all(|part| part.is_ok()))
        };
        let later = ledger.snapshots.list().unwrap_or_default().into_iter().filter(|index| *index > after);
        absence.replacement = Some(Replacement {
            after: after.max(LogIndex(first_kept.0 - 1)),
            from: LogIndex(u64::MAX),
            intact: later.filter(is_intact).collect(),
            records: Arc::clone(&ledger.records),
            first_kept,
        });
    }
}

/// The last recovery record up to the transaction `committed`. `None` if the ledger is unreadable, or has no such record.
fn committed_recovery(ledger: &StoredLedger, committed: Seqno) -> Option<Bytes> {
    let mut records = KeyRecords::default();
    for record in ledger.outline_and_rest(LogIndex(u64::MAX)) {
        let record = record.ok()?.danger_unchecked("a host could as well cut the ledger off before a record");
        if record.first_seqno > committed {
            break;
        }
        if is_in_outline(&record) {
            records.note(&SealedBlock::from_shared(&record.payload).ok()?).ok()?;
        }
    }
    Some(Bytes::copy_from_slice(records.recovery_bytes())).filter(|recovery| !recovery.is_empty())
}

/// What the last file of a ledger shows.
struct LastFile {
    last: LogIndex,
    /// Its first and its last block, if it has any.
    blocks: Option<(BlockHeader, BlockHeader)>,
    has_certificate: bool,
}

impl LastFile {
    /// `None` if the file that begins at `first` is unreadable.
    fn read(ledger: &StoredLedger, first: LogIndex) -> Option<Self> {
        let mut file = Self { last: first, blocks: None, has_certificate: false };
        for record in (ledger.records)(first) {
            let record =
                record.ok()?.danger_unchecked("a false record only causes or prevents a copy, which is verified");
            file.last = record.index;
            if record.kind == EntryKind::Block {
                let header = SealedBlock::from_shared(&record.payload).ok()?.header;
                file.has_certificate |= header.kind == BlockKind::Certificate;
                let first_block = file.blocks.map_or_else(|| header.clone(), |(first_block, _)| first_block);
                file.blocks = Some((first_block, header));
            }
        }
        Some(file)
    }
}
