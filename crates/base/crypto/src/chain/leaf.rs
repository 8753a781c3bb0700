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
    let mut described = Leaf {
        spki: leaf.public_key().raw.to_vec(),
        valid_until,
        names: Vec::new(),
        units: units.filter_map(|unit| unit.as_str().ok().map(str::to_owned)).collect(),
        policies: Vec::new(),
        sub_cas,
    };
    for extension in leaf.extensions() {
        match extension.parsed_extension() {
            ParsedExtension::SubjectAlternativeName(names) => {
                described.names.extend(names.general_names.iter().filter_map(name_of));
            }
            ParsedExtension::CertificatePolicies(policies) => {
                described.policies.extend(policies.iter().map(|policy| policy.policy_id.to_id_string()));
            }
            _ => {}
        }
    }
    described
}

fn name_of(name: &GeneralName<'_>) -> Option<String> {
    match name {
        GeneralName::DNSName(text) => Some(format!("dns:{text}")),
        GeneralName::RFC822Name(text) => Some(format!("email:{text}")),
        GeneralName::URI(text) => Some(format!("uri:{text}")),
        _ => None,
    }
}
