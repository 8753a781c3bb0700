//! Certificates after a rotation of the service key: earlier keys endorse the current one, which reissues the nodes'
//! certificates.
//!
//! ```text
//!  pinned: service (key 0) ---endorses---> service (key 2) ---issues---> node
//!               |                              ^
//!               v                              |
//!  pinned: service (key 1) ---endorses---------+
//! ```
//! Every earlier key endorses the current key directly, so a path always has one intermediate certificate, however
//! often the key was rotated. Each key also endorses its successor, for verifiers such as OpenSSL that follow the
//! chain in order without backtracking. An endorsement is a CA certificate with the same subject and issuer name,
//! which RFC 5280 calls self-issued and provides for key rollover (section 3.2). Its path length is 0. Verifiers need
//! not count self-issued certificates (section 4.2.1.9). Those that do, such as webpki and Go's, find the paths with
//! one intermediate and skip longer ones. The pinned service certificate has no path length limit.

use core::net::IpAddr;

use synod_types::{GOVERNANCE_NAME, NodeId, Time};
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::GeneralName;
use x509_parser::prelude::FromDer;
use x509_parser::x509::X509Name;

use crate::any_key::Algorithms;
use crate::certificate::Certificate;
use crate::chain::{ChainRefused, alternative_names, check_dates, check_is_authority, parse};
use crate::sign::ServiceKey;
use crate::verify::VerifyingKey;
use crate::x509::{NameRefused, SERVICE_NAME, Validity, authority, node_certificate, signed};

/// The certificate by which one service key endorses another.
pub fn endorsement(by: &ServiceKey, key: &VerifyingKey, validity: Validity) -> Certificate {
    let issuer = authority(SERVICE_NAME, validity);
    signed(&issuer, key, &issuer, by)
}

/// Checks that the certificate has the form of a service certificate at `at`: a CA with the service's name, and not a
/// node's. Does not verify the signature.
///
/// # Errors
/// The first error found.
pub fn check_service(certificate: &Certificate, at: Time) -> Result<(), ChainRefused> {
    let parsed = parse(certificate.der())?;
    check_dates(&parsed, at, "the service's")?;
    check_is_authority(&parsed)?;
    let is_service = |name: &X509Name<'_>| {
        let mut parts = name.iter_attributes();
        let common = name.iter_common_name().next().and_then(|name| name.as_str().ok());
        common == Some(SERVICE_NAME) && parts.nth(1).is_none()
    };
    let alternative = parsed.subject_alternative_name();
    let names_another = !matches!(alternative, Ok(None));
    if !is_service(parsed.subject()) || !is_service(parsed.issuer()) || names_another {
        return Err(ChainRefused::OtherAuthority);
    }
    Ok(())
}

/// Whether `by` signed the certificate. Ignores its dates and its usage.
pub fn is_endorsed(certificate: &Certificate, by: &VerifyingKey) -> bool {
    X509Certificate::from_der(certificate.der()).is_ok_and(|(_, parsed)| is_signed(&parsed, by))
}

/// Whether `by` signed the certificate.
pub(crate) fn is_signed(certificate: &X509Certificate<'_>, by: &VerifyingKey) -> bool {
    Algorithms::Basic.is_signed(&by.to_spki_der(), certificate.as_raw())
}

/// Reissues `certificate` with the key `service`: same node, names, key and dates.
///
/// # Errors
/// If the key or the names are not valid for a node certificate.
pub fn reissued(service: &ServiceKey, node: NodeId, certificate: &Certificate) -> Result<Certificate, NameRefused> {
    let key = certificate.verifying_key().map_err(|_| NameRefused)?;
    let validity = validity_of(certificate);
    node_certificate(service, node, &key, &names(certificate), validity)
}

