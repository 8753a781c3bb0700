//! Verifies evidence of Azure's confidential VMs.
//!
//! ```text
//! processor ── report data ──▶ paravisor's claims ── HCLAkPub ──▶ TPM's quote ──▶ registers, nonce
//! ```
//! Anyone with such a processor can write a paravisor that makes up claims and quotes. So the evidence means nothing
//! unless members approve its firmware id. The formats are those of OpenHCL's `openhcl_attestation_protocol`.

use aws_lc_rs::digest::{self, SHA256, SHA384, SHA512};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::Value;
use synod_types::{Decode, Decoder, Time};

use super::azure_certificate::is_certified;
use super::quote::AttestationKey;
use super::report::TpmQuote;
use super::signed::{Signed, measurement};
use crate::claims::Claims;
use crate::reason::Reason;
use crate::refused::EvidenceRefused;
use crate::roots::Roots;
use crate::snp;
use crate::tee::Tee;

pub(super) fn snp(
    now: Time,
    hcl_report: &[u8],
    quote: &TpmQuote,
    endorsements: &[Vec<u8>],
    roots: &Roots,
) -> Result<Signed, EvidenceRefused> {
    let hcl_report = HclReport::read(hcl_report, SNP_REPORT).ok_or(MALFORMED)?;
    let (mut claims, launch) = snp::verify(now, hcl_report.hardware_report, endorsements, roots)?;
    claims.measurements.insert("HOST_DATA", launch.host_data.to_vec());
    claims.measurements.insert("ID_KEY_DIGEST", launch.id_key_digest.to_vec());
    // A genuine report states 0x1000b where others state 10 or 12. The whole number would pass every minimum.
    claims.tcb.insert(Claims::PARAVISOR.to_owned(), launch.guest_svn & 0xffff);
    hcl_report.authenticate(claims, quote, endorsements, roots)
}

/// `processor` is from the verified TD quote. The TD report inside `hcl_report` has no signature, and is ignored.
pub(super) fn tdx(
    processor: Claims,
    hcl_report: &[u8],
    quote: &TpmQuote,
    endorsements: &[Vec<u8>],
    roots: &Roots,
) -> Result<Signed, EvidenceRefused> {
    HclReport::read(hcl_report, TDX_REPORT).ok_or(MALFORMED)?.authenticate(processor, quote, endorsements, roots)
}

/// Refuses SEV-SNP reports whose report data the renter could choose, whichever firmware id members approve.
pub(super) fn check_paravisor(claims: &Claims) -> Result<(), EvidenceRefused> {
    let other_machine = |found| Err(EvidenceRefused::OtherMachine { stated: Tee::AzureSnp, found });
    if claims.privilege_level != 0 {
        return Err(EvidenceRefused::Exposed(Reason::PrivilegeLevel { found: claims.privilege_level }));
    }
    if measurement(claims, "ID_KEY_DIGEST")? == [0; 48] {
        return other_machine("a VM whose firmware no ID key signed");
    }
    // Microsoft also signs the utility VM of containers, which passes on any report data.
    if measurement(claims, "HOST_DATA")? != [0; 32] {
        return other_machine("a VM with HOST_DATA, such as a container group");
    }
    Ok(())
}

/// The paravisor's report. Its framing is not authenticated.
struct HclReport<'a> {
    hardware_report: &'a [u8],
    hash: &'static digest::Algorithm,
    /// JSON.
    claims: &'a [u8],
    /// The rest of the NV index, and what the guest has appended.
    trailer: &'a [u8],
}

impl<'a> HclReport<'a> {
    fn read(bytes: &'a [u8], expected_type: u32) -> Option<Self> {
        let mut input = Decoder::new(bytes.strip_prefix(b"HCLA")?);
        input.raw(28).ok()?; // The rest of the header, whose versions have the same layout.
        let hardware_report = input.raw(snp::REPORT_SIZE).ok()?;
        let [_size, version, report_type, hash, claims_size] = [(); 5].map(|()| u32::decode(&mut input).ok());
        let capabilities_size = match version? {
            1 => 0,
            2 => 4,
            _ => return None,
        };
        let hash = match hash? {
            1 => &SHA256,
            2 => &SHA384,
            3 => &SHA512,
            _ => return None,
        };
        input.raw(capabilities_size).ok()?;
        let claims = input.raw(claims_size?.try_into().ok()?).ok()?;
        (report_type? == expected_type).then_some(Self { hardware_report, hash, claims, trailer: input.rest() })
    }

    /// Follows the chain from the processor's verified claims to the quote.
    fn authenticate(
        &self,
        mut processor: Claims,
        quote: &TpmQuote,
        endorsements: &[Vec<u8>],
        roots: &Roots,
    ) -> Result<Signed, EvidenceRefused> {
        let padding = processor.report_data.strip_prefix(digest::digest(self.hash, self.claims).as_ref());
        if !padding.is_some_and(|padding| padding.iter().all(|byte| *byte == 0)) {
            return Err(EvidenceRefused::Unrelated { what: "paravisor's claims", signed: "processor's report" });
        }
        let claims: Value = serde_json::from_slice(self.claims).map_err(|_| MALFORMED)?;
        let [modulus, exponent] = attestation_key(&claims).ok_or(MALFORMED)?;
        processor.tcb.insert(Claims::EPHEMERAL_TPM.to_owned(), is_ephemeral(&claims["vm-configuration"]).into());
        if is_certified([&modulus, &exponent], self.trailer, endorsements, roots) {
            processor.tcb.insert(Claims::CLOUD_CERTIFICATE.to_owned(), 1);
        }
        AttestationKey::Rsa { modulus: &modulus, exponent: &exponent }.verify(quote, processor)
    }
}

/// The modulus and exponent of the attestation key. The claims list other keys too.
fn attestation_key(claims: &Value) -> Option<[Vec<u8>; 2]> {
    let key = claims["keys"].as_array()?.iter().find(|key| key["kid"] == "HCLAkPub" && key["kty"] == "RSA")?;
    let number = |name: &str| URL_SAFE_NO_PAD.decode(key[name].as_str()?.trim_end_matches('=')).ok();
    Some([number("n")?, number("e")?])
}

/// Older paravisors state nothing. Newer ones can store a sealed state although `tpm-persisted` is false.
fn is_ephemeral(configuration: &Value) -> bool {
    configuration["tpm-persisted"] == false
        && configuration.get("hardware-sealing-policy").is_none_or(|policy| policy == "none")
}

const MALFORMED: EvidenceRefused = EvidenceRefused::Malformed { what: "paravisor's report" };

// The types of hardware reports.
const SNP_REPORT: u32 = 2;
const TDX_REPORT: u32 = 4;
