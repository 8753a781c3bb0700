//! Threshold keys: secrets that are split among share holders, so that any M of them restore a secret together.
//!
//! ```text
//! dealer       Secret ── Dealing::new ──▶ Dealing, a public record
//! holder       Dealing ── open_own_share ──▶ Share ── seal ──▶ SealedShare for one recipient
//! recipient    SealedShare ── open_sent_share ──▶ Share, from M holders ── combine ──▶ Secret
//! ```
//! [`SplitKeys`] does this with all keys of a network. The dealer is the enclave that generates them, or the leader's. It
//! splits each with Feldman's verifiable secret sharing, and encrypts each share to its holder with HPKE (RFC 9180).
//! Recipients are nodes after a restart. Private keys are never combined.
//!
//! A [`Dealing`] contains commitments, which everyone can check a share against. So holders detect a cheating dealer,
//! and recipients learn which holder sent a wrong share. A [`Share`] has passed this check.
//!
//! ```
//! # use rand_chacha::{ChaCha20Rng, rand_core::SeedableRng};
//! use synod_threshold::{Context, Dealing, KeyAgreement, PrivateKey, Purpose, Secret};
//! use synod_types::{ActorId, Digest, Epoch};
//!
//! let context = Context { scope: Digest([1; 32]), epoch: Epoch(3), purpose: Purpose::Application };
//! let holders = [1, 2, 3].map(|number| (ActorId([number; 32]), PrivateKey::from_seed(&[number; 32])));
//! # let mut rng = ChaCha20Rng::from_seed([9; 32]);
//!
//! // The leader deals a new secret, 2 of 3.
//! let secret = Secret::generate(&mut rng);
//! let public_keys = holders.iter().map(|(holder, key)| (*holder, vec![key.public_key().clone()])).collect();
//! let dealing = Dealing::new(&context, &secret, 2, &public_keys, &mut rng)?;
//!
//! // Two holders send their shares to a node that has forgotten the secret.
//! let node = PrivateKey::from_seed(&[4; 32]);
//! let mut shares = Vec::new();
//! for (holder, key) in &holders[..2] {
//!     let share = dealing.open_own_share(&context, *holder, key)?;
//!     let sent = dealing.seal(&context, &share, node.public_key(), &mut rng);
//!     shares.push(dealing.open_sent_share(&context, *holder, &sent, &node)?);
//! }
//! assert_eq!(dealing.combine(&shares)?, secret);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! This crate reads no clock. Randomness comes from the caller's generator, which must be seeded with 32 random bytes.

mod credential;
mod dealing;
mod feldman;
mod history;
pub mod hpke;
mod key;
mod network;
mod secret;
mod share;

pub use credential::{CredentialUse, is_header_value};
pub use dealing::{Dealing, KEYS_MAX, ThresholdRefused, TooFewShares};
pub use history::SplitHistoryKey;
pub use key::{KeyAgreement, KeyUnavailable, PrivateKey, PublicKey, PublicKeyInvalid};
pub use network::{KeyShares, SealedKeyShares, SealedSessionShares, SessionShares, SplitKeys};
pub use secret::Secret;
pub use share::{Context, Purpose, SealedShare, Share, ShareRefused};
