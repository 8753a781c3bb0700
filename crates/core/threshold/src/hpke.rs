//! HPKE (RFC 9180) with the classical KEM DHKEM(P-256, HKDF-SHA256). [`synod_crypto::hpke`] has the key schedule and the hybrid KEM.
//!
//! It serves networks without hybrid keys, and the shares of a vault's key, which Bitcoin itself protects only with a curve.
//!
//! Libraries for HPKE need the private key itself, but an HSM only does ECDH with it. So this module takes any
//! [`KeyAgreement`]. The tests compare it with the RFC and with rustls.

use synod_crypto::hpke::{KeySchedule, TAG_SIZE, labeled_expand, labeled_extract};
use synod_crypto::remembered;
use zeroize::Zeroizing;

use crate::key::{KeyAgreement, KeyUnavailable, PrivateKey, PublicKey};

/// The difference in size between a sealed message and its plaintext, in bytes: the ephemeral public key and the tag.
pub const OVERHEAD: usize = PublicKey::SIZE + TAG_SIZE;

type Secret = Zeroizing<[u8; 32]>;

/// Seals `plaintext` to `recipient`, and authenticates `info` and `aad`. `seed` must be random: the ephemeral key comes
/// from it.
pub fn seal(recipient: &PublicKey, info: &[u8], aad: &[u8], plaintext: &[u8], seed: &[u8; 32]) -> Vec<u8> {
    remembered::pure("seal", &[seed, recipient.point(), info, aad, plaintext], || {
        let ephemeral = PrivateKey::from_seed(seed);
        let dh = ephemeral.agree(recipient).expect("the ephemeral key is in memory");
        let secret = shared_secret(&dh, ephemeral.public_key(), recipient);
        KeySchedule::new(KEM_ID, &secret, info).seal(ephemeral.public_key().point(), aad, plaintext)
    })
}

/// Opens a message that was sealed to `key`. `None` if it was changed, or sealed with another key, `info` or `aad`.
pub fn open(
    key: &impl KeyAgreement,
    info: &[u8],
    aad: &[u8],
    sealed: &[u8],
) -> Result<Option<Zeroizing<Vec<u8>>>, KeyUnavailable> {
    let Some((ephemeral, ciphertext)) = sealed.split_at_checked(PublicKey::SIZE) else { return Ok(None) };
    let Ok(ephemeral) = PublicKey::from_point(ephemeral) else { return Ok(None) };
    let secret = shared_secret(&key.agree(&ephemeral)?, &ephemeral, key.public_key());
    Ok(KeySchedule::new(KEM_ID, &secret, info).open(aad, ciphertext))
}

/// The candidates of `DeriveKeyPair` (section 7.1.3). One in 2^32 is not below the group's order.
pub fn private_key_candidates(seed: &[u8; 32]) -> impl Iterator<Item = Secret> {
    let prk = labeled_extract(KEM, &[], "dkp_prk", seed);
    (0..=u8::MAX).map(move |counter| labeled_expand(KEM, &prk, "candidate", &[counter]))
}

/// `ExtractAndExpand` (section 4.1).
fn shared_secret(dh: &Secret, ephemeral: &PublicKey, recipient: &PublicKey) -> Secret {
    let prk = labeled_extract(KEM, &[], "eae_prk", &**dh);
    labeled_expand(KEM, &prk, "shared_secret", &[&ephemeral.point()[..], recipient.point()].concat())
}

/// HPKE's number for DHKEM(P-256, HKDF-SHA256).
const KEM_ID: u16 = 0x0010;
/// Its `suite_id` (section 4.1).
const KEM: &[u8] = b"KEM\x00\x10";

#[cfg(test)]
mod tests {
    use super::*;
    use data_encoding::HEXLOWER;
    use rustls::crypto::aws_lc_rs::hpke::DH_KEM_P256_HKDF_SHA256_AES_256 as RUSTLS;
    use rustls::crypto::hpke::{EncapsulatedSecret, Hpke, HpkePrivateKey, HpkePublicKey};

    fn hex<const N: usize>(digits: &str) -> [u8; N] {
        HEXLOWER.decode(digits.as_bytes()).unwrap().try_into().unwrap()
    }

    /// RFC 9180, appendix A.3.1. It has no vectors for AES-256-GCM with P-256, so the other test covers the rest.
    #[test]
    fn the_kem_agrees_with_rfc_9180() {
        let ephemeral = PrivateKey::from_seed(&hex("4270e54ffd08d79d5928020af4686d8f6b7d35dbe470265f1f5aa22816ce860e"));
        let recipient = PrivateKey::from_seed(&hex("668b37171f1072f3cf12ea8a236a45df23fc13b82af3609ad1e354f6ef817550"));
        assert_eq!(
            HEXLOWER.encode(ephemeral.public_key().point()),
            "04a92719c6195d5085104f469a8b9814d5838ff72b60501e2c4466e5e67b325ac9\
             8536d7b61a1af4b78e5b7f951c0900be863c403ce65c9bfcb9382657222d18c4"
        );
        assert_eq!(
            HEXLOWER.encode(recipient.public_key().point()),
            "04fe8c19ce0905191ebc298a9245792531f26f0cece2460639e8bc39cb7f706a82\
             6a779b4cf969b8a0e539c7f62fb3d30ad6aa8f80e30f1d128aafd68a2ce72ea0"
        );
        let dh = recipient.agree(ephemeral.public_key()).unwrap();
        assert_eq!(
            *shared_secret(&dh, ephemeral.public_key(), recipient.public_key()),
            hex("c0d26aeab536609a572b07695d933b589dcf363ff9d93c93adea537aeabb8cb8")
        );
    }

    #[test]
    fn rustls_opens_and_seals_the_same_messages() {
        let seed = [7; 32];
        let ours = PrivateKey::from_seed(&seed);
        let private = HpkePrivateKey::from(private_key_candidates(&seed).next().unwrap().to_vec());
        let public = HpkePublicKey(ours.public_key().point().to_vec());

        let sealed = seal(ours.public_key(), b"info", b"aad", b"plaintext", &[8; 32]);
        assert_eq!(sealed.len(), b"plaintext".len() + OVERHEAD);
        let (ephemeral, ciphertext) = sealed.split_at(PublicKey::SIZE);
        let opened = RUSTLS.open(&EncapsulatedSecret(ephemeral.to_vec()), b"info", b"aad", ciphertext, &private);
        assert_eq!(opened.unwrap(), b"plaintext");

        let (ephemeral, ciphertext) = RUSTLS.seal(b"info", b"aad", b"plaintext", &public).unwrap();
        let sealed = [ephemeral.0, ciphertext].concat();
        let open = |info, aad| open(&ours, info, aad, &sealed).unwrap();
        assert_eq!(**open(b"info", b"aad").unwrap(), *b"plaintext");
        assert_eq!(open(b"other", b"aad"), None);
        assert_eq!(open(b"info", b"other"), None);
    }

    #[test]
    fn messages_without_a_valid_point_do_not_open() {
        let key = PrivateKey::from_seed(&[7; 32]);
        let sealed = seal(key.public_key(), b"", b"", b"", &[8; 32]);
        assert!(open(&key, b"", b"", &sealed).unwrap().is_some());
        for end in 0..sealed.len() {
            assert_eq!(open(&key, b"", b"", &sealed[..end]), Ok(None));
        }
        for tag in [0, 2, 3, 5, 6, 7] {
            assert_eq!(open(&key, b"", b"", &[&[tag], &sealed[1..]].concat()), Ok(None));
        }
    }
}
