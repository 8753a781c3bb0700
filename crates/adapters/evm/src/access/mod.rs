//! Who may read what on a live instance.
//!
//! Under the confidential [policy](crate::formats::instance::Policy), each transaction is stored with its
//! [parties](crate::formats::parties), and block headers contain nothing about transactions. Readers prove an account
//! with a [`login`]; auditors read on the record ([`audit`]). This module contains what is written. `rpc::visible`
//! applies it to reads, with the rules of contracts (`rpc::rules`). [`setup`], [`managers`] and [`submitter`] connect
//! an instance with its [access rules](crate::access_rules).
//!
//! A transaction that was executed under the transparent policy has no parties, and stays public.

pub(crate) mod audit;
pub(crate) mod contract_login;
pub(crate) mod event_tree;
mod first_table;
pub(crate) mod login;
pub(crate) mod managers;
pub(crate) mod sessions;
pub(crate) mod setup;
pub(crate) mod siwe;
mod sole_party;
pub(crate) mod submitter;

use synod_types::Digest;

/// What a request presents in addition to its actor's certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Credential {
    /// Nothing.
    None,
    /// The tokens of one or more logins, not yet checked.
    Tokens(Vec<login::Token>),
    /// The claim to be an auditor, with the SHA-256 of the body. The first call of the request checks and records it.
    Audit(Digest),
}