/// The validity period of a certificate.
pub fn validity_of(certificate: &Certificate) -> Validity {
    let from = X509Certificate::from_der(certificate.der()).map(|(_, parsed)| parsed.validity().not_before.timestamp());
    let seconds = u64::try_from(from.unwrap_or(0)).unwrap_or(0);
    Validity { from: Time(seconds.saturating_mul(1_000_000)), until: certificate.valid_until() }
}

/// The DNS names and addresses in a node's certificate, without the governance name that every node has.
pub fn names(certificate: &Certificate) -> Vec<String> {
    let Ok((_, parsed)) = X509Certificate::from_der(certificate.der()) else { return Vec::new() };
    alternative_names(&parsed).filter_map(name).filter(|name| name != GOVERNANCE_NAME).collect()
}

fn name(name: &GeneralName<'_>) -> Option<String> {
    match name {
        GeneralName::DNSName(name) => Some((*name).to_owned()),
        GeneralName::IPAddress(bytes) => {
            let four = <[u8; 4]>::try_from(*bytes).map(IpAddr::from);
            let address = four.or_else(|_| <[u8; 16]>::try_from(*bytes).map(IpAddr::from));
            address.ok().map(|address| address.to_string())
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, KeyUsagePurpose, SanType};
    use rustls_pki_types::CertificateDer;

    use super::*;
    use crate::sign::NodeKey;
    use crate::slot::{SlotRefused, endorsed_slot, slot_of};
    use crate::x509::service_certificate;

    const NOW: Time = Time(1_700_000_000_000_000);

    fn node(service: &ServiceKey) -> Certificate {
        let names = ["localhost".to_owned(), "10.0.0.7".to_owned(), "::1".to_owned()];
        let key = NodeKey::from_seed(&[9; 32]);
        node_certificate(service, NodeId(4), key.verifying_key(), &names, Validity::days(NOW, 10)).unwrap()
    }

    #[test]
    fn reissued_certificates_differ_only_in_their_issuer() {
        let (old, new) = (ServiceKey::generate(), ServiceKey::generate());
        let (before, after) = (node(&old), reissued(&new, NodeId(4), &node(&old)).unwrap());
        assert_eq!(names(&after), ["localhost", "10.0.0.7", "::1"]);
        assert_eq!((before.spki_der(), names(&before)), (after.spki_der(), names(&after)));
        assert_eq!(validity_of(&before), Validity::days(NOW, 10));
        assert_eq!(validity_of(&before), validity_of(&after));
        assert_eq!(before.common_name(), after.common_name());
        assert!(is_endorsed(&before, old.verifying_key()) && !is_endorsed(&after, old.verifying_key()));
        assert!(is_endorsed(&after, new.verifying_key()));
        let rest = |certificate: &Certificate| {
            let (_, parsed) = X509Certificate::from_der(certificate.der()).unwrap();
            let usage = parsed.key_usage().unwrap().map(|usage| usage.value.flags);
            let extended =
                parsed.extended_key_usage().unwrap().map(|usage| (usage.value.client_auth, usage.value.server_auth));
            (usage, extended, parsed.is_ca(), slot_of(certificate.der()))
        };
        assert_eq!(rest(&before), rest(&after));
        assert_eq!(rest(&after).3, Ok(NodeId(4)));
    }

    /// Uses an independent path verifier. A client that knows an earlier key needs only its endorsement.
    #[test]
    fn paths_start_only_at_endorsing_keys() {
        let keys: Vec<_> = (1..=20).map(|seed| ServiceKey::from_seed(&[seed; 32])).collect();
        let (last, earlier) = keys.split_last().unwrap();
        let validity = Validity::days(NOW, 10);
        let between: Vec<CertificateDer<'_>> =
            earlier.iter().map(|by| endorsement(by, last.verifying_key(), validity).to_pki()).collect();
        let leaf = node(last);
        let shown = |between: &[CertificateDer<'_>], service: &ServiceKey| {
            endorsed_slot(leaf.der(), between, service.verifying_key(), Some(NOW))
        };
        for service in &keys {
            assert_eq!(shown(&between, service), Ok(NodeId(4)));
        }
        assert_eq!(shown(&[], last), Ok(NodeId(4)));
        assert_eq!(shown(&[], &keys[0]), Err(SlotRefused::NotIssued(ChainRefused::Signature)));
        assert!(shown(&between, &ServiceKey::generate()).is_err());
        assert!(shown(&between[1..], &keys[0]).is_err());
        // A node certificate is not an endorsement.
        let node_key = ServiceKey::from_seed(&[77; 32]);
        let names = ["localhost".to_owned()];
        let as_node = node_certificate(&keys[0], NodeId(4), node_key.verifying_key(), &names, validity).unwrap();
        let below = node(&node_key);
        assert!(endorsed_slot(below.der(), &[as_node.to_pki()], keys[0].verifying_key(), Some(NOW)).is_err());
    }

    /// An unauthenticated peer can send this. A path verifier would try every order of ten CAs that could each have
    /// issued the next, and it selects the anchor by the leaf's issuer name.
    #[test]
    fn unrelated_certificates_do_not_slow_down_the_verifier() {
        let validity = Validity::days(NOW, 10);
        let ca = |name: &str| {
            let mut params = authority(name, validity);
            params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
            params
        };
        let key = |seed| ServiceKey::from_seed(&[seed; 32]);
        let made = |subject: &str, holder: &ServiceKey, issuer: &str, by: &ServiceKey| {
            signed(&ca(subject), holder.verifying_key(), &ca(issuer), by).to_pki()
        };
        let (service, last) = (key(1), key(100));
        let leaf = node(&last);
        let first = made(SERVICE_NAME, &last, "y", &key(101));
        let others = (101..=114).map(|seed| made("y", &key(seed), "y", &key(if seed == 114 { 101 } else { seed + 1 })));
        let between: Vec<_> = std::iter::once(first).chain(others).collect();
        let shown =
            |between: &[CertificateDer<'_>]| endorsed_slot(leaf.der(), between, service.verifying_key(), Some(NOW));
        assert_eq!(shown(&between), Err(SlotRefused::NotIssued(ChainRefused::Signature)));

        // A path over two intermediates is rejected, even if both are valid.
        let below =
            [made(SERVICE_NAME, &key(3), SERVICE_NAME, &service), made(SERVICE_NAME, &last, SERVICE_NAME, &key(3))];
        assert_eq!(shown(&below), Err(SlotRefused::NotIssued(ChainRefused::Signature)));
        assert_eq!(shown(&[made(SERVICE_NAME, &last, SERVICE_NAME, &service)]), Ok(NodeId(4)));
    }

    /// Go's rule (crypto/x509, `isValid`): the path length limit of every CA, including the pinned one, counts all
    /// certificates between it and the leaf, also self-issued ones.
    #[test]
    fn strict_path_length_rules_accept_endorsed_paths() {
        let (first, last) = (ServiceKey::from_seed(&[1; 32]), ServiceKey::from_seed(&[2; 32]));
        let validity = Validity::days(NOW, 10);
        let pins = [&first, &last].map(|key| service_certificate(key, validity));
        let between = endorsement(&first, last.verifying_key(), validity);
        let leaf = node(&last);
        let allows = |path: &[&Certificate]| {
            path.iter().enumerate().skip(1).all(|(place, ca)| {
                let (_, ca) = X509Certificate::from_der(ca.der()).unwrap();
                let constraints = ca.basic_constraints().unwrap().unwrap().value;
                constraints.ca && constraints.path_len_constraint.is_none_or(|most| place as u32 - 1 <= most)
            })
        };
        assert!(allows(&[&leaf, &pins[1]]) && allows(&[&leaf, &between, &pins[0]]));
        assert!(!allows(&[&leaf, &between, &between, &pins[0]]), "an endorsement endorses no further");
    }

    #[test]
    fn service_certificates_differ_from_node_certificates() {
        let (old, new) = (ServiceKey::from_seed(&[1; 32]), ServiceKey::from_seed(&[2; 32]));
        let validity = Validity::days(NOW, 10);
        let endorsed = endorsement(&old, new.verifying_key(), validity);
        for good in [&endorsed, &service_certificate(&new, validity)] {
            assert_eq!(check_service(good, NOW), Ok(()));
        }
        // It contains a node's key and was issued by the old key.
        let slot = node(&old);
        assert!(is_endorsed(&slot, old.verifying_key()));
        assert_eq!(check_service(&slot, NOW), Err(ChainRefused::OtherAuthority));
        let late = NOW.after(std::time::Duration::from_secs(11 * 86_400));
        assert_eq!(check_service(&endorsed, late), Err(ChainRefused::Expired { whose: "the service's" }));
        let early = Time(NOW.0 - 86_400_000_000);
        assert_eq!(check_service(&endorsed, early), Err(ChainRefused::NotValidYet { whose: "the service's" }));
        let made = |change: &dyn Fn(&mut CertificateParams)| {
            let mut params = authority(SERVICE_NAME, validity);
            change(&mut params);
            signed(&params, new.verifying_key(), &authority(SERVICE_NAME, validity), &old)
        };
        assert_eq!(check_service(&made(&|_| ()), NOW), Ok(()));
        for other in [
            made(&|params| params.is_ca = IsCa::ExplicitNoCa),
            made(&|params| params.is_ca = IsCa::NoCa),
            made(&|params| params.key_usages = vec![KeyUsagePurpose::DigitalSignature]),
            made(&|params| params.distinguished_name.push(DnType::CommonName, "Synod node 4")),
            made(&|params| params.distinguished_name.push(DnType::OrganizationName, "another")),
            made(&|params| params.subject_alt_names = vec![SanType::URI("urn:synod:node:4".try_into().unwrap())]),
            signed(&authority(SERVICE_NAME, validity), new.verifying_key(), &authority("another", validity), &old),
        ] {
            assert_eq!(check_service(&other, NOW), Err(ChainRefused::OtherAuthority), "{other:?}");
        }
    }

    #[test]
    fn serial_numbers_are_unique_per_issuer() {
        let (old, new) = (ServiceKey::from_seed(&[1; 32]), ServiceKey::from_seed(&[2; 32]));
        let serial = |certificate: &Certificate| {
            X509Certificate::from_der(certificate.der()).unwrap().1.tbs_certificate.raw_serial().to_vec()
        };
        // Two nodes, or one node after a restart, create the endorsement; a node's own certificate is issued by two
        // keys.
        let made = || endorsement(&old, new.verifying_key(), Validity::days(NOW, 10));
        let issued = [&old, &new].map(|by| reissued(by, NodeId(4), &node(&old)).unwrap());
        let serials = [made(), made(), issued[0].clone(), issued[1].clone(), node(&old)].map(|one| serial(&one));
        assert!(serials.iter().all(|one| one.len() <= 20 && one[0] < 0x80), "positive, and of at most 20 bytes");
        assert_eq!(std::collections::BTreeSet::from(serials).len(), 5);
    }

    #[test]
    fn endorsements_contain_the_service_name_and_new_key() {
        let (old, new) = (ServiceKey::generate(), ServiceKey::generate());
        let validity = Validity::days(NOW, 10);
        let (endorsed, own) = (endorsement(&old, new.verifying_key(), validity), service_certificate(&new, validity));
        assert_eq!(endorsed.spki_der(), own.spki_der());
        let (_, parsed) = X509Certificate::from_der(endorsed.der()).unwrap();
        assert_eq!(parsed.subject().as_raw(), parsed.issuer().as_raw());
        assert!(parsed.is_ca());
        assert!(is_endorsed(&endorsed, old.verifying_key()) && is_endorsed(&own, new.verifying_key()));
        assert!(!is_endorsed(&own, old.verifying_key()));
    }
}
