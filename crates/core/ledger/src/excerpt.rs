//! Authenticates records from the middle of a ledger, which a node has lost and another one sends again.
//!
//! ```text
//!  sent:   a block ─ … ─ the wanted records ─ … ─ the anchor, a later block that the node still has
//! ```
//! Each block's header contains the chain over all earlier entries. So the anchor determines the entries before it, and neither the
//! sender nor a leader that has signed two histories can offer others. The chain leaves out the signatures, and the seqnos of
//! unsigned entries. These are checked one by one. A signature counts only if its key was in force at that block, because the sender
//! may still have earlier keys.

use std::ops::Range;

use synod_types::boundary::{EntryKind, LogRecord};
use synod_types::limits::BLOCK_BYTES_MAX;
use synod_types::{ConfigurationChange, Decode, DecodeError, Digest, LogIndex, Seqno};

use crate::block::SealedBlock;
use crate::chain::{chain_next, configuration_entry_digest, engine_entry_digest};
use crate::check::{BlockRefused, check_alone};
use crate::genesis::check_genesis;
use crate::governance::GovernancePublic;
use crate::header::BlockKind;
use crate::signers::Signers;

/// Consecutive records that must begin with a block, and lead to the anchor.
#[derive(Clone, Debug)]
pub struct Excerpt {
    keys: KnownKeys,
    wanted: Range<LogIndex>,
    anchor: LogRecord,
    next_index: LogIndex,
    /// The end of the records so far; `None` before the first one.
    end: Option<End>,
    /// The wanted records so far. They are not authentic before the anchor has arrived.
    records: Vec<LogRecord>,
    bytes: usize,
}

/// What the next record must continue.
#[derive(Clone, Copy, Debug)]
struct End {
    chain: Digest,
    next_seqno: Seqno,
}

