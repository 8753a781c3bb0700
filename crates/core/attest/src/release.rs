//! Signed releases: a publisher states which code it released.
//!
//! Members accept a publisher once, with a minimum security version (SVN). The publisher's next builds then need no
//! vote. After a security fix, members raise the minimum.
//!
//! A release is a COSE_Sign1 message (RFC 9052) in the profile of Microsoft's releases for confidential containers:
//! ```text
//! 18([ << { 3: content type, 33: x5chain, "iss": did:x509, "feed": text, .. } >>, { .. }, payload, signature ])
//! ```
//! The issuer is a `did:x509:0:sha256:<certificate>::eku:<usage>`. It names a CA certificate of the chain by its digest,
//! and the extended key usage that the leaf must have. So publishers can renew their leaf certificates.
//!
//! | content type | payload |
//! |---|---|
//! | `application/vnd.synod.release+cbor` | `{ "svn": uint, "code": [ + bstr .size 48 ] }`: the [`CodeId`]s of all platforms |
//! | `application/json` | Microsoft's: one measurement for SEV-SNP |
//!
//! Certificates expire long before releases do, so the chain only has to be valid at the time when the leaf was issued.
//! Thus a stolen key remains valid after its certificate expires. If a key is stolen, members have to remove the publisher.

use std::collections::BTreeSet;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use coset::cbor::Value;
use coset::cbor::de::from_reader_with_recursion_limit;
use coset::cbor::ser::into_writer;
use rustls_pki_types::{CertificateDer, UnixTime};
use synod_crypto::chain::check_cost;
use synod_crypto::cose::to_be_signed;
use synod_crypto::{ActorKey, Algorithm, SignatureInvalid, sha256};
use webpki::{EndEntityCert, ExtendedKeyUsageValidator, KeyPurposeIdIter, anchor_from_trusted_cert};
use x509_parser::asn1_rs::Oid;
use x509_parser::certificate::X509Certificate;
use x509_parser::oid_registry::OID_X509_EXT_EXTENDED_KEY_USAGE;
use x509_parser::prelude::FromDer;

use crate::claims::CodeId;
use crate::platform::Platform;
use crate::signature::verify_pss;

/// The largest release, in bytes: Microsoft's take 11 KiB, and ours have the ids of some hundred builds.
pub const RELEASE_BYTES_MAX: usize = 32 << 10;

/// A verified release. Whether the members accept its publisher is up to [`crate::Policy`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Release {
    /// Who released what.
    pub publisher: Publisher,
    /// The security version. It increases when a release fixes a vulnerability.
    pub svn: u64,
    /// The released builds.
    pub code: BTreeSet<CodeId>,
}

/// A publisher and one of its products.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Publisher {
    /// The issuer, a `did:x509`.
    pub issuer: String,
    /// The name of the product.
    pub feed: String,
}

impl Publisher {
    /// The publisher whose `root` certificate (DER) issues certificates for code signing.
    pub fn with_root(root: &[u8], feed: String) -> Self {
        Self { issuer: format!("{DID_PREFIX}{}::eku:{CODE_SIGNING}", URL_SAFE_NO_PAD.encode(sha256(&[root]).0)), feed }
    }
}

/// Why a release was refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReleaseRefused {
    /// It is larger than any genuine one.
    #[error("it has {size} bytes; the limit is {RELEASE_BYTES_MAX}")]
    TooLarge {
        /// Its size in bytes.
        size: usize,
    },
    /// A part does not have the documented format.
    #[error("the {what} is malformed")]
    Malformed {
        /// The part.
        what: &'static str,
    },
    /// The issuer's digest is not that of a CA certificate in the chain.
    #[error("no certificate of the chain has the digest that the issuer names")]
    OtherAuthority,
    /// The leaf certificate lacks the extended key usage that the issuer names.
    #[error("the signer's certificate does not have the extended key usage that the issuer names")]
    Usage,
    /// The certificate chain is not valid.
    #[error("the certificate chain is not valid: {why}")]
    Chain {
        /// The verifier's message.
        why: String,
    },
    /// The signature is not valid.
    #[error("the signature is not valid")]
    Signature,
}

