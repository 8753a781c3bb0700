//! An Intel machine under a test root: certificates, collateral and quotes in Intel's formats.

use crate::{Holder, ca, make};
use dcap_qvl::QuoteCollateralV3;
use rcgen::CustomExtension;
use serde_json::json;
use synod_attest::{Evidence, Platform, Roots, VendorRoots};
use synod_crypto::{ActorKey, sha256};
use synod_types::Digest;

use crate::der::{integer, item, sequence};

/// A machine with the certificates of its key.
pub struct Machine {
    root: Holder,
    authority: Holder,
    key: Holder,
    signer: Holder,
}

impl Default for Machine {
    /// A machine that is up to date. Its collateral is valid in January 2026.
    fn default() -> Self {
        let root = ca("root", None);
        let authority = ca("Platform authority", Some(&root));
        let key = make("machine", Some(&authority), |params| {
            // 1.2.840.113741.1.13.1
            let oid = [1, 2, 840, 113_741, 1, 13, 1];
            params.custom_extensions = vec![CustomExtension::from_oid_content(&oid, machine_extension())];
        });
        let signer = make("signer of statements", Some(&root), |_| ());
        Self { root, authority, key, signer }
    }
}

impl Machine {
    /// The roots that contain this machine's.
    pub fn roots(&self) -> Roots {
        let vendors = VendorRoots::danger_for_tests([("", Digest::default()); 3], self.root_digest());
        Roots { vendors, ..Roots::production(Vec::new()) }
    }

    /// SHA-256 of the machine's root certificate.
    pub fn root_digest(&self) -> Digest {
        sha256(&[&self.root.der()])
    }

    /// A quote over report data of nines, after `change` of the report. `status` is Intel's verdict on the machine.
    pub fn quote(&self, platform: Platform, status: &str, change: impl FnOnce(&mut [u8])) -> Evidence {
        let mut report = match platform {
            Platform::Tdx => td_report(),
            _ => enclave_report(&[9; 64]),
        };
        change(&mut report);
        let collateral = serde_json::to_vec(&self.collateral(platform, status)).unwrap();
        Evidence { platform, report: self.sign(platform, &report), endorsements: vec![collateral], release: None }
    }

    /// Intel's quote format of version 3 for SGX, and 4 for TDX.
    fn sign(&self, platform: Platform, report: &[u8]) -> Vec<u8> {
        let attestation_key = ActorKey::from_seed(&[1; 32]);
        let public_key = &attestation_key.verifying_key().point()[1..];
        let (version, kind) = if platform == Platform::Tdx { (4, 0x81) } else { (3, 0) };
        let header = [&[version, 0, 2, 0, kind, 0, 0, 0, 0, 0, 0, 0][..], &INTEL, &[0; 20]].concat();
        let signed = [&header, report].concat();

        let authentication_data = [5; 32];
        let key_digest = sha256(&[public_key, &authentication_data]);
        let enclave = enclave_report(&[&key_digest.0[..], &[0; 32]].concat());
        let chain = [&self.key, &self.authority, &self.root].map(|holder| holder.certificate.to_pem()).concat();
        let certified = [
            &enclave[..],
            &self.key.key.sign(&enclave).0,
            &[32, 0],
            &authentication_data,
            &[5, 0],
            &sized(chain.as_bytes()),
        ]
        .concat();
        let certified = match platform {
            Platform::Tdx => [&[6, 0], &sized(&certified)[..]].concat(),
            _ => certified,
        };
        let signature = [&attestation_key.sign(&signed).0, public_key, &certified].concat();
        [signed, sized(&signature)].concat()
    }

