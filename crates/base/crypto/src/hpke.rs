//! HPKE (RFC 9180) for single messages: base mode, [MLKEM1024-P384](crate::kem), HKDF-SHA256, AES-256-GCM.
//!
//! A message is the encapsulation, the ciphertext and the tag. The older KEM on P-256 in `synod-threshold` uses the same
//! [`KeySchedule`], and its tests compare that with rustls.

use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use aws_lc_rs::hmac;
use synod_types::Encoder;
use zeroize::Zeroizing;

use crate::digest::{derive, sha256};
use crate::kem::{DecryptionKey, ENCAPSULATION_SIZE, EncryptionKey, RANDOMNESS_SIZE};
use crate::{labels, remembered};

/// The difference in size between a sealed message and its plaintext, in bytes.
pub const OVERHEAD: usize = ENCAPSULATION_SIZE + TAG_SIZE;

/// The size of the tag, in bytes.
pub const TAG_SIZE: usize = 16;

/// HPKE's number for MLKEM1024-P384.
pub const KEM_ID: u16 = 0x0051;

/// Seals `plaintext` to `recipient`, and authenticates `info` and `aad`. `seed` must be random and secret.
///
/// The same arguments give the same message. All of them determine the encapsulation, so a repeated seed repeats no nonce.
pub fn seal(recipient: &EncryptionKey, info: &[u8], aad: &[u8], plaintext: &[u8], seed: &[u8; 32]) -> Vec<u8> {
    remembered::pure("seal with the hybrid KEM", &[seed, recipient.as_bytes(), info, aad, plaintext], || {
        let mut public = Encoder::default();
        [recipient.as_bytes(), info, aad].into_iter().for_each(|part| public.bytes(part));
        let message = Zeroizing::new(sha256(&[&public.finish(), plaintext]).0);
        let seed = Zeroizing::new(derive(seed, labels::ENCAPSULATION, &[&*message]));
        let randomness = Zeroizing::new(libcrux_sha3::shake256::<RANDOMNESS_SIZE>(&*seed));

        let (secret, encapsulation) = recipient.encapsulate(&randomness);
        KeySchedule::new(KEM_ID, &secret, info).seal(&encapsulation, aad, plaintext)
    })
}

/// Opens a message that was sealed to `key`. `None` if it was changed, or sealed with another key, `info` or `aad`.
pub fn open(key: &DecryptionKey, info: &[u8], aad: &[u8], sealed: &[u8]) -> Option<Zeroizing<Vec<u8>>> {
    let (encapsulation, ciphertext) = sealed.split_at_checked(ENCAPSULATION_SIZE)?;
    let secret = key.decapsulate(encapsulation)?;
    KeySchedule::new(KEM_ID, &secret, info).open(aad, ciphertext)
}

/// The key and the nonce of one message.
pub struct KeySchedule {
    key: LessSafeKey,
    nonce: Nonce,
}

impl KeySchedule {
    /// `KeySchedule` (section 5.1) without a pre-shared key, for a secret of the KEM with this number.
    pub fn new(kem: u16, shared_secret: &[u8; 32], info: &[u8]) -> Self {
        let suite = [&b"HPKE"[..], &kem.to_be_bytes(), &HKDF_SHA256.to_be_bytes(), &AES_256.to_be_bytes()].concat();
        let psk_id_hash = labeled_extract(&suite, &[], "psk_id_hash", &[]);
        let info_hash = labeled_extract(&suite, &[], "info_hash", info);
        let context = [&[MODE_BASE], &psk_id_hash[..], &info_hash[..]].concat();
        let secret = labeled_extract(&suite, shared_secret, "secret", &[]);

        let key = labeled_expand::<32>(&suite, &secret, "key", &context);
        let key = LessSafeKey::new(UnboundKey::new(&AES_256_GCM, &*key).expect("the key has 32 bytes"));
        let nonce = Nonce::assume_unique_for_key(*labeled_expand(&suite, &secret, "base_nonce", &context));
        Self { key, nonce }
    }

    /// The whole message: `encapsulation`, then the ciphertext and its tag.
    pub fn seal(self, encapsulation: &[u8], aad: &[u8], plaintext: &[u8]) -> Vec<u8> {
        let mut sealed = [encapsulation, plaintext].concat();
        let tag = self.key.seal_in_place_separate_tag(self.nonce, Aad::from(aad), &mut sealed[encapsulation.len()..]);
        sealed.extend_from_slice(tag.expect("the plaintext is short").as_ref());
        sealed
    }

