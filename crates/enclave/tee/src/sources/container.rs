//! Azure's confidential containers. The processor measures Microsoft's utility VM, and reports the digest of the policy that
//! this VM enforces. The VM puts the endorsements into a directory of each container, its security context.

use std::path::{Path, PathBuf};
use std::{fs, io};

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use synod_attest::{CloudReport, ReportData, Tee};
use synod_types::Encode;

use super::azure::amd_certificates;
use crate::source::Source;

impl Source {
    /// The source in a confidential container of Azure with this security context. `file` may replace Azure's copy of AMD's
    /// certificates.
    ///
    /// # Errors
    /// If the processor's device or the context is unreadable.
    pub fn of_container(context: &Path, file: PathBuf) -> io::Result<Self> {
        cfg_select! {
            target_os = "linux" => {
                // Containers have the device, but no configfs.
                let mut device = sev::firmware::guest::Firmware::open()
                    .map_err(|error| io::Error::other(format!("cannot open /dev/sev-guest: {error}")))?;
                open(context, file, move |data| {
                    device.get_report(Some(1), Some(*data), Some(0)).map_err(io::Error::other)
                })
            }
            _ => open(context, file, |_| Err(io::Error::other("SEV-SNP needs Linux"))),
        }
    }
}

pub fn open(
    context: &Path,
    file: PathBuf,
    mut processor: impl FnMut(&ReportData) -> io::Result<Vec<u8>> + Send + 'static,
) -> io::Result<Source> {
    let reference_info = read_base64(&context.join("reference-info-base64"))?;
    let report = move |data: &ReportData| {
        Ok(CloudReport::AzureContainers { snp_report: processor(data)?, reference_info: reference_info.clone() }
            .to_bytes())
    };
    let offered = read_base64(&context.join("host-amd-cert-base64"));
    Ok(Source::new(Tee::AzureContainers, report, amd_certificates(offered, file)))
}

fn read_base64(path: &Path) -> io::Result<Vec<u8>> {
    let bytes = fs::read(path).and_then(|text| BASE64_STANDARD.decode(text.trim_ascii()).map_err(io::Error::other));
    bytes.map_err(|error| io::Error::other(format!("cannot read {}: {error}", path.display())))
}
