//! The kernel's modules. Each list has a module after those that it needs.
//!
//! Debian's cloud kernel has NVMe, the TPM, securityfs and packet sockets built in. A cloud's drivers are loaded only there. That
//! does not hide them from a hostile host, which can claim to be any cloud.

/// The names of all modules in the image.
pub fn modules() -> impl Iterator<Item = &'static str> {
    [COMMON, SCSI, AZURE, GCP, AWS].into_iter().flatten().copied()
}

/// The folder of the modules in the image.
pub const MODULE_FOLDER: &str = "/modules";

/// Network, disk, QEMU's channel for the platform's key, the power button, the host's clock, AES-GCM, and attestation.
///
/// `sev-guest` allocates `gcm(aes)` by name, so its module information omits this dependency. The image has only the
/// implementation with AES-NI. The generic one looks up tables by secret values, so the processor's cache could show the host
/// the key that protects requests for reports and sealing keys.
pub(super) const COMMON: &[&str] = &[
    "failover",
    "net_failover",
    "virtio_net",
    "virtio_blk",
    "qemu_fw_cfg",
    "button",
    "evdev",
    "ptp_kvm",
    "gf128mul",
    "cryptd",
    "crypto_simd",
    "aesni-intel",
    "configfs",
    "tsm",
    "sev-guest",
    "tdx-guest",
];

pub(super) const SCSI: &[&str] = &["scsi_common", "scsi_mod", "sd_mod"];

/// Network, SCSI disks, the PCI bus of NVMe disks, and the host's clock, heartbeat and request to shut down.
pub(super) const AZURE: &[&str] =
    &[VMBUS, "hv_netvsc", "scsi_transport_fc", "hv_storvsc", "pci-hyperv-intf", "pci-hyperv", "hv_utils"];
pub(super) const VMBUS: &str = "hv_vmbus";

pub(super) const GCP: &[&str] = &["gve", "virtio_scsi"];

pub(super) const AWS: &[&str] = &["ena"];

#[cfg(test)]
mod tests {
    use super::*;

    /// No emulator notices another order: the driver probes only on SEV-SNP, and only once.
    #[test]
    fn the_cipher_is_loaded_before_the_snp_driver() {
        let position = |name| modules().position(|module| module == name).unwrap();
        assert!(position("aesni-intel") < position("sev-guest"));
    }
}
