//! The part of `measurement.json` about own machines with SEV-SNP.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde::Serialize;
use synod_attest::{CodeId, Platform};
use synod_crypto::sha256;

use super::acpi::StaticTables;
use super::launch::{Firmware, PROCESSOR};

/// The file with the firmware and the image's ACPI tables.
pub const FIRMWARE: &str = "firmware.fd";

/// The measurements of SEV-SNP processors for one firmware.
#[derive(Debug, Serialize)]
pub struct SevSnp {
    /// The SHA-256 digest of the firmware.
    pub firmware_sha256: String,
    /// The model of the virtual processors.
    pub processor: &'static str,
    /// The launches that keep data from the host.
    pub own_tables: OwnTables,
    /// The launches with the host's ACPI tables, through which it can read all data.
    pub launches: Vec<Launch>,
}

/// How to start a VM with the image's ACPI tables.
#[derive(Debug, Serialize)]
pub struct OwnTables {
    /// The SHA-256 digest of the file [`FIRMWARE`].
    pub firmware_sha256: String,
    /// QEMU's option `host-data`.
    pub host_data: String,
    pub launches: Vec<Launch>,
}

/// The measurement of a VM.
#[derive(Debug, Serialize)]
pub struct Launch {
    /// The number of virtual processors.
    pub processors: u32,
    /// The kernel's command line.
    pub command_line: String,
    /// The launch digest in the processor's report.
    pub measurement: String,
    /// The code ID that members approve.
    pub code: String,
    /// The code ID in networks with an earlier protocol.
    pub code_before_protocol_6: String,
}

impl SevSnp {
    /// Computes the launch digests for usual numbers of virtual processors. Also returns the content of [`FIRMWARE`].
    pub fn new(firmware: &Firmware, kernel: &[u8], initrd: &[u8], command_line: &str) -> (Self, Vec<u8>) {
        let tables = StaticTables::before(firmware.bytes().len());
        let with_tables = firmware.after(&tables.to_bytes());
        let [kernel, initrd] = [kernel, initrd].map(|content| sha256(&[content]).0);
        let launch = |firmware: &Firmware, processors, command_line: String, code: fn(&[u8]) -> CodeId| {
            let measurement = firmware.launch([kernel, initrd, sha256(&[command_line.as_bytes(), &[0]]).0], processors);
            Launch {
                processors,
                command_line,
                measurement: alloy_primitives::hex::encode(measurement),
                code: code(&measurement).to_string(),
                code_before_protocol_6: plain_code(&measurement).to_string(),
            }
        };
        let counts = [1, 2, 4, 8, 16, 32, 64];
        let own = counts.map(|count| {
            launch(
                &with_tables,
                count,
                format!("{command_line} {}", tables.kernel_options(count)),
                CodeId::with_own_tables,
            )
        });
        let measurements = Self {
            firmware_sha256: firmware.sha256().to_hex(),
            processor: PROCESSOR,
            own_tables: OwnTables {
                firmware_sha256: with_tables.sha256().to_hex(),
                host_data: BASE64_STANDARD.encode(CodeId::OWN_TABLES_HOST_DATA),
                launches: own.into(),
            },
            launches: counts.map(|count| launch(firmware, count, command_line.into(), plain_code)).into(),
        };
        (measurements, with_tables.bytes().to_vec())
    }
}

fn plain_code(measurement: &[u8]) -> CodeId {
    CodeId::new(Platform::SevSnp, &[measurement])
}
