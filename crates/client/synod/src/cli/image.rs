//! The command line of `synod image`.

use std::net::IpAddr;
use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum};
use synod_types::Digest;

/// The commands for virtual machines.
#[derive(Debug, Subcommand)]
pub enum ImageCommand {
    /// Build the image: Debian's cloud kernel and this program, and nothing else.
    ///
    /// Writes vmlinuz, initrd and measurement.json. Equal programs, libraries and kernels give equal files. All nodes of a
    /// network can use the same image, because the settings of a node are on its disk. With --json: the content of
    /// measurement.json.
    Build(ImageBuildArgs),
    /// Make the disk of a node's virtual machine from the node's directory.
    ///
    /// The disk contains the settings, the sealed keys and the ledger, and no file system. From then on, the node runs only
    /// in the virtual machine. `synod image run` makes the disk itself.
    Disk(ImageDiskArgs),
    /// Boot the virtual machine of a node in QEMU, until SIGTERM or Ctrl-C.
    ///
    /// The first start moves the node's ledger to the file `disk` in its directory. From then on, the node runs only in the
    /// virtual machine.
    Run(ImageRunArgs),
    /// Print the proposal that adds a node which created its keys in its virtual machine (`synod node init --keys-at-start`).
    Proposal(ImageProposalArgs),
    /// Copy the ledger from the disk of a stopped virtual machine to a directory.
    ///
    /// `synod ledger` can verify and show it there. Never start a node from a copy: see Backup in the manual.
    Export(ImageExportArgs),
}

/// The parts of an image.
#[derive(Debug, Args)]
pub struct ImageBuildArgs {
    /// The folder for the image.
    #[arg(long, default_value = "image")]
    pub out: PathBuf,
    /// Debian's package linux-image-VERSION-cloud-amd64, version 6.12 or later.
    ///
    /// If the file does not exist, the current package of Debian 13 is downloaded to it. Keep the file to build the same
    /// image again. By default, the package is downloaded each time.
    #[arg(long, value_name = "FILE")]
    pub kernel: Option<PathBuf>,
    /// Also compute what an SEV-SNP processor measures with this firmware. Needs --firmware-sha256.
    #[arg(long, value_name = "FILE")]
    pub firmware: Option<PathBuf>,
    /// The SHA-256 digest of a firmware build that you have checked.
    ///
    /// The firmware must start only the measured kernel: see Confidential VMs in the manual. Builds that are known to be
    /// unsafe are always refused.
    #[arg(long, value_name = "DIGEST", requires = "firmware", value_parser = sha256)]
    pub firmware_sha256: Option<Digest>,
}

fn sha256(text: &str) -> Result<Digest, String> {
    Digest::from_hex(text).ok_or_else(|| "a SHA-256 digest is 64 hexadecimal digits".to_owned())
}

/// The content of a disk.
#[derive(Debug, Args)]
pub struct ImageDiskArgs {
    /// The node's directory. The node must be stopped.
    #[arg(long)]
    pub dir: PathBuf,
    /// The disk image to write, in raw format.
    #[arg(long, value_name = "FILE")]
    pub out: PathBuf,
    /// The size in GiB. The file takes only the space of its content.
    #[arg(long, default_value_t = 64, value_parser = clap::value_parser!(u64).range(1..=65_536))]
    pub size_gib: u64,
    /// The IP address of the virtual machine.
    #[arg(long)]
    pub address: IpAddr,
    /// The prefix length of its network, such as 24.
    #[arg(long, value_parser = clap::value_parser!(u8).range(0..=128))]
    pub prefix: u8,
    /// The IP address of its router.
    #[arg(long)]
    pub gateway: IpAddr,
    /// The IP address of a name server, if node.toml has host names.
    #[arg(long)]
    pub name_server: Option<IpAddr>,
}

/// The disk of a new node.
#[derive(Debug, Args)]
pub struct ImageProposalArgs {
    /// The disk: the file `disk` in the node's directory, or another raw image.
    #[arg(long, value_name = "FILE")]
    pub disk: PathBuf,
}

/// The ledger to copy.
#[derive(Debug, Args)]
pub struct ImageExportArgs {
    /// The disk: the file `disk` in the node's directory, or another raw image.
    #[arg(long, value_name = "FILE")]
    pub disk: PathBuf,
    /// The new directory.
    #[arg(long)]
    pub out: PathBuf,
}

/// The machine to start.
#[derive(Debug, Args)]
pub struct ImageRunArgs {
    /// The node's directory.
    #[arg(long)]
    pub dir: PathBuf,
    /// The folder of the image.
    #[arg(long, default_value = "image")]
    pub image: PathBuf,
    /// The memory in MiB.
    #[arg(long, default_value_t = 2_048, value_parser = clap::value_parser!(u64).range(256..))]
    pub memory_mib: u64,
    /// The number of virtual processors.
    #[arg(long, default_value_t = 2, value_parser = clap::value_parser!(u64).range(1..=255))]
    pub processors: u64,
    /// The size of a new disk in GiB. The file takes only the space of its content.
    #[arg(long, default_value_t = 64, value_parser = clap::value_parser!(u64).range(1..=65_536))]
    pub disk_gib: u64,
    /// How QEMU runs the processor [default: kvm if that works, otherwise tcg].
    #[arg(long, value_enum)]
    pub accelerator: Option<Accelerator>,
}

/// How QEMU runs the processor.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Accelerator {
    /// With the processor's support for virtualisation.
    Kvm,
    /// Emulated.
    Tcg,
}
