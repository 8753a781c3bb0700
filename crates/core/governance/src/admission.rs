//! The evidence in [`crate::AddNode`] and [`crate::ReplaceNode`], signed with the node's own key.
//!
//! ```text
//! signature (64 bytes) || Evidence
//! signed message: slot || owner || SHA-256(Evidence)
//! ```
//!
//! A platform reports about any public key that its operator gives it. Only the signature proves that the node runs there. It
//! covers the slot and the owner too, so that other actors cannot register the node as theirs.

use synod_attest::{Evidence, EvidenceRefused};
use synod_crypto::{NodeKey, SIGNATURE_SIZE, Signature, VerifyingKey, labels, sha256};
use synod_types::{ActorId, Decode, Encode, Encoder, NodeId};

/// The entry in the node list that a node requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Admission {
    /// The node's slot; `None` for a new node.
    pub slot: Option<NodeId>,
    /// The owner, if the action names one.
    pub owner: Option<ActorId>,
}

impl Admission {
    /// The signed evidence for the action.
    pub fn sign(&self, key: &NodeKey, evidence: &Evidence) -> Vec<u8> {
        let evidence = evidence.to_bytes();
        let signature = key.sign_labelled(labels::SIGN_ADMISSION, &self.message(&evidence));
        [signature.as_ref(), &evidence].concat()
    }

    /// The evidence in `signed`, if the node with this public key (SubjectPublicKeyInfo, DER) signed it for this entry.
    pub(crate) fn verify(&self, signed: &[u8], key: &[u8]) -> Result<Evidence, EvidenceRefused> {
        let malformed = EvidenceRefused::Malformed { what: "evidence" };
        let Some((signature, evidence)) = signed.split_first_chunk::<SIGNATURE_SIZE>() else { return Err(malformed) };
        VerifyingKey::from_spki_der(key)
            .and_then(|key| {
                key.verify_labelled(labels::SIGN_ADMISSION, &self.message(evidence), &Signature(*signature))
            })
            .map_err(|_| EvidenceRefused::Signature { what: "node for this slot and owner" })?;
        Evidence::from_bytes(evidence).map_err(|_| malformed)
    }

    /// The encoded evidence in `signed`, without a check of the signature.
    pub(crate) fn unverified(signed: &[u8]) -> &[u8] {
        signed.get(SIGNATURE_SIZE..).unwrap_or_default()
    }

    fn message(&self, evidence: &[u8]) -> Vec<u8> {
        let mut out = Encoder::default();
        self.slot.encode(&mut out);
        self.owner.encode(&mut out);
        sha256(&[evidence]).encode(&mut out);
        out.finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_signed_message_matches_its_vector() {
        let admission = Admission { slot: Some(NodeId(3)), owner: Some(ActorId([7; 32])) };
        let expected = [&[1, 3, 0, 0, 0, 0, 0, 0, 0, 1][..], &[7; 32], &sha256(&[b"evidence"]).0].concat();
        assert_eq!(admission.message(b"evidence"), expected);
    }
}
