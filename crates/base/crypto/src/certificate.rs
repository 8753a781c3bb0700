//! Parsed X.509 certificates: only the fields that Synod uses.

use std::fmt;

use rustls_pki_types::CertificateDer;
use synod_types::{ActorId, Digest, Time};

use crate::any_key::Algorithms;
use crate::chain::{check_is_authority, parse};
use crate::digest::sha256;
use crate::kem::EncryptionKey;
use crate::verify::VerifyingKey;
use crate::{der, pem};

/// The maximum size of a certificate, in bytes: ten times that of real ones.
const CERTIFICATE_BYTES_MAX: usize = 16 << 10;

/// The extension with an auditor's [`EncryptionKey`], as an OCTET STRING. It is the first child of [`crate::chain::MONITORING`].
pub(crate) const ENCRYPTION_KEY_EXTENSION: [u64; 15] =
    [1, 2, 840, 113_556, 1, 8_000, 2_554, 60_112, 22_685, 26_965, 19_329, 43_000, 7_213_388, 1_491_356, 1];

/// A well-formed X.509 certificate. Its signature and dates are not verified: callers decide what to trust (Synod
/// pins public keys).
#[derive(Clone, PartialEq, Eq)]
pub struct Certificate {
    der: Vec<u8>,
    spki: std::ops::Range<usize>,
    common_name: Option<String>,
    valid_until: Time,
}

impl Certificate {
    /// Parses a DER certificate, without trailing bytes.
    ///
    /// # Errors
    /// If `der` is too large or malformed.
    pub fn from_der(der: Vec<u8>) -> Result<Self, CertificateRefused> {
        if der.len() > CERTIFICATE_BYTES_MAX {
            return Err(CertificateRefused::TooLarge { size: der.len() });
        }
        let parsed = parse(&der).map_err(|_| CertificateRefused::NotDer)?;
        let raw = parsed.tbs_certificate.subject_pki.raw;
        // `raw` is a slice of `der`. Keep its range, so that nothing is parsed twice.
        let start = raw.as_ptr() as usize - der.as_ptr() as usize;
        let common_name =
            parsed.subject().iter_common_name().next().and_then(|name| name.as_str().ok()).map(str::to_owned);
        let seconds = u64::try_from(parsed.validity().not_after.timestamp()).unwrap_or(0);
        let spki = start..start + raw.len();
        Ok(Self { spki, common_name, valid_until: Time(seconds.saturating_mul(1_000_000)), der })
    }

    /// Parses the first certificate of a PEM text.
    ///
    /// # Errors
    /// If there is none.
    pub fn from_pem(text: &str) -> Result<Self, CertificateRefused> {
        Self::from_der(pem::decode(CERTIFICATE_TAG, text).ok_or(CertificateRefused::NotPem)?)
    }

    /// Encodes the certificate as PEM.
    pub fn to_pem(&self) -> String {
        pem::encode(CERTIFICATE_TAG, &self.der)
    }

    /// The DER encoding.
    pub fn der(&self) -> &[u8] {
        &self.der
    }