    /// Opens what follows the encapsulation in a message.
    pub fn open(self, aad: &[u8], ciphertext: &[u8]) -> Option<Zeroizing<Vec<u8>>> {
        let mut buffer = Zeroizing::new(ciphertext.to_vec());
        let size = self.key.open_in_place(self.nonce, Aad::from(aad), &mut buffer).ok()?.len();
        buffer.truncate(size);
        Some(buffer)
    }
}

/// `LabeledExtract` (section 4).
pub fn labeled_extract(suite: &[u8], salt: &[u8], label: &str, ikm: &[u8]) -> Zeroizing<[u8; 32]> {
    hmac(salt, &[VERSION, suite, label.as_bytes(), ikm])
}

/// `LabeledExpand` (section 4) for up to 32 bytes, which are the first block of HKDF's output.
pub fn labeled_expand<const N: usize>(suite: &[u8], prk: &[u8; 32], label: &str, info: &[u8]) -> Zeroizing<[u8; N]> {
    let size = (N as u16).to_be_bytes();
    let block = hmac(prk, &[&size, VERSION, suite, label.as_bytes(), info, &[1]]);
    Zeroizing::new(block[..N].try_into().expect("a block has at least N bytes"))
}

fn hmac(key: &[u8], parts: &[&[u8]]) -> Zeroizing<[u8; 32]> {
    let mut context = hmac::Context::with_key(&hmac::Key::new(hmac::HMAC_SHA256, key));
    parts.iter().for_each(|part| context.update(part));
    Zeroizing::new(context.sign().as_ref().try_into().expect("HMAC-SHA-256 gives 32 bytes"))
}

const VERSION: &[u8] = b"HPKE-v1";
const MODE_BASE: u8 = 0;
/// HPKE's numbers for the KDF and the AEAD.
const HKDF_SHA256: u16 = 1;
const AES_256: u16 = 2;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_is_bound_to_its_key_and_context() {
        let [key, other] = [1, 2].map(|seed| DecryptionKey::from_seed(&[seed; 32]));
        let sealed = seal(key.encryption_key(), b"info", b"aad", b"plaintext", &[3; 32]);
        assert_eq!(sealed.len(), b"plaintext".len() + OVERHEAD);
        assert_eq!(**open(&key, b"info", b"aad", &sealed).unwrap(), *b"plaintext");
        assert_eq!(open(&other, b"info", b"aad", &sealed), None);
        assert_eq!(open(&key, b"other", b"aad", &sealed), None);
        assert_eq!(open(&key, b"info", b"other", &sealed), None);
        for at in (0..sealed.len()).rev().step_by(13) {
            let mut changed = sealed.clone();
            changed[at] ^= 1;
            assert_eq!(open(&key, b"info", b"aad", &changed), None);
            assert_eq!(open(&key, b"info", b"aad", &sealed[..at]), None);
        }
    }

    #[test]
    fn a_repeated_seed_repeats_no_encapsulation() {
        let key = DecryptionKey::from_seed(&[1; 32]);
        let encapsulation = |[info, aad, plaintext]: [&str; 3]| {
            let sealed = seal(key.encryption_key(), info.as_bytes(), aad.as_bytes(), plaintext.as_bytes(), &[3; 32]);
            sealed[..ENCAPSULATION_SIZE].to_vec()
        };
        for other in [["x", "b", "c"], ["a", "x", "c"], ["a", "b", "x"], ["ab", "", "c"], ["a", "", "bc"]] {
            assert_ne!(encapsulation(other), encapsulation(["a", "b", "c"]), "{other:?}");
        }
    }

    /// Followers compare these bytes with the leader's, so a change would stop a network during an upgrade.
    #[test]
    fn messages_match_their_vector() {
        let key = DecryptionKey::from_seed(&[1; 32]);
        let sealed = seal(key.encryption_key(), b"info", b"aad", b"plaintext", &[3; 32]);
        assert_eq!(sha256(&[&sealed]).to_hex(), "76c196ca613d1ea461c96f2f7463b74a9220fcd49066c3ac2fa741eb55cc5db8");
    }
}
