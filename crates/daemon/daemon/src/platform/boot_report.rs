//! What a node tells anyone about its boot, so that `synod image doctor` can explain a refusal.

use std::fs::File;
use std::io::Read;
use std::path::Path;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde::{Deserialize, Serialize};
use synod_attest::{CloudReport, Evidence, ReportData, Tee};
use synod_crypto::PlatformKey;
use synod_host::explained;
use synod_tee::Source;
use synod_types::{Decode, Encode};

use crate::clock::now;
use crate::failure::Failure;

/// The report of a boot. It contains only what the host knows already, and binds no key. In JSON, bytes are in base64.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BootReport {
    /// The version of Synod.
    pub version: String,
    /// The machine's time, in seconds since 1970.
    pub time: u64,
    /// The platform, if the node has found one.
    pub platform: Option<Tee>,
    /// The encoding of [`Evidence`] for [`Self::REPORT_DATA`], even if it is not valid. The software platform has none.
    #[serde(default, with = "in_base64")]
    pub evidence: Option<Vec<u8>>,
    /// A copy of the TDX quote in the evidence, for the tools that fetch Intel's collateral.
    #[serde(default, with = "in_base64", skip_serializing_if = "Option::is_none")]
    pub td_quote: Option<Vec<u8>>,
    /// Why the node has no evidence, or refuses its own.
    pub error: Option<String>,
    /// The firmware's event log, in the format of the TCG PC Client Platform Firmware Profile.
    #[serde(default, with = "in_base64")]
    pub event_log: Option<Vec<u8>>,
}

impl BootReport {
    /// The report data of the evidence: zeros.
    pub const REPORT_DATA: ReportData = synod_tee::SELF_CHECK;

    /// The JSON in base64, for one line of a log.
    pub fn to_base64(&self) -> String {
        BASE64_STANDARD.encode(serde_json::to_vec(self).expect("a report has a JSON form"))
    }

    /// Reads the result of [`Self::to_base64`].
    pub fn from_base64(text: &str) -> Option<Self> {
        serde_json::from_slice(&BASE64_STANDARD.decode(text.trim()).ok()?).ok()
    }

    pub(super) fn of_platform(platform: &synod_tee::Platform) -> Self {
        let mut sample = platform.sample().cloned();
        if let Some((sample, collateral)) = sample.as_mut().zip(platform.collateral()) {
            // That of the start may have expired.
            sample.endorsements = vec![collateral];
        }
        Self::new(Some(platform.kind()), sample.as_ref(), None)
    }

    pub(super) fn of_source(source: Source) -> Self {
        let (platform, evidence) = (source.platform(), source.sample().ok());
        let error = synod_tee::Platform::measured(source, PlatformKey::generate()).err();
        Self::new(Some(platform), evidence.as_ref(), error.map(|error| explained(&error)))
    }

    pub(super) fn of_failure(failure: &Failure) -> Self {
        let lines: Vec<_> = failure.to_string().lines().map(|line| line.trim().to_owned()).collect();
        Self::new(None, None, Some(lines.join("; ").trim_start_matches("error: ").to_owned()))
    }

    fn new(platform: Option<Tee>, evidence: Option<&Evidence>, error: Option<String>) -> Self {
        Self {
            version: env!("CARGO_PKG_VERSION").into(),
            time: now().seconds(),
            platform,
            evidence: evidence.map(Encode::to_bytes),
            td_quote: evidence.and_then(td_quote),
            error,
            event_log: None,
        }
    }

    /// Adds the log that explains the platform's registers. Google's TDX machines have both.
    pub(super) fn with_event_log(self, sysfs: &Path) -> Self {
        let event_log = match self.platform {
            Some(Tee::Tdx | Tee::GcpTdx) => read_log(&sysfs.join(TDX_LOG)).map(without_padding),
            // Nothing measures the ACPI table that says which memory is the log.
            Some(Tee::SevSnp) => None,
            _ => read_log(&sysfs.join(TPM_LOG)),
        };
        Self { event_log, ..self }
    }
}

fn td_quote(evidence: &Evidence) -> Option<Vec<u8>> {
    match CloudReport::from_bytes(&evidence.report) {
        Ok(CloudReport::AzureTdx { td_quote, .. } | CloudReport::GcpTdx { td_quote, .. }) => Some(td_quote),
        _ => (evidence.tee() == Tee::Tdx).then(|| evidence.report.clone()),
    }
}

/// `None` unless the file begins like an event log.
fn read_log(path: &Path) -> Option<Vec<u8>> {
    let mut log = Vec::new();
    File::open(path).ok()?.take(LOG_BYTES_MAX).read_to_end(&mut log).ok()?;
    log.get(32..)?.starts_with(b"Spec ID Event03\0").then_some(log)
}

/// The firmware fills the unused part of its area with ones.
fn without_padding(mut log: Vec<u8>) -> Vec<u8> {
    log.truncate(log.iter().rposition(|byte| *byte != 0xff).map_or(0, |last| last + 1));
    log
}

const TPM_LOG: &str = "kernel/security/tpm0/binary_bios_measurements";
const TDX_LOG: &str = "firmware/acpi/tables/data/CCEL";

/// The size of the log's area in Google's firmware.
const LOG_BYTES_MAX: u64 = 256 << 10;

mod in_base64 {
    use base64::Engine;
    use base64::prelude::BASE64_STANDARD;
    use serde::de::Error;
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    pub fn serialize<S: Serializer>(bytes: &Option<Vec<u8>>, out: S) -> Result<S::Ok, S::Error> {
        bytes.as_ref().map(|bytes| BASE64_STANDARD.encode(bytes)).serialize(out)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(input: D) -> Result<Option<Vec<u8>>, D::Error> {
        Option::<String>::deserialize(input)?
            .map(|text| BASE64_STANDARD.decode(text).map_err(D::Error::custom))
            .transpose()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::file::{Access, write};

    #[test]
    fn reports_survive_a_serial_line() {
        let evidence =
            Evidence { platform: Tee::Tdx.platform(), report: vec![1], endorsements: Vec::new(), release: None };
        let report = BootReport::new(Some(Tee::Tdx), Some(&evidence), Some("refused".into()));
        assert_eq!(serde_json::to_value(&report).unwrap()["td_quote"], "AQ==");
        let line = report.to_base64();
        assert_eq!(BootReport::from_base64(&format!("{line}\r\n")), Some(report));
        assert!((0..line.len()).all(|size| BootReport::from_base64(&line[..size]).is_none()));
    }

    #[test]
    fn the_log_fits_the_platform() {
        let sysfs = tempfile::tempdir().unwrap();
        let log = |events: &[u8]| [&[0; 32], &b"Spec ID Event03\0"[..], events].concat();
        let put = |file, content: &[u8]| write(&sysfs.path().join(file), content, Access::Public).unwrap();
        let found = |platform| BootReport::new(platform, None, None).with_event_log(sysfs.path()).event_log;
        put(TPM_LOG, &log(b"tpm"));
        put(TDX_LOG, &log(b"tdx\xff\xff"));
        assert_eq!(found(Some(Tee::GcpTdx)), Some(log(b"tdx")));
        assert_eq!(found(Some(Tee::AzureTdx)), Some(log(b"tpm")));
        assert_eq!(found(None), Some(log(b"tpm")));
        assert_eq!(found(Some(Tee::SevSnp)), None);
        put(TPM_LOG, &[7; 100]);
        assert_eq!(found(None), None);
    }
}
