//! Verifies certificate chains from a leaf to an actor's registered certificate, the anchor.
//!
//! `webpki`, the verifier of rustls, does path building, signatures, dates, name constraints, extended key usage and
//! revocation (RFC 5280, section 6). It trusts the anchor without checks, so this module checks the anchor's own
//! dates, CA flag and path length. It also checks the leaf's key usage, which `webpki` ignores.

mod authority;
mod leaf;
mod refusal;
mod usage;

use std::collections::BTreeMap;

use rustls_pki_types::{CertificateDer, UnixTime};
use synod_types::Time;
use webpki::{BorrowedCertRevocationList, CertRevocationList, EndEntityCert, VerifiedPath, anchor_from_trusted_cert};
use x509_parser::certificate::X509Certificate;
use x509_parser::prelude::FromDer;
use x509_parser::public_key::PublicKey;

use self::leaf::describe;
use self::usage::{
    basic_constraints, check_client_usage, check_is_code_signer, check_is_monitor, check_key, check_usage,
    has_gateway_usage,
};
use crate::any_key::Algorithms;
use crate::crl::revokes;
use crate::der;
use crate::digest::sha256;

pub use self::authority::check_can_issue;
pub use self::leaf::Leaf;
pub(crate) use self::leaf::alternative_names;
pub use self::refusal::ChainRefused;
pub(crate) use self::refusal::refused;
pub(crate) use self::usage::{check_is_authority, key_usage};

/// The owner of the registered certificate, in messages of [`ChainRefused`].
pub const ACTORS: &str = "the actor's";

/// Verifies that the first certificate of `presented` was issued under `anchor`, or has the same key, and may
/// authenticate and sign at `at`.
///
/// `presented` is the leaf, followed by intermediate certificates in any order. `crl` contains the
/// [revocation lists](crate::crl::RevocationList) that were accepted for this anchor and the CAs below it, one after another.
/// Their revocations remain in force after they expire.
///
/// # Errors
/// The first error found.
pub fn verify(anchor: &[u8], presented: &[Vec<u8>], at: Time, crl: Option<&[u8]>) -> Result<Leaf, ChainRefused> {
    verify_until(anchor, presented, at, (crl, Usage::Client), |actor| check_actor_dates(actor, at))
}

/// Like [`verify`], for a leaf that signs statements about code. Its extended key usage must be `codeSigning`, so that it
/// cannot act for the actor in any other way.
///
/// # Errors
/// The first error found.
pub fn verify_code_signer(
    anchor: &[u8],
    presented: &[Vec<u8>],
    at: Time,
    crl: Option<&[u8]>,
) -> Result<Leaf, ChainRefused> {
    verify_until(anchor, presented, at, (crl, Usage::CodeSigning), |actor| check_actor_dates(actor, at))
}

/// Like [`verify`], for the leaf of a monitor, which only reads metrics: see [`is_monitor`].
///
/// # Errors
/// The first error found.
pub fn verify_monitor(
    anchor: &[u8],
    presented: &[Vec<u8>],
    at: Time,
    crl: Option<&[u8]>,
) -> Result<Leaf, ChainRefused> {
    verify_until(anchor, presented, at, (crl, Usage::Monitoring), |actor| check_actor_dates(actor, at))
}

/// Whether this leaf has the extended key usage [`MONITORING`], and lacks `clientAuth`. So [`verify`] refuses it.
pub fn is_monitor(leaf: &[u8]) -> bool {
    parse(leaf).is_ok_and(|leaf| check_is_monitor(&leaf).is_ok())
}

/// The extended key usage of monitors. It is a GUID in the arc that Microsoft reserves for generated identifiers. The arc 2.25 of
/// ITU-T X.667 would need a number of 128 bits, which Go rejects, and Prometheus is written in Go.
pub const MONITORING: [u64; 14] =
    [1, 2, 840, 113_556, 1, 8_000, 2_554, 60_112, 22_685, 26_965, 19_329, 43_000, 7_213_388, 1_491_356];

