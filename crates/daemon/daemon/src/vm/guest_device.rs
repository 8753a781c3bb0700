//! Detects a protected VM that lacks its device for attestation. Such a VM must not continue on the software platform.

use std::fs;
use std::path::Path;

use rustix::io::Errno;
use synod_attest::Platform;

use crate::failure::Failure;

/// Checks that the device exists if the kernel reports SEV-SNP or TDX. `root` contains `dev`, `proc` and `sys`. `unloaded`
/// lists the modules that the kernel refused.
///
/// # Errors
/// If the device is missing. The failure names the modules, because the kernel has no console for its own messages.
pub fn check(root: &Path, unloaded: &[(&str, Errno)]) -> Result<(), Failure> {
    // Neither sign needs a driver. See `snp_init_platform_device` and `X86_FEATURE_TDX_GUEST` in the sources of Linux.
    let processor = fs::read_to_string(root.join("proc/cpuinfo")).unwrap_or_default();
    let (platform, device, other_driver, hint) = if root.join("sys/devices/platform/sev-guest").exists() {
        let hint = "use the kernel of synod image build, and -cpu EPYC-v4: the driver needs AES-NI and PCLMULQDQ";
        (Platform::SevSnp, "sev-guest", "tdx-guest", hint)
    } else if processor.split_whitespace().any(|flag| flag == "tdx_guest") {
        (Platform::Tdx, "tdx_guest", "sev-guest", "use the kernel of synod image build")
    } else {
        return Ok(());
    };
    if root.join("dev").join(device).exists() {
        return Ok(());
    }
    let mut message = format!("{platform} protects this VM, but /dev/{device} is missing");
    for (name, error) in unloaded.iter().filter(|(name, _)| *name != other_driver) {
        message += &format!("; the module {name} was not loaded: {error}");
    }
    Err(Failure::new(message, hint))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The failure of a machine with these processor flags and paths, in which no driver was loaded.
    fn failure(flags: &str, paths: &[&str]) -> Option<String> {
        let root = tempfile::tempdir().unwrap();
        for path in paths.iter().chain(&["proc"]) {
            fs::create_dir_all(root.path().join(path)).unwrap();
        }
        fs::write(root.path().join("proc/cpuinfo"), format!("flags\t\t: fpu {flags}\n")).unwrap();
        let unloaded = ["aesni-intel", "sev-guest", "tdx-guest"].map(|name| (name, Errno::NODEV));
        check(root.path(), &unloaded).err().map(|failure| failure.to_string())
    }

    #[test]
    fn a_protected_vm_without_its_device_stops() {
        let snp = failure("", &["sys/devices/platform/sev-guest"]).unwrap();
        assert!(snp.contains("/dev/sev-guest is missing; the module aesni-intel"), "{snp}");
        assert!(!snp.contains("tdx"), "{snp}");
        let tdx = failure("tdx_guest", &[]).unwrap();
        assert!(tdx.contains("/dev/tdx_guest is missing") && tdx.contains("module tdx-guest"), "{tdx}");
    }

    #[test]
    fn other_vms_continue() {
        assert_eq!(failure("sev_snp tdx_host_platform", &[]), None);
        assert_eq!(failure("", &["sys/devices/platform/sev-guest", "dev/sev-guest"]), None);
        assert_eq!(failure("tdx_guest", &["dev/tdx_guest"]), None);
    }
}
