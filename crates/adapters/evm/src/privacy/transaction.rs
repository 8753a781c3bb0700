//! Private transactions, as clients of Besu sign them.
//!
//! ```text
//! RLP [nonce, gasPrice, gasLimit, to, value, data, v, r, s, privateFrom, privateFor or privacyGroupId, "restricted"]
//! ```
//! The signature covers the same list with the chain id, 0 and 0 in place of v, r and s (EIP-155). So it is valid neither in another
//! group nor for a public transaction.

use alloy_consensus::transaction::from_eip155_value;
use alloy_consensus::{SignableTransaction as _, TxLegacy};
use alloy_primitives::{Address, B256, Signature, U256, keccak256};
use alloy_rlp::{Decodable, EMPTY_LIST_CODE, Encodable, Header};

use crate::formats::group_names::{GroupId, MEMBERS_MAX, PartyKey};
use crate::formats::signed::{self, Envelope, SignedRefused, TRANSACTION_BYTES_MAX};

/// A decoded private transaction.
pub(crate) struct PrivateTransaction {
    /// The first nine fields.
    pub(crate) envelope: Envelope,
    pub(crate) from: PartyKey,
    pub(crate) recipients: Recipients,
    signed_hash: B256,
}

/// How a transaction names its group.
pub(crate) enum Recipients {
    /// `privateFor`: the other members.
    Parties(Vec<PartyKey>),
    /// `privacyGroupId`.
    Group(GroupId),
}

/// The only restriction that Besu implements: only members store the payload.
pub(crate) const RESTRICTED: &str = "restricted";

impl PrivateTransaction {
    /// Decodes all of `raw`.
    pub(crate) fn decode(raw: &[u8]) -> Result<Self, SignedRefused> {
        if raw.len() > TRANSACTION_BYTES_MAX {
            return Err(SignedRefused::TooLarge(raw.len()));
        }
        Self::decode_fields(raw).map_err(|error| SignedRefused::Malformed(error.to_string()))
    }

    /// Recovers the account that has signed it.
    pub(crate) fn sender(&self) -> Result<Address, SignedRefused> {
        signed::recover_canonical(self.signed_hash, self.envelope.signature())
    }

    fn decode_fields(mut raw: &[u8]) -> alloy_rlp::Result<Self> {
        let fields = &mut Header::decode_bytes(&mut raw, true)?;
        let all = *fields;
        let mut tx = TxLegacy {
            chain_id: None,
            nonce: Decodable::decode(fields)?,
            gas_price: Decodable::decode(fields)?,
            gas_limit: Decodable::decode(fields)?,
            to: Decodable::decode(fields)?,
            value: Decodable::decode(fields)?,
            input: Decodable::decode(fields)?,
        };
        let before_signature = &all[..all.len() - fields.len()];
        let Some((parity, Some(chain_id))) = from_eip155_value(Decodable::decode(fields)?) else {
            return Err(alloy_rlp::Error::Custom("v contains no chain id (EIP-155)"));
        };
        tx.chain_id = Some(chain_id);
        let signature = Signature::new(U256::decode(fields)?, U256::decode(fields)?, parity);
        let signed_hash = signed_hash(before_signature, chain_id, fields);

        let from = PartyKey(Decodable::decode(fields)?);
        let recipients = match fields.first() {
            Some(EMPTY_LIST_CODE..) => Recipients::Parties(Vec::decode(fields)?.into_iter().map(PartyKey).collect()),
            _ => Recipients::Group(GroupId(Decodable::decode(fields)?)),
        };
        let refusal = match Header::decode_str(fields)? {
            _ if !fields.is_empty() || !raw.is_empty() => "more than twelve fields",
            _ if matches!(&recipients, Recipients::Parties(all) if all.len() > MEMBERS_MAX) => "privateFor is too long",
            _ if !tx.value.is_zero() => "a private transaction cannot transfer ether",
            RESTRICTED => {
                return Ok(Self { envelope: tx.into_signed(signature).into(), from, recipients, signed_hash });
            }
            _ => "the restriction must be \"restricted\"",
        };
        Err(alloy_rlp::Error::Custom(refusal))
    }
}

/// The hash of the list of the encoded fields `before`, the chain id with two zeros, and the encoded fields `after`.
fn signed_hash(before: &[u8], chain_id: u64, after: &[u8]) -> B256 {
    let mut replay_protection = Vec::new();
    [chain_id, 0, 0].iter().for_each(|number| number.encode(&mut replay_protection));
    let mut header = Vec::new();
    Header { list: true, payload_length: before.len() + replay_protection.len() + after.len() }.encode(&mut header);
    keccak256([&header, before, &replay_protection, after].concat())
}
