//! Validates blocks: followers before they acknowledge, and the verifier for every block in a file.

use std::sync::Arc;

use synod_crypto::sha256;
use synod_types::{ConfigurationChange, Decode, DecodeError, Epoch, LogIndex, NodeId, Seqno, Time, View, limits};

use crate::block::SealedBlock;
use crate::certificate::Certificate;
use crate::epoch::EpochPublic;
use crate::governance::GovernancePublic;
use crate::header::BlockKind;
use crate::merkle::next_root;
use crate::signers::MaySign;
use crate::tip::Tip;

/// Checks that `block` continues `tip`, and that a listed node and the service signed it. Returns the new tip.
///
/// Does not check the sealed parts: see [`crate::open`]. Does not check the time against a clock either, which is up to
/// the caller. So are the approvals of a [self-signed recovery](SealedBlock::self_signed_by).
///
/// # Errors
/// The first mismatch.
pub fn check(block: &SealedBlock, tip: &Tip) -> Result<Tip, BlockRefused> {
    check_continues(block, tip)?;
    let public = check_whole(block, &*tip.signers)?;
    if block.header.kind.is_governance() && block.admin.is_empty() != tip.admin_is_public {
        return Err(BlockRefused::ShapeNotAllowed { kind: block.header.kind });
    }
    Ok(tip.after(block, public.as_ref()))
}

/// Like [`check`] for a later block. Only application blocks, certificates and the engine's entries may lie between: they change no signers.
pub(crate) fn check_later(block: &SealedBlock, tip: &Tip) -> Result<Tip, BlockRefused> {
    let header = &block.header;
    if header.index <= tip.index {
        return Err(BlockRefused::IndexOutOfOrder { expected: tip.index.next(), found: header.index });
    }
    if header.first_seqno <= tip.seqno {
        return Err(BlockRefused::SeqnoOutOfOrder { expected: tip.seqno.next(), found: header.first_seqno });
    }
    let mut parent = Tip {
        index: LogIndex(header.index.0 - 1),
        entry_view: header.view.max(tip.entry_view),
        chain: header.chain,
        seqno: Seqno(header.first_seqno.0 - 1),
        root: header.parent_root,
        ..tip.clone()
    };
    if parent.seqno > tip.seqno {
        (parent.tx_view, parent.signers) = (tip.open_view, Arc::new(tip.signers.without_retiring()));
    }
    check(block, &parent)
}

/// Like [`check`] for an application block, whose tip follows from its header. The caller must still pass the block to
/// [`check_alone`], with the signers of `tip`.
pub(crate) fn check_position(block: &SealedBlock, tip: &Tip) -> Result<Tip, BlockRefused> {
    assert_eq!(block.header.kind, BlockKind::Application, "other blocks may change the signers");
    check_continues(block, tip)?;
    Ok(tip.after(block, None))
}

/// Checks that `block` is complete, and that a node and the service of `keys` signed it, regardless of its position.
///
/// For blocks with a known position that are read back from untrusted storage.
///
/// # Errors
/// The first mismatch.
pub fn check_alone(block: &SealedBlock, keys: &impl MaySign) -> Result<(), BlockRefused> {
    check_whole(block, keys).map(|_| ())
}

fn check_whole(block: &SealedBlock, keys: &impl MaySign) -> Result<Option<GovernancePublic>, BlockRefused> {
    check_shape(block)?;
    check_parts(block)?;
    let public = read_public(block)?;
    check_signer(block, keys, public.as_ref())?;
    check_service(block, keys)?;
    Ok(public)
}

/// The first half of [`check`] for an application block. The block proves nothing before [`check_signatures`].
///
/// # Errors
/// The first mismatch, or if the block is of another kind.
pub fn check_without_signatures(block: &SealedBlock, tip: &Tip) -> Result<Tip, BlockRefused> {
    if block.header.kind != BlockKind::Application {
        return Err(BlockRefused::ShapeNotAllowed { kind: block.header.kind });
    }
    check_shape(block)?;
    check_parts(block)?;
    if tip.signers.node_keys(block).next().is_none() {
        return Err(BlockRefused::SignerUnknown { signer: block.header.signer });
    }
    check_position(block, tip)
}

/// The second half, with the same `tip`.
///
/// # Errors
/// Unless a listed node and the service have signed the block.
pub fn check_signatures(block: &SealedBlock, tip: &Tip) -> Result<(), BlockRefused> {
    check_signer(block, &*tip.signers, None)?;
    check_service(block, &*tip.signers)
}

impl BlockRefused {
    /// Whether one of the two signatures is wrong.
    pub const fn is_wrong_signature(&self) -> bool {
        matches!(self, Self::NodeSignatureInvalid { .. } | Self::ServiceSignatureInvalid)
    }
}

