//! The hybrid KEM MLKEM1024-P384. Its shared secret is safe as long as either ML-KEM or the curve is.
//!
//! ```text
//! seed (32 bytes) ── SHAKE256 ──▶ seed of ML-KEM-1024 (64), scalar of P-384 (48)
//! encryption key, encapsulation   the part of ML-KEM (1568), an uncompressed point (97)
//! shared secret                   SHA3-256(ML-KEM's secret, ECDH's secret, ephemeral point, recipient's point, label)
//! ```
//! Source: draft-irtf-cfrg-concrete-hybrid-kems, as HPKE uses it in draft-ietf-hpke-pq. These are drafts, so the vector in the
//! tests fixes our format. Smaller KEMs would save 30% of the bytes, but a recorded ciphertext cannot be upgraded.
//!
//! Followers repeat the leader's encryption, so encapsulation takes its randomness as an argument. AWS-LC offers that only for the
//! curve, and libcrux provides ML-KEM. FIPS 203 reserves this interface for tests, so Synod claims no conformity.

use std::fmt;
use std::sync::Arc;

use aws_lc_rs::agreement::{self, ECDH_P384, ParsedPublicKey, UnparsedPublicKey};
use libcrux_ml_kem::mlkem1024::{self, MlKem1024Ciphertext, MlKem1024PrivateKey, MlKem1024PublicKey};
use synod_types::codec::DecodeReason;
use synod_types::{Decode, DecodeError, Decoder, Digest, Encode, Encoder};
use zeroize::Zeroizing;

use crate::digest::sha256;
use crate::random::random_bytes;
use crate::remembered;

/// The size of an encapsulation, in bytes.
pub const ENCAPSULATION_SIZE: usize = ML_KEM_SIZE + POINT_SIZE;

/// The random bytes of one encapsulation: ML-KEM's message, and the ephemeral scalar.
pub const RANDOMNESS_SIZE: usize = MESSAGE_SIZE + SCALAR_SIZE;

/// The secret that both sides of an encapsulation have.
pub type SharedSecret = Zeroizing<[u8; 32]>;

/// The public half of a [`DecryptionKey`]. It has passed the checks of FIPS 203, section 7.2, and its point is on the curve.
#[derive(Clone, PartialEq, Eq)]
pub struct EncryptionKey(Arc<[u8; Self::SIZE]>);

impl EncryptionKey {
    /// The size in bytes.
    pub const SIZE: usize = ML_KEM_SIZE + POINT_SIZE;

    /// Parses and checks a key.
    ///
    /// # Errors
    /// If `bytes` have another size, or one of the two parts is not valid.
    pub fn parse(bytes: &[u8]) -> Result<Self, EncryptionKeyInvalid> {
        let key = Self(Arc::new(bytes.try_into().map_err(|_| EncryptionKeyInvalid)?));
        let is_valid = remembered::pure("check an encryption key", &[bytes], || {
            mlkem1024::validate_public_key(&key.ml_kem()) && parse_point(key.point()).is_some()
        });
        if is_valid { Ok(key) } else { Err(EncryptionKeyInvalid) }
    }

    /// The encoded key.
    pub fn as_bytes(&self) -> &[u8; Self::SIZE] {
        &self.0
    }

    /// SHA-256 of the encoded key, by which people compare it.
    pub fn digest(&self) -> Digest {
        sha256(&[self.as_bytes()])
    }

    /// Creates a secret, and its encapsulation for the holder of the private half. `randomness` must be uniform and secret.
    pub fn encapsulate(&self, randomness: &[u8; RANDOMNESS_SIZE]) -> (SharedSecret, Vec<u8>) {
        let (message, scalar) = randomness.split_first_chunk::<MESSAGE_SIZE>().expect("the randomness is longer");
        let (ciphertext, lattice_secret) = mlkem1024::encapsulate(&self.ml_kem(), *message);
        let lattice_secret = Zeroizing::new(lattice_secret);

        let (ephemeral, ephemeral_point) = curve_key(scalar);
        let recipient = parse_point(self.point()).expect("the key was checked");
        let secret = combine(&lattice_secret, &agree(&ephemeral, recipient), &ephemeral_point, self.point());
        (secret, [&ciphertext.as_slice()[..], &ephemeral_point].concat())
    }