/// [`MONITORING`] in DER without tag and length.
const MONITORING_DER: &[u8] = &[
    0x2a, 0x86, 0x48, 0x86, 0xf7, 0x14, 0x01, 0xbe, 0x40, 0x93, 0x7a, 0x83, 0xd5, 0x50, 0x81, 0xb1, 0x1d, 0x81, 0xd2,
    0x55, 0x81, 0x97, 0x01, 0x82, 0xcf, 0x78, 0x83, 0xb8, 0xa2, 0x4c, 0xdb, 0x83, 0x1c,
];

/// Whether this leaf has the extended key usage [`GATEWAY`].
pub fn is_gateway(leaf: &[u8]) -> bool {
    parse(leaf).is_ok_and(|leaf| has_gateway_usage(&leaf))
}

/// The extended key usage of a leaf that acts for its actor, but signs no proposal or ballot. The leaf also has `clientAuth`. This is
/// the second child of [`MONITORING`].
pub const GATEWAY: [u64; 15] =
    [1, 2, 840, 113_556, 1, 8_000, 2_554, 60_112, 22_685, 26_965, 19_329, 43_000, 7_213_388, 1_491_356, 2];

/// The use of a leaf.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Usage {
    /// To authenticate and sign as the actor.
    Client,
    /// To sign statements about code.
    CodeSigning,
    /// To read metrics.
    Monitoring,
}

/// Like [`verify`], for an expired `anchor`: `presented` must contain a renewed certificate with the same key, valid
/// at `at`.
///
/// Only the dates of the renewed certificate count, because the key's holder could have created it. All constraints
/// come from the anchor.
///
/// # Errors
/// The first error found.
pub fn verify_renewed(
    anchor: &[u8],
    presented: &[Vec<u8>],
    at: Time,
    crl: Option<&[u8]>,
) -> Result<Leaf, ChainRefused> {
    verify_until(anchor, presented, at, (crl, Usage::Client), |actor| {
        // A certificate that is not valid yet does not count as renewed.
        if seconds(actor.validity().not_before.timestamp()) > at.seconds() {
            return Err(ChainRefused::NotValidYet { whose: ACTORS });
        }
        let same_key = presented.iter().filter_map(|der| parse(der).ok()).filter(|other| has_key_of(other, actor));
        let renewed = same_key.filter(|other| check_dates(other, at, ACTORS).is_ok());
        renewed.map(|other| valid_until(&other)).max().ok_or(ChainRefused::Expired { whose: ACTORS })
    })
}

/// Checks the dates of the anchor, and returns until when it is valid.
fn check_actor_dates(actor: &X509Certificate<'_>, at: Time) -> Result<Time, ChainRefused> {
    check_dates(actor, at, ACTORS).map(|()| valid_until(actor))
}

