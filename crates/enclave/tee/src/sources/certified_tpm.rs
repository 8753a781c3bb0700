//! A TPM that stores the template and the certificate of its attestation key, as those of Google Cloud do.
//!
//! The operator supplies the issuers. Their root decides whether the platform is Google's.

use std::io;
use std::path::{Path, PathBuf};

use synod_attest::boot::ImageDigests;
use synod_attest::{CloudReport, ReportData, Tee, VendorRoots};
use synod_types::Encode;
use x509_parser::prelude::{GeneralName, ParsedExtension, X509Certificate, parse_x509_certificate};

use crate::endorsements::read_endorsements;
use crate::source::Source;
use crate::tpm::Tpm;

pub fn open(mut tpm: Tpm, image: ImageDigests, file: PathBuf) -> io::Result<Source> {
    let (certificate, template) = (tpm.read(CERTIFICATE_INDEX)?, tpm.read(TEMPLATE_INDEX)?);
    let key = tpm.create_key(&template)?;
    let root = chain(&certificate, &file).ok().and_then(|mut chain| chain.pop());
    let is_google = root.is_some_and(|root| VendorRoots::PRODUCTION.is_google(&root));
    let report = move |data: &ReportData| {
        let (quote, image) = (tpm.quote(key, data)?, image.clone());
        let report = if is_google { CloudReport::GcpSnp { quote, image } } else { CloudReport::Tpm { quote, image } };
        Ok(report.to_bytes())
    };
    let platform = if is_google { Tee::GcpSnp } else { Tee::Tpm };
    Ok(Source::new(platform, report, move || chain(&certificate, &file)))
}

/// The certificates from `leaf` to a root. `file` may list more issuers, in any order: Google has several.
pub fn chain(leaf: &[u8], file: &Path) -> io::Result<Vec<Vec<u8>>> {
    chain_up_to(CHAIN_MAX, leaf, file)
}

/// Like [`chain`], with at most so many certificates.
pub fn chain_up_to(count_max: usize, leaf: &[u8], file: &Path) -> io::Result<Vec<Vec<u8>>> {
    let listed = read_endorsements(file)?;
    let issuers: Vec<_> = listed.iter().filter_map(|der| Some(parse_x509_certificate(der).ok()?.1)).collect();
    // The index may be larger than the certificate.
    let (_, leaf) = parse_x509_certificate(leaf).map_err(|_| io::Error::other("the TPM's certificate is malformed"))?;
    let (mut last, mut chain) = (&leaf, vec![leaf.as_raw().to_vec()]);
    while !names_issuer(last, last) && chain.len() < count_max {
        last = issuers.iter().find(|issuer| names_issuer(last, issuer)).ok_or_else(|| missing_issuer(last))?;
        chain.push(last.as_raw().to_vec());
    }
    Ok(chain)
}

fn names_issuer(certificate: &X509Certificate<'_>, issuer: &X509Certificate<'_>) -> bool {
    let wanted = certificate.iter_extensions().find_map(|extension| match extension.parsed_extension() {
        ParsedExtension::AuthorityKeyIdentifier(authority) => Some(authority.key_identifier.as_ref()?.0),
        _ => None,
    });
    let found = issuer.iter_extensions().find_map(|extension| match extension.parsed_extension() {
        ParsedExtension::SubjectKeyIdentifier(key) => Some(key.0),
        _ => None,
    });
    certificate.issuer().as_raw() == issuer.subject().as_raw()
        && wanted.zip(found).is_none_or(|(wanted, found)| wanted == found)
}

fn missing_issuer(certificate: &X509Certificate<'_>) -> io::Error {
    io::Error::other(format!("platform.crt lacks the issuer {}", describe_issuer(certificate)))
}

/// Says where the issuer is published (RFC 5280, section 4.2.2.1). The VM itself may have no route there.
pub fn describe_issuer(certificate: &X509Certificate<'_>) -> String {
    let mut message = format!("{:?}", certificate.issuer().to_string());
    for extension in certificate.iter_extensions() {
        let ParsedExtension::AuthorityInfoAccess(access) = extension.parsed_extension() else { continue };
        for description in access.iter().filter(|description| description.access_method.to_id_string() == CA_ISSUERS) {
            if let GeneralName::URI(address) = description.access_location {
                message += &format!(", which is at {}", address.escape_debug());
            }
        }
    }
    message
}

/// Leaf, intermediate and root: evidence has no space for more.
const CHAIN_MAX: usize = 3;

const CA_ISSUERS: &str = "1.3.6.1.5.5.7.48.2";

// For the key on P-256: `client/handles.go` in github.com/google/go-tpm-tools.
const CERTIFICATE_INDEX: u32 = 0x01c1_0002;
const TEMPLATE_INDEX: u32 = 0x01c1_0003;
