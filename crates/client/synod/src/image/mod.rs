//! Virtual machines that contain a kernel and this program, and nothing else.
//!
//! On SEV-SNP and TDX, the processor encrypts the memory of a virtual machine (VM) and measures what it starts. So the
//! operator's machine sees only what the `host` crate handles: ciphertext on the network and on the disk.
//!
//! - [`build`] makes the image: Debian's kernel, and an [archive](cpio) with this program as `/init`. It computes what a
//!   processor will [measure](launch) with a checked [`firmware`] and the image's [`acpi`] tables.
//! - [`boot_disk`] packs the same parts for UEFI firmware: a [`uki`] in a [`fat`] partition of a [`gpt`] disk, and the
//!   files to [`upload`] to clouds.
//! - [`disk`] makes the disk of one node. It contains the [settings](synod_daemon::vm::Settings) and the ledger, and no file system.
//! - [`settings`] writes the same settings for a cloud's metadata service. On TDX, they include Intel's [`collateral`].
//! - [`run`] boots the node in QEMU, and [`doctor`] explains a boot that failed.
//! - [`synod_daemon::vm::init`] is the first process of the VM. It starts the node.

mod acpi;
mod boot_disk;
mod build;
mod collateral;
mod cpio;
mod disk;
mod doctor;
mod elf;
mod event_log;
mod fat;
mod firmware;
mod gpt;
mod kernel;
mod launch;
mod libraries;
mod log;
mod package;
mod pe;
mod proposal;
mod run;
mod serial_log;
mod settings;
mod sev_snp;
mod uki;
mod upload;

use crate::cli::ImageCommand;
use crate::failure::Failure;

/// Runs a command for images.
///
/// # Errors
/// If it fails.
pub async fn image(command: ImageCommand, json: bool) -> Result<(), Failure> {
    match command {
        ImageCommand::Build(args) => build::build(&args, json),
        ImageCommand::Disk(args) => disk::disk(&args),
        ImageCommand::Settings(args) => settings::settings(&args, json),
        ImageCommand::Doctor(args) => doctor::doctor(&args, json).await,
        ImageCommand::Collateral(args) => collateral::collateral(&args, json).await,
        ImageCommand::Log(args) => log::log(&args, json).await,
        ImageCommand::Export(args) => disk::export(&args),
        ImageCommand::Run(args) => run::run(&args).await,
        ImageCommand::Proposal(args) => proposal::proposal(&args, json).await,
    }
}
