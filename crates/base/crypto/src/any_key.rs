//! Public keys of actors and certificate authorities: P-256, P-384 and Ed25519, and for verifying certificates also P-521
//! and RSA.

use aws_lc_rs::signature::{
    ECDSA_P256_SHA256_ASN1, ECDSA_P256_SHA256_FIXED, ECDSA_P384_SHA384_ASN1, ECDSA_P384_SHA384_FIXED, ED25519,
    RSA_PKCS1_2048_8192_SHA256, RSA_PKCS1_2048_8192_SHA384, RSA_PKCS1_2048_8192_SHA512, UnparsedPublicKey,
    VerificationAlgorithm,
};
use rustls_pki_types::SubjectPublicKeyInfoDer;
use webpki::RawPublicKeyEntity;
use x509_parser::prelude::FromDer;
use x509_parser::x509::{AlgorithmIdentifier, SubjectPublicKeyInfo};

use crate::der;
use crate::verify::SignatureInvalid;

/// The signature algorithm of a statement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Algorithm {
    /// ECDSA on P-256 with SHA-256.
    Es256,
    /// ECDSA on P-384 with SHA-384.
    Es384,
    /// Ed25519.
    EdDsa,
}

impl Algorithm {
    /// The algorithm for this SubjectPublicKeyInfo; `None` if keys of this type cannot sign statements.
    pub fn of_spki(der: &[u8]) -> Option<Self> {
        let Ok(([], spki)) = SubjectPublicKeyInfo::from_der(der) else { return None };
        let curve =
            || spki.algorithm.parameters.as_ref().and_then(|curve| curve.as_oid().ok()).map(|oid| oid.to_id_string());
        match spki.algorithm.algorithm.to_id_string().as_str() {
            EC_PUBLIC_KEY if curve()? == P256 => Some(Self::Es256),
            EC_PUBLIC_KEY if curve()? == P384 => Some(Self::Es384),
            ED25519_KEY => Some(Self::EdDsa),
            _ => None,
        }
    }

    /// The CBOR argument of the (negative) COSE algorithm number: RFC 9053, sections 2.1 and 2.2.
    pub(crate) const fn cose_argument(self) -> u64 {
        match self {
            Self::Es256 => 6,
            Self::EdDsa => 7,
            Self::Es384 => 34,
        }
    }

    pub(crate) const fn from_cose_argument(argument: u64) -> Option<Self> {
        match argument {
            6 => Some(Self::Es256),
            7 => Some(Self::EdDsa),
            34 => Some(Self::Es384),
            _ => None,
        }
    }

    /// Verifies a COSE signature with the key in a SubjectPublicKeyInfo, which must match this algorithm.
    ///
    /// # Errors
    /// If the key has another type, or the signature is not valid.
    pub fn verify(self, spki_der: &[u8], message: &[u8], signature: &[u8]) -> Result<(), SignatureInvalid> {
        if Self::of_spki(spki_der) != Some(self) {
            return Err(SignatureInvalid);
        }
        let algorithm: &dyn VerificationAlgorithm = match self {
            Self::Es256 => &ECDSA_P256_SHA256_FIXED,
            Self::Es384 => &ECDSA_P384_SHA384_FIXED,
            Self::EdDsa => &ED25519,
        };
        // The key determines the algorithm.
        crate::remembered::pure("verify with any key", &[signature, spki_der, message], || {
            verify_raw(algorithm, spki_der, message, signature)
        })
    }
}

/// The accepted signature algorithms of certificates and revocation lists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Algorithms {
    /// P-256 with SHA-256, P-384 with SHA-384, Ed25519 and RSASSA-PKCS1-v1_5. Ledgers of the first protocol depend on this list.
    Basic,
    /// Also all others with which `webpki` verifies chains: further pairs of curve and digest, P-521 and RSASSA-PSS.
    All,
}

impl Algorithms {
    /// Whether the key in `spki_der` has signed this certificate or revocation list.
    pub(crate) fn is_signed(self, spki_der: &[u8], signed: &[u8]) -> bool {
        let mut fields = der::fields(signed);
        let (Some(message), Some(algorithm), Some(bits)) = (fields.next(), fields.next(), fields.next()) else {
            return false;
        };
        // The first byte of a BIT STRING counts its unused bits.
        let (message, signature) = (message.raw, bits.content.get(1..).unwrap_or_default());
        let parsed = AlgorithmIdentifier::from_der(algorithm.raw);
        parsed.is_ok_and(|(_, parsed)| verify_basic(spki_der, &parsed, message, signature).is_ok())
            || self == Self::All && is_signed_for_webpki(spki_der, algorithm.content, message, signature)
    }
}

/// Whether a certificate or revocation list is signed with RSASSA-PSS, but with parameters that no [`Algorithms`] have.
pub fn has_unusual_pss(signed: &[u8]) -> bool {
    /// 1.2.840.113549.1.1.10 (RFC 4055, section 3.1).
    const PSS: &[u8] = &[0x06, 0x09, 0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 0x01, 0x01, 0x0a];
    der::fields(signed).nth(1).is_some_and(|algorithm| {
        let mut known = webpki::ALL_VERIFICATION_ALGS.iter();
        algorithm.content.starts_with(PSS) && known.all(|known| *known.signature_alg_id() != *algorithm.content)
    })
}

