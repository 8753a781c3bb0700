//! A sealed block: header, leaves, parts and signatures.

use bytes::Bytes;
use synod_crypto::{Signature, VerifyingKey, cose};
use synod_types::boundary::{EntryKind, LogRecord};
use synod_types::codec::DecodeReason;
use synod_types::{Decode, DecodeError, Decoder, Digest, Encode, Encoder, limits};

use crate::governance::GovernancePublic;
use crate::header::{BlockHeader, BlockKind};
use crate::receipt::protected_header;

/// A block as replicated and stored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SealedBlock {
    /// The header, readable without any key.
    pub header: BlockHeader,
    /// One digest per transaction.
    pub leaves: Vec<Digest>,
    /// The public part: in the genesis block, the public keys.
    pub public: Bytes,
    /// The application part, sealed; empty if the block has none.
    pub application: Bytes,
    /// The administrative part, sealed; empty if the block has none.
    pub admin: Bytes,
    /// The signer's signature over the header's digest; in the genesis block and in a recovery, the service's.
    pub node_signature: Signature,
    /// The service's signature over the root, as receipts carry it.
    pub service_signature: Signature,
}

impl SealedBlock {
    /// The block as a log record.
    pub fn to_record(&self) -> LogRecord {
        LogRecord {
            index: self.header.index,
            view: self.header.view,
            kind: EntryKind::Block,
            first_seqno: self.header.first_seqno,
            count: self.header.count,
            payload: Bytes::from(self.to_bytes()),
        }
    }

    /// The digest of the block as a log entry.
    pub fn entry_digest(&self) -> Digest {
        self.header.entry_digest()
    }

    /// Whether the service signed the root.
    pub fn service_signed(&self, service: &VerifyingKey) -> bool {
        cose::verify1(service, &protected_header(service), &self.header.root.0, &self.service_signature).is_ok()
    }

    /// The key of the new node, if this is a recovery whose header only that node has signed, as before protocol 8.
    ///
    /// **Anyone can make such a block,** because the service's signature of the root can be copied from another one. So the block and
    /// all later ones prove nothing, until the members' approvals in it are checked, or the key is known to be that of a node.
    pub fn self_signed_by(&self) -> Option<VerifyingKey> {
        if self.header.kind != BlockKind::Recovery {
            return None;
        }
        let mut nodes = GovernancePublic::from_bytes(&self.public).ok()?.nodes?;
        nodes.remove(&self.header.signer).filter(|key| self.header_signed(key))
    }

    /// Whether the holder of `key` signed the header.
    pub(crate) fn header_signed(&self, key: &VerifyingKey) -> bool {
        self.header.is_signed(key, &self.node_signature)
    }
}

impl Encode for SealedBlock {
    fn encode(&self, out: &mut Encoder) {
        self.header.encode(out);
        out.list(&self.leaves);
        self.public.encode(out);
        self.application.encode(out);
        self.admin.encode(out);
        self.node_signature.encode(out);
        self.service_signature.encode(out);
    }

    fn to_bytes(&self) -> Vec<u8> {
        let parts = self.public.len() + self.application.len() + self.admin.len();
        let mut out = Encoder::with_capacity(BLOCK_OVERHEAD + 32 * self.leaves.len() + parts);
        self.encode(&mut out);
        out.finish()
    }
}

/// Larger than header, lengths and signatures together; only avoids reallocation.
const BLOCK_OVERHEAD: usize = 640;

impl Decode for SealedBlock {
    fn decode(input: &mut Decoder<'_>) -> Result<Self, DecodeError> {
        if input.rest().len() > limits::BLOCK_BYTES_MAX {
            return Err(input.reading("block").error(DecodeReason::LengthAboveLimit));
        }
        let header = BlockHeader::decode(input)?;
        let leaves: Vec<Digest> = input.reading("leaves of a block").list(limits::BLOCK_TRANSACTIONS_MAX)?;
        if leaves.len() != header.count as usize {
            return Err(input.error(DecodeReason::ValueNotAllowed));
        }
        let mut part = |what| input.reading(what).shared_bytes(limits::BLOCK_BYTES_MAX);
        Ok(Self {
            header,
            leaves,
            public: part("public part of a block")?,
            application: part("application part of a block")?,
            admin: part("administrative part of a block")?,
            node_signature: Signature::decode(input.reading("signatures of a block"))?,
            service_signature: Signature::decode(input)?,
        })
    }
}
