//! The command line of `synod image`.

use std::net::IpAddr;
use std::path::PathBuf;

use clap::{ArgGroup, Args, Subcommand, ValueEnum};
use synod_types::Digest;

/// The commands for virtual machines.
#[derive(Debug, Subcommand)]
pub enum ImageCommand {
    /// Build the image: Debian's cloud kernel and this program, and nothing else.
    ///
    /// Writes vmlinuz, initrd and measurement.json, and for UEFI the program synod.efi and the boot disk boot.raw. Equal
    /// programs and packages give equal files. All nodes of a network can use the same image, because it
    /// contains no settings. With --json: the content of measurement.json.
    Build(ImageBuildArgs),
    /// Make the disk of a node's virtual machine from the node's directory.
    ///
    /// The disk contains the settings, the sealed keys and the ledger, and no file system. From then on, the node runs only
    /// in the virtual machine. `synod image run` makes the disk itself.
    Disk(ImageDiskArgs),
    /// Write a node's settings for the metadata service of a cloud.
    ///
    /// They contain operator.key, so keep them private. With --json and --out: file, cloud, bytes, endorsements and notes.
    Settings(ImageSettingsArgs),
    /// Fetch Intel's collateral for a virtual machine under TDX, and print its expiry and Intel's verdict.
    ///
    /// Collateral lasts a month. Pass the file on with `synod image settings` or `synod image disk`. With --json: file,
    /// family, valid_until (seconds since 1970), tcb_status and advisories.
    Collateral(ImageCollateralArgs),
    /// Boot the virtual machine of a node in QEMU, until SIGTERM or Ctrl-C.
    ///
    /// The first start moves the node's ledger to the file `disk` in its directory. From then on, the node runs only in the
    /// virtual machine.
    Run(ImageRunArgs),
    /// Print the proposal that adds a node which created its keys in its virtual machine (`synod node init --keys-at-start`).
    ///
    /// With --json: note, action, and in toml the text for `synod proposal submit`.
    Proposal(ImageProposalArgs),
    /// Copy the ledger from the disk of a stopped virtual machine to a directory.
    ///
    /// `synod ledger` can verify and show it there. Never start a node from a copy: see Backup in the manual.
    /// Exit status 3 if the disk seems truncated: the directory then has what could be read.
    Export(ImageExportArgs),
    /// Print the last MiB of the log of a node in a virtual machine.
    ///
    /// The lines of the boot and of the worker's process are only on the serial line. With --json: lines.
    Log(ImageLogArgs),
    /// Name what is wrong with the boot of a virtual machine, from its log or its evidence.
    ///
    /// For valid evidence, it prints the platform, code ID and firmware ID that members approve. The exit status is 1 if there
    /// is a problem. With --json: passed, machine, registers, events, notes and problems.
    Doctor(ImageDoctorArgs),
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
    /// Debian 13's package systemd-boot-efi, for the boot disk. It is downloaded and kept like the kernel's.
    ///
    /// With --kernel, the boot disk is built only if --stub or --cloud is given.
    #[arg(long, value_name = "FILE")]
    pub stub: Option<PathBuf>,
    /// A Debian package with libraries that this program needs. Repeat the option for each package.
    ///
    /// By default, Debian 13's libc6 and libgcc-s1 are downloaded. With --kernel, they are kept beside that file, as libc6.deb and
    /// libgcc-s1.deb.
    #[arg(long = "library", value_name = "FILE")]
    pub libraries: Vec<PathBuf>,
    /// Also write the boot disk for upload to azure (azure.vhd), gcp (gcp.tar.gz) or aws (aws.raw). Can be repeated.
    #[arg(long, value_delimiter = ',')]
    pub cloud: Vec<synod_tee::Cloud>,
    /// Also write firmware.fd for SEV-SNP from this firmware, and compute what a processor measures. Needs --firmware-sha256.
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

/// A node with a new key.
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("source").required(true).args(["disk", "log", "vm"]))]
pub struct ImageProposalArgs {
    /// The disk: the file `disk` in the node's directory, or another raw image.
    #[arg(long, value_name = "FILE", conflicts_with = "recovery")]
    pub disk: Option<PathBuf>,
    /// The log of the machine's serial line, as text or as the JSON of a cloud's CLI.
    #[arg(long, value_name = "FILE", conflicts_with = "recovery")]
    pub log: Option<PathBuf>,
    /// The node's client address, instead of its disk. Waits up to ten minutes for the node.
    #[arg(long, value_name = "HOST:PORT")]
    pub vm: Option<String>,
    /// The node's directory. The command then refuses a node without its operator.key, or a proposal that names another key.
    #[arg(long)]
    pub dir: Option<PathBuf>,
    /// Propose a restarted node as a new one, for `synod recover plan`.
    #[arg(long, requires = "dir")]
    pub recovery: bool,
    /// Propose the node's firmware instead of its key, for `synod proposal submit` or `synod recover plan --changes`.
    #[arg(long)]
    pub firmware: bool,
    /// Leave PCR 7 out of the firmware ID, for a vote in a network whose protocol is below 6.
    #[arg(long, requires = "firmware")]
    pub before_protocol_6: bool,
}

