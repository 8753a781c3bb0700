//! Certified receipts: a [receipt](crate::Receipt), and the proof that more than two thirds of the voters have co-signed its root.
//!
//! ```text
//! "SYNODCR1", the receipt, the trees of later blocks, the certificate, its co-signers, the handovers that lead to them
//! ```
//! Every node has the key that signs receipts. This proof needs the keys of so many nodes that one of them is honest.

use bytes::Bytes;
use synod_types::codec::field::{Blob, List};
use synod_types::{Decode, Digest, Encode, encode_fields};

use crate::block::SealedBlock;
use crate::certificate::{Certificate, Cosigners, Handover};
use crate::merkle::{self, Step};
use crate::receipt::RECEIPT_BYTES_MAX;

/// A receipt with the certificate of its root.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertifiedReceipt {
    /// The COSE receipt.
    pub receipt: Bytes,
    /// Leads from its root to trusted voters.
    pub proof: RootProof,
}

/// Shows that a root is part of a certified history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RootProof {
    /// The [trees](Self::tree_of) of the blocks after the root, up to the certified entry.
    pub trees: Vec<Digest>,
    /// The certificate.
    pub certificate: Certificate,
    /// The voters at its entry.
    pub cosigners: Cosigners,
    /// The changes of the voters before it, oldest first.
    pub handovers: Vec<Handover>,
}

/// Why a receipt is not certified.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CertificateRefused {
    /// The file is an ordinary receipt, or none.
    #[error("the receipt has no certificate, so one node could have made it")]
    Missing,
    /// The file cannot be decoded.
    #[error("the certified receipt is malformed")]
    Malformed,
    /// The certificate is for another history.
    #[error("the certificate does not cover the receipt")]
    OtherRoot,
    /// Co-signatures are missing or invalid.
    #[error("the certificate lacks valid co-signatures of more than two thirds of the voters")]
    TooFewSignatures,
    /// No chain of handovers leads from the trusted voters to those of the certificate.
    #[error("the voters of the certificate do not descend from the trusted ones")]
    OtherVoters,
}

impl CertifiedReceipt {
    /// The content of a file.
    pub fn to_file(&self) -> Vec<u8> {
        [MAGIC, &self.to_bytes()].concat()
    }

    /// Parses the output of [`Self::to_file`], and verifies nothing.
    ///
    /// # Errors
    /// If `file` is something else.
    pub fn from_file(file: &[u8]) -> Result<Self, CertificateRefused> {
        let encoded = file.strip_prefix(MAGIC).ok_or(CertificateRefused::Missing)?;
        Self::from_bytes(encoded).map_err(|_| CertificateRefused::Malformed)
    }
}

impl RootProof {
    /// What `block` adds to the root; `None` if it has no transactions.
    pub fn tree_of(block: &SealedBlock) -> Option<Digest> {
        merkle::tree(&block.leaves)
    }

    /// Verifies that `root` is certified by the voters with the digest `trusted`, or by their successors.
    ///
    /// # Errors
    /// If it is not.
    pub fn verify(&self, root: Digest, trusted: Digest) -> Result<(), CertificateRefused> {
        let certified = self.trees.iter().fold(root, |root, &digest| Step { left: false, digest }.up(root));
        if certified != self.certificate.statement.root {
            return Err(CertificateRefused::OtherRoot);
        }
        if !self.cosigners.have_certified(&self.certificate) {
            return Err(CertificateRefused::TooFewSignatures);
        }
        if self.cosigners.descend_from(trusted, &self.handovers) {
            Ok(())
        } else {
            Err(CertificateRefused::OtherVoters)
        }
    }
}

encode_fields! {
    CertifiedReceipt as "certified receipt" { receipt: Blob(RECEIPT_BYTES_MAX), proof }
    RootProof { trees: List(TREES_MAX), certificate, cosigners, handovers: List(HANDOVERS_MAX) }
}

const MAGIC: &[u8] = b"SYNODCR1";

/// The most blocks between a receipt and its certificate: several times the entries that a leader may leave without one.
pub const TREES_MAX: usize = 1_024;

/// The most changes of voters in a certified receipt: one every hour for seven years.
const HANDOVERS_MAX: usize = 1 << 16;
