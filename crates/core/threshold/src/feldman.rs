//! Feldman's verifiable secret sharing on P-256. (P. Feldman, "A practical scheme for non-interactive verifiable secret
//! sharing", FOCS 1987.)
//!
//! The dealer chooses a random polynomial `f` of degree M - 1 with `f(0)` = secret. Share `i` is `f(i)`, for `i` from 1
//! to N. M shares determine `f`. The dealer publishes `g^a` for each coefficient `a`, which is enough to check shares.

use std::iter;

use aws_lc_rs::agreement::{ECDH_P256, PrivateKey};
use p256::elliptic_curve::Field;
use p256::{AffinePoint, ProjectivePoint, PublicKey, Scalar};
use rand_chacha::rand_core::CryptoRng;
use synod_crypto::remembered;
use zeroize::Zeroizing;

use crate::secret::random_scalar;

/// Splits `secret` into `count` shares, of which `threshold` restore it. Returns the commitments and the shares.
pub fn split(
    secret: &Scalar,
    threshold: usize,
    count: usize,
    rng: &mut impl CryptoRng,
) -> (Vec<PublicKey>, Zeroizing<Vec<Scalar>>) {
    let random = iter::repeat_with(|| random_scalar(rng)).take(threshold - 1);
    let coefficients: Zeroizing<Vec<_>> = Zeroizing::new(iter::once(*secret).chain(random).collect());
    let commitments = coefficients.iter().map(commit).collect();
    let evaluate = |x: Scalar| coefficients.iter().rev().fold(Scalar::ZERO, |sum, coefficient| sum * x + coefficient);
    (commitments, Zeroizing::new((1..=count).map(scalar).map(evaluate).collect()))
}

/// Multiplies the generator by a secret other than zero, in constant time. AWS-LC has tables for this, and the crate `p256` has not.
fn commit(secret: &Scalar) -> PublicKey {
    let bytes = Zeroizing::new(<[u8; 32]>::from(secret.to_bytes()));
    remembered::pure("commit", &[&*bytes], || {
        let key = PrivateKey::from_private_key(&ECDH_P256, &*bytes).expect("each scalar but zero is a private key");
        let point = key.compute_public_key().expect("a valid private key has a public key");
        PublicKey::from_sec1_bytes(point.as_ref()).expect("a public key is on the curve")
    })
}

/// Whether `share` has this index in the dealing with these commitments. The secret has index 0.
pub fn verify(commitments: &[PublicKey], index: usize, share: &Scalar) -> bool {
    let expected = commitments
        .iter()
        .rev()
        .fold(ProjectivePoint::IDENTITY, |sum, point| times(sum, index) + point.to_projective());
    times_generator(share) == expected.to_affine()
}

fn times_generator(secret: &Scalar) -> AffinePoint {
    if secret.is_zero().into() { AffinePoint::IDENTITY } else { *commit(secret).as_affine() }
}

/// Multiplies by doubling and adding. Indices are public and have at most 8 bits; a multiplication by a scalar handles 256.
fn times(point: ProjectivePoint, index: usize) -> ProjectivePoint {
    let bits = (0..usize::BITS - index.leading_zeros()).rev().map(|bit| (index >> bit) & 1 == 1);
    bits.fold(ProjectivePoint::IDENTITY, |sum, is_set| if is_set { sum + sum + point } else { sum + sum })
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_libraries_multiply_alike() {
        for secret in [Scalar::ZERO, Scalar::ONE, scalar(77).invert().unwrap(), -Scalar::ONE] {
            assert_eq!(times_generator(&secret), (ProjectivePoint::GENERATOR * secret).to_affine());
        }
    }
}