impl Release {
    /// Signs the release. `chain` has the certificates (DER) from that of `key` to the publisher's root.
    ///
    /// # Errors
    /// If [`Self::verify`] would refuse the result.
    pub fn sign(&self, key: &ActorKey, chain: &[CertificateDer<'_>]) -> Result<Vec<u8>, ReleaseRefused> {
        let protected = write_value(&Value::Map(vec![
            (ALGORITHM.into(), ES256.into()),
            (CONTENT_TYPE.into(), CBOR_CONTENT.into()),
            (X5CHAIN.into(), Value::Array(chain.iter().map(|der| der.as_ref().into()).collect())),
            ("iss".into(), self.publisher.issuer.as_str().into()),
            ("feed".into(), self.publisher.feed.as_str().into()),
        ]));
        let code = Value::Array(self.code.iter().map(|id| id.0.as_slice().into()).collect());
        let payload = write_value(&Value::Map(vec![("svn".into(), self.svn.into()), ("code".into(), code)]));
        let signature = key.sign(&to_be_signed(&protected, &payload));
        let items = vec![protected.into(), Value::Map(Vec::new()), payload.into(), signature.0.as_slice().into()];
        let message = write_value(&Value::Tag(COSE_SIGN1, Box::new(Value::Array(items))));
        Self::verify(&message).map(|_| message)
    }

    /// Verifies a release.
    ///
    /// # Errors
    /// The first defect found.
    pub fn verify(message: &[u8]) -> Result<Self, ReleaseRefused> {
        if message.len() > RELEASE_BYTES_MAX {
            return Err(ReleaseRefused::TooLarge { size: message.len() });
        }
        let message = Message::read(message).ok_or(ReleaseRefused::Malformed { what: "message" })?;
        let signer = message.verify_chain()?;
        let signed = to_be_signed(&message.protected, &message.payload);
        verify_signature(signer, &signed, &message.signature).map_err(|_| ReleaseRefused::Signature)?;
        let content = match message.content_type.as_str() {
            CBOR_CONTENT => read_cbor(&message.payload),
            "application/json" => read_json(&message.payload),
            _ => return Err(ReleaseRefused::Malformed { what: "content type" }),
        };
        let (svn, code) = content.ok_or(ReleaseRefused::Malformed { what: "payload" })?;
        Ok(Self { publisher: message.publisher, svn, code })
    }
}

/// A parsed COSE_Sign1 message.
struct Message {
    protected: Vec<u8>,
    content_type: String,
    chain: Vec<Vec<u8>>,
    publisher: Publisher,
    payload: Vec<u8>,
    signature: Vec<u8>,
}

impl Message {
    /// Reads the items directly, because `coset` parses nested counter signatures by unbounded recursion.
    fn read(bytes: &[u8]) -> Option<Self> {
        let Value::Tag(COSE_SIGN1, array) = read_value(bytes)? else { return None };
        let items: [Value; 4] = array.into_array().ok()?.try_into().ok()?;
        let [Value::Bytes(protected), Value::Map(_), Value::Bytes(payload), Value::Bytes(signature)] = items else {
            return None;
        };
        let mut header = read_value(&protected)?.into_map().ok()?;
        let mut take = |label: Value| {
            let at = header.iter().position(|(key, _)| *key == label)?;
            Some(header.swap_remove(at).1)
        };
        let content_type = take(CONTENT_TYPE.into())?.into_text().ok()?;
        let chain = take(X5CHAIN.into())?.into_array().ok()?;
        let publisher =
            Publisher { issuer: take("iss".into())?.into_text().ok()?, feed: take("feed".into())?.into_text().ok()? };
        let chain: Vec<_> = chain.into_iter().map(|item| item.into_bytes().ok()).collect::<Option<_>>()?;
        let is_bounded = (2..=CHAIN_CERTIFICATES_MAX).contains(&chain.len());
        is_bounded.then_some(Self { protected, content_type, chain, publisher, payload, signature })
    }

