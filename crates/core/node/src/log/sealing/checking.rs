//! Checks and opens the entries that a node receives from a leader or reads from its disk.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use synod_companion::reports::removed_asker;
use synod_crypto::VerifyingKey;
use synod_governance::protocol::Feature;
use synod_governance::{Mode, Tables};
use synod_ledger::{
    BlockHeader, BlockKind, BlockRefused, Certificate, Content, EpochPublic, GovernancePublic, OpenRefused,
    RequestRecord, SealedBlock, Tip, check, check_alone, check_signatures, check_without_signatures, open_in,
};
use synod_types::boundary::{EntryKind, LogRecord};
use synod_types::{ConfigurationChange, ConfigurationStep, Decode, DecodeError, Digest, Encode, Epoch};
use synod_worker::Apply;

use super::Seals;
use crate::governance::audit::{AuditRefused, reexecute};
use crate::governance::settings::{applied, is_as_decided};
use crate::governance::tables::kind;
use crate::governance::{self, Governance, rotates};
use crate::keys::recovery::RecoveryRecord;
use crate::log::certification::{Certification, Uncertified};
use crate::log::chain::{Position, Readable};
use crate::precautions::Precaution;

/// Why an entry is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CheckRefused {
    /// The payload is not a block.
    #[error("the entry is not a block")]
    NotABlock(#[from] DecodeError),
    /// The block does not extend the ledger, or its signature is invalid.
    #[error("the block does not extend the ledger")]
    Block(#[from] BlockRefused),
    /// The block was sealed with other keys, or its content does not match its header.
    #[error("the block cannot be decrypted")]
    Sealed(#[from] OpenRefused),
    /// The number of write sets differs from the number of transactions.
    #[error("the block lacks the write set of a transaction")]
    WithoutContent,
    /// A write set of the block cannot be decoded.
    #[error("a write set of the block cannot be decoded")]
    WriteSet(#[source] DecodeError),
    /// The governance request leads to another result.
    #[error("the block contradicts its governance request")]
    Governance(#[from] AuditRefused),
    /// The block applies settings that members did not decide, or that the adapter already has.
    #[error("the block applies settings that are not the next decided ones")]
    SettingsNotDue,
    /// The block has results of followers although members allow none, or names a key that is not in the node list.
    #[error("the block has results of a node that may compute none")]
    SpeculationNotAllowed,
    /// Some nodes may not be able to read the block, or it lacks the salt that the protocol requires.
    #[error("the block has a format that members have not decided on")]
    FormatNotDecided,
    /// The block sets what only members may decide. Nodes would delete their history before such a horizon.
    #[error("the block writes the horizon or the size of runs, which only governance sets")]
    WritesForGovernance,
    /// The block announces another service key than the derived one.
    #[error("the block announces an unexpected service key")]
    ServiceDiffers,
    /// None of this node's keys opens the genesis block.
    #[error("this node does not have the first session keys")]
    FirstKeysUnknown,
    /// The epoch's keys are unknown to this node.
    #[error("this node does not have the session keys of epoch {epoch}")]
    KeysUnknown {
        /// The epoch that begins with the block, or the one that yields the history key if the block needs that.
        epoch: Epoch,
        /// The check value of its keys.
        check: Digest,
    },
    /// The shares of the network's keys differ from those that this node computes.
    #[error("the block contains wrong shares of the network's keys")]
    SharesDiffer,
    /// The entry would let a validator vote.
    #[error("the entry would let a validator vote")]
    ValidatorPromoted,
    /// The entry breaks the rules for certificates.
    #[error("the entry is not certified as it must be")]
    Uncertified(#[from] Uncertified),
    /// The block has a request that no correct leader would record there.
    #[error("the block has a request that may not be recorded")]
    RequestNotAllowed,
    /// The record contradicts the header of its block.
    #[error("the record contradicts the header of its block")]
    RecordDiffers,
}

/// An application block that has passed all checks except those of its signatures.
pub struct Unverified {
    parent: Tip,
    position: Position,
}

impl Unverified {
    /// The header of the block.
    pub fn header(&self) -> &BlockHeader {
        &self.block().header
    }

    fn block(&self) -> &SealedBlock {
        self.position.block.as_ref().expect("the entry is a block")
    }

    /// Completes the check.
    ///
    /// # Errors
    /// If a signature is invalid.
    pub fn verify(self) -> Result<Position, BlockRefused> {
        check_signatures(self.block(), &self.parent)?;
        Ok(self.position)
    }
}

impl Seals {
    /// Checks that `record` extends `parent`: its signatures, its encoding, and the result of a governance request. So
    /// the node rejects a block that it could not apply before it acknowledges it, and opens each block only once.
    ///
    /// # Errors
    /// If a check fails.
    pub fn check(&self, record: &LogRecord, parent: &Position) -> Result<Position, CheckRefused> {
        self.check_with(record, parent, check)
    }

    /// `None` unless `record` is a block that this node may store before it has checked the signatures.
    pub fn check_ahead(&self, record: &LogRecord, parent: &Position) -> Option<Unverified> {
        // Without the block, no signature would cover other entries before it.
        let follows_block = parent.record.kind == EntryKind::Block;
        if !follows_block || !parent.mode.writes_ahead() || parent.takes(Precaution::CheckBeforeStoring) {
            return None;
        }
        let position = self.check_with(record, parent, check_without_signatures).ok()?;
        let is_of_other_node = position.block.as_ref()?.header.signer != self.id;
        is_of_other_node.then(|| Unverified { parent: parent.tip.clone(), position })
    }

    fn check_with(
        &self,
        record: &LogRecord,
        parent: &Position,
        check_block: fn(&SealedBlock, &Tip) -> Result<Tip, BlockRefused>,
    ) -> Result<Position, CheckRefused> {
        let before = &parent.certification;
        let (tip, block, certification) = match record.kind {
            EntryKind::Engine => {
                let tip = parent.tip.after_engine_entry(record.index, record.view)?;
                let certification = before.after_engine_entry(&tip, &parent.tables);
                (tip, None, certification)
            }
            EntryKind::Configuration => {
                let change = ConfigurationChange::from_bytes(&record.payload)?;
                let entry =
                    Tables::new(&parent.tables).node(change.node).expect("governance has read and written the tables");
                if change.step == ConfigurationStep::Promote && entry.is_some_and(|entry| !entry.role.is_voter()) {
                    return Err(CheckRefused::ValidatorPromoted);
                }
                let tip = parent.tip.after_configuration_entry(record.index, record.view, change)?;
                let certification = before.after_change(change, &tip, &parent.tables)?;
                (tip, None, certification)
            }
            EntryKind::Block => {
                let block = decode(record)?;
                let tip = check_block(&block, &parent.tip)?;
                let is_recovery = block.header.kind == BlockKind::Recovery;
                if is_recovery && block.self_signed_by().is_some() == parent.mode.has(Feature::SignedDecisions) {
                    return Err(CheckRefused::FormatNotDecided);
                }
                let certification = certification_after(&block, parent)?;
                (tip, Some(block), certification)
            }
        };
        let mut position = Position { certification, ..Position::after(parent, tip, record.clone(), block) };
        position.certification.note_size(record, parent.mode);
        match position.block.clone() {
            Some(block) if record.count > 0 => self.opened(&block, parent, position),
            Some(block) if block.header.kind == BlockKind::EpochStart => self.epoch_started(&block, parent, position),
            _ => Ok(position),
        }
    }

    /// Checks the first block of an epoch against its keys.
    fn epoch_started(
        &self,
        block: &SealedBlock,
        parent: &Position,
        position: Position,
    ) -> Result<Position, CheckRefused> {
        let public = EpochPublic::from_bytes(&block.public)?;
        let unknown = CheckRefused::KeysUnknown { epoch: block.header.epoch, check: public.check };
        let keys = self.ring.find(public.check).ok_or(unknown)?;
        if keys.epoch != block.header.epoch {
            return Err(CheckRefused::SharesDiffer);
        }
        if keys.is_hybrid() != parent.mode.has_hybrid_keys() {
            return Err(CheckRefused::FormatNotDecided);
        }
        let link = self.link_before(parent, keys).next();
        Ok(position.with_epoch(parent.sealer.with_keys(keys.clone()), link))
    }

    /// Like [`Self::check`], for a record that this node has not acknowledged yet: also checks the shares of the network's
    /// keys. This takes milliseconds.
    ///
    /// # Errors
    /// If a check fails.
    pub fn check_new(&self, record: &LogRecord, parent: &Position) -> Result<Position, CheckRefused> {
        let position = self.check(record, parent)?;
        position.certification.check_backlog(&position.tip)?;
        self.check_shares(&position, parent)?;
        Ok(position)
    }

    /// The part of [`Self::check_new`] for the shares.
    ///
    /// # Errors
    /// If they are not those that the tables and the keys lead to.
    pub fn check_shares(&self, position: &Position, parent: &Position) -> Result<(), CheckRefused> {
        let Some(block) = &position.block else { return Ok(()) };
        let is_right = match block.header.kind {
            BlockKind::EpochStart => {
                EpochPublic::from_bytes(&block.public)?
                    == self.epoch_public(parent, position.sealer.keys(), block.header.time)?
            }
            BlockKind::Governance | BlockKind::Recovery => {
                let recovery = match self.recovery_after(parent, &position.tables, block.header.time) {
                    // This node may get no keys any more, but must learn that members have removed its key.
                    Err(_) if self.lists_own_key(parent) && !self.lists_own_key(position) => {
                        RecoveryRecord::from_bytes(&position.recovery)?;
                        return Ok(());
                    }
                    recovery => recovery?.map(|recovery| recovery.to_bytes().into()),
                };
                GovernancePublic::from_bytes(&block.public)?.recovery == recovery
            }
            BlockKind::Genesis | BlockKind::ViewStart | BlockKind::Application | BlockKind::Certificate => true,
        };
        if is_right { Ok(()) } else { Err(CheckRefused::SharesDiffer) }
    }

    /// Adds the decrypted content of its block to the position.
    fn opened(&self, block: &SealedBlock, parent: &Position, position: Position) -> Result<Position, CheckRefused> {
        let opened = open_in(&self.hashing, block, parent.sealer.keys())?;
        let (content, governance) = match (opened.content, opened.admin) {
            (Some(content), _) if !is_as_decided(&content, &parent.settings, &parent.tables) => {
                return Err(CheckRefused::SettingsNotDue);
            }
            // Members have decided that no further transaction is encrypted under classical keys.
            (Some(_), _) if parent.awaits_hybrid_keys() => return Err(CheckRefused::FormatNotDecided),
            (Some(content), _) if content.is_packed && !parent.mode.has(Feature::PackedBlocks) => {
                return Err(CheckRefused::FormatNotDecided);
            }
            (Some(content), _) if content.is_salted != parent.mode.has(Feature::SaltedDigests) => {
                return Err(CheckRefused::FormatNotDecided);
            }
            (Some(content), _) if !may_be_speculated(&content, Tables::new(&parent.tables), parent.mode) => {
                return Err(CheckRefused::SpeculationNotAllowed);
            }
            (Some(content), _) if !content.signed.is_empty() && !parent.mode.requires_signatures() => {
                return Err(CheckRefused::FormatNotDecided);
            }
            (Some(content), _) if content.has_signed_batches() && !parent.mode.has(Feature::SignedBatches) => {
                return Err(CheckRefused::FormatNotDecided);
            }
            (Some(content), _) if parent.takes(Precaution::CheckRequests) && !may_be_recorded(&content, parent) => {
                return Err(CheckRefused::RequestNotAllowed);
            }
            (Some(content), _) => (content, None),
            (None, Some(admin)) => {
                let (audited, tables) = reexecute(&parent.tables, block, &admin)?;
                let service = rotates(&parent.tables, &tables).then(|| self.next_service(parent, &block.header.salt));
                let expected = service.as_ref().unwrap_or(parent.sealer.service()).verifying_key();
                if position.tip.signers.keys().service != *expected {
                    return Err(CheckRefused::ServiceDiffers);
                }
                (governance::content(&admin)?, Some(Governance { tables, events: audited.events, service }))
            }
            (None, None) => return Err(CheckRefused::WithoutContent),
        };
        let mut readable = Readable::new(block.header.first_seqno, content).map_err(CheckRefused::WriteSet)?;
        if readable.apply.write_sets.len() != block.header.count as usize {
            return Err(CheckRefused::WithoutContent);
        }
        // Nodes of earlier releases would store the notes.
        if !readable.content.is_packed && readable.apply.is_abridged() {
            return Err(CheckRefused::FormatNotDecided);
        }
        if readable.apply.has_decided_writes() {
            return Err(CheckRefused::WritesForGovernance);
        }
        if let Some(Governance { tables, .. }) = &governance {
            readable.apply = Apply::one(block.header.first_seqno, &governance::worker_writes(&parent.tables, tables));
        }
        let position = position.with_content(&readable.content);
        let position = Position { content: Some(Arc::new(readable)), ..position };
        Ok(match governance {
            Some(governance) => position.with_governance(governance),
            None => position,
        })
    }

    /// Whether a record from the host's disk is the entry with this index and view. `opens_view` says whether the
    /// previous entry has an earlier view. `change` is the configuration change that this node knows at this index, if
    /// any.
    ///
    /// The first entry of a view is an unsigned engine entry. Configuration changes are unsigned too, but known. All
    /// other entries are signed blocks. So the host cannot replace a block with an unsigned entry.
    pub fn is_authentic(&self, record: &LogRecord, opens_view: bool, change: Option<ConfigurationChange>) -> bool {
        match record.kind {
            EntryKind::Engine => opens_view,
            EntryKind::Configuration => change.is_some_and(|change| record.payload == change.to_bytes()),
            EntryKind::Block => !opens_view && decode(record).is_ok_and(|block| self.is_signed_by_network(&block)),
        }
    }

    fn is_signed_by_network(&self, block: &SealedBlock) -> bool {
        let was_listed = |key: VerifyingKey| self.key_history.had_key(block.header.signer, key.digest());
        check_alone(block, &*self.key_history).is_ok() && block.self_signed_by().is_none_or(was_listed)
    }
}

/// The state of certificates after `block`, apart from what its governance transaction changes.
fn certification_after(block: &SealedBlock, parent: &Position) -> Result<Certification, CheckRefused> {
    let (before, header) = (&parent.certification, &block.header);
    if header.kind != BlockKind::Certificate {
        before.check_block(&parent.tip, header)?;
        return Ok(before.clone());
    }
    let certificate = Certificate::from_bytes(&block.public)?;
    before.check_record(&parent.tip, header, &certificate)?;
    Ok(before.after_record(&certificate))
}

/// Whether a correct leader may record these requests after `parent`: the network serves applications under the decided settings, each
/// actor has its recorded role, and each request writes. Settings have no actor.
fn may_be_recorded(content: &Content, parent: &Position) -> bool {
    let tables = Tables::new(&parent.tables);
    let mut listed_kinds = BTreeMap::new();
    let has_role = |RequestRecord { actor, adapter, calls, .. }: &RequestRecord| {
        let read_kind = || tables.actor(&actor.id).map(|entry| entry.map(|entry| kind(entry.role)));
        let Ok(listed) = listed_kinds.entry(actor.id).or_insert_with(read_kind) else { return false };
        let inputs = calls.iter().map(|call| &call.input);
        let allowed = listed.or_else(|| Some(removed_asker(tables.mode().ok()?, actor.id, *adapter, inputs)?.kind));
        allowed.is_some_and(|allowed| allowed as u8 == actor.kind)
    };
    let is_serving = tables.pause() == Ok(None) && !parent.settings.is_due();
    let all_write = content.requests.iter().all(|request| request.calls.iter().any(|call| call.write_set.is_some()));
    applied(content).is_some() || is_serving && all_write && content.requests.iter().all(has_role)
}

/// Whether `tables` allow the speculated requests of `content`. Their signatures matter only if a result is wrong.
pub(crate) fn may_be_speculated(content: &Content, tables: Tables<'_>, mode: Mode) -> bool {
    let signers: BTreeSet<_> = content.speculated.iter().map(|speculated| (speculated.node, &speculated.key)).collect();
    // The point is the end of a SubjectPublicKeyInfo.
    let is_listed =
        |(node, key): (_, &[u8; _])| matches!(tables.node(node), Ok(Some(it)) if it.public_key.ends_with(key));
    signers.is_empty() || mode.speculation_gas_min().is_some() && signers.into_iter().all(is_listed)
}

/// Decodes the block of a record and checks the record against its header.
pub(crate) fn decode(record: &LogRecord) -> Result<SealedBlock, CheckRefused> {
    let block = SealedBlock::from_shared(&record.payload)?;
    let header = &block.header;
    let facts = (header.index, header.view, header.first_seqno, header.count, EntryKind::Block);
    if facts == (record.index, record.view, record.first_seqno, record.count, record.kind) {
        Ok(block)
    } else {
        Err(CheckRefused::RecordDiffers)
    }
}
