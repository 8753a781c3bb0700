//! Azure's certificate for the attestation key of a VM's TPM, which shows that the VM runs in Azure.
//!
//! The chain is optional, and travels where earlier releases ignore it. It follows the paravisor's report, in DER and after
//! [`CloudReport::TPM_CHAIN_MARK`]. On TDX, the report has no room for the issuers, so they are in the collateral's field
//! [`CloudReport::TPM_ISSUERS_FIELD`], in PEM.

use synod_types::Time;
use x509_parser::parse_x509_certificate;
use x509_parser::pem::Pem;
use x509_parser::public_key::PublicKey;

use super::quote::trim_zeros;
use super::report::CloudReport;
use super::tpm::{LEAF, may_sign_quotes};
use crate::certificate::{parse, verify_chain};
use crate::roots::Roots;

/// The most intermediate certificates that are tried: a chain has two, and an operator may list those of several regions.
const AZURE_ISSUERS_MAX: usize = 12;

/// The same root also certifies TPMs that run in a hypervisor, under other names.
const CONFIDENTIAL_VM: &[u8] = b".ConfidentialVM.Azure.windows.net";

/// Whether Azure has certified the RSA key with this modulus and exponent. A defective chain gives `false` and no error,
/// because earlier releases accept such evidence.
pub(super) fn is_certified(key: [&[u8]; 2], trailer: &[u8], endorsements: &[Vec<u8>], roots: &Roots) -> bool {
    let mut certificates = appended(trailer);
    if certificates.is_empty() {
        return false;
    }
    if let [collateral] = endorsements {
        certificates.extend(issuers_in(collateral));
    }
    let der = certificates.remove(0);
    let Some(place) = certificates.iter().position(|der| roots.vendors.is_azure(der)) else { return false };
    let root = certificates.remove(place);
    certificates.truncate(AZURE_ISSUERS_MAX);
    let Ok(leaf) = parse(&der, LEAF) else { return false };
    let Ok(PublicKey::RSA(certified)) = leaf.public_key().parsed() else { return false };
    // A VM can run for longer than its certificate lasts, and the key stays where it was.
    let issued_at = Time(u64::try_from(leaf.validity().not_before.timestamp()).unwrap_or(0).saturating_mul(1_000_000));
    [certified.modulus, certified.exponent].map(trim_zeros) == key.map(trim_zeros)
        && leaf.subject().iter_common_name().any(|name| name.as_slice().ends_with(CONFIDENTIAL_VM))
        && may_sign_quotes(&leaf)
        && verify_chain(issued_at, (&der, LEAF), &certificates, &root).is_ok()
}

fn appended(trailer: &[u8]) -> Vec<Vec<u8>> {
    let mut certificates = Vec::new();
    let mut input = CloudReport::tpm_chain_in(trailer).unwrap_or_default();
    while let Ok((rest, certificate)) = parse_x509_certificate(input) {
        certificates.push(certificate.as_raw().to_vec());
        input = rest;
    }
    certificates
}

fn issuers_in(collateral: &[u8]) -> Vec<Vec<u8>> {
    let collateral: serde_json::Value = serde_json::from_slice(collateral).unwrap_or_default();
    let text = collateral[CloudReport::TPM_ISSUERS_FIELD].as_str().unwrap_or_default();
    Pem::iter_from_buffer(text.as_bytes()).map_while(Result::ok).map(|pem| pem.contents).collect()
}
