//! How a ledger stays verifiable after nodes have deleted its oldest blocks.
//!
//! ```text
//! genesis ── outline of the deleted part ──▶ first kept block ── horizon ── ... ── the governance block that names the horizon
//! ```
//! The [outline](crate::BlockKind::is_in_outline) leads to the signers of the first kept block, whose header has the chain and the root over
//! all that is gone. No chain covers the outline itself. So the block that moves the horizon publishes a digest of the outline before it.
//! That shows a verifier two things: the network has allowed the deletion, and no governance block has vanished with the others.

use synod_crypto::sha256;
use synod_types::{Decode, Digest, LogIndex, Seqno};

use crate::block::SealedBlock;
use crate::governance::GovernancePublic;
use crate::header::BlockHeader;

/// The digest of an outline that continues the one with the digest `before` with `block`.
pub(crate) fn extend_outline(before: Digest, block: &BlockHeader) -> Digest {
    sha256(&[b"synod outline v1", &before.0, &block.digest().0])
}

/// The deleted part of a ledger that is being verified.
#[derive(Clone, Debug)]
pub(crate) struct DeletedPart {
    /// The first kept entry.
    pub end: LogIndex,
    /// Its first transaction, once it is verified.
    pub first_seqno: Option<Seqno>,
    /// The digest of the outline before each later entry at which it has changed, ascending. Empty once a horizon has allowed the deletion.
    digests: Vec<(LogIndex, Digest)>,
}

/// A block names another outline than the ledger has.
pub(crate) struct OutlineDiffers;

impl DeletedPart {
    /// The part before the entry `end`, whose outline has this digest.
    pub fn new(end: LogIndex, outline: Digest) -> Self {
        Self { end, first_seqno: None, digests: vec![(end, outline)] }
    }

    /// Whether a block has named a horizon that covers this part.
    pub const fn is_allowed(&self) -> bool {
        self.digests.is_empty()
    }

    /// Notes the next kept `block`, after which the `outline` has this digest.
    pub fn note(&mut self, block: &SealedBlock, outline: Digest) -> Result<(), OutlineDiffers> {
        let header = &block.header;
        self.first_seqno.get_or_insert(header.first_seqno);
        if self.is_allowed() || !header.kind.is_in_outline() {
            return Ok(());
        }
        self.digests.push((header.index.next(), outline));
        let public = header.kind.is_governance().then(|| GovernancePublic::from_bytes(&block.public));
        let Some(Ok(GovernancePublic { horizon: Some(horizon), .. })) = public else { return Ok(()) };
        match self.digests.iter().rfind(|(index, _)| *index <= horizon.index) {
            // An earlier horizon, which does not cover this part.
            None => {}
            Some((_, digest)) if *digest == horizon.outline => self.digests = Vec::new(),
            Some(_) => return Err(OutlineDiffers),
        }
        Ok(())
    }
}