    fn collateral(&self, platform: Platform, status: &str) -> QuoteCollateralV3 {
        let statement_chain = [&self.signer, &self.root].map(|holder| holder.certificate.to_pem()).concat();
        let sign = |text: &str| self.signer.key.sign(text.as_bytes()).0.to_vec();
        let components = vec![json!({"svn": 1}); 16];
        let level = |tcb| json!([{"tcb": tcb, "tcbDate": "2025-06-01T00:00:00Z", "tcbStatus": status}]);
        let dates = |mut value: serde_json::Value| {
            value["issueDate"] = "2026-01-01T00:00:00Z".into();
            value["nextUpdate"] = "2026-02-01T00:00:00Z".into();
            value["tcbEvaluationDataNumber"] = 17.into();
            value.to_string()
        };
        let is_tdx = platform == Platform::Tdx;
        let tcb_info = dates(json!({
            "id": if is_tdx { "TDX" } else { "SGX" }, "version": 3, "fmspc": "010203040506", "pceId": "0000", "tcbType": 0,
            "tcbLevels": level(json!({"sgxtcbcomponents": components, "tdxtcbcomponents": vec![json!({"svn": 0}); 16], "pcesvn": 1})),
            "tdxModule": {"mrsigner": "00".repeat(48), "attributes": "00".repeat(8), "attributesMask": "ff".repeat(8)},
        }));
        let qe_identity = dates(json!({
            "id": if is_tdx { "TD_QE" } else { "QE" }, "version": 2, "isvprodid": 0, "mrsigner": "00".repeat(32),
            "miscselect": "00000000", "miscselectMask": "ffffffff",
            "attributes": "00".repeat(16), "attributesMask": "ff".repeat(16),
            "tcbLevels": [{"tcb": {"isvsvn": 0}, "tcbDate": "2025-06-01T00:00:00Z", "tcbStatus": "UpToDate"}],
        }));
        QuoteCollateralV3 {
            pck_crl_issuer_chain: String::new(),
            root_ca_crl: self.root.crl(1, &[]),
            pck_crl: self.authority.crl(1, &[]),
            tcb_info_issuer_chain: statement_chain.clone(),
            tcb_info_signature: sign(&tcb_info),
            tcb_info,
            qe_identity_issuer_chain: statement_chain,
            qe_identity_signature: sign(&qe_identity),
            qe_identity,
            pck_certificate_chain: None,
        }
    }
}

/// The vendor id of Intel's quoting enclave.
const INTEL: [u8; 16] =
    [0x93, 0x9a, 0x72, 0x33, 0xf7, 0x9c, 0x4c, 0xa9, 0x94, 0x0a, 0x0d, 0xb3, 0x95, 0x7f, 0x06, 0x07];

fn sized(bytes: &[u8]) -> Vec<u8> {
    [&u32::try_from(bytes.len()).unwrap().to_le_bytes()[..], bytes].concat()
}

fn enclave_report(report_data: &[u8]) -> Vec<u8> {
    let mut report = vec![0; 384];
    report[64..96].fill(8); // MRENCLAVE
    report[320..].copy_from_slice(report_data);
    report
}

fn td_report() -> Vec<u8> {
    let mut report = vec![0; 584];
    report[123] = 0x10; // ATTRIBUTES: SEPT_VE_DISABLE
    report[136..184].fill(8); // MRTD
    report[520..].fill(9);
    report
}

/// The SGX extension of a machine's certificate: "Intel SGX PCK Certificate and CRL Profile Specification", section 1.3.5.
fn machine_extension() -> Vec<u8> {
    let field = |path: &[u8], value: &[u8]| {
        let intel = [0x2a, 0x86, 0x48, 0x86, 0xf8, 0x4d, 1, 13, 1];
        sequence(&[&item(6, &[&intel, path]), value])
    };
    let components: Vec<u8> = (1..=17).flat_map(|component| field(&[2, component], &integer(1))).collect();
    let tcb = sequence(&[&components, &field(&[2, 18], &item(4, &[&[1; 16]]))]);
    sequence(&[
        &field(&[1], &item(4, &[&[7; 16]])),
        &field(&[2], &tcb),
        &field(&[3], &item(4, &[&[0; 2]])),
        &field(&[4], &item(4, &[&[1, 2, 3, 4, 5, 6]])),
        &field(&[5], &item(10, &[&[0]])),
    ])
}
