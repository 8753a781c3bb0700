//! Who may read what on a live instance.
//!
//! Under the confidential [`Policy`], each transaction is stored with its [`Parties`], and block headers contain nothing
//! about transactions. Readers prove an account with a [`login`]; auditors read on the record ([`audit`]). This module
//! contains what is written. `rpc::visible` applies it to reads, with the rules of contracts (`rpc::rules`).
//! [`setup`], [`managers`] and [`submitter`] connect an instance with its [access rules](crate::access_rules).
//!
//! A transaction that was executed under the transparent policy has no parties, and stays public.

pub(crate) mod audit;
pub(crate) mod contract_login;
pub(crate) mod event_tree;
pub(crate) mod guarded;
pub(crate) mod login;
pub(crate) mod managers;
pub(crate) mod setup;
pub(crate) mod siwe;
pub(crate) mod submitter;

use alloy_consensus::Transaction as _;
use alloy_primitives::{Address, Selector};
use serde::Deserialize;
use synod_types::{ActorId, Digest};

use crate::error::StateError;
use crate::signed::Envelope;
use crate::varint::Fields;

/// What actors may read of each other's data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Policy {
    /// Their own transactions, and what contracts allow.
    #[default]
    Confidential,
    /// Everything, as on a public chain.
    Transparent,
}

/// What a request presents in addition to its actor's certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Credential {
    /// Nothing.
    None,
    /// The token of a login, not yet checked.
    Token(login::Token),
    /// The claim to be an auditor, with the SHA-256 of the body. The first call of the request checks and records it.
    Audit(Digest),
}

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
