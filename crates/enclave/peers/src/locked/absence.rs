//! A node that was absent for long copies a snapshot as a new node does, and fetches the blocks that it has missed while it runs.
//!
//! It differs from a new node in three ways. It keeps its promises, so its vote record [follows the copy](synod_node::vote_after_copy).
//! It has most of the history. And it knows the network at the time when it stopped: a copy must have the last change of nodes and keys
//! from then, and with co-signatures, the co-signers from then or their successors must confirm it.
//!
//! Without co-signatures, any node that was listed at that time can sign a false branch, with which this node might never start again. No
//! check of the blocks can rule that out. So other peers must [confirm](super::witnesses) that the sender is still listed.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use synod_governance::Tables;
use synod_governance::protocol::Feature;
use synod_ledger::{BlockHeader, BlockKind, Cosigners, SealedBlock};
use synod_lsm::{AgreedFile, Manifest};
use synod_node::{cosigners_in_vote, open_manifest};
use synod_types::boundary::EntryKind;
use synod_types::{Decode, LogIndex, Untrusted};

use super::witnesses::{NodeList, Witnesses};
use super::{LockedNode, keys_with};
use crate::provisioning::Provision;
use crate::stored::StoredLedger;

/// What a node had when it stopped.
#[derive(Clone)]
pub struct Absence {
    /// The time since its last block.
    pub duration: Duration,
    /// Its last record.
    pub(super) last: LogIndex,
    /// Its sealed vote record.
    pub(super) vote: Bytes,
    /// Its last recovery record, which names the nodes and their rules.
    pub(super) recovery: Bytes,
    /// The last co-signers that it has followed, if the network has any.
    pub(super) cosigners: Option<Cosigners>,
    /// The files with history that its newest snapshot lists.
    pub(super) files: Vec<AgreedFile>,
    /// What its peers say about the nodes of today; `None` unless it [needs that](Self::needs_witnesses).
    pub(super) witnesses: Option<Witnesses>,
}

impl Absence {
    /// Whether the node takes a copy only from a sender that other peers confirm.
    pub const fn needs_witnesses(&self) -> bool {
        self.witnesses.is_some()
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
    /// network has no shared snapshots, it does not know its co-signers, or that file does not begin with a committed block, from which the node could fetch the gap.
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
        let LastFile { last, first_block, last_block, has_certificate } = LastFile::read(ledger, last_file)?;
        let vote = vote.danger_unchecked("it is opened before it counts");
        let cosigners = cosigners_in_vote(&keys.service, *slot, self.network, &vote);
        if has_certificate && cosigners.is_none() {
            return None;
        }
        if first_block.index != last_file || last_file > LogIndex(1) && last_block.committed < first_block.first_seqno {
            return None;
        }
        let files_of = |index: LogIndex| {
            let (ends, number) = ledger.snapshots.ends(index).ok()?;
            let manifest = open_manifest(ends, number, self.network, &self.key, |check| keys_with(keys, check)).ok()?;
            Some(Manifest::decode(&manifest).ok()?.agreed_files().collect())
        };
        let witnesses =
            cosigners.is_none().then(|| Witnesses { lists: Vec::new(), is_needed: self.listed_nodes().len() > 2 });
        Some(Absence {
            duration: self.calendar.now().since(last_block.time),
            last,
            vote,
            cosigners,
            recovery: Bytes::copy_from_slice(public.records.recovery_bytes()),
            // Their roots authenticate these files, also if the list is forged.
            files: ledger.snapshots.shared().ok()?.into_iter().find_map(files_of).unwrap_or_default(),
            witnesses,
        })
    }
}

/// What the last file of a ledger shows.
struct LastFile {
    last: LogIndex,
    first_block: BlockHeader,
    last_block: BlockHeader,
    has_certificate: bool,
}

impl LastFile {
    /// `None` if the file that begins at `first` is unreadable, or has no block.
    fn read(ledger: &StoredLedger, first: LogIndex) -> Option<Self> {
        let (mut last, mut first_block, mut last_block, mut has_certificate) = (first, None, None, false);
        for record in (ledger.records)(first) {
            let record =
                record.ok()?.danger_unchecked("a false record only causes or prevents a copy, which is verified");
            last = record.index;
            if record.kind == EntryKind::Block {
                let header = SealedBlock::from_shared(&record.payload).ok()?.header;
                has_certificate |= header.kind == BlockKind::Certificate;
                first_block.get_or_insert_with(|| header.clone());
                last_block = Some(header);
            }
        }
        Some(Self { last, first_block: first_block?, last_block: last_block?, has_certificate })
    }
}
