//! What a culprit has signed.

use std::collections::BTreeMap;

use bytes::Bytes;
use synod_crypto::Signature;
use synod_ledger::{BlockHeader, SealedBlock};
use synod_types::codec::DecodeReason;
use synod_types::limits::NODES_MAX;
use synod_types::{Decode, DecodeError, Decoder, Encode, Encoder, NodeId, View, encode_fields, encode_variants};

use crate::{Acknowledgement, Computation, Signed, VoteStatement};

/// The kinds of misbehaviour that can be proven.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
pub enum Offence {
    /// A leader has signed two blocks for the same place in its log.
    Equivocation = 0,
    /// A node has signed a vote that states a log without an entry that it had acknowledged.
    Denial = 1,
    /// A leader has recorded, or a follower has computed, a write set or a reply that the call does not give.
    WrongExecution = 2,
    /// A leader has recorded a governance transaction that the tables do not allow.
    WrongGovernance = 3,
    /// A leader has listed a node against the rules for what nodes run.
    WrongAdmission = 4,
}

encode_variants! { Offence { Equivocation, Denial, WrongExecution, WrongGovernance, WrongAdmission } }

impl Offence {
    /// Its name in JSON and in logs.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Equivocation => "equivocation",
            Self::Denial => "denial",
            Self::WrongExecution => "wrong_execution",
            Self::WrongGovernance => "wrong_governance",
            Self::WrongAdmission => "wrong_admission",
        }
    }

    /// What the culprit did, as the predicate of a sentence.
    pub const fn deed(self) -> &'static str {
        match self {
            Self::Equivocation => "signed two different blocks for the same place in the ledger",
            Self::Denial => "denied in a vote an entry that it had acknowledged",
            Self::WrongExecution => "signed results that their calls do not give",
            Self::WrongGovernance => "signed a governance transaction that the constitution does not allow",
            Self::WrongAdmission => "admitted a node against the rules for what nodes run",
        }
    }

    /// Whether two signatures of the culprit prove it, without the ledger.
    pub const fn is_contradiction(self) -> bool {
        matches!(self, Self::Equivocation | Self::Denial)
    }
}

/// The header of a block with the signature of its leader, which may be invalid.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SignedHeader {
    /// The header.
    pub header: BlockHeader,
    /// The signature.
    pub signature: Signature,
}

encode_fields! { SignedHeader { header, signature } }

impl SignedHeader {
    /// The signed header of `block`.
    pub fn of(block: &SealedBlock) -> Self {
        Self { header: block.header.clone(), signature: block.node_signature }
    }

    /// Whether the two blocks differ, and claim the same index or the same transaction in one view.
    pub fn contradicts(&self, other: &Self) -> bool {
        let (a, b) = (&self.header, &other.header);
        let share_a_transaction = a.first_seqno.max(b.first_seqno) <= a.last_seqno().min(b.last_seqno());
        a != b && a.view == b.view && (a.index == b.index || share_a_transaction)
    }
}

/// The signed data that shows an [`Offence`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Evidence {
    /// Two blocks that contradict each other.
    Equivocation(Box<[SignedHeader; 2]>),
    /// An acknowledgement, and a vote that denies it.
    Denial(Box<(Signed<Acknowledgement>, Signed<VoteStatement>)>),
    /// A block that only the holders of the ledger's keys can check.
    InvalidBlock(Box<InvalidBlock>),
}

/// A block, and the nodes that found the culprit at fault for a block of its view.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InvalidBlock {
    /// What is wrong. Never a contradiction.
    pub offence: Offence,
    /// The block.
    pub signed: SignedHeader,
    /// If the culprit is a follower: its statement about a request in the block.
    pub computation: Option<Signed<Computation>>,
    /// The whole block, sealed, because a rejected block is in no ledger. Empty if it is left out.
    pub attached: Bytes,
    /// Signatures of [`crate::Proof::finding`] by node. They may be invalid.
    pub findings: BTreeMap<NodeId, Signature>,
}

/// The largest block in a proof, in bytes: the governance tables keep the proof. Ordinary blocks are far smaller.
pub const ATTACHED_BLOCK_BYTES_MAX: usize = 1 << 20;

impl InvalidBlock {
    /// The evidence against `block`, without findings.
    pub fn new(offence: Offence, block: &SealedBlock) -> Self {
        let attached = Some(block.to_bytes()).filter(|bytes| bytes.len() <= ATTACHED_BLOCK_BYTES_MAX);
        let attached = attached.unwrap_or_default().into();
        Self { offence, signed: SignedHeader::of(block), computation: None, attached, findings: BTreeMap::new() }
    }
}

impl Evidence {
    /// What it shows.
    pub fn offence(&self) -> Offence {
        match self {
            Self::Equivocation(_) => Offence::Equivocation,
            Self::Denial(_) => Offence::Denial,
            Self::InvalidBlock(invalid) => invalid.offence,
        }
    }

    /// The view of the offence.
    pub fn view(&self) -> View {
        match self {
            Self::Equivocation(blocks) => blocks[0].header.view,
            Self::Denial(statements) => statements.1.statement.view,
            Self::InvalidBlock(invalid) => invalid.signed.header.view,
        }
    }
}

/// Takes the place of the offence in the evidence against a follower, from protocol 5 on.
const COMPUTED: u8 = 5;

impl Encode for Evidence {
    fn encode(&self, out: &mut Encoder) {
        match self {
            Self::InvalidBlock(invalid) if let Some(computation) = &invalid.computation => {
                (COMPUTED, *computation).encode(out)
            }
            _ => self.offence().encode(out),
        }
        match self {
            Self::Equivocation(blocks) => blocks.iter().for_each(|block| block.encode(out)),
            Self::Denial(statements) => {
                statements.0.encode(out);
                statements.1.encode(out);
            }
            Self::InvalidBlock(invalid) => {
                invalid.signed.encode(out);
                invalid.attached.encode(out);
                out.count(invalid.findings.len());
                for (node, signature) in &invalid.findings {
                    node.encode(out);
                    signature.encode(out);
                }
            }
        }
    }
}

impl Decode for Evidence {
    fn decode(input: &mut Decoder<'_>) -> Result<Self, DecodeError> {
        let (offence, computation) = match input.reading("evidence").rest().first() {
            Some(&COMPUTED) => (Offence::WrongExecution, Some(<(u8, _)>::decode(input)?.1)),
            _ => (Offence::decode(input)?, None),
        };
        Ok(match offence {
            Offence::Equivocation => Self::Equivocation(Box::new([Decode::decode(input)?, Decode::decode(input)?])),
            Offence::Denial => Self::Denial(Box::new((Decode::decode(input)?, Decode::decode(input)?))),
            offence => {
                let signed = SignedHeader::decode(input)?;
                let attached = Bytes::copy_from_slice(input.reading("attached block").bytes(ATTACHED_BLOCK_BYTES_MAX)?);
                let mut findings = BTreeMap::new();
                for _ in 0..input.reading("findings").count(NODES_MAX)? {
                    let node = NodeId::decode(input)?;
                    if findings.last_key_value().is_some_and(|(last, _)| *last >= node) {
                        return Err(input.error(DecodeReason::ValueNotAllowed));
                    }
                    findings.insert(node, Signature::decode(input)?);
                }
                Self::InvalidBlock(Box::new(InvalidBlock { offence, signed, computation, attached, findings }))
            }
        })
    }
}