/// `actor_until` checks the dates of the anchor and returns until when it is valid.
fn verify_until(
    anchor: &[u8],
    presented: &[Vec<u8>],
    at: Time,
    (crl, usage): (Option<&[u8]>, Usage),
    actor_until: impl FnOnce(&X509Certificate<'_>) -> Result<Time, ChainRefused>,
) -> Result<Leaf, ChainRefused> {
    let (leaf_der, between) = presented.split_first().ok_or(ChainRefused::Empty)?;
    let (leaf, actor) = (parse(leaf_der)?, parse(anchor)?);
    let until = actor_until(&actor)?.min(valid_until(&leaf));
    check_usage(&leaf)?;
    check_key(&leaf)?;
    if usage == Usage::CodeSigning {
        check_is_code_signer(&leaf)?;
    } else if usage == Usage::Monitoring {
        check_is_monitor(&leaf)?;
    } else if has_key_of(&leaf, &actor) {
        // The key can issue any leaf, so its renewed certificate is equivalent to the registered one.
        check_dates(&leaf, at, "the leaf's")?;
        check_client_usage(&leaf)?;
        if read_lists(crl)?.iter().any(|list| revokes(list, &leaf)) {
            return Err(ChainRefused::Revoked);
        }
        return Ok(describe(&leaf, until, Vec::new()));
    }
    check_is_authority(&actor)?;
    let sub_cas = build_path((anchor, leaf_der, between), at, crl, usage)?;
    let path_max = basic_constraints(&actor)?.and_then(|constraints| constraints.path_len_constraint);
    if path_max.is_some_and(|path_max| sub_cas.len() > path_max as usize) {
        return Err(ChainRefused::Constraint { what: "path length" });
    }
    let (mut until, mut digests) = (until, Vec::new());
    for der in &sub_cas {
        let sub_ca = parse(der)?;
        until = until.min(valid_until(&sub_ca));
        digests.push(sha256(&[sub_ca.public_key().raw]));
    }
    Ok(describe(&leaf, until, digests))
}

/// Whether a chain of signatures leads from the first certificate of `presented` to `anchor`, or both have the same
/// key, regardless of other errors. Clients without such a chain must not learn that the anchor exists.
pub fn leads_to(anchor: &[u8], presented: &[Vec<u8>], algorithms: Algorithms) -> bool {
    let Some((leaf, between)) = presented.split_first() else { return false };
    let (Ok(leaf), Ok(anchor)) = (parse(leaf), parse(anchor)) else { return false };
    if has_key_of(&leaf, &anchor) {
        return true;
    }
    if check_cost(between.iter().map(Vec::as_slice).filter(|der| parse(der).is_ok())).is_err() {
        return false;
    }
    let is_signed_by = |subject: &X509Certificate<'_>, issuer: &X509Certificate<'_>| {
        subject.issuer().as_raw() == issuer.subject().as_raw()
            && algorithms.is_signed(issuer.public_key().raw, subject.as_raw())
    };
    let mut untried: Vec<_> = between.iter().filter_map(|der| parse(der).ok()).collect();
    let mut reached = vec![leaf];
    // Visit each certificate at most once.
    while let Some(subject) = reached.pop() {
        if is_signed_by(&subject, &anchor) {
            return true;
        }
        reached.extend(untried.extract_if(.., |issuer| is_signed_by(&subject, issuer)));
    }
    false
}

fn has_key_of(certificate: &X509Certificate<'_>, other: &X509Certificate<'_>) -> bool {
    certificate.public_key().raw == other.public_key().raw
}

/// Checks that `der` can be registered as an actor's certificate at `at`: it is well-formed, valid, and a CA or
/// allowed to sign.
///
/// # Errors
/// The first error found.
pub fn check_anchor(der: &[u8], at: Time) -> Result<(), ChainRefused> {
    let certificate = parse(der)?;
    check_dates(&certificate, at, ACTORS)?;
    if check_is_authority(&certificate).is_ok() {
        let der = CertificateDer::from(der);
        return anchor_from_trusted_cert(&der).map(|_| ()).map_err(refused);
    }
    check_usage(&certificate)?;
    check_client_usage(&certificate)?;
    check_key(&certificate)
}

/// Refuses chains that were made to take long: `webpki` tries every path, and RSA keys can be slow to use.
///
/// # Errors
/// If certificates with one subject have several keys, a key is unusual, or a certificate is malformed.
pub fn check_cost<'c>(chain: impl IntoIterator<Item = &'c [u8]>) -> Result<(), ChainRefused> {
    let mut keys = BTreeMap::new();
    for der in chain {
        let certificate = parse(der)?;
        let is_usual = match certificate.public_key().parsed() {
            Ok(PublicKey::RSA(key)) => key.key_size() <= RSA_BITS_MAX && key.try_exponent() == Ok(65_537),
            _ => true,
        };
        let key = certificate.public_key().raw;
        // Renewed certificates have the same key.
        let known = keys.entry(certificate.subject().as_raw().to_vec()).or_insert_with(|| key.to_vec());
        if !is_usual || known != key {
            return Err(ChainRefused::Costly);
        }
    }
    Ok(())
}

/// The largest RSA key in bits: certificate authorities use up to this many.
const RSA_BITS_MAX: usize = 4_096;

