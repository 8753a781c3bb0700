//! A proof of misbehaviour, and its verification.
//!
//! ```text
//! format u8, network, node, the node's key, the service's signature over these three, evidence
//! ```

use synod_crypto::{ServiceKey, Signature, VerifyingKey, labels, pem, sha256};
use synod_types::{Decode, Digest, Encode, NodeId, encode_fields};

use crate::{ATTACHED_BLOCK_BYTES_MAX, Evidence, Finding, InvalidBlock, SignedHeader, Statement};

/// Evidence against the holder of a key, and the node that has this key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Proof {
    /// The network.
    pub network: Digest,
    /// The culprit.
    pub node: NodeId,
    /// Its key.
    pub key: VerifyingKey,
    /// Assigns the key to the node, for verifiers without the ledger. Every enclave has the first key of the service, so
    /// a compromised one can forge this. The node list in the ledger is the stronger source.
    endorsement: Signature,
    /// What the culprit has signed.
    pub evidence: Evidence,
}

/// The result of [`Proof::verify`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verified<'p> {
    /// The culprit has contradicted itself.
    Contradiction,
    /// The node has signed this block, or results that the block is said to contain. Only another execution shows whether the
    /// node has made the block invalid.
    SignedBlock(&'p InvalidBlock),
}

/// Why a proof proves nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProofRefused {
    /// The text or the bytes are not a proof.
    #[error("this is not a proof of misbehaviour")]
    Malformed,
    /// The service has not assigned the key to the node.
    #[error("the proof belongs to another service, or names another node than the one with its key")]
    OtherService,
    /// The node has not signed the evidence.
    #[error("the accused node has not signed the evidence")]
    NotSigned,
    /// A correct node may sign both.
    #[error("the two statements do not contradict each other")]
    NoContradiction,
}

/// The largest proof, in bytes: a block, and the findings of all nodes.
pub const PROOF_BYTES_MAX: usize = ATTACHED_BLOCK_BYTES_MAX + (8 << 10);

impl Proof {
    /// Accuses `node`, which has `key`. `service` is the first key of the service.
    pub fn new(service: &ServiceKey, network: Digest, node: NodeId, key: VerifyingKey, evidence: Evidence) -> Self {
        let endorsement = service.sign_labelled(labels::SIGN_CULPRIT, &endorsed(network, node, &key));
        Self { network, node, key, endorsement, evidence }
    }

    /// Verifies the proof against the first key of the service, which the caller must know from a trusted source.
    ///
    /// # Errors
    /// If it proves nothing.
    pub fn verify(&self, service: &VerifyingKey) -> Result<Verified<'_>, ProofRefused> {
        let message = endorsed(self.network, self.node, &self.key);
        service
            .verify_labelled(labels::SIGN_CULPRIT, &message, &self.endorsement)
            .map_err(|_| ProofRefused::OtherService)?;
        self.verify_evidence()
    }

    /// Like [`Self::verify`], for callers that compare the network, the node and its key with a ledger.
    ///
    /// # Errors
    /// If the evidence proves nothing about the holder of the key.
    pub fn verify_evidence(&self) -> Result<Verified<'_>, ProofRefused> {
        let signed_block = |SignedHeader { header, signature }: &SignedHeader| {
            (header.network, header.signer) == (self.network, self.node) && header.is_signed(&self.key, signature)
        };
        let (contradicts, is_signed) = match &self.evidence {
            Evidence::InvalidBlock(invalid) => {
                let is_signed = match &invalid.computation {
                    Some(computation) => computation.is_by(self.network, &self.key),
                    None => signed_block(&invalid.signed),
                };
                return if is_signed { Ok(Verified::SignedBlock(invalid)) } else { Err(ProofRefused::NotSigned) };
            }
            Evidence::Equivocation(blocks) => (blocks[0].contradicts(&blocks[1]), blocks.iter().all(signed_block)),
            Evidence::Denial(statements) => {
                let (acknowledged, vote) = &**statements;
                let is_signed = acknowledged.is_by(self.network, &self.key) && vote.is_by(self.network, &self.key);
                (vote.statement.denies(&acknowledged.statement), is_signed)
            }
        };
        match (is_signed, contradicts) {
            (false, _) => Err(ProofRefused::NotSigned),
            (true, false) => Err(ProofRefused::NoContradiction),
            (true, true) => Ok(Verified::Contradiction),
        }
    }

    /// What other nodes sign to confirm the accusation.
    pub fn finding(&self) -> Finding {
        Finding { key: self.key.digest(), view: self.evidence.view(), offence: self.evidence.offence() }
    }

    /// The other nodes whose findings are valid under the keys from `key_of`.
    pub fn witnesses(&self, key_of: impl Fn(NodeId) -> Option<VerifyingKey>) -> Vec<NodeId> {
        let Evidence::InvalidBlock(invalid) = &self.evidence else { return Vec::new() };
        let finding = self.finding();
        let is_valid = |(node, signature): &(&NodeId, &Signature)| {
            **node != self.node && key_of(**node).is_some_and(|key| finding.is_signed(self.network, &key, signature))
        };
        invalid.findings.iter().filter(is_valid).map(|(node, _)| *node).collect()
    }

    /// Identifies the proof. It covers what the culprit has signed, but no signatures, which are randomized.
    pub fn digest(&self) -> Digest {
        let signed = match &self.evidence {
            Evidence::Equivocation(blocks) => {
                let [a, b] = [0, 1].map(|place| blocks[place].header.digest().0);
                [a.min(b), a.max(b)].concat()
            }
            Evidence::Denial(statements) => {
                [statements.0.statement.to_bytes(), statements.1.statement.to_bytes()].concat()
            }
            Evidence::InvalidBlock(invalid) => invalid.signed.header.digest().0.to_vec(),
        };
        sha256(&[b"synod proof of misbehaviour v1", &self.network.0, &self.finding().to_bytes(), &signed])
    }

    /// The proof as the content of a file.
    pub fn to_pem(&self) -> String {
        pem::encode(PEM_TAG, &self.to_bytes())
    }

    /// Parses the output of [`Self::to_pem`].
    ///
    /// # Errors
    /// If the text contains no proof.
    pub fn from_pem(text: &str) -> Result<Self, ProofRefused> {
        pem::find(PEM_TAG, text).and_then(|bytes| Self::from_bytes(&bytes).ok()).ok_or(ProofRefused::Malformed)
    }
}

fn endorsed(network: Digest, node: NodeId, key: &VerifyingKey) -> Vec<u8> {
    [&network.0[..], &node.to_bytes(), &key.to_bytes()].concat()
}

const FORMAT: u8 = 1;
const PEM_TAG: &str = "SYNOD PROOF OF MISBEHAVIOUR V1";

encode_fields! {
    #[format(FORMAT)]
    Proof as "proof of misbehaviour" { network, node, key, endorsement, evidence }
}
