//! HPKE of the releases up to protocol 6: X25519, HKDF-SHA256, AES-256-GCM.

use rustls::crypto::aws_lc_rs::hpke::DH_KEM_X25519_HKDF_SHA256_AES_256 as SUITE;
pub use rustls::crypto::hpke::HpkePrivateKey as PrivateKey;
use rustls::crypto::hpke::{EncapsulatedSecret, Hpke as _, HpkePublicKey};
use zeroize::Zeroizing;

/// The size of a public key, and of an encapsulation.
pub const KEY_SIZE: usize = 32;

pub fn generate() -> ([u8; KEY_SIZE], PrivateKey) {
    let (public, private) = SUITE.generate_key_pair().expect("the system provides randomness");
    (public.0.try_into().expect("keys of X25519 have 32 bytes"), private)
}

pub fn seal(point: &[u8; KEY_SIZE], info: &[u8], aad: &[u8], plaintext: &[u8]) -> Option<Vec<u8>> {
    let (encapsulation, ciphertext) = SUITE.seal(info, aad, plaintext, &HpkePublicKey(point.to_vec())).ok()?;
    Some([encapsulation.0, ciphertext].concat())
}

pub fn open(key: &PrivateKey, info: &[u8], aad: &[u8], sealed: &[u8]) -> Option<Zeroizing<Vec<u8>>> {
    let (encapsulation, ciphertext) = sealed.split_at_checked(KEY_SIZE)?;
    SUITE.open(&EncapsulatedSecret(encapsulation.to_vec()), info, aad, ciphertext, key).ok().map(Zeroizing::new)
}
