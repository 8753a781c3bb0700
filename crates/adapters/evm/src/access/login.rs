//! Logins: a signed message ([`super::siwe`]) is exchanged for a token that proves the account in later reads.
//!
//! Logins are part of the state. So every node accepts a token, the worker needs no key, and a token can be revoked.
//!
//! ```text
//! token   key, secret 16 B
//! key     expiry in seconds u64 big-endian, the first 16 B of the message's digest
//! value   account 20 B, SHA-256 of secret, actor and instance, consent; empty after a revocation
//! consent for a contract from revision 4 on: the message's digest 32 B, and the signature; otherwise nothing
//! ```
//! An entry stays until it expires, so that its message cannot be used again.
//!
//! From revision 5 on, a second map finds the logins of an account that has signed with its key, until they are revoked or removed:
//!
//! ```text
//! key     account 20 B, the key above
//! value   actor 32 B, the name of the instance
//! ```
//!
//! Tools use several signers at one URL, so a request may present several tokens, one directly after the other. The state knows nothing
//! of that: each login expires and ends by itself.

use std::fmt;
use std::ops::Bound;

use alloy_primitives::{Address, B256, hex};
use synod_crypto::sha256;
use synod_kv::{Lookup, MapName, State, Tx};
use synod_types::codec::field::Array;
use synod_types::tolerances::LOGIN_SECONDS_MAX;
use synod_types::{ActorId, Decode, Digest, Encode, Seqno, Time, encode_fields};
use synod_worker::CallContext;

use crate::access_rules::revision::Revision;
use crate::state::store;

/// A message whose signature and nonce were checked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Login {
    pub(crate) account: Address,
    /// What the account has signed.
    pub(crate) digest: B256,
    pub(crate) chain_id: u64,
    /// In seconds since 1970.
    pub(crate) not_before: u64,
    /// In seconds since 1970.
    pub(crate) expires: u64,
}

/// Why a login was refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum LoginRefused {
    #[error("the message is for chain {have}, but this is chain {want}")]
    ChainDiffers { have: u64, want: u64 },
    #[error("the message has expired or is not valid yet; the network's time is {now} seconds since 1970")]
    NotCurrent { now: u64 },
    #[error("the message must expire within 24 hours")]
    ExpiresTooLate,
    #[error("the message was used already; sign one with a new nonce")]
    AlreadyUsed,
}

/// Proves an account to the nodes, but only together with the certificate of the actor that it was issued to.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Token {
    key: [u8; 24],
    secret: [u8; 16],
}

/// The login of a valid token.
pub(crate) struct Session<'v> {
    pub(crate) account: Address,
    /// What a contract has accepted at the login, and must still accept.
    pub(crate) consent: Option<Consent<'v>>,
}

/// The arguments of ERC-1271's `isValidSignature`.
#[derive(Clone, Copy)]
pub(crate) struct Consent<'s> {
    pub(crate) digest: B256,
    pub(crate) signature: &'s [u8],
}

impl Login {
    /// Stores the login for the instance with this name and chain id, and returns its token.
    pub(crate) fn begin(
        &self,
        tx: &mut Tx<'_>,
        context: &CallContext<'_>,
        instance: &str,
        chain_id: u64,
        consent: Option<Consent<'_>>,
    ) -> Result<Token, LoginRefused> {
        let now = context.block.time.seconds();
        if self.chain_id != chain_id {
            return Err(LoginRefused::ChainDiffers { have: self.chain_id, want: chain_id });
        }
        if !(self.not_before..self.expires).contains(&now) {
            return Err(LoginRefused::NotCurrent { now });
        }
        if self.expires - now > LOGIN_SECONDS_MAX {
            return Err(LoginRefused::ExpiresTooLate);
        }
        let secret = sha256(&[b"synod evm login secret", &context.block.seed, self.digest.as_slice()]);
        let token = [&self.expires.to_be_bytes(), &self.digest[..16], &secret.0[..16]].concat();
        let mut token = Token::from_bytes(&token).expect("these are the fields of a token");
        if consent.is_some() {
            token.secret[0] = CONTRACT_MARK;
        }
        if tx.has(&LOGINS, &token.key) {
            return Err(LoginRefused::AlreadyUsed);
        }
        remove_expired(tx, now);
        let mut value = [self.account.as_slice(), &token.digest(context.actor.id, instance).0].concat();
        if let Some(Consent { digest, signature }) = consent {
            value.extend_from_slice(digest.as_slice());
            value.extend_from_slice(signature);
        }
        tx.put(&LOGINS, token.key, value);
        // A contract sends no transactions, and only their senders are looked up.
        if consent.is_none() && Revision::of(store::revision(&*tx)) >= Some(Revision::Fifth) {
            let key = [self.account.as_slice(), &token.key].concat();
            tx.put(&LOGINS_BY_ACCOUNT, key.as_slice(), holder(context.actor.id, instance));
        }
        Ok(token)
    }
}

impl Token {
    /// Reads one to [`LOGIN_TOKENS_MAX`] tokens in the form of [`Self::expose_secret`], without separators.
    pub(crate) fn parse_joined(text: &str) -> Option<Vec<Self>> {
        let bytes = hex::decode(text).ok()?;
        let tokens = bytes.chunks(LOGIN_TOKEN_DIGITS / 2);
        if !(1..=LOGIN_TOKENS_MAX).contains(&tokens.len()) {
            return None;
        }
        tokens.map(|token| Self::from_bytes(token).ok()).collect()
    }

