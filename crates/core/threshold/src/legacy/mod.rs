//! The shares of networks without hybrid keys: Feldman's commitments, and HPKE on P-256.
//!
//! Each key has a [`Dealing`] of its own. Discrete logarithms reveal these keys in two ways: from the first commitment, and from the
//! encrypted shares.

mod dealing;
mod feldman;
mod network;
mod share;

pub use dealing::Dealing;
pub(crate) use network::Dealings;
pub use share::{SealedShare, Share};