    /// Verifies that the issuer's CA issued the leaf for the issuer's usage. Returns the leaf, DER.
    fn verify_chain(&self) -> Result<&[u8], ReleaseRefused> {
        let issuer = ReleaseRefused::Malformed { what: "issuer" };
        let (digest, usage) =
            self.publisher.issuer.strip_prefix(DID_PREFIX).ok_or(issuer.clone())?.split_once("::eku:").ok_or(issuer)?;
        let (leaf, between) = self.chain.split_first().ok_or(ReleaseRefused::OtherAuthority)?;
        let authority = between.iter().find(|der| URL_SAFE_NO_PAD.encode(sha256(&[der]).0) == digest);
        let authority = CertificateDer::from(authority.ok_or(ReleaseRefused::OtherAuthority)?.as_slice());

        let (issued_at, usages) = read_leaf(leaf).ok_or(ReleaseRefused::Malformed { what: "signer's certificate" })?;
        if !usages.iter().any(|oid| oid == usage) {
            return Err(ReleaseRefused::Usage);
        }
        check_cost(self.chain.iter().map(Vec::as_slice))
            .map_err(|error| ReleaseRefused::Chain { why: error.to_string() })?;
        let refused = |error: webpki::Error| ReleaseRefused::Chain { why: error.to_string() };
        let anchors = [anchor_from_trusted_cert(&authority).map_err(refused)?];
        let between: Vec<_> = between.iter().map(|der| CertificateDer::from(der.as_slice())).collect();
        let der = CertificateDer::from(leaf.as_slice());
        EndEntityCert::try_from(&der)
            .and_then(|leaf| {
                let algorithms = webpki::ALL_VERIFICATION_ALGS;
                leaf.verify_for_usage(algorithms, &anchors, &between, issued_at, AnyUsage, None, None).map(|_| ())
            })
            .map_err(refused)?;
        Ok(leaf)
    }
}

/// Reads a single CBOR item.
fn read_value(mut bytes: &[u8]) -> Option<Value> {
    let value = from_reader_with_recursion_limit(&mut bytes, NESTING_MAX).ok()?;
    bytes.is_empty().then_some(value)
}

fn write_value(value: &Value) -> Vec<u8> {
    let mut bytes = Vec::new();
    into_writer(value, &mut bytes).expect("a vector accepts all bytes");
    bytes
}

/// The first valid second of a leaf certificate, and its extended key usages.
fn read_leaf(der: &[u8]) -> Option<(UnixTime, Vec<String>)> {
    let (_, certificate) = X509Certificate::from_der(der).ok()?;
    let issued_at = u64::try_from(certificate.validity().not_before.timestamp()).ok()?;
    let usages = certificate.get_extension_unique(&OID_X509_EXT_EXTENDED_KEY_USAGE).ok()??;
    let (_, usages) = Vec::<Oid<'_>>::from_der(usages.value).ok()?;
    let issued_at = UnixTime::since_unix_epoch(std::time::Duration::from_secs(issued_at));
    Some((issued_at, usages.iter().map(Oid::to_id_string).collect()))
}

/// The leaf's usage is checked against the issuer, and its CAs may issue certificates for any.
struct AnyUsage;

impl ExtendedKeyUsageValidator for AnyUsage {
    fn validate(&self, _: KeyPurposeIdIter<'_, '_>) -> Result<(), webpki::Error> {
        Ok(())
    }
}

/// The type of the signer's key determines the algorithm: PS384 for RSA.
fn verify_signature(signer: &[u8], message: &[u8], signature: &[u8]) -> Result<(), SignatureInvalid> {
    let (_, certificate) = X509Certificate::from_der(signer).map_err(|_| SignatureInvalid)?;
    let key = certificate.public_key();
    match Algorithm::of_spki(key.raw) {
        Some(algorithm) => algorithm.verify(key.raw, message, signature),
        None => verify_pss(key, message, signature),
    }
}

type Content = (u64, BTreeSet<CodeId>);

fn read_cbor(payload: &[u8]) -> Option<Content> {
    let map = read_value(payload)?.into_map().ok()?;
    let get = |label: &str| map.iter().find(|(key, _)| key.as_text() == Some(label)).map(|(_, value)| value);
    let svn = u64::try_from(get("svn")?.as_integer()?).ok()?;
    let id = |item: &Value| item.as_bytes()?.as_slice().try_into().ok().map(CodeId);
    let code = get("code")?.as_array()?.iter().map(id).collect::<Option<BTreeSet<_>>>()?;
    (!code.is_empty()).then_some((svn, code))
}

fn read_json(payload: &[u8]) -> Option<Content> {
    let json: serde_json::Value = serde_json::from_slice(payload).ok()?;
    let measurement = read_hex(json.get("x-ms-sevsnpvm-launchmeasurement")?.as_str()?)?;
    let svn = json.get("x-ms-sevsnpvm-guestsvn")?;
    // Newer releases write a number, older ones a text.
    let svn = svn.as_u64().or_else(|| svn.as_str()?.parse().ok())?;
    Some((svn, [CodeId::new(Platform::SevSnp, &[&measurement])].into()))
}

fn read_hex(text: &str) -> Option<[u8; 48]> {
    let digit = |c: &u8| char::from(*c).to_digit(16).and_then(|digit| u8::try_from(digit).ok());
    let digits: Vec<u8> = text.as_bytes().iter().map(digit).collect::<Option<_>>()?;
    let bytes: Vec<u8> = digits.chunks(2).map(|pair| pair.iter().fold(0, |byte, digit| byte << 4 | digit)).collect();
    if digits.len() == 96 { bytes.try_into().ok() } else { None }
}

const COSE_SIGN1: u64 = 18;
const ALGORITHM: u64 = 1;
const ES256: i64 = -7;
const CONTENT_TYPE: u64 = 3;
const CBOR_CONTENT: &str = "application/vnd.synod.release+cbor";
const X5CHAIN: u64 = 33;
const DID_PREFIX: &str = "did:x509:0:sha256:";

/// The extended key usage `id-kp-codeSigning` (RFC 5280, section 4.2.1.12).
const CODE_SIGNING: &str = "1.3.6.1.5.5.7.3.3";

/// The most certificates of a publisher: leaf, root, and three between them.
const CHAIN_CERTIFICATES_MAX: usize = 5;

/// The deepest nesting of CBOR items: the profile needs four levels.
const NESTING_MAX: usize = 16;
