//! The public part of governance blocks: changes that verifiers need.
//!
//! ```text
//! format u8, node list (or none), service key (or none), recovery record (or none), administrative record (or none)
//! ```
//! The block's only transaction claims this part ([`crate::governance_claims`]), so that its receipt proves it. Each
//! new service key is thereby endorsed by the signature of the previous one.

use std::collections::BTreeMap;

use bytes::Bytes;
use synod_crypto::VerifyingKey;
use synod_types::limits::BLOCK_BYTES_MAX;
use synod_types::{Decode, DecodeError, Decoder, Encode, Encoder, NodeId};

use crate::content::AdminRecord;
use crate::genesis::{decode_nodes, encode_nodes};

/// The public part of a governance block.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GovernancePublic {
    /// The new node list from the next block on, if it changes.
    pub nodes: Option<BTreeMap<NodeId, VerifyingKey>>,
    /// The new service key from the next block on, if it changes.
    pub service: Option<VerifyingKey>,
    /// What nodes need to restore the network's keys after all of them have stopped, if it changes.
    pub recovery: Option<Bytes>,
    /// The administrative part in plain text, if the network's governance is public.
    pub admin: Option<AdminRecord>,
}

const GOVERNANCE_FORMAT: u8 = 1;

impl GovernancePublic {
    pub(crate) const fn changes_signers(&self) -> bool {
        self.nodes.is_some() || self.service.is_some()
    }
}

impl Encode for GovernancePublic {
    fn encode(&self, out: &mut Encoder) {
        GOVERNANCE_FORMAT.encode(out);
        self.nodes.is_some().encode(out);
        if let Some(nodes) = &self.nodes {
            encode_nodes(nodes, out);
        }
        self.service.encode(out);
        self.recovery.encode(out);
        self.admin.encode(out);
    }
}

impl Decode for GovernancePublic {
    fn decode(input: &mut Decoder<'_>) -> Result<Self, DecodeError> {
        input.reading("governance public part").constant(GOVERNANCE_FORMAT)?;
        let nodes = if bool::decode(input)? { Some(decode_nodes(input)?) } else { None };
        let service = Option::decode(input)?;
        let recovery = match bool::decode(input.reading("recovery record"))? {
            true => Some(Bytes::copy_from_slice(input.bytes(BLOCK_BYTES_MAX)?)),
            false => None,
        };
        Ok(Self { nodes, service, recovery, admin: Option::decode(input)? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use synod_crypto::{NodeKey, ServiceKey};

    fn public() -> GovernancePublic {
        let node = |id: u8| (NodeId(u64::from(id)), NodeKey::from_seed(&[id; 32]).verifying_key().clone());
        GovernancePublic {
            nodes: Some([node(1), node(4)].into()),
            service: Some(ServiceKey::from_seed(&[7; 32]).verifying_key().clone()),
            recovery: Some("recovery".into()),
            admin: Some(AdminRecord { write_set: "writes".into(), detail: "ballot".into() }),
        }
    }

    #[test]
    fn it_reads_back_and_every_truncation_is_refused() {
        assert_eq!(GovernancePublic::default().to_bytes(), [1, 0, 0, 0, 0]);
        let bytes = public().to_bytes();
        assert_eq!(GovernancePublic::from_bytes(&bytes), Ok(public()));
        for end in 0..bytes.len() {
            assert!(GovernancePublic::from_bytes(&bytes[..end]).is_err(), "cut at {end}");
        }
    }

    #[test]
    fn unknown_formats_and_trailing_bytes_are_refused() {
        let bytes = public().to_bytes();
        assert!(GovernancePublic::from_bytes(&[&[2], &bytes[1..]].concat()).is_err());
        assert!(GovernancePublic::from_bytes(&[&bytes[..], &[0]].concat()).is_err());
    }
}
