//! The first process of a VM: it prepares the machine, and runs the node.
//!
//! The kernel passes words of its command line on as arguments and as environment variables. This process ignores them,
//! and the node does not get them.

use std::fs::{self, File};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{io, thread};

use rustix::mount::{MountFlags, mount};
use rustix::process::{Resource, Rlimit, setrlimit};
use rustix::stdio::{dup2_stderr, dup2_stdout};
use synod_host::NodeConfig;
use synod_tee::{Cloud, DISK_BOOT_WORD, Machine};
use zeroize::Zeroizing;

use super::cloud::{Provider, QEMU_ITEMS};
use super::disks::{self, Content};
use super::follow::follow;
use super::interface::{Assignment, Device, Route};
use super::power::{Ending, Power};
use super::settings::{Interface, Settings};
use super::settings_files::ENDORSEMENTS;
use super::steps::{self, wait_at_most, wait_for};
use super::{INIT, PLATFORM_KEY_ITEM, clock, data_disk, dhcp, drivers, guest_device, quarantine, serial_proposal};
use crate::failure::{Failure, Hint};
use crate::file::{Access, write};
use crate::log::{self, LogFormat};
use crate::node_dir::{IN_VM, NodeDir, PROPOSAL};
use crate::platform;

/// Whether this process is the first one of a VM.
pub fn is_init() -> bool {
    std::process::id() == 1 && std::env::args_os().next().is_some_and(|name| name == INIT)
}

/// Runs the node, then turns the machine off. In a cloud, it reboots or stays on instead.
pub fn init() -> ! {
    let (start, power, mut provider) = (Instant::now(), Arc::new(Power::default()), None);
    let outcome = boot(&power, &mut provider);
    match &outcome {
        Ok(status) => eprintln!("{} {status}", steps::NODE_ENDED),
        Err(failure) => eprint!("{failure}"),
    }
    power.end(if provider.is_some() { Ending::in_cloud(outcome.ok(), start.elapsed()) } else { Ending::PowerOff })
}

/// Takes all [`steps`], and waits for the end of the node. Sets `provider` as soon as it is known.
fn boot(power: &Arc<Power>, provider: &mut Option<Provider>) -> Result<ExitStatus, Failure> {
    prepare_kernel().hint(OWN_IMAGE)?;
    // The host may stop reading the serial port.
    log::start(LogFormat::Text);
    eprintln!("{} {}", steps::STARTED, env!("CARGO_PKG_VERSION"));
    let unloaded = drivers::load_common();
    power.watch();
    *provider = Provider::detect(root())?;
    let (provider, cloud) = (*provider, provider.map(|provider| provider.cloud));
    // On Azure and AWS, all evidence comes from the TPM.
    if matches!(cloud, None | Some(Cloud::Gcp)) {
        guest_device::check(root(), &unloaded)?;
    }
    let disk = provider.map_or_else(prepare_own_machine, |provider| Ok(prepare_cloud(provider)))?;
    thread::spawn(clock::follow_host);
    let (dir, known) = (NodeDir::new(IN_VM), Settings::read_operators(&disk)?);
    write_node(&dir, &disk)?;
    quarantine::lift_if_named(&dir, &disk)?;
    let metadata = provider.map(|provider| provider.metadata);
    prepare_platform(&dir, &Machine { cloud, metadata, boot_disk: boot_disk()? })?;

    serial_proposal::print_changes(dir.join(PROPOSAL));
    let mut node = Command::new(INIT);
    node.arg0("synod").args(["node", "run", "--dir", IN_VM, "--vm-disk"]).arg(&disk).env_clear().env("NO_COLOR", "1");
    let mut node = node.spawn().hint(OWN_IMAGE)?;
    power.attach(&node);
    eprintln!("{}", steps::NODE_STARTED);
    let followed = disk.clone();
    thread::spawn(move || follow(provider, &followed, &dir, known));
    node.wait().hint(OWN_IMAGE).inspect(|_| quarantine::print_remedy(&disk))
}

fn prepare_kernel() -> io::Result<()> {
    for (kind, path) in [("devtmpfs", "/dev"), ("proc", "/proc"), ("sysfs", "/sys")] {
        mount(kind, path, kind, MountFlags::NOSUID | MountFlags::NOEXEC, None)?;
    }
    let serial_port = File::options().write(true).open("/dev/ttyS0")?;
    dup2_stdout(&serial_port)?;
    dup2_stderr(&serial_port)?;
    // The host could send keys on the serial line that make the kernel show its state.
    fs::write("/proc/sys/kernel/sysrq", "0")?;
    // The default allows fewer connections than a node accepts.
    let files = Some(OPEN_FILES_MAX);
    Ok(setrlimit(Resource::Nofile, Rlimit { current: files, maximum: files })?)
}

