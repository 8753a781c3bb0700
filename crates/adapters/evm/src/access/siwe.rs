//! Messages of Sign-In with Ethereum (EIP-4361, "Message Format").
//!
//! The network does not know the domains of an organisation's web sites; wallets check them. Two other fields keep a
//! signature from being misused. The nonce names the organisation, so no other one can present the message. The
//! statement says what the user allows, so a site cannot pass the message off as its own login.

use std::iter::Peekable;
use std::str::Split;

use alloy_primitives::{Address, eip191_hash_message, hex};
use synod_types::{ActorId, Time};

use super::login::Login;
use crate::formats::signed;
use crate::formats::utc::utc_seconds;

/// The statement that every message must contain.
pub const LOGIN_STATEMENT: &str = "Allow this site to read all confidential data of my account on Synod.";

/// Why a message is not a login.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum MessageRefused {
    #[error("the message is longer than {LOGIN_MESSAGE_BYTES_MAX} bytes")]
    TooLong,
    #[error("the message does not follow EIP-4361, with times in UTC: `{0}` is missing or malformed")]
    Malformed(&'static str),
    #[error("the statement must be: {LOGIN_STATEMENT}")]
    StatementDiffers,
    #[error("the message has resources or unknown lines at its end; remove them")]
    TrailingLines,
    #[error("the nonce does not belong to this organisation; get one with synod_nonce")]
    NonceForeign,
    #[error("the account in the message has not signed it; use personal_sign")]
    SignatureInvalid,
}

/// A nonce for a login through `actor`. The time makes messages differ, because each works only once.
pub(crate) fn nonce(actor: ActorId, now: Time) -> String {
    format!("{}{:x}", nonce_prefix(actor), now.0)
}

fn nonce_prefix(actor: ActorId) -> String {
    hex::encode(&actor.0[..16])
}

/// Whether the key of the login's account has made `signature`.
pub(crate) fn is_signed(login: &Login, signature: &[u8]) -> bool {
    signed::signer(login.digest, signature) == Some(login.account)
}

/// Checks a message that `actor` presents, except for its signature, its chain and its times.
pub(crate) fn parse(actor: ActorId, message: &str) -> Result<Login, MessageRefused> {
    if message.len() > LOGIN_MESSAGE_BYTES_MAX {
        return Err(MessageRefused::TooLong);
    }
    let mut lines = Lines(message.split('\n').peekable());
    lines.line("domain", |line| line.strip_suffix(" wants you to sign in with your Ethereum account:"))?;
    let account = lines.line("address", crate::formats::hex::array).map(Address::new)?;
    if !lines.0.by_ref().take(3).eq(["", LOGIN_STATEMENT, ""]) {
        return Err(MessageRefused::StatementDiffers);
    }
    lines.field("URI", Some)?;
    lines.field("Version", |version| (version == "1").then_some(()))?;
    let chain_id = lines.field("Chain ID", |id| id.parse().ok())?;
    let nonce = lines.field("Nonce", Some)?;
    lines.field("Issued At", utc_seconds)?;
    let expires = lines.field("Expiration Time", utc_seconds)?;
    let not_before = lines.optional("Not Before", utc_seconds)?.unwrap_or_default();
    lines.optional("Request ID", Some)?;
    if lines.0.next().is_some() {
        return Err(MessageRefused::TrailingLines);
    }
    if !nonce.starts_with(&nonce_prefix(actor)) {
        return Err(MessageRefused::NonceForeign);
    }
    Ok(Login { account, digest: eip191_hash_message(message), chain_id, not_before, expires })
}

struct Lines<'m>(Peekable<Split<'m, char>>);

impl<'m> Lines<'m> {
    fn line<T>(&mut self, name: &'static str, parse: impl Fn(&'m str) -> Option<T>) -> Result<T, MessageRefused> {
        self.0.next().and_then(parse).ok_or(MessageRefused::Malformed(name))
    }

    fn field<T>(&mut self, name: &'static str, parse: impl Fn(&'m str) -> Option<T>) -> Result<T, MessageRefused> {
        self.line(name, |line| parse(line.strip_prefix(name)?.strip_prefix(": ")?))
    }

    fn optional<T>(
        &mut self,
        name: &'static str,
        parse: impl Fn(&'m str) -> Option<T>,
    ) -> Result<Option<T>, MessageRefused> {
        let is_next = self.0.peek().is_some_and(|line| line.starts_with(name));
        is_next.then(|| self.field(name, parse)).transpose()
    }
}

/// The longest message of a login, in bytes: the fields take 400, and a URI may take the rest.
const LOGIN_MESSAGE_BYTES_MAX: usize = 2_048;
