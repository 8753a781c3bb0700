//! Threshold keys: secrets that are split among share holders, so that any M of them restore a secret together.
//!
//! ```text
//! dealer       the network's keys ── SplitKeys::new ──▶ SplitKeys, a public record
//! holder       SplitKeys ── open_own ──▶ Shares ── seal ──▶ SealedShares for one recipient
//! recipient    SealedShares ── open_sent ──▶ Shares, from M holders ── combine ──▶ the keys
//! ```
//! The dealer is the enclave that generates the keys, or the leader's. It splits each with Shamir's scheme, and encrypts the shares
//! to their holder with [HPKE and a hybrid KEM](synod_crypto::hpke). Recipients are nodes after a restart, and auditors. Private keys
//! are never combined.
//!
//! The record contains a digest of each share, so recipients learn which holder sent a wrong one. [`Shares`] have passed this check.
//! Networks without hybrid keys use the format in [`legacy`].
//!
//! ```
//! # use rand_chacha::{ChaCha20Rng, rand_core::SeedableRng};
//! use synod_crypto::{HistoryKey, NetworkKeys, NodeKey, ServiceKey, SessionKeys};
//! use synod_threshold::{HistoryShares, KeyAgreement, KeyShares, PrivateKey, SplitKeys};
//! use synod_types::{ActorId, Digest, Epoch};
//!
//! let scope = Digest([1; 32]);
//! let new_key = || PrivateKey::from(&NodeKey::generate_hybrid());
//! let holders = [1, 2, 3].map(|number| (ActorId([number; 32]), new_key()));
//! # let (seed, mut rng) = ([8; 32], ChaCha20Rng::from_seed([9; 32]));
//!
//! // The founder splits the keys, 2 of 3.
//! let keys = NetworkKeys { service: ServiceKey::generate(), session: SessionKeys::generate_hybrid(Epoch(1)) };
//! let history = HistoryKey::of_first_epoch(&keys);
//! let recipients = holders.iter().map(|(holder, key)| (*holder, vec![key.recipient()])).collect();
//! let record = SplitKeys::new(scope, &keys, HistoryShares::Split(&history), 2, &recipients, &seed)?;
//!
//! // Two holders send their shares to a node that starts.
//! let node = new_key();
//! let mut received = Vec::new();
//! for (holder, key) in &holders[..2] {
//!     let shares: KeyShares = record.open_own(scope, *holder, key)?;
//!     let sent = record.seal(scope, &shares, &node.recipient(), &mut rng)?;
//!     received.push(record.open_sent(scope, *holder, &sent, &node)?);
//! }
//! assert_eq!(record.combine(&received)?.0.session, keys.session);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! This crate reads no clock. Randomness comes from the caller's generator, which must be seeded with 32 random bytes.

mod context;
mod credential;
mod error;
pub mod hpke;
mod hybrid;
mod key;
pub mod legacy;
mod network;
mod places;
mod secret;
mod shamir;
mod shares;
mod sharing;

pub use context::{Context, Purpose};
pub use credential::{CredentialUse, is_header_value};
pub use error::{EncryptionKeyMissing, RestoreRefused, ShareRefused, ThresholdRefused, TooFewShares};
pub use key::{KeyAgreement, KeyUnavailable, PrivateKey, PublicKey, PublicKeyInvalid, Recipient};
pub use network::{HistoryShares, SplitKeys};
pub use secret::Secret;
pub use shamir::KEYS_MAX;
pub use shares::{
    HistoryShare, KeyShares, SealedHistoryShare, SealedKeyShares, SealedSessionShares, SealedShares, SessionShares,
    Shares,
};