/// Why a record does not belong to an [`Excerpt`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ExcerptRefused {
    /// The payload is neither a block nor a configuration change.
    #[error("a record is malformed: {0}")]
    Malformed(#[from] DecodeError),
    /// The record does not continue the previous one, or no known key has signed it.
    #[error(transparent)]
    Refused(#[from] BlockRefused),
    /// The record's header does not match its payload.
    #[error("record {0} does not match its content")]
    RecordDiffers(LogIndex),
    /// Only a block states the chain before it.
    #[error("the records do not begin with a block")]
    NoFirstBlock,
    /// The sender has another block in place of the anchor.
    #[error("the records do not lead to the ledger of this node")]
    OtherAnchor,
    /// The wanted records are larger than any file.
    #[error("the records exceed {EXCERPT_BYTES_MAX} bytes")]
    TooLarge,
}

impl Excerpt {
    /// Expects the records from the block `start` up to `anchor`, and keeps the `wanted` ones among them. `keys` must be those
    /// before `start`. If that block is not wanted, they may also be those after it.
    pub const fn new(keys: KnownKeys, start: LogIndex, wanted: Range<LogIndex>, anchor: LogRecord) -> Self {
        Self { keys, wanted, anchor, next_index: start, end: None, records: Vec::new(), bytes: 0 }
    }

    /// The first and the last record that have still to arrive.
    pub const fn missing(&self) -> (LogIndex, LogIndex) {
        (self.next_index, self.anchor.index)
    }

    /// Checks the next record. If it is the anchor, returns the wanted records, which are then authentic.
    ///
    /// # Errors
    /// The first mismatch. The excerpt is unusable afterwards.
    pub fn push(&mut self, record: LogRecord) -> Result<Option<Vec<LogRecord>>, ExcerptRefused> {
        if record.index != self.next_index {
            return Err(BlockRefused::IndexOutOfOrder { expected: self.next_index, found: record.index }.into());
        }
        if let Some(end) = self.end
            && record.first_seqno != end.next_seqno
        {
            return Err(BlockRefused::SeqnoOutOfOrder { expected: end.next_seqno, found: record.first_seqno }.into());
        }
        let chain = match record.kind {
            EntryKind::Block => self.chain_after_block(&record)?,
            EntryKind::Engine | EntryKind::Configuration => self.chain_after_unsigned(&record)?,
        };
        if record.index == self.anchor.index {
            // A leader may have given each node other signatures.
            let anchor = SealedBlock::from_shared(&self.anchor.payload)?;
            if chain != chain_next(anchor.header.chain, anchor.entry_digest()) {
                return Err(ExcerptRefused::OtherAnchor);
            }
            return Ok(Some(std::mem::take(&mut self.records)));
        }
        // The sender has chosen these numbers, and only the anchor will confirm them.
        let next_seqno = Seqno(record.first_seqno.0.saturating_add(record.count.into()));
        self.end = Some(End { chain, next_seqno });
        self.next_index = record.index.next();
        if self.wanted.contains(&record.index) {
            self.bytes += record.payload.len();
            if self.bytes > EXCERPT_BYTES_MAX {
                return Err(ExcerptRefused::TooLarge);
            }
            self.records.push(record);
        }
        Ok(None)
    }

    fn chain_after_block(&mut self, record: &LogRecord) -> Result<Digest, ExcerptRefused> {
        let block = SealedBlock::from_shared(&record.payload)?;
        if block.to_record() != *record {
            return Err(ExcerptRefused::RecordDiffers(record.index));
        }
        if self.end.is_some_and(|end| end.chain != block.header.chain) {
            return Err(BlockRefused::OtherHistory.into());
        }
        // The node still has such a block, and needs only its chain from the sender.
        let is_known = record.index <= self.keys.last_block && !self.wanted.contains(&record.index);
        if !is_known {
            self.keys.check(&block)?;
        }
        Ok(chain_next(block.header.chain, block.entry_digest()))
    }

    fn chain_after_unsigned(&self, record: &LogRecord) -> Result<Digest, ExcerptRefused> {
        let end = self.end.ok_or(ExcerptRefused::NoFirstBlock)?;
        if record.count != 0 {
            return Err(ExcerptRefused::RecordDiffers(record.index));
        }
        if record.kind == EntryKind::Configuration {
            let change = ConfigurationChange::from_bytes(&record.payload)?;
            return Ok(chain_next(end.chain, configuration_entry_digest(record.index, record.view, change)));
        }
        if !record.payload.is_empty() {
            return Err(ExcerptRefused::RecordDiffers(record.index));
        }
        Ok(chain_next(end.chain, engine_entry_digest(record.index, record.view)))
    }
}

/// The keys that may sign the next block, as far as the genesis block and later signed blocks have shown them.
#[derive(Clone, Debug)]
pub struct KnownKeys {
    network: Digest,
    /// `None` before the genesis block.
    signers: Option<Signers>,
    last_block: LogIndex,
    /// The transaction after `last_block`, if it is known.
    next_seqno: Option<Seqno>,
}

impl KnownKeys {
    /// Begins before the genesis block of `network`.
    pub const fn new(network: Digest) -> Self {
        Self { network, signers: None, last_block: LogIndex(0), next_seqno: None }
    }

    /// Begins with the authentic `signers` after `last_block`. The next block must not be left out.
    pub const fn after(network: Digest, last_block: LogIndex, signers: Signers) -> Self {
        Self { network, signers: Some(signers), last_block, next_seqno: None }
    }

    /// The block after which these keys are in force; 0 before the genesis block.
    pub const fn last_block(&self) -> LogIndex {
        self.last_block
    }

    /// Learns the keys that the next record of the ledger announces. Application blocks may be left out.
    ///
    /// # Errors
    /// If it is a block that may announce keys, and the known ones have not signed it. Nothing has changed then.
    pub fn learn(&mut self, record: &LogRecord) -> Result<(), ExcerptRefused> {
        if record.kind != EntryKind::Block {
            return Ok(());
        }
        let block = SealedBlock::from_shared(&record.payload)?;
        if block.header.kind == BlockKind::Genesis || block.header.kind.is_governance() {
            return Ok(self.check(&block)?);
        }
        Ok(self.advance(&block)?)
    }

    /// Checks the digests and the signatures of `block`, and learns the keys that it announces.
    fn check(&mut self, block: &SealedBlock) -> Result<(), BlockRefused> {
        if block.header.network != self.network {
            return Err(BlockRefused::OtherNetwork);
        }
        match &self.signers {
            Some(signers) => check_alone(block, signers)?,
            // The ID of the network is derived from these keys.
            None => self.signers = Some(Signers::new(check_genesis(block)?.0.keys)),
        }
        self.advance(block)
    }

    /// Moves past `block`, with the rules of [`crate::Tip`].
    fn advance(&mut self, block: &SealedBlock) -> Result<(), BlockRefused> {
        let header = &block.header;
        let signers = self.signers.as_mut().ok_or(BlockRefused::NotAGenesisBlock)?;
        if header.kind.is_governance() {
            let public = GovernancePublic::from_bytes(&block.public).map_err(BlockRefused::PublicPartUnreadable)?;
            *signers = signers.after(&public);
        }
        // A removed key may open views until the next transaction, which may be in a block that was left out.
        let has_skipped_transactions = self.next_seqno.is_some_and(|next| next != header.first_seqno);
        let ends_retirement = header.kind != BlockKind::Governance && (header.count > 0 || has_skipped_transactions);
        if ends_retirement && signers.has_retiring() {
            *signers = signers.without_retiring();
        }
        self.last_block = header.index;
        self.next_seqno = Some(Seqno(header.first_seqno.0.saturating_add(header.count.into())));
        Ok(())
    }
}

/// The most bytes of wanted records in an excerpt. They belong to one file, which is slightly larger than the largest block.
const EXCERPT_BYTES_MAX: usize = 2 * BLOCK_BYTES_MAX;
