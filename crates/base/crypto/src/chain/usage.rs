//! Checks what a certificate may be used for: its type of key, its key usages and its CA flag.

use x509_parser::certificate::X509Certificate;

use super::{ChainRefused, MONITORING_DER};
use crate::any_key::Algorithm;

/// Rejects keys that may only encrypt or only issue certificates (RFC 5280, section 4.2.1.3).
pub(super) fn check_usage(leaf: &X509Certificate<'_>) -> Result<(), ChainRefused> {
    match key_usage(leaf)? {
        Some(usage) if !usage.digital_signature() => {
            Err(ChainRefused::Usage { whose: "the leaf's", usage: "digital signatures" })
        }
        _ => Ok(()),
    }
}

/// Checks the type of the leaf's key, which signs statements. CAs may have other keys, such as RSA.
pub(super) fn check_key(leaf: &X509Certificate<'_>) -> Result<(), ChainRefused> {
    Algorithm::of_spki(leaf.public_key().raw).map(|_| ()).ok_or(ChainRefused::KeyKind)
}

/// The checks that `webpki` does for a leaf under an anchor, for a certificate that is its own anchor.
pub(super) fn check_client_usage(leaf: &X509Certificate<'_>) -> Result<(), ChainRefused> {
    let usage = leaf.extended_key_usage().map_err(|_| ChainRefused::Malformed { what: "certificate" })?;
    match usage {
        Some(usage) if !usage.value.client_auth && !usage.value.any => {
            Err(ChainRefused::Usage { whose: "the leaf's", usage: "authenticating a client" })
        }
        _ => Ok(()),
    }
}

/// `webpki` accepts leaves without an extended key usage.
pub(super) fn check_is_code_signer(leaf: &X509Certificate<'_>) -> Result<(), ChainRefused> {
    let usage = leaf.extended_key_usage().map_err(|_| ChainRefused::Malformed { what: "certificate" })?;
    match usage {
        Some(usage) if usage.value.code_signing && !usage.value.client_auth => Ok(()),
        _ => Err(ChainRefused::Usage { whose: "the leaf's", usage: "signing code" }),
    }
}

pub(super) fn check_is_monitor(leaf: &X509Certificate<'_>) -> Result<(), ChainRefused> {
    let usage = leaf.extended_key_usage().map_err(|_| ChainRefused::Malformed { what: "certificate" })?;
    match usage.map(|usage| usage.value) {
        Some(usage) if usage.other.iter().any(|oid| oid.as_bytes() == MONITORING_DER) && !usage.client_auth => Ok(()),
        _ => Err(ChainRefused::Usage { whose: "the leaf's", usage: "monitoring" }),
    }
}

pub(super) fn has_gateway_usage(leaf: &X509Certificate<'_>) -> bool {
    let Ok(Some(usage)) = leaf.extended_key_usage() else { return false };
    usage.value.other.iter().any(|oid| oid.as_bytes().strip_prefix(MONITORING_DER) == Some(&[2]))
}

pub(crate) fn check_is_authority(actor: &X509Certificate<'_>) -> Result<(), ChainRefused> {
    let is_ca = basic_constraints(actor)?.is_some_and(|constraints| constraints.ca);
    let may_issue = key_usage(actor)?.is_none_or(|usage| usage.key_cert_sign());
    if !is_ca || !may_issue {
        return Err(ChainRefused::OtherAuthority);
    }
    Ok(())
}

pub(crate) fn key_usage<'c>(
    certificate: &'c X509Certificate<'_>,
) -> Result<Option<&'c x509_parser::extensions::KeyUsage>, ChainRefused> {
    let usage = certificate.key_usage().map_err(|_| ChainRefused::Malformed { what: "certificate" })?;
    Ok(usage.map(|usage| usage.value))
}

pub(super) fn basic_constraints<'c>(
    certificate: &'c X509Certificate<'_>,
) -> Result<Option<&'c x509_parser::extensions::BasicConstraints>, ChainRefused> {
    let constraints = certificate.basic_constraints().map_err(|_| ChainRefused::Malformed { what: "certificate" })?;
    Ok(constraints.map(|constraints| constraints.value))
}
