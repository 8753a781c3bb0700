//! Opens blocks: decrypts the parts and checks them against the leaves.

use bytes::Bytes;
use synod_crypto::{AdminKey, ApplicationKey, OpenError, SealingKey, SessionKeys};
use synod_types::{Decode, DecodeError, Epoch, Seqno, TxId};

use crate::block::SealedBlock;
use crate::content::{AdminRecord, Content};
use crate::genesis::GenesisPublic;
use crate::governance::GovernancePublic;
use crate::header::BlockKind;
use crate::leaf::Leaf;
use crate::leaves::{Transaction, hash_subtrees, transactions};
use crate::pool::JobPool;

/// The decrypted parts of a block.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Opened {
    /// The application part, if the block has one.
    pub content: Option<Content>,
    /// The administrative part, if the block has one.
    pub admin: Option<AdminRecord>,
    /// The components of each transaction's leaf.
    pub leaves: Vec<Leaf>,
}

/// Opens a validated block.
///
/// # Errors
/// If the keys do not match, or the content does not match the leaves. In the latter case, the leader violated the
/// protocol.
pub fn open(block: &SealedBlock, keys: &SessionKeys) -> Result<Opened, OpenRefused> {
    open_in(&JobPool::default(), block, keys)
}

/// Like [`open`], but hashes the leaves in `pool`.
///
/// # Errors
/// As [`open`].
pub fn open_in(pool: &JobPool, block: &SealedBlock, keys: &SessionKeys) -> Result<Opened, OpenRefused> {
    let header = &block.header;
    if header.epoch != keys.epoch {
        return Err(OpenRefused::OtherEpoch { block: header.epoch, keys: keys.epoch });
    }
    let (content, admin) = (open_application(block, &keys.application)?, open_admin(block, Some(&keys.admin))?);
    let transactions = transactions(header.kind, content.as_ref(), admin.as_ref(), &block.public);
    let leaves = check_leaves(block, transactions, keys, pool)?;
    Ok(Opened { content, admin, leaves })
}

/// The administrative part of a block with public governance.
fn public_admin(block: &SealedBlock) -> Result<Option<AdminRecord>, DecodeError> {
    match block.header.kind {
        BlockKind::Genesis => Ok(GenesisPublic::from_bytes(&block.public)?.admin),
        BlockKind::Governance | BlockKind::Recovery => Ok(GovernancePublic::from_bytes(&block.public)?.admin),
        BlockKind::ViewStart | BlockKind::EpochStart | BlockKind::Certificate | BlockKind::Application => Ok(None),
    }
}

/// Opens only the application part of a validated block, for auditors with just that key. `None` if the block has none.
///
/// # Errors
/// If the key is wrong, or the content is malformed.
pub fn open_application(block: &SealedBlock, key: &ApplicationKey) -> Result<Option<Content>, OpenRefused> {
    if block.application.is_empty() {
        return Ok(None);
    }
    let header = &block.header;
    let key = SealingKey::application(key, header.view, header.signer, &header.salt);
    let bytes = key.open(header.first_seqno.0, 0, &header.associated().0, &block.application)?;
    Ok(Some(Content::from_shared(&Bytes::from(bytes))?))
}

/// Opens only the administrative part of a validated block, for auditors with just that key, or without a key if
/// governance is public. `None` if the block has no administrative part.
///
/// The encryption, or the header's digest of the public part, proves that the part belongs to this block.
///
/// # Errors
/// If the key is missing or wrong, or the content is malformed.
pub fn open_admin(block: &SealedBlock, key: Option<&AdminKey>) -> Result<Option<AdminRecord>, OpenRefused> {
    if block.admin.is_empty() {
        return Ok(public_admin(block)?);
    }
    let header = &block.header;
    let key = key.ok_or(OpenRefused::NoKey)?;
    let key = SealingKey::admin(key, header.view, header.signer, &header.salt);
    let bytes = key.open(header.first_seqno.0, 0, &header.associated().0, &block.admin)?;
    Ok(Some(AdminRecord::from_shared(&Bytes::from(bytes))?))
}

fn check_leaves(
    block: &SealedBlock,
    transactions: Vec<Transaction>,
    keys: &SessionKeys,
    pool: &JobPool,
) -> Result<Vec<Leaf>, OpenRefused> {
    let first = TxId::new(block.header.view, block.header.first_seqno);
    if transactions.len() != block.leaves.len() {
        return Err(OpenRefused::LeavesDiffer { seqno: first.seqno });
    }
    let subtrees = hash_subtrees(transactions, first, &keys.application.evidence_key(), pool, |subtree| subtree);
    let digests = subtrees.iter().flat_map(|subtree| &subtree.digests);
    if let Some(place) = digests.zip(&block.leaves).position(|(computed, shown)| computed != shown) {
        return Err(OpenRefused::LeavesDiffer { seqno: first.seqno.plus(place as u64) });
    }
    Ok(subtrees.into_iter().flat_map(|subtree| subtree.leaves).collect())
}

/// The reason why a block cannot be opened.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OpenRefused {
    /// The keys belong to another epoch.
    #[error("the block has epoch {block}, but the keys have epoch {keys}")]
    OtherEpoch {
        /// The block's epoch.
        block: Epoch,
        /// The keys' epoch.
        keys: Epoch,
    },
    /// The administrative part is sealed, and there is no key.
    #[error("the administrative part is sealed")]
    NoKey,
    /// Decryption failed.
    #[error(transparent)]
    Sealed(#[from] OpenError),
    /// The decrypted content is malformed.
    #[error("the sealed part is malformed: {0}")]
    Unreadable(#[from] DecodeError),
    /// The content of a transaction does not match its leaf.
    #[error("the content of transaction {seqno} does not match its leaf")]
    LeavesDiffer {
        /// The first such transaction.
        seqno: Seqno,
    },
}