    fn ml_kem(&self) -> MlKem1024PublicKey {
        self.0.first_chunk::<ML_KEM_SIZE>().expect("the key is longer").into()
    }

    fn point(&self) -> &[u8] {
        &self.0[ML_KEM_SIZE..]
    }
}

impl Encode for EncryptionKey {
    fn encode(&self, out: &mut Encoder) {
        out.raw(self.as_bytes());
    }
}

impl Decode for EncryptionKey {
    fn decode(input: &mut Decoder<'_>) -> Result<Self, DecodeError> {
        let at = input.reading("encryption key").clone();
        Self::parse(input.raw(Self::SIZE)?).map_err(|_| at.error(DecodeReason::ValueNotAllowed))
    }
}

impl fmt::Debug for EncryptionKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "EncryptionKey({})", self.digest())
    }
}

/// The bytes are not an [`EncryptionKey`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("not a public key of MLKEM1024-P384")]
pub struct EncryptionKeyInvalid;

/// A private key. Clones share it, and its memory is cleared when the last one is dropped.
#[derive(Clone)]
pub struct DecryptionKey(Arc<Expanded>);

struct Expanded {
    seed: Zeroizing<[u8; 32]>,
    ml_kem: MlKem1024PrivateKey,
    curve: agreement::PrivateKey,
    public: EncryptionKey,
}

impl DecryptionKey {
    /// Generates a random key.
    pub fn generate() -> Self {
        Self::from_seed(&Zeroizing::new(random_bytes()))
    }

    /// The key with this seed. Never derive the seed from a signing key: its public half would then reveal both parts.
    pub fn from_seed(seed: &[u8; 32]) -> Self {
        remembered::pure("expand a seed", &[seed], || {
            let ((ml_kem, ml_kem_public), (curve, point)) = (ml_kem_half(seed), curve_half(seed));
            let public = [&ml_kem_public.as_slice()[..], &point].concat();
            let public = EncryptionKey(Arc::new(public.try_into().expect("both parts have fixed sizes")));
            Self(Arc::new(Expanded { seed: Zeroizing::new(*seed), ml_kem, curve, public }))
        })
    }

    /// The public half.
    pub fn encryption_key(&self) -> &EncryptionKey {
        &self.0.public
    }

    /// Returns the seed. The caller must protect it.
    pub fn expose_seed(&self) -> &[u8; 32] {
        &self.0.seed
    }

    /// The key of an attacker that has broken one half, and guesses the other. The simulator checks that it opens nothing.
    ///
    /// It reveals nothing that [`Self::expose_seed`] does not. Behind a feature, it would make the tests build every crate again.
    #[doc(hidden)]
    #[must_use]
    pub fn with_only(&self, known: Half) -> Self {
        let guess = sha256(&[self.0.public.as_bytes(), &[known as u8]]).0;
        let seed_of = |half| if half == known { self.expose_seed() } else { &guess };
        remembered::pure("guess one half", &[&guess], || {
            let (ml_kem, curve) = (ml_kem_half(seed_of(Half::Lattice)).0, curve_half(seed_of(Half::Curve)).0);
            Self(Arc::new(Expanded { seed: Zeroizing::new(guess), ml_kem, curve, public: self.0.public.clone() }))
        })
    }

    /// The secret in an encapsulation; `None` if that has another size or no valid point. One for another key yields a wrong secret.
    pub fn decapsulate(&self, encapsulation: &[u8]) -> Option<SharedSecret> {
        remembered::pure("decapsulate", &[self.expose_seed(), encapsulation], || {
            let (ciphertext, ephemeral_point) = encapsulation.split_first_chunk::<ML_KEM_SIZE>()?;
            let curve_secret = agree(&self.0.curve, parse_point(ephemeral_point)?);
            let ciphertext = MlKem1024Ciphertext::from(ciphertext);
            let lattice_secret = Zeroizing::new(mlkem1024::decapsulate(&self.0.ml_kem, &ciphertext));
            Some(combine(&lattice_secret, &curve_secret, ephemeral_point, self.0.public.point()))
        })
    }
}