/// The certificates between the leaf and the anchor, DER.
fn build_path(
    (anchor, leaf, between): (&[u8], &[u8], &[Vec<u8>]),
    at: Time,
    crl: Option<&[u8]>,
    usage: Usage,
) -> Result<Vec<Vec<u8>>, ChainRefused> {
    check_cost(between.iter().map(Vec::as_slice))?;
    let (anchor, leaf) = (CertificateDer::from(anchor), CertificateDer::from(leaf));
    let anchors = [anchor_from_trusted_cert(&anchor).map_err(refused)?];
    let between: Vec<_> = between.iter().map(|der| CertificateDer::from(der.as_slice())).collect();
    let entity = EndEntityCert::try_from(&leaf).map_err(refused)?;
    let lists = read_lists(crl)?;
    // A malformed certificate cannot be looked up in the list: reject it.
    let is_revoked = |der: &CertificateDer<'_>| {
        lists.iter().any(|list| parse(der).map_or(true, |certificate| revokes(list, &certificate)))
    };
    // `webpki` ignores lists with a distribution point that differs from the certificate's.
    let check_revocation = |path: &VerifiedPath<'_>| {
        let above = path.intermediate_certificates().map(|certificate| certificate.der());
        let mut all = std::iter::once(leaf.clone()).chain(above);
        match all.any(|der| is_revoked(&der)) {
            true => Err(webpki::Error::CertRevoked),
            false => Ok(()),
        }
    };
    let time = UnixTime::since_unix_epoch(std::time::Duration::from_secs(at.seconds()));
    let usage = match usage {
        Usage::Client => webpki::KeyUsage::client_auth(),
        Usage::CodeSigning => webpki::KeyUsage::required_if_present(CODE_SIGNING),
        Usage::Monitoring => webpki::KeyUsage::required_if_present(MONITORING_DER),
    };
    let path = entity
        .verify_for_usage(webpki::ALL_VERIFICATION_ALGS, &anchors, &between, time, usage, None, Some(&check_revocation))
        .map_err(refused)?;
    Ok(path.intermediate_certificates().map(|certificate| certificate.der().to_vec()).collect())
}

/// `id-kp-codeSigning`, 1.3.6.1.5.5.7.3.3 (RFC 5280, section 4.2.1.12), in DER without tag and length.
const CODE_SIGNING: &[u8] = &[0x2b, 6, 1, 5, 5, 7, 3, 3];

fn read_lists(crl: Option<&[u8]>) -> Result<Vec<CertRevocationList<'_>>, ChainRefused> {
    let (mut lists, mut rest) = (Vec::new(), crl.unwrap_or_default());
    while !rest.is_empty() {
        // A malformed rest is refused as a whole.
        let list = der::elements(rest).next().map_or(rest, |list| list.raw);
        lists.push(BorrowedCertRevocationList::from_der(list).map_err(refused)?.into());
        rest = &rest[list.len()..];
    }
    Ok(lists)
}

pub(crate) fn parse(der: &[u8]) -> Result<X509Certificate<'_>, ChainRefused> {
    match X509Certificate::from_der(der) {
        Ok(([], certificate)) => Ok(certificate),
        _ => Err(ChainRefused::Malformed { what: "certificate" }),
    }
}

pub(crate) fn check_dates(
    certificate: &X509Certificate<'_>,
    at: Time,
    whose: &'static str,
) -> Result<(), ChainRefused> {
    if seconds(certificate.validity().not_before.timestamp()) > at.seconds() {
        return Err(ChainRefused::NotValidYet { whose });
    }
    if valid_until(certificate).seconds() < at.seconds() {
        return Err(ChainRefused::Expired { whose });
    }
    Ok(())
}

/// The end of the last second, which is included (RFC 5280, section 4.1.2.5).
fn valid_until(certificate: &X509Certificate<'_>) -> Time {
    let seconds = seconds(certificate.validity().not_after.timestamp());
    Time(seconds.saturating_mul(1_000_000).saturating_add(999_999))
}

/// Times before 1970 become 0.
pub(crate) fn seconds(timestamp: i64) -> u64 {
    u64::try_from(timestamp).unwrap_or(0)
}

#[cfg(test)]
#[path = "chain_tests.rs"]
mod tests;
