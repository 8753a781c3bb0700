//! SHA-256 and SHA-512 (FIPS 180-4), HMAC (RFC 2104) and HKDF (RFC 5869).

use aws_lc_rs::{constant_time, digest, hkdf, hmac};
use synod_types::Digest;

/// The SHA-256 digest of the concatenation of `parts`.
///
/// ```
/// use synod_crypto::sha256;
///
/// assert_eq!(sha256(&[b"ab", b"c"]), sha256(&[b"abc"]));
/// assert!(sha256(&[b"abc"]).to_hex().starts_with("ba7816bf"));
/// ```
pub fn sha256(parts: &[&[u8]]) -> Digest {
    let size: usize = parts.iter().map(|part| part.len()).sum();
    if let [whole] = parts {
        return one_shot(whole);
    }
    if size > GATHER_BYTES_MAX {
        let mut hasher = Hasher::default();
        parts.iter().for_each(|part| hasher.update(part));
        return hasher.finish();
    }
    let mut gathered = [0; GATHER_BYTES_MAX];
    let mut end = 0;
    for part in parts {
        gathered[end..end + part.len()].copy_from_slice(part);
        end += part.len();
    }
    one_shot(&gathered[..end])
}

/// The SHA-512 digest of `bytes`, for protocols that prescribe it.
///
/// ```
/// assert_eq!(synod_crypto::sha512(b"abc")[..4], [0xdd, 0xaf, 0x35, 0xa1]);
/// ```
pub fn sha512(bytes: &[u8]) -> [u8; 64] {
    digest::digest(&digest::SHA512, bytes).as_ref().try_into().expect("SHA-512 gives 64 bytes")
}

/// Short inputs are joined on the stack: creating an incremental digest costs more than hashing them.
const GATHER_BYTES_MAX: usize = 256;

fn one_shot(bytes: &[u8]) -> Digest {
    digest_of(digest::digest(&digest::SHA256, bytes).as_ref())
}

fn digest_of(bytes: &[u8]) -> Digest {
    Digest(bytes.try_into().expect("SHA-256 gives 32 bytes"))
}

/// An incremental SHA-256 digest.
#[derive(Clone)]
pub struct Hasher(digest::Context);

impl Default for Hasher {
    fn default() -> Self {
        Self(digest::Context::new(&digest::SHA256))
    }
}

impl Hasher {
    /// Adds `bytes`.
    pub fn update(&mut self, bytes: &[u8]) {
        self.0.update(bytes);
    }

    /// Returns the digest.
    pub fn finish(self) -> Digest {
        digest_of(self.0.finish().as_ref())
    }
}

/// A key for HMAC with SHA-256.
#[derive(Clone)]
pub struct HmacKey(hmac::Key);

impl HmacKey {
    /// Creates a key from these bytes.
    pub fn new(key: &[u8]) -> Self {
        Self(hmac::Key::new(hmac::HMAC_SHA256, key))
    }

    /// The authentication code of `message`.
    pub fn authenticate(&self, message: &[u8]) -> Digest {
        digest_of(hmac::sign(&self.0, message).as_ref())
    }

    /// The first half of that code (RFC 2104, section 5).
    pub fn tag(&self, message: &[u8]) -> [u8; 16] {
        *self.authenticate(message).0.first_chunk().expect("a code has 32 bytes")
    }

    /// Whether `tag` is that of `message`. Takes constant time.
    pub fn is_tag(&self, message: &[u8], tag: &[u8; 16]) -> bool {
        constant_time::verify_slices_are_equal(&self.tag(message), tag).is_ok()
    }
}

impl std::fmt::Debug for HmacKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("HmacKey(<redacted>)")
    }
}

/// Derives 32 bytes from `secret` with one of the [`crate::labels`], by HKDF-SHA-256 without salt: the secrets are
/// uniform, so a salt would add nothing (RFC 5869, section 3.3).
///
/// The HKDF info is the label, a zero byte and `context`. The parts of `context` must have fixed sizes, except a
/// single part.
pub fn derive(secret: &[u8], label: &'static str, context: &[&[u8]]) -> [u8; 32] {
    let mut info: Vec<&[u8]> = vec![label.as_bytes(), &[0]];
    info.extend_from_slice(context);
    let mut out = [0; 32];
    hkdf::Salt::new(hkdf::HKDF_SHA256, &[])
        .extract(secret)
        .expand(&info, hkdf::HKDF_SHA256)
        .and_then(|okm| okm.fill(&mut out))
        .expect("32 bytes are within what HKDF-SHA-256 can give");
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hex(digits: &str) -> Vec<u8> {
        (0..digits.len()).step_by(2).map(|i| u8::from_str_radix(&digits[i..i + 2], 16).unwrap()).collect()
    }

    #[test]
    fn sha256_agrees_with_fips_180_for_any_split() {
        let expected = "248d6a61d20638b8e5c026930c3e6039a33ce45964ff2167f6ecedd419db06c1";
        let message = b"abcdbcdecdefdefgefghfghighijhijkijkljklmklmnlmnomnopnopq";
        assert_eq!(sha256(&[message]).to_hex(), expected);
        for at in 0..message.len() {
            assert_eq!(sha256(&[&message[..at], &message[at..]]).to_hex(), expected);
        }
        assert_eq!(sha256(&[]).to_hex(), "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855");
    }

    #[test]
    fn sha256_is_independent_of_the_split_into_parts() {
        for size in [0, 1, GATHER_BYTES_MAX - 1, GATHER_BYTES_MAX, GATHER_BYTES_MAX + 1, 5000] {
            let bytes: Vec<u8> = (0..size).map(|i| i as u8).collect();
            let (a, b) = bytes.split_at(size / 3);
            assert_eq!(sha256(&[a, b]), one_shot(&bytes), "{size}");
        }
    }

    #[test]
    fn hmac_agrees_with_rfc_4231_case_2() {
        assert_eq!(
            HmacKey::new(b"Jefe").authenticate(b"what do ya want for nothing?").to_hex(),
            "5bdcc146bf60754e6a042426089575c75a003f089d2739839dec58b964ec3843"
        );
    }

    #[test]
    fn key_derivation_matches_hkdf() {
        // RFC 5869: PRK = HMAC(zeros, secret); T(1) = HMAC(PRK, info || 0x01).
        let secret = hex("0b0b0b0b0b0b0b0b0b0b0b0b0b0b0b0b0b0b0b0b0b0b");
        let prk = HmacKey::new(&[0; 32]).authenticate(&secret);
        let t1 = HmacKey::new(&prk.0).authenticate(b"synod seal application v1\0context\x01");
        assert_eq!(derive(&secret, crate::labels::SEAL_APPLICATION, &[b"con", b"text"]), t1.0);
    }
}
