//! Virtual machines that contain a kernel and this program, and nothing else.
//!
//! On SEV-SNP and TDX, the processor encrypts the memory of a virtual machine (VM) and measures what it starts. So the
//! operator's machine sees only what the `host` crate handles: ciphertext on the network and on the disk.
//!
//! - [`build`] makes the image: Debian's kernel, and an [archive](cpio) with this program as `/init`. It computes what a
//!   processor will [measure](launch) with a checked [`firmware`].
//! - [`disk`] makes the disk of one node. It contains the [settings](vm::Settings) and the ledger, and no file system.
//! - [`run`] boots the node in QEMU.
//! - [`vm::init`] is the first process of the VM. It starts the node.

mod build;
mod cpio;
mod disk;
mod firmware;
mod kernel;
mod launch;
mod run;

use synod_daemon::vm;

use crate::cli::ImageCommand;
use crate::failure::Failure;
use crate::output;

/// Runs a command for images.
///
/// # Errors
/// If it fails.
pub async fn image(command: ImageCommand, json: bool) -> Result<(), Failure> {
    match command {
        ImageCommand::Build(args) => build::build(&args, json),
        ImageCommand::Disk(args) => disk::disk(&args),
        ImageCommand::Export(args) => disk::export(&args),
        ImageCommand::Run(args) => run::run(&args).await,
        ImageCommand::Proposal(args) => output::bytes(&vm::proposal(&args.disk)?),
    }
}
