//! Processors that encrypt the memory of virtual machines: AMD SEV-SNP and Intel TDX. They sign reports about this machine.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject;
use sev::firmware::guest::{DerivedKey, Firmware, GuestFieldSelect};
use synod_attest::{Evidence, Platform, ReportData};
use zeroize::Zeroizing;

/// The processor that protects this virtual machine, if one does.
pub fn protected_by() -> Option<Platform> {
    let devices = [("/dev/sev-guest", Platform::SevSnp), ("/dev/tdx_guest", Platform::Tdx)];
    devices.into_iter().find(|(device, _)| Path::new(device).exists()).map(|(_, platform)| platform)
}

/// The source of evidence from a processor.
#[derive(Debug)]
pub struct Processor {
    platform: Platform,
    /// A folder of the kernel's interface for reports: `Documentation/ABI/testing/configfs-tsm-report` in the sources of
    /// Linux.
    reports: PathBuf,
    /// The file for [`read_endorsements`]. The operator replaces its content: Intel's collateral is valid for a month.
    endorsements: PathBuf,
    /// One request at a time: it spans several files.
    requests: Mutex<()>,
    /// Held by the next to use `requests`. Otherwise, a thread that requests one report after another could lock it again before
    /// a waiting thread wakes up.
    next: Mutex<()>,
}

impl Processor {
    /// Uses `reports`, a folder of this process below [`REPORTS`]. The kernel creates its files with it.
    ///
    /// # Errors
    /// If the kernel has no such interface.
    pub fn new(platform: Platform, reports: PathBuf, endorsements: PathBuf) -> io::Result<Self> {
        match fs::create_dir(&reports) {
            Err(error) if error.kind() != ErrorKind::AlreadyExists => Err(error),
            _ => Ok(Self { platform, reports, endorsements, requests: Mutex::default(), next: Mutex::default() }),
        }
    }

    /// Requests a report that contains `data`.
    ///
    /// # Errors
    /// If the processor or its firmware refuses, or the endorsements are unreadable.
    pub fn evidence(&self, data: &ReportData) -> io::Result<Evidence> {
        let endorsements = read_endorsements(&self.endorsements)?;
        let next = self.next.lock().unwrap_or_else(PoisonError::into_inner);
        let _turn = self.requests.lock().unwrap_or_else(PoisonError::into_inner);
        drop(next);
        fs::write(self.reports.join("inblob"), data)?;
        let report = fs::read(self.reports.join("outblob"))?;
        Ok(Evidence { platform: self.platform, report, endorsements, release: None })
    }
}

/// Reads what endorses a platform's key: certificates in PEM, or for TDX Intel's collateral in JSON. See
/// [`Evidence::endorsements`].
///
/// # Errors
/// If the file is unreadable or malformed.
pub fn read_endorsements(path: &Path) -> io::Result<Vec<Vec<u8>>> {
    let text =
        synod_types::text::decode(&fs::read(path)?).map_err(|error| io::Error::new(ErrorKind::InvalidData, error))?;
    if text.trim_start().starts_with('{') {
        return Ok(vec![text.into_bytes()]);
    }
    let certificates = CertificateDer::pem_slice_iter(text.as_bytes()).map(|der| der.map(|der| der.to_vec()));
    certificates.collect::<Result<_, _>>().map_err(|error| io::Error::new(ErrorKind::InvalidData, error))
}

/// The secret that an SEV-SNP processor derives from its own key for this code.
///
/// # Errors
/// If the processor or its firmware refuses.
pub fn derived_key() -> io::Result<Zeroizing<[u8; 32]>> {
    let mut mixed_in = GuestFieldSelect::default();
    mixed_in.set_measurement(true);
    // Otherwise, the operator could start the same code with debugging allowed, and read the key from its memory.
    mixed_in.set_guest_policy(true);
    let request = DerivedKey::new(false, mixed_in, 0, 0, 0, None);
    // All firmware supports the first version of the message.
    let key = Firmware::open()?.get_derived_key(Some(1), request).map_err(io::Error::other)?;
    Ok(Zeroizing::new(key))
}

/// The folder of the kernel's interface for reports.
pub const REPORTS: &str = "/sys/kernel/config/tsm/report";
