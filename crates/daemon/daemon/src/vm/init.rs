//! The first process of a VM: it prepares the machine, runs the node, and turns the machine off.
//!
//! The kernel passes words of its command line on as arguments and as environment variables. This process ignores them,
//! and the node does not get them.

use std::fs::{self, File};
use std::io::{self, Read};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus};
use std::thread;
use std::time::Duration;

use rustix::fs::{Mode, OFlags, open};
use rustix::io::Errno;
use rustix::mount::{MountFlags, mount};
use rustix::process::{Pid, Resource, Rlimit, Signal, kill_process, setrlimit};
use rustix::stdio::{dup2_stderr, dup2_stdout};
use rustix::system::{RebootCommand, finit_module, reboot};
use synod_attest::Platform;
use synod_host::NodeConfig;
use synod_tee::protected_by;
use zeroize::Zeroizing;

use super::settings::{ENDORSEMENTS, Interface, Settings};
use super::{PLATFORM_KEY_ITEM, guest_device, interface};
use crate::failure::{Failure, Hint, unreadable};
use crate::file::{Access, write};
use crate::node_dir::{IN_VM, NODE_CONFIG};
use crate::platform::create_key_in_memory;

/// Whether this process is the first one of a VM.
pub fn is_init() -> bool {
    std::process::id() == 1 && std::env::args_os().next().is_some_and(|name| name == INIT)
}

/// Runs the node, then turns the machine off. Never returns, because the kernel panics when its first process ends.
pub fn init() -> ! {
    match prepare().and_then(|()| run()) {
        Ok(status) => eprintln!("{PREFIX} the node ended: {status}"),
        Err(failure) => eprint!("{failure}"),
    }
    rustix::fs::sync();
    let _ = reboot(RebootCommand::PowerOff);
    loop {
        thread::park();
    }
}

fn prepare() -> Result<(), Failure> {
    prepare_kernel().hint("use the kernel of synod image build")?;
    eprintln!("{PREFIX} version {}", env!("CARGO_PKG_VERSION"));
    let unloaded: Vec<_> = MODULES.into_iter().filter_map(|name| Some((name, load(name).err()?))).collect();
    guest_device::check(Path::new("/"), &unloaded)?;
    // Drivers for attestation and ciphers refuse to load on other processors.
    for (name, error) in unloaded.iter().filter(|(_, error)| *error != Errno::NODEV) {
        eprintln!("{PREFIX} the module {name} was not loaded: {error}");
    }
    let settings = Settings::read(Path::new(DISK))?;
    let Interface { address, prefix, gateway, name_server } = settings.interface;
    interface::configure(address, prefix, gateway).hint("set the address of the VM when you write its disk")?;
    if let Some(server) = name_server {
        write(Path::new("/etc/resolv.conf"), format!("nameserver {server}\n").as_bytes(), Access::Public)?;
    }
    write_node(&settings)
}

fn prepare_kernel() -> io::Result<()> {
    for (kind, path) in [("devtmpfs", "/dev"), ("proc", "/proc"), ("sysfs", "/sys")] {
        mount(kind, path, kind, MountFlags::NOSUID | MountFlags::NOEXEC, None)?;
    }
    let log = File::options().write(true).open("/dev/ttyS0")?;
    dup2_stdout(&log)?;
    dup2_stderr(&log)?;
    // The host could send keys on the serial line that make the kernel show its state.
    fs::write("/proc/sys/kernel/sysrq", "0")?;
    // The default allows fewer connections than a node accepts.
    let files = Some(OPEN_FILES_MAX);
    Ok(setrlimit(Resource::Nofile, Rlimit { current: files, maximum: files })?)
}

/// Writes the node's directory, which is in memory.
fn write_node(settings: &Settings) -> Result<(), Failure> {
    let dir = Path::new(IN_VM);
    settings.write_files(dir)?;
    write(&endorsements(), settings.endorsements.as_bytes(), Access::Public)?;
    // The operator must not choose which files the node writes.
    let config = NodeConfig { directory: DISK.into(), record_boundary: None, ..settings.node.clone() };
    write(&dir.join(NODE_CONFIG), config.to_toml().as_bytes(), Access::Public)?;
    if let Some(platform) = protected_by() {
        // The processor reports through this file system.
        mount("configfs", "/sys/kernel/config", "configfs", MountFlags::NOSUID | MountFlags::NOEXEC, None)
            .hint("use the kernel of synod image build")?;
        return if platform == Platform::Tdx { create_key_in_memory(dir) } else { Ok(()) };
    }
    let item = Path::new("/sys/firmware/qemu_fw_cfg/by_name").join(PLATFORM_KEY_ITEM).join("raw");
    let key = fs::read(&item).map(Zeroizing::new).map_err(unreadable(&item))?;
    write(&dir.with_file_name("platform.key"), &key, Access::Secret)
}

