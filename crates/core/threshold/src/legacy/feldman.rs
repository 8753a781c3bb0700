//! Feldman's verifiable secret sharing on P-256. (P. Feldman, "A practical scheme for non-interactive verifiable secret
//! sharing", FOCS 1987.)
//!
//! The dealer publishes `g^a` for each coefficient `a` of [Shamir's polynomial](crate::shamir), which is enough to check shares.
//! The first of these is the public key of the secret, so a discrete logarithm reveals the secret.

use aws_lc_rs::agreement::{ECDH_P256, PrivateKey};
use p256::elliptic_curve::Field;
use p256::{AffinePoint, ProjectivePoint, PublicKey, Scalar};
use rand_chacha::rand_core::CryptoRng;
use synod_crypto::remembered;
use zeroize::Zeroizing;

use crate::shamir::Polynomial;

/// Splits `secret` into `count` shares, of which `threshold` restore it. Returns the commitments and the shares.
pub fn split(
    secret: &Scalar,
    threshold: usize,
    count: usize,
    rng: &mut impl CryptoRng,
) -> (Vec<PublicKey>, Zeroizing<Vec<Scalar>>) {
    let polynomial = Polynomial::new(secret, threshold, rng);
    (polynomial.coefficients().iter().map(commit).collect(), polynomial.shares(count))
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_libraries_multiply_alike() {
        for secret in [Scalar::ZERO, Scalar::ONE, Scalar::from(77_u64).invert().unwrap(), -Scalar::ONE] {
            assert_eq!(times_generator(&secret), (ProjectivePoint::GENERATOR * secret).to_affine());
        }
    }
}