fn is_signed_for_webpki(spki_der: &[u8], algorithm: &[u8], message: &[u8], signature: &[u8]) -> bool {
    let spki = SubjectPublicKeyInfoDer::from(spki_der);
    let Ok(key) = RawPublicKeyEntity::try_from(&spki) else { return false };
    let mut candidates = webpki::ALL_VERIFICATION_ALGS.iter().filter(|known| *known.signature_alg_id() == *algorithm);
    candidates.any(|known| key.verify_signature(*known, message, signature).is_ok())
}

fn verify_basic(
    spki_der: &[u8],
    algorithm: &AlgorithmIdentifier<'_>,
    message: &[u8],
    signature: &[u8],
) -> Result<(), SignatureInvalid> {
    let algorithm: &dyn VerificationAlgorithm = match algorithm.algorithm.to_id_string().as_str() {
        "1.2.840.10045.4.3.2" if Algorithm::of_spki(spki_der) == Some(Algorithm::Es256) => &ECDSA_P256_SHA256_ASN1,
        "1.2.840.10045.4.3.3" if Algorithm::of_spki(spki_der) == Some(Algorithm::Es384) => &ECDSA_P384_SHA384_ASN1,
        "1.3.101.112" => &ED25519,
        "1.2.840.113549.1.1.11" => &RSA_PKCS1_2048_8192_SHA256,
        "1.2.840.113549.1.1.12" => &RSA_PKCS1_2048_8192_SHA384,
        "1.2.840.113549.1.1.13" => &RSA_PKCS1_2048_8192_SHA512,
        _ => return Err(SignatureInvalid),
    };
    verify_raw(algorithm, spki_der, message, signature)
}

fn verify_raw(
    algorithm: &'static dyn VerificationAlgorithm,
    spki_der: &[u8],
    message: &[u8],
    signature: &[u8],
) -> Result<(), SignatureInvalid> {
    let (_, spki) = SubjectPublicKeyInfo::from_der(spki_der).map_err(|_| SignatureInvalid)?;
    let key = UnparsedPublicKey::new(algorithm, spki.subject_public_key.data.as_ref());
    key.verify(message, signature).map_err(|_| SignatureInvalid)
}

const EC_PUBLIC_KEY: &str = "1.2.840.10045.2.1";
const P256: &str = "1.2.840.10045.3.1.7";
const P384: &str = "1.3.132.0.34";
const ED25519_KEY: &str = "1.3.101.112";

#[cfg(test)]
mod tests {
    use super::*;
    use aws_lc_rs::rand::SystemRandom;
    use aws_lc_rs::signature::{ECDSA_P384_SHA384_FIXED_SIGNING, EcdsaKeyPair, Ed25519KeyPair, KeyPair as _};

    const P384_PREFIX: [u8; 23] = [
        0x30, 0x76, 0x30, 0x10, 0x06, 0x07, 0x2a, 0x86, 0x48, 0xce, 0x3d, 0x02, 0x01, 0x06, 0x05, 0x2b, 0x81, 0x04,
        0x00, 0x22, 0x03, 0x62, 0x00,
    ];
    const ED25519_PREFIX: [u8; 12] = [0x30, 0x2a, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70, 0x03, 0x21, 0x00];

    #[test]
    fn algorithms_accept_only_their_own_key_type() {
        let es256 = crate::ActorKey::generate();
        let es384 = EcdsaKeyPair::generate(&ECDSA_P384_SHA384_FIXED_SIGNING).unwrap();
        let eddsa = Ed25519KeyPair::generate().unwrap();
        let message = b"message";
        let rows = [
            (Algorithm::Es256, es256.verifying_key().to_spki_der(), es256.sign(message).0.to_vec()),
            (
                Algorithm::Es384,
                [&P384_PREFIX, es384.public_key().as_ref()].concat(),
                es384.sign(&SystemRandom::new(), message).unwrap().as_ref().to_vec(),
            ),
            (
                Algorithm::EdDsa,
                [&ED25519_PREFIX, eddsa.public_key().as_ref()].concat(),
                eddsa.sign(message).as_ref().to_vec(),
            ),
        ];
        for (algorithm, spki, signature) in &rows {
            assert_eq!(Algorithm::of_spki(spki), Some(*algorithm));
            assert_eq!(algorithm.verify(spki, message, signature), Ok(()));
            assert!(algorithm.verify(spki, b"massage", signature).is_err());
            assert!(algorithm.verify(spki, message, &signature[1..]).is_err());
            for (other, ..) in rows.iter().filter(|(other, ..)| other != algorithm) {
                assert!(other.verify(spki, message, signature).is_err());
            }
            assert_eq!(Algorithm::from_cose_argument(algorithm.cose_argument()), Some(*algorithm));
        }
        assert_eq!(Algorithm::of_spki(b"no key"), None);
    }
}
