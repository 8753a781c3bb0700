//! Azure's confidential VMs. The processor's report names a key of the paravisor's TPM, and that key signs quotes.
//!
//! The report is read once. The paravisor limits how often it makes a new one, and the quotes carry the bindings.

use std::io;
use std::path::PathBuf;

use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use serde::Deserialize;
use synod_attest::boot::ImageDigests;
use synod_attest::{CloudReport, ReportData, Tee};
use synod_types::Encode;
use x509_parser::parse_x509_certificate;

use super::certified_tpm::{chain_up_to, describe_issuer};
use crate::endorsements::{certificates, read_endorsements};
use crate::source::Source;
use crate::tpm::Tpm;

/// Asks Azure's metadata service for a path: with POST if there is a body in JSON, else with GET. The answer is untrusted.
pub type AskMetadata<'a> = &'a dyn Fn(&str, Option<&[u8]>) -> io::Result<Vec<u8>>;

pub fn open(mut tpm: Tpm, image: ImageDigests, file: PathBuf, ask: AskMetadata<'_>) -> io::Result<Source> {
    let hcl_report = tpm.read(REPORT_INDEX)?;
    let mut chain = TpmChain { certificates: Vec::new(), file: file.clone() };
    match hcl_report.get(TYPE_OFFSET..).and_then(<[u8]>::first_chunk).copied().map(u32::from_le_bytes) {
        Some(SNP) => {
            let report = move |data: &ReportData| {
                let quote = tpm.quote(ATTESTATION_KEY, data)?;
                let hcl_report = chain.append_to(&hcl_report, &mut tpm);
                Ok(CloudReport::AzureSnp { hcl_report, quote, image: image.clone() }.to_bytes())
            };
            let offered = ask("/metadata/THIM/amd/certification", None);
            Ok(Source::new(Tee::AzureSnp, report, amd_certificates(offered, file)))
        }
        Some(TDX) => {
            let td_quote = td_quote(&hcl_report[TD_REPORT], ask)?;
            let report = move |data: &ReportData| {
                let quote = tpm.quote(ATTESTATION_KEY, data)?;
                let hcl_report = chain.append_to(&hcl_report, &mut tpm);
                Ok(CloudReport::AzureTdx { hcl_report, td_quote: td_quote.clone(), quote, image: image.clone() }
                    .to_bytes())
            };
            Ok(Source::new(Tee::AzureTdx, report, move || read_endorsements(&file)))
        }
        _ => Err(io::Error::other("the paravisor's report is neither from SEV-SNP nor from TDX")),
    }
}

/// Azure's certificate for the attestation key, and the file with its issuers.
struct TpmChain {
    /// None, only the first, or all. A complete chain stays, so that a wrong file cuts no running node off.
    certificates: Vec<Vec<u8>>,
    file: PathBuf,
}

impl TpmChain {
    /// The paravisor's report with as much of the chain as there is. Only rules that require it make it necessary.
    fn append_to(&mut self, hcl_report: &[u8], tpm: &mut Tpm) -> Vec<u8> {
        // The paravisor may get the certificate only after the boot.
        if self.certificates.is_empty()
            && let Ok(stored) = tpm.read(CERTIFICATE_INDEX)
            && let Ok((_, certificate)) = parse_x509_certificate(&stored)
        {
            self.certificates.push(certificate.as_raw().to_vec());
        }
        // On TDX, the file is the collateral, which carries the issuers itself.
        if let [leaf] = &self.certificates[..]
            && let Ok(chain) = chain_up_to(TPM_CHAIN_MAX, leaf, &self.file)
        {
            self.certificates = chain;
        }
        match self.certificates.is_empty() {
            true => hcl_report.to_vec(),
            false => [hcl_report, CloudReport::TPM_CHAIN_MARK, &self.certificates.concat()].concat(),
        }
    }
}

/// The name and the address of the authority that has certified the TPM in a report from Azure. Nothing of it is verified.
pub fn azure_tpm_issuer(report: &CloudReport) -> Option<String> {
    let (CloudReport::AzureSnp { hcl_report, .. } | CloudReport::AzureTdx { hcl_report, .. }) = report else {
        return None;
    };
    let Ok((_, leaf)) = parse_x509_certificate(CloudReport::tpm_chain_in(hcl_report)?) else { return None };
    Some(describe_issuer(&leaf))
}

/// VCEK, ASK and ARK from the JSON that Azure has `offered`. If `file` begins with a VCEK, it takes precedence, so that an operator
/// can correct a stale offer.
pub fn amd_certificates(offered: io::Result<Vec<u8>>, file: PathBuf) -> impl Fn() -> io::Result<Vec<Vec<u8>>> {
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Offer {
        vcek_cert: String,
        certificate_chain: String,
    }
    let offered = offered.and_then(|json| {
        let Offer { vcek_cert, certificate_chain } = serde_json::from_slice(&json)?;
        certificates(&format!("{vcek_cert}\n{certificate_chain}"))
    });
    move || match (read_endorsements(&file), &offered) {
        (Ok(own), _) if own.first().is_some_and(|first| is_vcek(first)) => Ok(own.into_iter().take(3).collect()),
        (_, Ok(offered)) => Ok(offered.clone()),
        (_, Err(error)) => Err(io::Error::other(format!("Azure does not provide AMD's certificates: {error}"))),
    }
}

fn is_vcek(der: &[u8]) -> bool {
    parse_x509_certificate(der)
        .is_ok_and(|(_, found)| found.subject().iter_common_name().any(|name| name.as_slice() == b"SEV-VCEK"))
}

/// Lets the host's quoting enclave sign a TD report.
fn td_quote(report: &[u8], ask: AskMetadata<'_>) -> io::Result<Vec<u8>> {
    #[derive(Deserialize)]
    struct Answer {
        quote: String,
    }
    let request = serde_json::json!({ "report": BASE64_URL_SAFE_NO_PAD.encode(report) }).to_string();
    let quote = ask("/acc/tdquote", Some(request.as_bytes())).and_then(|json| {
        let Answer { quote } = serde_json::from_slice(&json)?;
        BASE64_URL_SAFE_NO_PAD.decode(quote.trim_end_matches('=')).map_err(io::Error::other)
    });
    quote.map_err(|error| io::Error::other(format!("Azure does not provide the quote of TDX: {error}")))
}

/// The TPM's certificate, two intermediates and the root.
const TPM_CHAIN_MAX: usize = 4;

const REPORT_INDEX: u32 = 0x0140_0001;
const CERTIFICATE_INDEX: u32 = 0x01c1_01d0;
const ATTESTATION_KEY: u32 = 0x8100_0003;

// Places and values in the paravisor's report.
const TD_REPORT: std::ops::Range<usize> = 32..32 + 1024;
const TYPE_OFFSET: usize = 1224;
const SNP: u32 = 2;
const TDX: u32 = 4;