/// Loads a kernel module from the image.
fn load(name: &str) -> Result<(), Errno> {
    let path = format!("{MODULE_FOLDER}/{name}.ko.xz");
    finit_module(open(path, OFlags::RDONLY, Mode::empty())?, c"", MODULE_INIT_COMPRESSED_FILE)
}

fn run() -> Result<ExitStatus, Failure> {
    let hint = "use the image of synod image build";
    let mut node = Command::new(INIT);
    node.arg0("synod").args(["node", "run", "--dir", IN_VM, "--vm-disk", DISK]).env_clear().env("NO_COLOR", "1");
    let mut node = node.spawn().hint(hint)?;
    stop_with_power_button(&node);
    thread::spawn(follow_settings);
    node.wait().hint(hint)
}

/// Copies the platform's endorsements and the operator's files from the disk, where the operator may replace them. Never returns.
fn follow_settings() {
    loop {
        thread::sleep(SETTINGS_AGE_MAX);
        let Ok(settings) = Settings::read(Path::new(DISK)) else { continue };
        // The next round tries again.
        let _ = settings.write_operator_files(Path::new(IN_VM));
        let known = fs::read_to_string(endorsements()).unwrap_or_default();
        if settings.endorsements != known
            && write(&endorsements(), settings.endorsements.as_bytes(), Access::Public).is_ok()
        {
            eprintln!("{PREFIX} the node uses the new endorsements");
        }
    }
}

/// The endorsements of the platform, in memory.
fn endorsements() -> PathBuf {
    Path::new(IN_VM).with_file_name(ENDORSEMENTS)
}

/// How long the node may use files that the operator has replaced: soon enough to see the effect, for one read of 2 MiB.
const SETTINGS_AGE_MAX: Duration = Duration::from_secs(10);

/// Stops the node when the host presses the machine's power button.
fn stop_with_power_button(node: &Child) {
    let node = Pid::from_child(node);
    let buttons =
        fs::read_dir("/dev/input").into_iter().flatten().filter_map(|entry| File::open(entry.ok()?.path()).ok());
    for mut button in buttons {
        thread::spawn(move || {
            let mut event = [0; EVENT_SIZE];
            while button.read_exact(&mut event).is_ok() {
                if event[16..18] == KEY_EVENT && event[18..20] == POWER_KEY {
                    let _ = kill_process(node, Signal::TERM);
                }
            }
        });
    }
}

/// The path of this program in the image.
pub const INIT: &str = "/init";

/// The folder of the modules in the image.
pub const MODULE_FOLDER: &str = "/modules";

/// The kernel's modules, each after those that it needs: network, disk, the channel for the platform's key, the
/// power button, AES-GCM, and attestation.
///
/// `sev-guest` allocates `gcm(aes)` by name, so its module information omits this dependency. The image has only the
/// implementation with AES-NI. The generic one looks up tables by secret values, so the processor's cache could show the host
/// the key that protects requests for reports and sealing keys.
pub const MODULES: [&str; 15] = [
    "failover",
    "net_failover",
    "virtio_net",
    "virtio_blk",
    "qemu_fw_cfg",
    "button",
    "evdev",
    "gf128mul",
    "cryptd",
    "crypto_simd",
    "aesni-intel",
    "configfs",
    "tsm",
    "sev-guest",
    "tdx-guest",
];

/// How the lines of this process begin.
const PREFIX: &str = "synod vm:";

/// The kernel's own limit for one process.
const OPEN_FILES_MAX: u64 = 1 << 20;

/// The disk with the settings and the ledger.
const DISK: &str = "/dev/vda";

/// linux/module.h
const MODULE_INIT_COMPRESSED_FILE: i32 = 4;

/// `struct input_event` on 64-bit machines: time (16 bytes), type, code, value. See linux/input.h.
const EVENT_SIZE: usize = 24;
const KEY_EVENT: [u8; 2] = 1_u16.to_ne_bytes();
const POWER_KEY: [u8; 2] = 116_u16.to_ne_bytes();

#[cfg(test)]
mod tests {
    use super::*;

    /// No emulator notices another order: the driver probes only on SEV-SNP, and only once.
    #[test]
    fn the_cipher_is_loaded_before_the_snp_driver() {
        let position = |name| MODULES.iter().position(|module| *module == name).unwrap();
        assert!(position("aesni-intel") < position("sev-guest"));
    }
}