impl fmt::Debug for DecryptionKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "DecryptionKey(<redacted>, {:?})", self.0.public)
    }
}

/// One of the two parts of a [`DecryptionKey`].
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Half {
    /// The key of ML-KEM.
    Lattice,
    /// The key on P-384.
    Curve,
}

fn ml_kem_half(seed: &[u8; 32]) -> (MlKem1024PrivateKey, MlKem1024PublicKey) {
    mlkem1024::generate_key_pair(*expand(seed).first_chunk().expect("the expansion is longer")).into_parts()
}

fn curve_half(seed: &[u8; 32]) -> (agreement::PrivateKey, Vec<u8>) {
    curve_key(&expand(seed)[ML_KEM_SEED_SIZE..])
}

fn expand(seed: &[u8; 32]) -> Zeroizing<[u8; ML_KEM_SEED_SIZE + SCALAR_SIZE]> {
    Zeroizing::new(libcrux_sha3::shake256(seed))
}

/// The key with this uniform scalar, and its point.
fn curve_key(scalar: &[u8]) -> (agreement::PrivateKey, Vec<u8>) {
    let key = agreement::PrivateKey::from_private_key(&ECDH_P384, scalar);
    let key = key.expect("fewer than one scalar in 2^190 misses the group's order");
    let point = key.compute_public_key().expect("a valid private key has a public key").as_ref().to_vec();
    (key, point)
}

/// Accepts only the uncompressed form. AWS-LC knows others.
fn parse_point(point: &[u8]) -> Option<ParsedPublicKey> {
    if point.len() != POINT_SIZE || point[0] != UNCOMPRESSED {
        return None;
    }
    UnparsedPublicKey::new(&ECDH_P384, point).try_into().ok()
}

fn agree(own: &agreement::PrivateKey, peer: ParsedPublicKey) -> Zeroizing<Vec<u8>> {
    let secret = agreement::agree(own, peer, (), |coordinate| Ok(Zeroizing::new(coordinate.to_vec())));
    secret.expect("two valid keys on one curve agree on a point")
}

fn combine(lattice_secret: &[u8; 32], curve_secret: &[u8], ephemeral: &[u8], recipient: &[u8]) -> SharedSecret {
    let input = Zeroizing::new([lattice_secret, curve_secret, ephemeral, recipient, LABEL].concat());
    Zeroizing::new(libcrux_sha3::sha256(&input))
}

const LABEL: &[u8] = b"MLKEM1024-P384";

/// The size of both a public key and a ciphertext of ML-KEM-1024.
const ML_KEM_SIZE: usize = 1568;
const ML_KEM_SEED_SIZE: usize = 64;
const MESSAGE_SIZE: usize = 32;
const SCALAR_SIZE: usize = 48;
const POINT_SIZE: usize = 1 + 2 * SCALAR_SIZE;
const UNCOMPRESSED: u8 = 4;

#[cfg(test)]
mod tests {
    use aws_lc_rs::kem::{self as aws, ML_KEM_1024};

    use super::*;

    fn hex<const N: usize>(digits: &str) -> [u8; N] {
        std::array::from_fn(|at| u8::from_str_radix(&digits[2 * at..][..2], 16).unwrap())
    }

    /// The vector of draft-ietf-hpke-pq-04 for the KEM 0x0051: `skRm`, `ikmE` and `shared_secret`, and SHA-256 of `pkRm` and `enc`.
    #[test]
    fn the_kem_matches_the_published_vector() {
        let key = DecryptionKey::from_seed(&hex("dbdae0423ba0e5db3d6322601b8dc302d3051d4677142079c7bdf441f4c448dd"));
        let public = key.encryption_key();
        assert_eq!(public.digest().to_hex(), "5d0b42c6f1471a72045ec087a4c2e61875541f4550b513672f2d858eb1a133c3");

        let (secret, encapsulation) = public
            .encapsulate(&hex("bd1207854ec0963347d5218f900783d6ca0ff62c5e2181ca5a932e2d6d8d96cc9b092a9d709468d1\
             0f7e8ec8d9eccd7e7a647d351133e2a2f4b438154d1dd70850af7f7841c1dbd0699feb9852d99c08"));
        assert_eq!(
            sha256(&[&encapsulation]).to_hex(),
            "f2efb14c611a8637a214286298706af1433acb4f3bdc2f6a25c0d72dd3decf13"
        );
        assert_eq!(*secret, hex("cb959223131df11c3a3dc1da2ff8670249cb41be2d0b399a3706d3a23b158bc7"));
        assert_eq!(key.decapsulate(&encapsulation), Some(secret));
    }