    /// The token as 80 hexadecimal digits.
    pub(crate) fn expose_secret(&self) -> String {
        hex::encode(self.to_bytes())
    }

    /// The login of the token at `now`, if `actor` presents it to `instance`. The account may have [ended](super::sessions) it since.
    pub(crate) fn session<'v>(
        &self,
        view: &'v impl Lookup,
        now: Time,
        actor: ActorId,
        instance: &str,
    ) -> Option<Session<'v>> {
        let (account, rest) = view.get(&LOGINS, &self.key)?.as_slice().split_first_chunk()?;
        let (digest, consent) = rest.split_first_chunk()?;
        // Comparing digests keeps the timing independent of the secret.
        if *digest != self.digest(actor, instance).0 || is_expired(&self.key, now.seconds()) {
            return None;
        }
        let consent =
            consent.split_first_chunk().map(|(digest, signature)| Consent { digest: B256::new(*digest), signature });
        Some(Session { account: Address::new(*account), consent })
    }

    /// Whether checking the token may run a contract. A request is planned without the state, so the token itself says that.
    pub(crate) const fn may_ask_contract(&self) -> bool {
        self.secret[0] == CONTRACT_MARK
    }

    /// The transaction that has begun the token's login, in a committed state.
    pub(crate) fn begun_at(&self, state: &State) -> Option<Seqno> {
        state.version(&LOGINS, &self.key)
    }

    /// Ends the login. Returns whether the token was valid.
    pub(crate) fn revoke(&self, tx: &mut Tx<'_>, context: &CallContext<'_>, instance: &str) -> bool {
        let is_valid = self.session(&*tx, context.block.time, context.actor.id, instance).is_some();
        if is_valid {
            remove_from_account(tx, &self.key);
            tx.put(&LOGINS, self.key, Vec::new());
        }
        is_valid
    }

    fn digest(&self, actor: ActorId, instance: &str) -> Digest {
        sha256(&[&self.secret, &actor.0, instance.as_bytes()])
    }
}

/// The transaction that has begun the latest login of `account` through `actor` at `instance`, of those that are neither expired at `now`
/// nor revoked. The account may have [ended](super::sessions) it since.
pub(crate) fn latest_begun_at(
    state: &State,
    account: Address,
    actor: ActorId,
    instance: &str,
    now: Time,
) -> Option<Seqno> {
    let [first, end] = [now.seconds() + 1, u64::MAX].map(|expiry| [account.as_slice(), &expiry.to_be_bytes()].concat());
    let current = state.range(&LOGINS_BY_ACCOUNT, (Bound::Included(&first[..]), Bound::Excluded(&end[..])));
    let wanted = holder(actor, instance);
    let through_actor = current.take(LOGINS_SEARCHED_MAX).filter(|(_, value)| value.as_slice() == wanted);
    through_actor.filter_map(|(key, _)| state.version(&LOGINS_BY_ACCOUNT, key)).max()
}

/// The value of a login in the map by account.
fn holder(actor: ActorId, instance: &str) -> Vec<u8> {
    [&actor.0, instance.as_bytes()].concat()
}

fn is_expired(key: &[u8], now: u64) -> bool {
    key.first_chunk().is_none_or(|expires| u64::from_be_bytes(*expires) <= now)
}

fn remove_expired(tx: &mut Tx<'_>, now: u64) {
    let oldest = tx.range(&LOGINS, ..).take(REMOVED_PER_LOGIN_MAX).map(|(key, _)| key.to_vec());
    let expired: Vec<_> = oldest.filter(|key| is_expired(key, now)).collect();
    for key in expired {
        remove_from_account(tx, &key);
        tx.remove(&LOGINS, key.as_slice());
    }
}

/// Removes the login with this `key` from the map by account, if it is there.
fn remove_from_account(tx: &mut Tx<'_>, key: &[u8]) {
    let Some(account) = tx.get(&LOGINS, key).and_then(|value| value.as_slice().get(..size_of::<Address>())) else {
        return;
    };
    let key = [account, key].concat();
    if tx.has(&LOGINS_BY_ACCOUNT, &key) {
        tx.remove(&LOGINS_BY_ACCOUNT, key.as_slice());
    }
}

impl fmt::Debug for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Token(<redacted>)")
    }
}

encode_fields! { Token { key, secret } }

encode_fields! { Login { account: Array::<20>, digest: Array::<32>, chain_id, not_before, expires } }

/// The length of a login's token, in hexadecimal digits.
pub const LOGIN_TOKEN_DIGITS: usize = 80;

/// The most logins that one request presents: more than Hardhat's twenty accounts. Nodes check each of them for every request, and a URL
/// with all of them has 2.5 KiB.
pub const LOGIN_TOKENS_MAX: usize = 32;

/// The logins of all instances, in the order of their expiry.
const LOGINS: MapName = MapName::from_static("evm.logins");

/// The same logins, by their accounts.
const LOGINS_BY_ACCOUNT: MapName = MapName::from_static("evm.logins_by_account");

/// The most current logins of one account that a lookup compares, in some microseconds. Only the account itself can add more.
const LOGINS_SEARCHED_MAX: usize = 256;

/// The first byte of the secret of each login with a consent. Another token has it only by chance, and a changed token is invalid.
const CONTRACT_MARK: u8 = 0xc0;

/// The expired logins that a new one removes: more than it adds, so they do not accumulate.
const REMOVED_PER_LOGIN_MAX: usize = 4;
