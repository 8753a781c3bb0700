//! Receipts: COSE proofs that a transaction is in the ledger (RFC 9942, with CCF's profile).
//!
//! ```text
//! 18([ protected: { 1: -7 (ES256), 4: kid, 395: 2 },       kid: SHA-256 of the service key, in hexadecimal
//!      unprotected: { 396: { -1: [ proof ] } },
//!      payload: nil,                                       detached: the root that the proof leads to
//!      signature ])                                        the service's, 64 bytes
//! proof: { 1: [ write set digest, evidence, claims digest ], 2: [ [ left?, digest ], .. ] }
//! ```
//! The path leads through the block's tree; its last step has the previous root on the left. The evidence contains the
//! transaction's id, so the signature of the root covers the id.
//!
//! The profile is draft-ietf-scitt-receipts-ccf-profile. Only the canonical encoding is accepted.
//!
//! These are no receipts of SCITT (RFC 9943): the header names no issuer and no subject, and the claims digest is not that of a signed
//! statement.

use coset::cbor::Value;
use coset::{
    AsCborValue, CborSerializable, CoseSign1, Header, HeaderBuilder, Label, ProtectedHeader, TaggedCborSerializable,
    iana,
};
use synod_crypto::{SIGNATURE_SIZE, SessionKeys, Signature, VerifyingKey, cose};
use synod_types::{Digest, Seqno, TxId};

use crate::block::SealedBlock;
use crate::claims::NO_CLAIMS;
use crate::leaf::{Leaf, evidence, evidence_txid};
use crate::merkle::{self, Step};
use crate::open::Opened;

/// A parsed receipt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Receipt {
    leaf: Leaf,
    evidence: String,
    path: Vec<Step>,
    signature: Signature,
}

/// The content of a verified receipt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VerifiedReceipt {
    /// The transaction.
    pub txid: TxId,
    /// The digest of the write set.
    pub write_set: Digest,
    /// The claims: [`crate::adapter_claims`] or [`crate::governance_claims`].
    pub claims: Option<Digest>,
    /// The root over all transactions up to the end of its block.
    pub root: Digest,
}

impl Receipt {
    /// The receipt of transaction `seqno` in `block`; `None` if the block does not contain it.
    ///
    /// The caller must ensure that the block is committed, because receipts must not exist earlier.
    pub fn build(block: &SealedBlock, opened: &Opened, seqno: Seqno, keys: &SessionKeys) -> Option<Self> {
        let header = &block.header;
        let place = usize::try_from(seqno.0.checked_sub(header.first_seqno.0)?).ok()?;
        let leaf = *opened.leaves.get(place)?;
        let mut path = merkle::path(&block.leaves, place);
        path.push(Step { left: true, digest: header.parent_root });
        let evidence = evidence(TxId::new(header.view, seqno), &keys.application.evidence_key());
        Some(Self { leaf, evidence, path, signature: block.service_signature })
    }

    /// Encodes the receipt. `service` is the key that signed the block's root.
    pub fn to_cose(&self, service: &VerifyingKey) -> Vec<u8> {
        let proofs = Value::Array(vec![Value::Bytes(self.proof())]);
        let inclusion = Value::Map(vec![(Value::from(INCLUSION_PROOFS), proofs)]);
        let message = CoseSign1 {
            protected: ProtectedHeader { original_data: Some(protected_header(service)), header: Header::default() },
            unprotected: Header { rest: vec![(Label::Int(PROOFS), inclusion)], ..Header::default() },
            payload: None,
            signature: self.signature.0.to_vec(),
        };
        message.to_tagged_vec().expect("a message of ours can be encoded")
    }

    fn proof(&self) -> Vec<u8> {
        let digest = |digest: &Digest| Value::Bytes(digest.0.to_vec());
        let leaf = vec![digest(&self.leaf.write_set), Value::Text(self.evidence.clone()), digest(&self.leaf.claims)];
        let step = |step: &Step| Value::Array(vec![Value::Bool(step.left), digest(&step.digest)]);
        let path = self.path.iter().map(step).collect();
        let proof = Value::Map(vec![
            (Value::from(PROOF_LEAF), Value::Array(leaf)),
            (Value::from(PROOF_PATH), Value::Array(path)),
        ]);
        proof.to_vec().expect("a value of ours can be encoded")
    }

    /// Verifies a receipt under the service's public key, which the caller must know from a trusted source.
    ///
    /// # Errors
    /// If the receipt is invalid under that key.
    pub fn verify(bytes: &[u8], service: &VerifyingKey) -> Result<VerifiedReceipt, ReceiptRefused> {
        let receipt = Self::parse(bytes, service)?;
        let txid = evidence_txid(&receipt.evidence).ok_or(ReceiptRefused::Malformed { what: "evidence" })?;
        let leaf = receipt.leaf.digest_with(receipt.evidence.as_bytes());
        let root = receipt.path.iter().fold(leaf, |below, step| step.up(below));
        cose::verify1(service, &protected_header(service), &root.0, &receipt.signature)
            .map_err(|_| ReceiptRefused::SignatureInvalid)?;
        let Leaf { write_set, claims } = receipt.leaf;
        Ok(VerifiedReceipt { txid, write_set, claims: (claims != NO_CLAIMS).then_some(claims), root })
    }

