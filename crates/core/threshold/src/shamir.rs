//! Shamir's secret sharing on the scalars of P-256. (A. Shamir, "How to share a secret", CACM 1979.)
//!
//! The dealer chooses a random polynomial `f` of degree M - 1 with `f(0)` = secret. Share `i` is `f(i)`, for `i` from 1 to N.
//! M shares determine `f`, and fewer say nothing about the secret. Only the field is that of the curve: no point is involved.

use std::iter;

use p256::Scalar;
use rand_chacha::rand_core::CryptoRng;
use synod_types::limits::NODES_MAX;
use zeroize::Zeroizing;

use crate::secret::random_scalar;

/// The most keys of share holders: one for each node, and one for each owner.
pub const KEYS_MAX: usize = 2 * NODES_MAX;

/// The dealer's polynomial.
pub struct Polynomial(Zeroizing<Vec<Scalar>>);

impl Polynomial {
    /// A random polynomial, of which `threshold` shares restore `secret`.
    pub fn new(secret: &Scalar, threshold: usize, rng: &mut impl CryptoRng) -> Self {
        let random = iter::repeat_with(|| random_scalar(rng)).take(threshold - 1);
        Self(Zeroizing::new(iter::once(*secret).chain(random).collect()))
    }

    /// The coefficients, the secret first.
    pub fn coefficients(&self) -> &[Scalar] {
        &self.0
    }

    /// The shares with the indices 1 to `count`.
    pub fn shares(&self, count: usize) -> Zeroizing<Vec<Scalar>> {
        let evaluate = |x: Scalar| self.0.iter().rev().fold(Scalar::ZERO, |sum, coefficient| sum * x + coefficient);
        Zeroizing::new((1..=count).map(scalar).map(evaluate).collect())
    }
}

/// Whether a secret can be split so that `threshold` of these `holders` restore it.
pub const fn is_possible(threshold: usize, holders: usize) -> bool {
    1 <= threshold && threshold <= holders
}

/// Restores the secret from as many verified shares as the threshold requires, with their distinct indices: Lagrange's
/// interpolation at 0.
pub fn combine(shares: &[(usize, &Scalar)]) -> Zeroizing<Scalar> {
    let mut secret = Zeroizing::new(Scalar::ZERO);
    for (index, share) in shares {
        let others = shares.iter().filter(|(other, _)| other != index).map(|(other, _)| scalar(*other));
        let weight = others.fold(Scalar::ONE, |weight, other| {
            weight * other * (other - scalar(*index)).invert().expect("indices are distinct")
        });
        *secret += weight * *share;
    }
    secret
}

fn scalar(index: usize) -> Scalar {
    Scalar::from(index as u64)
}
