//! The contents of a leaf certificate that callers get after its verification.

use synod_types::{Digest, Time};
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::{GeneralName, ParsedExtension};

/// The contents of a verified leaf certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Leaf {
    /// Its SubjectPublicKeyInfo, DER.
    pub spki: Vec<u8>,
    /// The time until which the whole chain is valid.
    pub valid_until: Time,
    /// Its subject alternative names, with a prefix for the type: `dns:`, `email:`, `uri:`.
    pub names: Vec<String>,
    /// The organisational units of its subject.
    pub units: Vec<String>,
    /// Its certificate policies, as dotted numbers.
    pub policies: Vec<String>,
    /// SHA-256 of the public keys of the CAs between the anchor and the leaf.
    pub sub_cas: Vec<Digest>,
}

pub(super) fn describe(leaf: &X509Certificate<'_>, valid_until: Time, sub_cas: Vec<Digest>) -> Leaf {
    let units = leaf.subject().iter_organizational_unit();
    let policies = leaf.extensions().iter().filter_map(|extension| match extension.parsed_extension() {
        ParsedExtension::CertificatePolicies(policies) => Some(policies),
        _ => None,
    });
    Leaf {
        spki: leaf.public_key().raw.to_vec(),
        valid_until,
        names: alternative_names(leaf).filter_map(name_of).collect(),
        units: units.filter_map(|unit| unit.as_str().ok().map(str::to_owned)).collect(),
        policies: policies.flatten().map(|policy| policy.policy_id.to_id_string()).collect(),
        sub_cas,
    }
}

/// The subject alternative names of a certificate, from all of its extensions.
pub(crate) fn alternative_names<'c>(certificate: &'c X509Certificate<'c>) -> impl Iterator<Item = &'c GeneralName<'c>> {
    let names = certificate.extensions().iter().filter_map(|extension| match extension.parsed_extension() {
        ParsedExtension::SubjectAlternativeName(names) => Some(&names.general_names),
        _ => None,
    });
    names.flatten()
}

fn name_of(name: &GeneralName<'_>) -> Option<String> {
    match name {
        GeneralName::DNSName(text) => Some(format!("dns:{text}")),
        GeneralName::RFC822Name(text) => Some(format!("email:{text}")),
        GeneralName::URI(text) => Some(format!("uri:{text}")),
        _ => None,
    }
}