/// Finds the disk with the settings, and configures the network from them. Returns the disk.
fn prepare_own_machine() -> Result<PathBuf, Failure> {
    eprintln!("{} no cloud", steps::DRIVERS);
    let disk = wait_at_most(DEVICE_DELAY_MAX, "the data disk", || data_disk::with_settings(&disks::scan(root())))?;
    eprintln!("{} the disk\n{} {}", steps::SETTINGS, steps::DATA_DISK, disk.display());
    if let Some(Interface { address, prefix, gateway, name_server }) = Settings::read(&disk)?.interface {
        let (routes, name_servers) = (vec![Route::default_via(gateway)], Vec::from_iter(name_server));
        wait_at_most(DEVICE_DELAY_MAX, "a network interface", Device::open)?
            .assign(&Assignment { address, prefix, routes, name_servers, domain: None, mtu: None })
            .hint("set the address of the VM when you write its disk")?;
    } else {
        dhcp::start();
    }
    Ok(disk)
}

/// Configures the network, and stores the settings on the data disk, which it returns. Waits as long as something is missing,
/// because the operator can add it to the running VM.
fn prepare_cloud(provider: Provider) -> PathBuf {
    drivers::load_for(provider.cloud);
    eprintln!("{} {}", steps::DRIVERS, provider.cloud);
    dhcp::start();
    if provider.cloud == Cloud::Azure {
        thread::spawn(move || {
            wait_for("Azure to accept the sign of life", |_| provider.report_ready());
            eprintln!("{}", steps::REPORTED_READY);
        });
    }
    let (mut search, mut has_settings) = (data_disk::Search::default(), false);
    let disk = wait_for("the settings and the data disk", |waited| match provider.settings() {
        Ok(settings) => {
            if !std::mem::replace(&mut has_settings, true) {
                eprintln!("{} the metadata service", steps::SETTINGS);
            }
            search.claim(waited, disks::scan(root()), &settings)
        }
        // Settings that were read may have ruled out the disk.
        Err(failure) if has_settings || waited < METADATA_DELAY_MAX => Err(failure),
        Err(failure) => data_disk::with_settings(&disks::scan(root()))
            .inspect(|_| eprintln!("{} the disk", steps::SETTINGS))
            .map_err(|_| failure),
    });
    eprintln!("{} {}", steps::DATA_DISK, disk.display());
    disks::extend_timeout(&disk);
    disk
}

/// The disk with the image. `None` if the host has loaded the kernel directly.
fn boot_disk() -> Result<Option<PathBuf>, Failure> {
    if !fs::read_to_string("/proc/cmdline").hint(OWN_IMAGE)?.split_whitespace().any(|word| word == DISK_BOOT_WORD) {
        return Ok(None);
    }
    let disk = wait_at_most(DEVICE_DELAY_MAX, "the boot disk", || {
        let image = disks::scan(root()).into_iter().find(|disk| disk.content == Content::Image);
        image.ok_or("no disk has the image").hint("attach the unchanged disk of synod image build, with NVMe or virtio")
    })?;
    eprintln!("{} {}", steps::BOOT_DISK, disk.path.display());
    Ok(Some(disk.path))
}

/// Writes the node's directory, which is in memory.
fn write_node(dir: &NodeDir, disk: &Path) -> Result<(), Failure> {
    let settings = Settings::read(disk)?;
    settings.write_files(dir)?;
    write(&dir.with_file_name(ENDORSEMENTS), settings.endorsements.as_bytes(), Access::Public)?;
    // The operator must not choose which files the node writes.
    let archive = super::archive::place(&settings.node);
    dir.write_config(&NodeConfig { directory: disk.into(), archive, record_boundary: None, ..settings.node })
}

fn prepare_platform(dir: &NodeDir, machine: &Machine) -> Result<(), Failure> {
    // The processor reports through the first file system. The second has the TPM's event log.
    for (kind, path) in [("configfs", "/sys/kernel/config"), ("securityfs", "/sys/kernel/security")] {
        mount(kind, path, kind, MountFlags::NOSUID | MountFlags::NOEXEC, None).hint(OWN_IMAGE)?;
    }
    // Only the software platform reads this key, which the host knows.
    if let Ok(key) = fs::read(root().join(QEMU_ITEMS).join(PLATFORM_KEY_ITEM).join("raw")).map(Zeroizing::new) {
        write(&dir.with_file_name("platform.key"), &key, Access::Secret)?;
    }
    platform::prepare_vm(machine)
        .inspect(|()| eprintln!("{}", steps::PLATFORM))
        .inspect_err(|_| eprintln!("{} {}", steps::BOOT_REPORT, platform::boot_report(dir).to_base64()))
}

fn root() -> &'static Path {
    Path::new("/")
}

/// The kernel's own limit for one process.
const OPEN_FILES_MAX: u64 = 1 << 20;

/// How long a VM waits for a device that it must have from the start. Drivers find theirs within seconds.
const DEVICE_DELAY_MAX: Duration = Duration::from_secs(30);

/// How long a VM waits for the metadata service before it uses the settings on its disk, so that an outage stops no node.
const METADATA_DELAY_MAX: Duration = Duration::from_secs(30);

const OWN_IMAGE: &str = "use the image of synod image build";