    fn parse(bytes: &[u8], service: &VerifyingKey) -> Result<Self, ReceiptRefused> {
        if bytes.len() > RECEIPT_BYTES_MAX {
            return Err(ReceiptRefused::TooLarge { size: bytes.len() });
        }
        if !has_head(bytes, service) {
            return Err(ReceiptRefused::Malformed { what: "COSE" });
        }
        let message = CoseSign1::from_tagged_slice(bytes).map_err(|_| ReceiptRefused::Malformed { what: "COSE" })?;
        if message.protected.header.key_id != key_id(service) {
            return Err(ReceiptRefused::OtherService);
        }
        let signature: [u8; SIGNATURE_SIZE] =
            message.signature[..].try_into().map_err(|_| ReceiptRefused::Malformed { what: "signature" })?;
        let proof = proof_of(&message.unprotected).ok_or(ReceiptRefused::Malformed { what: "proof" })?;
        let (leaf, evidence, path) = parse_proof(proof).ok_or(ReceiptRefused::Malformed { what: "proof" })?;
        let receipt = Self { leaf, evidence, path, signature: Signature(signature) };
        // Different encodings or additional values would allow several receipts for one transaction.
        if receipt.to_cose(service) != bytes {
            return Err(ReceiptRefused::Malformed { what: "encoding" });
        }
        Ok(receipt)
    }
}

/// Whether the message begins like a receipt, of any service. Other headers could hold nested counter signatures, which
/// `coset` parses by unbounded recursion.
fn has_head(bytes: &[u8], service: &VerifyingKey) -> bool {
    let protected = Value::from(protected_header(service)).to_vec().expect("bytes can be encoded");
    let unprotected = [&[0xa1][..], &Value::from(PROOFS).to_vec().expect("a number can be encoded")].concat();
    // Tag 18, and an array of four items.
    let head = [&[0xd2, 0x84], &protected[..], &unprotected].concat();
    let key = key_id(service);
    let at = head.windows(key.len()).position(|part| part == key).expect("the header names the key");
    let (before, after) = (&head[..at], &head[at + key.len()..]);
    bytes.starts_with(before) && bytes.get(at + key.len()..).is_some_and(|rest| rest.starts_with(after))
}

/// The protected header of every receipt of `service`, encoded.
pub(crate) fn protected_header(service: &VerifyingKey) -> Vec<u8> {
    let header = HeaderBuilder::new()
        .algorithm(iana::Algorithm::ES256)
        .key_id(key_id(service))
        .value(DATA_STRUCTURE, Value::from(DATA_STRUCTURE_CCF))
        .build();
    header.to_cbor_value().and_then(CborSerializable::to_vec).expect("a header of ours can be encoded")
}

fn key_id(service: &VerifyingKey) -> Vec<u8> {
    service.digest().to_hex().into_bytes()
}

/// The inclusion proof, if the header contains exactly one.
fn proof_of(header: &Header) -> Option<&[u8]> {
    let [(Label::Int(PROOFS), Value::Map(proofs))] = &header.rest[..] else { return None };
    let [(kind, Value::Array(inclusion))] = &proofs[..] else { return None };
    let [Value::Bytes(proof)] = &inclusion[..] else { return None };
    (*kind == Value::from(INCLUSION_PROOFS)).then_some(proof)
}

fn parse_proof(bytes: &[u8]) -> Option<(Leaf, String, Vec<Step>)> {
    let proof = Value::from_slice(bytes).ok()?;
    let [(leaf_label, leaf), (path_label, path)] = &proof.as_map()?[..] else { return None };
    if *leaf_label != Value::from(PROOF_LEAF) || *path_label != Value::from(PROOF_PATH) {
        return None;
    }
    let [write_set, Value::Text(evidence), claims] = &leaf.as_array()?[..] else { return None };
    let leaf = Leaf { write_set: digest(write_set)?, claims: digest(claims)? };
    let path: Option<Vec<Step>> = path.as_array()?.iter().map(step).collect();
    Some((leaf, evidence.clone(), path?))
}

fn step(value: &Value) -> Option<Step> {
    let [Value::Bool(left), sibling] = &value.as_array()?[..] else { return None };
    Some(Step { left: *left, digest: digest(sibling)? })
}

fn digest(value: &Value) -> Option<Digest> {
    value.as_bytes()?[..].try_into().ok().map(Digest)
}

/// Header label of the verifiable data structure (RFC 9942), and the number that CCF's profile has requested.
const DATA_STRUCTURE: i64 = 395;
const DATA_STRUCTURE_CCF: i64 = 2;
/// Header label of the proofs, and the label of inclusion proofs among them (RFC 9942).
const PROOFS: i64 = 396;
const INCLUSION_PROOFS: i64 = -1;
/// Labels in an inclusion proof of CCF's profile.
const PROOF_LEAF: i64 = 1;
const PROOF_PATH: i64 = 2;

/// The largest receipt read, in bytes: a path in the largest block takes less than 1 KiB.
pub(crate) const RECEIPT_BYTES_MAX: usize = 16 << 10;

/// The reason why a receipt is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReceiptRefused {
    /// The receipt is too large.
    #[error("receipt of {size} bytes is too large")]
    TooLarge {
        /// Its size in bytes.
        size: usize,
    },
    /// The receipt is malformed.
    #[error("the {what} of the receipt is malformed")]
    Malformed {
        /// The malformed element.
        what: &'static str,
    },
    /// The receipt was signed by another service.
    #[error("the receipt was signed by another service")]
    OtherService,
    /// The signing key was not valid at the receipt's transaction.
    #[error("the receipt of {txid} was signed with a key that was not valid at that transaction")]
    KeyNotInForce {
        /// The transaction.
        txid: TxId,
    },
    /// The signature is invalid.
    #[error("the signature of the receipt is invalid")]
    SignatureInvalid,
}