    /// Both directions, and the secret that a changed ciphertext yields (FIPS 203's implicit rejection).
    #[test]
    fn ml_kem_agrees_with_aws_lc() {
        for number in 0..64 {
            let key = DecryptionKey::from_seed(&[number; 32]);
            let ours = key.encryption_key().ml_kem();
            let their_public = aws::EncapsulationKey::new(&ML_KEM_1024, ours.as_slice()).unwrap();
            let their_private = aws::DecapsulationKey::new(&ML_KEM_1024, key.0.ml_kem.as_slice()).unwrap();

            let (ciphertext, secret) = their_public.encapsulate().unwrap();
            let ciphertext = MlKem1024Ciphertext::try_from(ciphertext.as_ref()).unwrap();
            assert_eq!(mlkem1024::decapsulate(&key.0.ml_kem, &ciphertext), secret.as_ref());

            let (ciphertext, secret) = mlkem1024::encapsulate(&ours, [number; 32]);
            let mut ciphertext = *ciphertext.as_slice();
            assert_eq!(their_private.decapsulate(ciphertext[..].into()).unwrap().as_ref(), secret);

            ciphertext[usize::from(number) * 24] ^= 1;
            let rejected = mlkem1024::decapsulate(&key.0.ml_kem, &ciphertext.into());
            assert_ne!(rejected, secret);
            assert_eq!(their_private.decapsulate(ciphertext[..].into()).unwrap().as_ref(), rejected);
        }
    }

    #[test]
    fn the_secret_depends_on_both_parts() {
        let key = DecryptionKey::from_seed(&[1; 32]);
        let (secret, one) = key.encryption_key().encapsulate(&[2; RANDOMNESS_SIZE]);
        let (other_secret, other) = key.encryption_key().encapsulate(&[3; RANDOMNESS_SIZE]);
        for (lattice, curve) in [(&one, &other), (&other, &one)] {
            let mixed = key.decapsulate(&[&lattice[..ML_KEM_SIZE], &curve[ML_KEM_SIZE..]].concat()).unwrap();
            assert!(mixed != secret && mixed != other_secret);
        }
    }

    #[test]
    fn invalid_keys_and_encapsulations_are_refused() {
        let key = DecryptionKey::from_seed(&[1; 32]);
        let valid = key.encryption_key().as_bytes();
        assert_eq!(EncryptionKey::parse(valid).as_ref(), Ok(key.encryption_key()));

        let mut above_modulus = *valid;
        above_modulus[..2].fill(0xff);
        let mut off_curve = *valid;
        off_curve[EncryptionKey::SIZE - 1] ^= 1;
        // SEC 1's hybrid form of the same point.
        let mut other_form = *valid;
        other_form[ML_KEM_SIZE] = 6 + valid[EncryptionKey::SIZE - 1] % 2;
        let longer = [&valid[..], &[0]].concat();

        assert_eq!(EncryptionKey::parse(&above_modulus), Err(EncryptionKeyInvalid));
        for invalid in [&off_curve[..], &other_form, &valid[1..], &longer, &[]] {
            assert_eq!(EncryptionKey::parse(invalid), Err(EncryptionKeyInvalid));
            assert_eq!(key.decapsulate(invalid), None);
        }
    }

    #[test]
    fn private_keys_are_never_printed() {
        let key = DecryptionKey::generate();
        assert_eq!(format!("{key:?}"), format!("DecryptionKey(<redacted>, {:?})", key.encryption_key()));
    }
}