    /// Converts the certificate for the TLS library.
    pub fn to_pki(&self) -> CertificateDer<'static> {
        CertificateDer::from(self.der.clone())
    }

    /// The SubjectPublicKeyInfo, DER.
    pub fn spki_der(&self) -> &[u8] {
        &self.der[self.spki.clone()]
    }

    /// The digest of the SubjectPublicKeyInfo.
    pub fn spki_digest(&self) -> Digest {
        sha256(&[self.spki_der()])
    }

    /// Whether the certificate's key may issue certificates.
    pub fn is_authority(&self) -> bool {
        parse(&self.der).is_ok_and(|certificate| check_is_authority(&certificate).is_ok())
    }

    /// Whether the certificate names `issuer`'s subject as its issuer. The signature is not verified.
    pub fn names_issuer(&self, issuer: &Self) -> bool {
        let (Ok(own), Ok(issuer)) = (parse(&self.der), parse(&issuer.der)) else { return false };
        own.issuer().as_raw() == issuer.subject().as_raw()
    }

    /// The id of the actor with the certificate's key.
    pub fn actor_id(&self) -> ActorId {
        ActorId(self.spki_digest().0)
    }

    /// The certificate's public key on P-256, the type of all keys that Synod generates.
    ///
    /// # Errors
    /// If the key has another type.
    pub fn verifying_key(&self) -> Result<VerifyingKey, CertificateRefused> {
        VerifyingKey::from_spki_der(self.spki_der()).map_err(|_| CertificateRefused::KeyNotP256)
    }

    /// The encryption key in an [auditor's certificate](crate::x509::auditor_certificate), if it has a valid one.
    /// People compare the ID of the certificate's key, so that key must have signed the certificate.
    pub fn encryption_key(&self) -> Option<EncryptionKey> {
        let certificate = parse(&self.der).expect("`from_der` has parsed it");
        let extension = certificate
            .extensions()
            .iter()
            .find(|extension| extension.oid.iter().is_some_and(|arcs| arcs.eq(ENCRYPTION_KEY_EXTENSION)))?;
        let string = der::elements(extension.value).next().filter(|element| element.tag == der::OCTET_STRING)?;
        let is_self_signed = Algorithms::Basic.is_signed(self.spki_der(), &self.der);
        EncryptionKey::parse(string.content).ok().filter(|_| is_self_signed)
    }

    /// The certificate in the block [`AUDITOR_CERTIFICATE_TAG`] of `text`; this one if there is no such block.
    ///
    /// # Errors
    /// If that block is damaged, or for another key.
    pub fn for_auditor(self, text: &str) -> Result<Self, AuditorCertificateRefused> {
        let Some(der) = pem::find(AUDITOR_CERTIFICATE_TAG, text) else { return Ok(self) };
        let is_own = |other: &Self| other.spki_der() == self.spki_der() && other.encryption_key().is_some();
        Self::from_der(der).ok().filter(is_own).ok_or(AuditorCertificateRefused)
    }

    /// The subject's common name, if it has one.
    pub fn common_name(&self) -> Option<&str> {
        self.common_name.as_deref()
    }

    /// The subject's whole name, DER.
    pub fn subject_der(&self) -> Vec<u8> {
        parse(&self.der).expect("`from_der` has parsed it").subject().as_raw().to_vec()
    }

    /// The end of the certificate's validity.
    pub const fn valid_until(&self) -> Time {
        self.valid_until
    }

    /// Whether the certificate's validity begins after `time`.
    pub fn begins_after(&self, time: Time) -> bool {
        let certificate = parse(&self.der).expect("`from_der` has parsed it");
        u64::try_from(certificate.validity().not_before.timestamp()).is_ok_and(|seconds| seconds > time.seconds())
    }

    /// Whether the certificate lists the purposes of its key, and omits TLS clients (RFC 5280, section 4.2.1.12).
    pub fn excludes_clients(&self) -> bool {
        let certificate = parse(&self.der).expect("`from_der` has parsed it");
        matches!(certificate.extended_key_usage(), Ok(Some(usage)) if !usage.value.client_auth)
    }

    /// Why a node cannot log in to an outside server with this certificate at `now`. rustls presents only what it can parse.
    pub fn flaw_for_clients(&self, now: Time) -> Option<&'static str> {
        match webpki::EndEntityCert::try_from(&self.to_pki()) {
            Err(webpki::Error::UnsupportedCertVersion) => {
                Some("the client certificate is not of X.509 version 3; issue it again with an extension")
            }
            Err(webpki::Error::UnsupportedCriticalExtension) => {
                Some("the client certificate has a critical extension that nodes do not know")
            }
            Err(_) => Some("the client certificate does not follow RFC 5280"),
            Ok(_) if self.valid_until < now => Some("the client certificate has expired"),
            Ok(_) => None,
        }
    }
}

const CERTIFICATE_TAG: &str = "CERTIFICATE";

impl fmt::Debug for Certificate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Certificate({:?}, {})", self.common_name, self.spki_digest())
    }
}

/// Why a certificate was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CertificateRefused {
    /// It exceeds the size limit.
    #[error("certificate of {size} bytes is too large")]
    TooLarge {
        /// Its size in bytes.
        size: usize,
    },
    /// It is not a DER certificate, or has trailing bytes.
    #[error("not a certificate in DER")]
    NotDer,
    /// It is not a PEM certificate.
    #[error("not a certificate in PEM")]
    NotPem,
    /// Its key is not on P-256.
    #[error("the certificate's key is not on P-256")]
    KeyNotP256,
}

/// The label of a second certificate for the same key, with its owner's encryption key. Other tools skip this block.
pub const AUDITOR_CERTIFICATE_TAG: &str = "SYNOD AUDITOR CERTIFICATE V1";

/// A file has an auditor's certificate that does not go with its first one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the block {AUDITOR_CERTIFICATE_TAG} is damaged, or belongs to another key")]
pub struct AuditorCertificateRefused;
