//! Debian's kernel for cloud machines.

use std::path::Path;

use synod_daemon::vm;

use super::acpi;
use super::package::{Package, Source};
use crate::failure::Failure;

/// A kernel and its modules.
pub struct Kernel {
    /// The name and the version of its package.
    pub package: String,
    /// The SHA-256 digest of its package, as Debian publishes it.
    pub package_digest: String,
    /// The compressed kernel.
    pub image: Vec<u8>,
    /// The [`vm::modules`], compressed.
    pub modules: Vec<(&'static str, Vec<u8>)>,
    /// The options with which it was built; empty if the package does not list them.
    configuration: String,
}

impl Kernel {
    /// Reads a package. If the file does not exist, downloads the current package of Debian 13 to it.
    ///
    /// # Errors
    /// If it cannot be downloaded or unpacked, or lacks a module.
    pub fn read(package: Option<&Path>) -> Result<Self, Failure> {
        let package = Package::read(&KERNEL, package)?;
        let module = |name: &'static str| Ok((name, package.file(&format!("{name}.ko.xz"))?));
        Ok(Self {
            image: package.file("vmlinuz")?,
            modules: vm::modules().map(module).collect::<Result<_, Failure>>()?,
            configuration: String::from_utf8_lossy(&package.file("config-").unwrap_or_default()).into_owned(),
            package: package.name,
            package_digest: package.digest,
        })
    }

    /// Checks that the kernel can use an image's own ACPI tables.
    ///
    /// # Errors
    /// If it would use those of the host.
    pub fn check_own_tables(&self) -> Result<(), Failure> {
        match acpi::KERNEL_OPTIONS.iter().find(|option| !self.configuration.lines().any(|line| line == **option)) {
            None => Ok(()),
            Some(option) => Err(Failure::new(
                format!("{} lacks {option}, so it would use the host's ACPI tables", self.package),
                KERNEL.hint,
            )),
        }
    }
}

const KERNEL: Source = Source {
    name: "linux-image-cloud-amd64",
    is_metapackage: true,
    hint: "download the package linux-image-VERSION-cloud-amd64 of Debian 13, and name the file with --kernel",
};
