//! Decides which firmware gets code IDs for SEV-SNP.
//!
//! The processor measures the firmware and a table with the kernel's digests. Only the firmware's code enforces this table.
//! If it can start anything else, the host can run its own program under an approved code ID, and no check notices.
//!
//! The firmware's metadata proves nothing: since edk2-stable202511, ordinary builds reserve the table and ignore it. No
//! published build is known to be safe either, so the user names a checked build by its digest.

use std::path::Path;

use synod_types::Digest;

use super::launch::Firmware;
use crate::failure::Failure;

/// Reads the firmware at `path`. `checked` is the SHA-256 digest of the build that the user has checked.
///
/// # Errors
/// If the file is unreadable, known to be unsafe, or not the checked build.
pub fn read(path: &Path, checked: Option<Digest>) -> Result<Firmware, Failure> {
    let refused = |reason: &str| Failure::new(format!("{} {reason}", path.display()), BUILD_IT);
    let bytes = synod_files::bytes(path, synod_files::LARGE_FILE_BYTES_MAX)?;
    let firmware = Firmware::parse(&bytes).ok_or_else(|| refused("does not verify the kernel"))?;
    accept(firmware.sha256(), checked).map_err(|reason| refused(&reason))?;
    Ok(firmware)
}

/// Judges a firmware by its digest. The error continues a sentence that starts with the file's name.
fn accept(digest: Digest, checked: Option<Digest>) -> Result<(), String> {
    if let Some((_, reason)) = UNSAFE.iter().find(|(known, _)| Digest::from_hex(known) == Some(digest)) {
        return Err(format!("is unsafe for SEV-SNP: {reason}"));
    }
    match checked {
        Some(checked) if checked == digest => Ok(()),
        Some(checked) => Err(format!("is not the checked firmware: its digest is {digest}, not {checked}")),
        None => Err("is unchecked firmware, which may start code that the processor did not measure".into()),
    }
}

/// Builds that users are likely to have, from Debian's packages `ovmf-generic` and `ovmf-amdsev` 2026.08+ds-2.
const UNSAFE: [(&str, &str); 5] = [
    ("6a3e8f438ad7269f5dfd884647587b88391fb23965bb3aa7902b519438dba129", ANY_KERNEL), // OVMF.fd
    ("7e34e3b83224968bb0714c0ebc88f75c5c37b4cc892c902e511ccc7a7c107f94", ANY_KERNEL), // OVMF_CODE_4M.fd
    ("b3cdbd705066cdf2bb0c0b40b77c341dc2a19e0db56c9af0a54fa1737ff3ee5b", ANY_KERNEL), // *.secboot.fd
    ("6038b93ae5f86a57cae845e85b2c0382a778406a6e1547b09be1488feca58413", ANY_KERNEL), // *.secboot.strictnx.fd
    ("3e4fd0b3fe3b2dbe481c3d9e99418a034174f26cbe1f55aa212b0f18c12d2d6f", OTHER_FILES), // OVMF.amdsev.fd
];
const ANY_KERNEL: &str = "Debian's ordinary OVMF 2026.08 starts any kernel";
const OTHER_FILES: &str =
    "Debian's AmdSev build 2026.08 comes from a version of edk2 that starts unverified boot files";

const BUILD_IT: &str = "build OvmfPkg/AmdSev/AmdSevX64.dsc of edk2-stable202511 to 202605 with the changes under \
    \"Confidential VMs\" in the manual, and state its digest with --firmware-sha256. Other targets start any kernel, \
    unchanged versions start unverified boot files, and older ones lack the fix for CVE-2024-36331";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_checked_digest_is_accepted() {
        let (digest, other) = (Digest([1; 32]), Digest([2; 32]));
        assert_eq!(accept(digest, Some(digest)), Ok(()));
        assert!(accept(digest, None).unwrap_err().starts_with("is unchecked"));
        assert!(accept(digest, Some(other)).unwrap_err().starts_with("is not the checked"));
    }

    #[test]
    fn unsafe_builds_are_refused_despite_their_digest() {
        for (digest, reason) in UNSAFE {
            let digest = Digest::from_hex(digest).unwrap();
            for checked in [None, Some(digest)] {
                assert!(accept(digest, checked).unwrap_err().ends_with(reason));
            }
        }
    }
}
