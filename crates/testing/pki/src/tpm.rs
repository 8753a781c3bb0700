//! A machine with a TPM under a test root.

use rcgen::{CertificateParams, KeyUsagePurpose};
use synod_attest::boot::{Bank, Digests, ImageDigests, Pcrs};
use synod_attest::{CloudReport, CodeId, Evidence, FirmwareId, ReportData, Tee, TpmQuote};
use synod_crypto::{ActorKey, sha256};
use synod_types::Digest;

use crate::{ca, make};

/// The digests of an imaginary image: another one for each `build`.
pub fn image(build: u8) -> ImageDigests {
    let [uki, kernel, section, command_line, initrd] = [0, 1, 2, 3, 4].map(|part| Digests::of(&[&[build, part]]));
    ImageDigests { uki, kernel, sections: vec![section; 2], command_line, initrd }
}

/// A machine of [`Tee::Tpm`]. Its evidence verifies under the production roots, from 1970 to 2089.
#[derive(Clone, Debug)]
pub struct TpmMachine {
    /// The image that it boots: at first `image(0)`.
    pub image: ImageDigests,
    label: String,
    certificates: Vec<Vec<u8>>,
}

impl TpmMachine {
    /// A machine with a root of its own, and so with a firmware id that only its clones share.
    pub fn new(seed: u8) -> Self {
        Self::with_certificate(seed, |_| ())
    }

    /// The same, after `change` of the attestation key's certificate.
    pub fn with_certificate(seed: u8, change: impl FnOnce(&mut CertificateParams)) -> Self {
        let (root, label) = (ca(&format!("TPM root {seed}"), None), format!("attestation key {seed}"));
        let key = make(&label, Some(&root), |params| {
            for_quotes(params);
            change(params);
        });
        Self { image: image(0), label, certificates: vec![key.der(), root.der()] }
    }

    /// The id of its image.
    pub fn code(&self) -> CodeId {
        self.image.code_id()
    }

    /// The id of its root and firmware.
    pub fn firmware(&self) -> FirmwareId {
        let pcrs = booted(&self.image, Bank::Sha256);
        FirmwareId::new(Tee::Tpm, &[&sha256(&[&self.certificates[1]]).0, &pcrs[&0], &pcrs[&2]])
    }

    /// Valid evidence with this report data.
    pub fn evidence(&self, report_data: &ReportData) -> Evidence {
        let pcrs = booted(&self.image, Bank::Sha256);
        let attest = attest(report_data, &pcrs);
        let signature = sign(&ActorKey::from_seed(&sha256(&[self.label.as_bytes()]).0), &attest);
        let report = CloudReport::Tpm { quote: TpmQuote { attest, signature, pcrs }, image: self.image.clone() };
        Evidence::of_cloud(&report, self.certificates.clone())
    }
}

pub(crate) fn for_quotes(params: &mut CertificateParams) {
    params.is_ca = rcgen::IsCa::ExplicitNoCa;
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
}

/// The registers after a boot of `image` by firmware without drivers.
pub(crate) fn booted(image: &ImageDigests, bank: Bank) -> Pcrs {
    let separator = bank.fold(&[Digests::of(&[&[0; 4]])]);
    let mut pcrs = image.pcrs(bank);
    pcrs.extend([(0, vec![1; bank.size()]), (2, separator)]);
    if bank == Bank::Sha256 {
        // Secure Boot is off, and has no keys.
        let plain = Digest::from_hex("65caf8dd1e0ea7a6347b635d2b379c93b9a1351edc2afc3ecda700e534eb3068").unwrap();
        pcrs.insert(7, plain.0.to_vec());
    }
    pcrs
}

/// `TPMS_ATTEST` of a quote.
pub(crate) fn attest(report_data: &ReportData, pcrs: &Pcrs) -> Vec<u8> {
    let bitmap = pcrs.keys().fold(0_u32, |bitmap, index| bitmap | 1 << index).to_le_bytes();
    let digest = sha256(&pcrs.values().map(Vec::as_slice).collect::<Vec<_>>());
    let selection = [&[0, 0, 0, 1, 0, 0x0b, 3], &bitmap[..3]].concat();
    let nonce = sized(&TpmQuote::nonce(report_data));
    [&b"\xffTCG\x80\x18"[..], &sized(&[7; 34]), &nonce, &[0; 25], &selection, &sized(&digest.0)].concat()
}

/// `TPMT_SIGNATURE` with ECDSA.
pub(crate) fn sign(key: &ActorKey, attest: &[u8]) -> Vec<u8> {
    let signature = key.sign(attest).0;
    [vec![0, 0x18, 0, 0x0b], sized(&signature[..32]), sized(&signature[32..])].concat()
}

/// A `TPM2B`.
pub fn sized(bytes: &[u8]) -> Vec<u8> {
    [&u16::try_from(bytes.len()).unwrap().to_be_bytes(), bytes].concat()
}
