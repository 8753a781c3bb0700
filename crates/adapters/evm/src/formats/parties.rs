//! The parties of a transaction on a confidential instance. Its receipt stores them.

use alloy_consensus::Transaction as _;
use alloy_primitives::{Address, Selector};
use synod_types::ActorId;

use super::signed::Envelope;
use super::varint::Fields;
use crate::error::StateError;

/// The facts of a transaction that decide who may read it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Parties {
    /// The organisation that has sent the transaction to the network.
    pub(crate) submitter: ActorId,
    /// The account that has signed it.
    pub(crate) sender: Address,
    /// The called account, or the created contract.
    pub(crate) recipient: Address,
    /// The called function; zero for a creation, and for an input of less than four bytes.
    pub(crate) selector: Selector,
}

impl Parties {
    pub(crate) fn of(submitter: ActorId, sender: Address, envelope: &Envelope) -> Self {
        let recipient = envelope.to().unwrap_or_else(|| sender.create(envelope.nonce()));
        let selector = envelope.to().and(envelope.input().first_chunk()).copied().unwrap_or_default();
        Self { submitter, sender, recipient, selector: Selector::new(selector) }
    }

    /// Appends the stored form: the fields in order, 76 bytes.
    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        for field in [&self.submitter.0[..], &self.sender[..], &self.recipient[..], &self.selector[..]] {
            out.extend_from_slice(field);
        }
    }

    pub(crate) fn decode(fields: &mut Fields<'_>) -> Result<Self, StateError> {
        Ok(Self {
            submitter: ActorId(fields.array()?),
            sender: Address::new(fields.array()?),
            recipient: Address::new(fields.array()?),
            selector: Selector::new(fields.array()?),
        })
    }
}