/// The machine that needs collateral.
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("source").required(true).args(["file", "vm"]))]
pub struct ImageCollateralArgs {
    /// The serial output of a boot without collateral, or a file from `synod image doctor --save`.
    pub file: Option<PathBuf>,
    /// The node's client address.
    #[arg(long, value_name = "HOST:PORT")]
    pub vm: Option<String>,
    /// The node's directory, with its operator.key. A running node answers only with it.
    #[arg(long, requires = "vm")]
    pub dir: Option<PathBuf>,
    /// The file to write: platform.crt beside the node's directory. Earlier collateral or certificates in it are replaced.
    #[arg(long, value_name = "FILE", default_value = "platform.crt")]
    pub out: PathBuf,
    /// The address of a caching service (PCCS) [default: Intel's provisioning service].
    ///
    /// If it has a self-signed certificate, set the variable SSL_CERT_FILE to a copy of that certificate.
    #[arg(long, value_name = "URL")]
    pub service: Option<String>,
    /// On Azure, the issuers of the TPM's certificate and their root, for the flag cloud_certificate [default: those in --out].
    #[arg(long, value_name = "FILE")]
    pub tpm_issuers: Option<PathBuf>,
    /// Let the node start with this collateral even if it has a lower verdict or more advisories than the earlier one.
    ///
    /// A node that waits for its admission does not know the members' rules, and would otherwise keep the earlier collateral.
    #[arg(long)]
    pub discard_earlier: bool,
}

/// A node for a cloud.
#[derive(Debug, Args)]
pub struct ImageSettingsArgs {
    /// The node's directory, from `synod node init --keys-at-start`.
    #[arg(long)]
    pub dir: PathBuf,
    /// The cloud: azure, gcp or aws.
    #[arg(long)]
    pub cloud: synod_tee::Cloud,
    /// The file to write [default: standard output].
    #[arg(long, value_name = "FILE")]
    pub out: Option<PathBuf>,
    /// Use the new disk with this serial number (on AWS, its volume ID), also if it reads as random bytes.
    #[arg(long, value_name = "SERIAL", value_parser = serial)]
    pub blank_disk: Option<String>,
}

fn serial(text: &str) -> Result<String, &'static str> {
    match text.trim() {
        "" => Err("the serial number is empty"),
        serial => Ok(serial.to_owned()),
    }
}

/// The boot to examine.
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("source").required(true).args(["file", "vm"]))]
pub struct ImageDoctorArgs {
    /// The VM's serial output, as text or in the JSON of a cloud's command; or a file from --save.
    pub file: Option<PathBuf>,
    /// The node's client address.
    #[arg(long, value_name = "HOST:PORT")]
    pub vm: Option<String>,
    /// The node's directory, with its operator.key. A running node answers only with it.
    #[arg(long, requires = "vm")]
    pub dir: Option<PathBuf>,
    /// Check that the VM runs the image in this folder.
    #[arg(long, value_name = "DIR")]
    pub image: Option<PathBuf>,
    /// List the firmware's event log.
    #[arg(long)]
    pub events: bool,
    /// Save evidence and event log to this new file, as a test case. It has no secrets, but identifies the machine.
    #[arg(long, value_name = "FILE")]
    pub save: Option<PathBuf>,
}

/// The node whose log to print.
#[derive(Debug, Args)]
pub struct ImageLogArgs {
    /// The node's client address.
    #[arg(long, value_name = "HOST:PORT")]
    pub vm: String,
    /// The node's directory, with its operator.key.
    #[arg(long)]
    pub dir: PathBuf,
    /// Set the level of further lines, until the node restarts.
    #[arg(long, value_parser = ["error", "warn", "info", "debug"])]
    pub level: Option<String>,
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
