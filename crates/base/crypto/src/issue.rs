//! Issues certificates under any authority, and requests them from one (PKCS #10, RFC 2986).
//!
//! Verifiers compare a certificate's issuer with the authority's subject byte for byte, and look the authority up by its key
//! identifier. `rcgen` encodes names again and loses repeated attributes, such as `DC`. So it only drafts a certificate here, and
//! both values are copied from the authority's own.

use rcgen::{CertificateParams, ExtendedKeyUsagePurpose, Issuer, KeyIdMethod, PublicKeyData, SignatureAlgorithm};
use x509_parser::extensions::ParsedExtension;

use crate::certificate::Certificate;
use crate::chain::{GATEWAY, MONITORING, parse};
use crate::der::{self, BIT_STRING, SEQUENCE};
use crate::verify::VerifyingKey;
use crate::x509::{Subject, Validity, leaf, serial};

/// What the holder of a leaf certificate may do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Usage {
    /// Authenticate and sign as the actor.
    Actor,
    /// Like [`Self::Actor`], but sign no statement of governance.
    Gateway,
    /// Read the metrics of nodes.
    Monitor,
    /// Sign statements about code.
    Platform,
}

/// How an authority signs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scheme {
    /// ECDSA on P-256 with SHA-256.
    P256,
    /// ECDSA on P-384 with SHA-384.
    P384,
    /// ECDSA on P-521 with SHA-512.
    P521,
    /// Ed25519.
    Ed25519,
    /// RSASSA-PKCS1-v1_5 with SHA-256.
    Rsa,
}

/// The contents of a new leaf certificate.
#[derive(Clone, Copy, Debug)]
pub struct NewLeaf<'a> {
    /// Its common name.
    pub name: &'a str,
    /// Its key.
    pub key: &'a VerifyingKey,
    /// Its use.
    pub usage: Usage,
    /// Its validity. An authority that gets a request chooses this itself.
    pub validity: Validity,
}

impl NewLeaf<'_> {
    /// Creates the certificate. `sign` signs with the key of `authority`; ECDSA signatures are in DER.
    ///
    /// # Errors
    /// That of `sign`.
    pub fn issue<E>(
        &self,
        authority: &Certificate,
        scheme: Scheme,
        sign: impl FnOnce(&[u8]) -> Result<Vec<u8>, E>,
    ) -> Result<Certificate, E> {
        let authority = parse(authority.der()).expect("a `Certificate` was parsed before");
        let key_id = authority.extensions().iter().find_map(|extension| match extension.parsed_extension() {
            ParsedExtension::SubjectKeyIdentifier(id) => Some(id.0.to_vec()),
            _ => None,
        });
        let mut params = self.params();
        params.serial_number = Some(serial());
        params.use_authority_key_identifier_extension = key_id.is_some();
        let mut issuer = CertificateParams::default();
        issuer.key_identifier_method = KeyIdMethod::PreSpecified(key_id.unwrap_or_default());
        let issuer = Issuer::new(issuer, Unsigned { key: self.key, scheme });
        let draft = params.signed_by(&Subject(self.key), &issuer).expect("parameters of ours make a certificate");

        let (to_be_signed, algorithm) = parts(draft.der());
        let mut fields: Vec<_> = der::fields(to_be_signed).map(|field| field.raw).collect();
        fields[ISSUER_FIELD] = authority.subject().as_raw();
        let certificate = signed(&der::encode(SEQUENCE, &fields), algorithm, sign)?;
        Ok(Certificate::from_der(certificate).expect("an authority's name and a signature fit into a certificate"))
    }

    /// Creates a certificate signing request in DER. `sign` signs with the leaf's own key, in DER.
    ///
    /// # Errors
    /// That of `sign`.
    pub fn request<E>(&self, sign: impl FnOnce(&[u8]) -> Result<Vec<u8>, E>) -> Result<Vec<u8>, E> {
        let mut params = self.params();
        params.use_authority_key_identifier_extension = false;
        let draft = params.serialize_request(&Unsigned { key: self.key, scheme: Scheme::P256 });
        let draft = draft.expect("parameters of ours make a request");
        let (to_be_signed, algorithm) = parts(draft.der());
        signed(to_be_signed, algorithm, sign)
    }

    fn params(&self) -> CertificateParams {
        let mut params = leaf(self.name, self.validity);
        match self.usage {
            Usage::Actor => {}
            Usage::Gateway => params.extended_key_usages.push(ExtendedKeyUsagePurpose::Other(GATEWAY.into())),
            Usage::Monitor => params.extended_key_usages = vec![ExtendedKeyUsagePurpose::Other(MONITORING.into())],
            Usage::Platform => params.extended_key_usages = vec![ExtendedKeyUsagePurpose::CodeSigning],
        }
        params
    }
}

/// The position of the issuer in a TBSCertificate of version 3 (RFC 5280, section 4.1).
const ISSUER_FIELD: usize = 3;

/// The signed part of a draft, and its signature algorithm.
fn parts(draft: &[u8]) -> (&[u8], &[u8]) {
    let mut fields = der::fields(draft).map(|field| field.raw);
    fields.next().zip(fields.next()).expect("a draft has both")
}

fn signed<E>(
    to_be_signed: &[u8],
    algorithm: &[u8],
    sign: impl FnOnce(&[u8]) -> Result<Vec<u8>, E>,
) -> Result<Vec<u8>, E> {
    let signature = der::encode(BIT_STRING, &[&[0], &sign(to_be_signed)?]);
    Ok(der::encode(SEQUENCE, &[to_be_signed, algorithm, &signature]))
}

/// Leaves the signature of a draft empty.
struct Unsigned<'a> {
    key: &'a VerifyingKey,
    scheme: Scheme,
}

impl PublicKeyData for Unsigned<'_> {
    fn der_bytes(&self) -> &[u8] {
        self.key.point()
    }

    fn algorithm(&self) -> &'static SignatureAlgorithm {
        match self.scheme {
            Scheme::P256 => &rcgen::PKCS_ECDSA_P256_SHA256,
            Scheme::P384 => &rcgen::PKCS_ECDSA_P384_SHA384,
            Scheme::P521 => &rcgen::PKCS_ECDSA_P521_SHA512,
            Scheme::Ed25519 => &rcgen::PKCS_ED25519,
            Scheme::Rsa => &rcgen::PKCS_RSA_SHA256,
        }
    }
}

impl rcgen::SigningKey for Unsigned<'_> {
    fn sign(&self, _message: &[u8]) -> Result<Vec<u8>, rcgen::Error> {
        Ok(Vec::new())
    }
}