fn check_service(block: &SealedBlock, keys: &impl MaySign) -> Result<(), BlockRefused> {
    let is_signed = keys.service_keys().any(|key| block.service_signed(key));
    if is_signed { Ok(()) } else { Err(BlockRefused::ServiceSignatureInvalid) }
}

fn check_signer(
    block: &SealedBlock,
    keys: &impl MaySign,
    public: Option<&GovernancePublic>,
) -> Result<(), BlockRefused> {
    let signer = block.header.signer;
    let listed: Vec<_> = match (block.header.kind, public) {
        // Earlier node lists do not contain the new node.
        (BlockKind::Recovery, Some(public)) => {
            let new_node = public.nodes.as_ref().and_then(|nodes| nodes.get(&signer));
            let new_node = new_node.ok_or(BlockRefused::SignerUnknown { signer })?;
            keys.service_keys().chain([new_node]).collect()
        }
        _ => keys.node_keys(block).collect(),
    };
    if listed.is_empty() {
        return Err(BlockRefused::SignerUnknown { signer });
    }
    match listed.into_iter().any(|key| block.header_signed(key)) {
        true => Ok(()),
        false => Err(BlockRefused::NodeSignatureInvalid { signer }),
    }
}

/// The public part of a governance block; `None` for other blocks. The administrative part is either in it or sealed.
fn read_public(block: &SealedBlock) -> Result<Option<GovernancePublic>, BlockRefused> {
    match block.header.kind {
        BlockKind::Governance | BlockKind::Recovery => {}
        BlockKind::EpochStart => {
            EpochPublic::from_bytes(&block.public).map_err(BlockRefused::PublicPartUnreadable)?;
            return Ok(None);
        }
        BlockKind::Certificate => {
            Certificate::from_bytes(&block.public).map_err(BlockRefused::PublicPartUnreadable)?;
            return Ok(None);
        }
        _ => return Ok(None),
    }
    let public = GovernancePublic::from_bytes(&block.public).map_err(BlockRefused::PublicPartUnreadable)?;
    if public.admin.is_some() == block.admin.is_empty() {
        Ok(Some(public))
    } else {
        Err(BlockRefused::ShapeNotAllowed { kind: block.header.kind })
    }
}

fn check_continues(block: &SealedBlock, tip: &Tip) -> Result<(), BlockRefused> {
    let header = &block.header;
    if header.network != tip.network {
        return Err(BlockRefused::OtherNetwork);
    }
    tip.check_follows(header.index, header.view)?;
    // The first entry of a leader belongs to the engine.
    if header.view != tip.entry_view {
        return Err(BlockRefused::ViewNotBegun { view: header.view });
    }
    if header.chain != tip.chain {
        return Err(BlockRefused::OtherHistory);
    }
    if header.first_seqno != tip.seqno.next() {
        return Err(BlockRefused::SeqnoOutOfOrder { expected: tip.seqno.next(), found: header.first_seqno });
    }
    if header.parent_root != tip.root {
        return Err(BlockRefused::OtherParentRoot);
    }
    let expected = if header.kind == BlockKind::EpochStart { tip.epoch.next() } else { tip.epoch };
    if header.epoch != expected {
        return Err(BlockRefused::OtherEpoch { expected, found: header.epoch });
    }
    if header.time < tip.time {
        return Err(BlockRefused::TimeBackwards { before: tip.time, found: header.time });
    }
    if header.committed < tip.committed || header.committed > tip.seqno {
        return Err(BlockRefused::CommittedOutOfRange { found: header.committed });
    }
    check_view(block, tip)
}

/// Each view starts with exactly one opening block.
fn check_view(block: &SealedBlock, tip: &Tip) -> Result<(), BlockRefused> {
    let header = &block.header;
    let opens = header.kind.opens_view();
    if opens != (header.view > tip.open_view) {
        return Err(if opens {
            BlockRefused::ViewOpenedTwice { view: header.view }
        } else {
            BlockRefused::ViewNotOpened { view: header.view }
        });
    }
    if !opens && header.salt != tip.salt {
        return Err(BlockRefused::OtherSalt);
    }
    Ok(())
}

/// Checks the allowed content of each kind of block.
fn check_shape(block: &SealedBlock) -> Result<(), BlockRefused> {
    let (count, application, admin) =
        (block.header.count as usize, !block.application.is_empty(), !block.admin.is_empty());
    let fits = match block.header.kind {
        BlockKind::Genesis => false,
        BlockKind::ViewStart | BlockKind::EpochStart | BlockKind::Certificate => count == 0 && !application && !admin,
        BlockKind::Application => (1..=limits::BLOCK_TRANSACTIONS_MAX).contains(&count) && application && !admin,
        BlockKind::Governance | BlockKind::Recovery => count == 1 && !application,
    };
    let is_public = !matches!(block.header.kind, BlockKind::ViewStart | BlockKind::Application);
    let fits = fits && block.leaves.len() == count && block.public.is_empty() != is_public;
    if fits { Ok(()) } else { Err(BlockRefused::ShapeNotAllowed { kind: block.header.kind }) }
}

