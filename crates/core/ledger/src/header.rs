//! The block header: all public metadata of a block.

use synod_crypto::{SALT_SIZE, Signature, VerifyingKey, labels, sha256};
use synod_types::codec::DecodeReason;
use synod_types::ids::NUMBER_MAX;
use synod_types::{
    Decode, DecodeError, Decoder, Digest, Encode, Encoder, Epoch, LogIndex, NodeId, Seqno, Time, View, encode_variants,
};

use crate::chain::block_entry_digest;

/// The header of a block. The node signs its digest, and the chain covers it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BlockHeader {
    /// The network.
    pub network: Digest,
    /// The kind of block.
    pub kind: BlockKind,
    /// The block's index in the log.
    pub index: LogIndex,
    /// The view of the leader that proposed the block.
    pub view: View,
    /// The first transaction; for a block without transactions, the next one.
    pub first_seqno: Seqno,
    /// The number of transactions in the block.
    pub count: u32,
    /// The leader that sealed and signed the block; 0 for the genesis block.
    pub signer: NodeId,
    /// The epoch of the session keys.
    pub epoch: Epoch,
    /// The block's time, never earlier than that of the previous block.
    pub time: Time,
    /// The highest seqno that the leader knew as committed.
    pub committed: Seqno,
    /// The salt of the view, chosen by its leader; an input of the sealing keys.
    pub salt: [u8; SALT_SIZE],
    /// The chain over all previous log entries.
    pub chain: Digest,
    /// The root before this block.
    pub parent_root: Digest,
    /// The root after this block, which covers the leaves.
    pub root: Digest,
    /// The digest of the public part.
    pub public: Digest,
    /// The digest of the sealed application part.
    pub application: Digest,
    /// The digest of the sealed administrative part.
    pub admin: Digest,
}

/// The kind of a block.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[repr(u8)]
pub enum BlockKind {
    /// The first block: one transaction with both parts, and the keys in its public part.
    Genesis = 0,
    /// Opens a leader's view. No transactions and no parts.
    ViewStart = 1,
    /// Transactions of adapters in the application part.
    Application = 2,
    /// One governance transaction in the administrative part.
    Governance = 3,
    /// The first block of an epoch. It contains no transactions.
    EpochStart = 4,
    /// Opens a view with one governance transaction that replaces all nodes, after most of them were lost. No earlier
    /// node list contains the new node, so the service signs the header: see [`crate::SealedBlock::self_signed_by`].
    Recovery = 5,
    /// Records the [certificate](crate::Certificate) of an earlier entry in its public part. No transactions. From protocol 5 on.
    Certificate = 6,
}

impl BlockKind {
    /// Whether the block contains a governance transaction, and a [`crate::GovernancePublic`].
    pub const fn is_governance(self) -> bool {
        matches!(self, Self::Governance | Self::Recovery)
    }

    /// Whether the block belongs to the outline of its ledger. A verifier can [skip](crate::Verifier::skip_to) all others.
    pub const fn is_in_outline(self) -> bool {
        !matches!(self, Self::Application | Self::Certificate)
    }

    /// Whether the block is the first one of its view.
    pub const fn opens_view(self) -> bool {
        matches!(self, Self::ViewStart | Self::Recovery)
    }
}

/// The version of header and block.
pub const BLOCK_FORMAT: u16 = 2;

impl BlockHeader {
    /// The digest that identifies the block.
    pub fn digest(&self) -> Digest {
        sha256(&[labels::SIGN_HEADER.as_bytes(), &[0], &self.to_bytes()])
    }

    /// The digest of the block as a log entry.
    pub fn entry_digest(&self) -> Digest {
        block_entry_digest(self.index, self.view, self.digest())
    }

    /// Whether `signature` is that of the node with this key over the header.
    pub fn is_signed(&self, key: &VerifyingKey, signature: &Signature) -> bool {
        key.verify_labelled(labels::SIGN_HEADER, &self.digest().0, signature).is_ok()
    }

    /// The last transaction of the block; for a block without transactions, the previous one.
    pub const fn last_seqno(&self) -> Seqno {
        // Decoding refuses a first seqno of 0.
        Seqno(self.first_seqno.0 - 1 + self.count as u64)
    }

    /// The associated data of the sealed parts: the header before the parts' digests are known.
    pub(crate) fn associated(&self) -> Digest {
        let zero = Digest::default();
        Self { application: zero, admin: zero, ..self.clone() }.digest()
    }
}

impl Encode for BlockHeader {
    fn encode(&self, out: &mut Encoder) {
        BLOCK_FORMAT.encode(out);
        self.network.encode(out);
        self.kind.encode(out);
        self.index.encode(out);
        self.view.encode(out);
        self.first_seqno.encode(out);
        self.count.encode(out);
        self.signer.encode(out);
        self.epoch.encode(out);
        self.time.encode(out);
        self.committed.encode(out);
        out.raw(&self.salt);
        for digest in [&self.chain, &self.parent_root, &self.root, &self.public, &self.application, &self.admin] {
            digest.encode(out);
        }
    }
}

impl Decode for BlockHeader {
    fn decode(input: &mut Decoder<'_>) -> Result<Self, DecodeError> {
        let at = input.reading("block header").clone();
        input.constant(BLOCK_FORMAT)?;
        let header = Self {
            network: Digest::decode(input)?,
            kind: BlockKind::decode(input)?,
            index: LogIndex::decode(input)?,
            view: View::decode(input)?,
            first_seqno: Seqno::decode(input)?,
            count: u32::decode(input)?,
            signer: NodeId::decode(input)?,
            epoch: Epoch::decode(input)?,
            time: Time::decode(input)?,
            committed: Seqno::decode(input)?,
            salt: input.array()?,
            chain: Digest::decode(input)?,
            parent_root: Digest::decode(input)?,
            root: Digest::decode(input)?,
            public: Digest::decode(input)?,
            application: Digest::decode(input)?,
            admin: Digest::decode(input)?,
        };
        let numbers = [header.index.0, header.view.0, header.first_seqno.0];
        let in_range = numbers.iter().all(|number| (1..=NUMBER_MAX).contains(number));
        if in_range { Ok(header) } else { Err(at.error(DecodeReason::ValueNotAllowed)) }
    }
}

encode_variants! { BlockKind { Genesis, ViewStart, Application, Governance, EpochStart, Recovery, Certificate } }