/// Checks the header's digests of leaves and parts.
///
/// # Errors
/// The first digest that differs.
pub fn check_parts(block: &SealedBlock) -> Result<(), BlockRefused> {
    let header = &block.header;
    if block.leaves.len() != header.count as usize || next_root(header.parent_root, &block.leaves) != header.root {
        return Err(BlockRefused::LeavesChanged);
    }
    for (part, digest, refused) in [
        (&block.public, header.public, BlockRefused::PublicPartChanged),
        (&block.application, header.application, BlockRefused::ApplicationPartChanged),
        (&block.admin, header.admin, BlockRefused::AdminPartChanged),
    ] {
        if sha256(&[part]) != digest {
            return Err(refused);
        }
    }
    Ok(())
}

/// The reason why a block is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BlockRefused {
    /// The block belongs to another network.
    #[error("the block belongs to another network")]
    OtherNetwork,
    /// The block has another index than the next one.
    #[error("the entry has index {found}, expected {expected}")]
    IndexOutOfOrder {
        /// The expected index.
        expected: LogIndex,
        /// The actual index.
        found: LogIndex,
    },
    /// The view is lower than that of the previous entry.
    #[error("view {found} follows view {before}")]
    ViewBackwards {
        /// The view of the previous entry.
        before: View,
        /// The view of the entry.
        found: View,
    },
    /// The chain over the previous entries does not match.
    #[error("the block was built on another history")]
    OtherHistory,
    /// The first transaction is not the next one.
    #[error("the block starts with transaction {found}, expected {expected}")]
    SeqnoOutOfOrder {
        /// The expected seqno.
        expected: Seqno,
        /// The actual seqno.
        found: Seqno,
    },
    /// The previous root does not match.
    #[error("the block was built on another root")]
    OtherParentRoot,
    /// The block belongs to another epoch.
    #[error("the block has epoch {found}, expected {expected}")]
    OtherEpoch {
        /// The current epoch.
        expected: Epoch,
        /// The epoch of the block.
        found: Epoch,
    },
    /// The time is earlier than that of the previous block.
    #[error("time {} us follows {} us", found.0, before.0)]
    TimeBackwards {
        /// The time of the previous block.
        before: Time,
        /// The time of the block.
        found: Time,
    },
    /// The committed seqno is lower than in an earlier block, or not in the ledger yet.
    #[error("the block has the invalid committed transaction {found}")]
    CommittedOutOfRange {
        /// The committed seqno.
        found: Seqno,
    },
    /// A second engine entry starts the same view.
    #[error("view {view} starts twice")]
    ViewBegunTwice {
        /// The view.
        view: View,
    },
    /// The block belongs to a view that no engine entry started.
    #[error("view {view} was not started")]
    ViewNotBegun {
        /// The view.
        view: View,
    },
    /// The block belongs to a view without an opening block.
    #[error("view {view} was not opened")]
    ViewNotOpened {
        /// The view.
        view: View,
    },
    /// The view has a second opening block.
    #[error("view {view} is opened twice")]
    ViewOpenedTwice {
        /// The view.
        view: View,
    },
    /// A configuration change without a governance decision.
    #[error("the configuration change does not match the node list: {change}")]
    ConfigurationNotGoverned {
        /// The change.
        change: ConfigurationChange,
    },
    /// The salt differs from that of the view.
    #[error("the salt of the block does not match its view")]
    OtherSalt,
    /// The content does not match the kind of block.
    #[error("the content of the block does not match its kind {kind:?}")]
    ShapeNotAllowed {
        /// The block's kind.
        kind: BlockKind,
    },
    /// The leaves do not match the root.
    #[error("the leaves do not match the root")]
    LeavesChanged,
    /// The public part does not match the header.
    #[error("the public part does not match the header")]
    PublicPartChanged,
    /// The sealed application part does not match the header.
    #[error("the application part does not match the header")]
    ApplicationPartChanged,
    /// The sealed administrative part does not match the header.
    #[error("the administrative part does not match the header")]
    AdminPartChanged,
    /// The signer is not in the node list.
    #[error("signer {signer} is not in the node list")]
    SignerUnknown {
        /// The signer.
        signer: NodeId,
    },
    /// The signature of the signer is invalid.
    #[error("the signature of node {signer} is invalid")]
    NodeSignatureInvalid {
        /// The signer.
        signer: NodeId,
    },
    /// The signature of the service is invalid.
    #[error("the signature of the service is invalid")]
    ServiceSignatureInvalid,
    /// The block is not a valid genesis block.
    #[error("not a genesis block")]
    NotAGenesisBlock,
    /// The public part is malformed.
    #[error("the public part is malformed: {0}")]
    PublicPartUnreadable(#[source] DecodeError),
}
