//! `synod image run`: boots the VM of one node in QEMU.

use std::io::{self, Write};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, ToSocketAddrs};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use synod_daemon::node_dir::{DISK, NODE_CONFIG};
use synod_daemon::platform;
use synod_daemon::vm::{Interface, PLATFORM_KEY_ITEM, Settings, import};
use synod_host::NodeConfig;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::{Child, ChildStdout, Command};
use tokio::time::timeout;

use super::build::{COMMAND_LINE, INITRD, KERNEL};
use super::disk;
use crate::cli::{Accelerator, ImageRunArgs};
use crate::failure::{Failure, Hint, cannot_run};
use crate::output;

/// Runs the VM of a node until it is stopped or fails.
///
/// # Errors
/// If QEMU is missing, or the VM ends by itself.
pub async fn run(args: &ImageRunArgs) -> Result<(), Failure> {
    let machine = Machine::prepare(args)?;
    let stopped = synod_host::terminated();
    tokio::pin!(stopped);
    let (mut child, mut output) = tokio::select! {
        started = machine.start() => started?,
        // Dropping the process of QEMU ends it.
        () = &mut stopped => return Ok(()),
    };
    tokio::select! {
        printed = print(&mut output) => {
            printed?;
            let status = child.wait().await.hint("check the machine's processes")?;
            return Err(Failure::new(format!("the VM ended by itself (QEMU: {status})"), "see the preceding lines"));
        }
        () = &mut stopped => {}
    }
    let _monitor = machine.press_power_button();
    let ended = async {
        print(&mut output).await?;
        // QEMU closes its output before it releases the disk, which the next command may need at once.
        child.wait().await.hint("check the machine's processes").map(drop)
    };
    match timeout(STOP_WITHIN, ended).await {
        Ok(ended) => ended,
        // A node that does not stop in time loses nothing that it acknowledged.
        Err(_) => child.kill().await.hint("check the machine's processes"),
    }
}

/// The output of a VM.
type Output = BufReader<ChildStdout>;

/// Prints the VM's output until it ends.
async fn print(output: &mut Output) -> Result<(), Failure> {
    while print_line(output).await? {}
    Ok(())
}

/// Prints a line. Returns whether there was one.
async fn print_line(output: &mut Output) -> Result<bool, Failure> {
    let mut line = Vec::new();
    let size = output.read_until(b'\n', &mut line).await.hint("check the machine's processes")?;
    output::in_background(line);
    Ok(size > 0)
}

/// A VM that is ready to start.
struct Machine<'a> {
    args: &'a ImageRunArgs,
    node: PathBuf,
    disk: PathBuf,
    /// The addresses for clients and peers.
    addresses: [SocketAddr; 2],
    /// A file that receives all data on the VM's network.
    record_boundary: Option<PathBuf>,
}

impl<'a> Machine<'a> {
    /// Creates the disk if this is the first start, and writes the current settings to it.
    fn prepare(args: &'a ImageRunArgs) -> Result<Self, Failure> {
        let hint = "set --dir to a complete node directory";
        let node = std::path::absolute(&args.dir).hint(hint)?;
        let disk = node.join(DISK);
        disk::check_stopped(&disk)?;
        import(&node)?;
        let config = NodeConfig::load(&node.join(NODE_CONFIG)).hint(hint)?;
        let addresses = [resolve(&config.client_address)?, resolve(&config.peer_address)?];
        let record_boundary = config.record_boundary.clone();
        let settings = Settings::of_node(&node, behind_qemu(config, addresses), INTERFACE)?;
        if disk.exists() {
            settings.write(&disk)?
        } else {
            disk::make(&disk, &settings, args.disk_gib)?
        }
        Ok(Self { args, node, disk, addresses, record_boundary })
    }

    /// Starts the VM. By default, uses the processor's support for virtualisation if that works, and emulates the processor
    /// otherwise.
    async fn start(&self) -> Result<(Child, Output), Failure> {
        if let Some(accelerator) = self.args.accelerator {
            return self.start_with(accelerator, Stdio::inherit());
        }
        if Path::new("/dev/kvm").exists() {
            let (mut child, mut output) = self.start_with(Accelerator::Kvm, Stdio::null())?;
            // Inside some VMs, KVM is there and guests hang.
            if let Ok(Ok(true)) = timeout(KVM_BOOTS_WITHIN, print_line(&mut output)).await {
                return Ok((child, output));
            }
            let _ = child.kill().await;
            eprintln!("KVM does not work here; --accelerator kvm shows why");
        }
        eprintln!("emulating the processor, which is some ten times slower");
        self.start_with(Accelerator::Tcg, Stdio::inherit())
    }

    fn start_with(&self, accelerator: Accelerator, messages: Stdio) -> Result<(Child, Output), Failure> {
        let (accelerator, processor) = match accelerator {
            Accelerator::Kvm => ("kvm", "host"),
            Accelerator::Tcg => ("tcg,thread=multi", "max"),
        };
        let [clients, peers] = self.addresses.map(|address| format!("hostfwd=tcp:{address}-:{}", address.port()));
        let (key, input) = self.platform_key()?;
        let mut qemu = Command::new(QEMU);
        qemu.args(["-nodefaults", "-no-user-config", "-no-reboot", "-display", "none", "-serial", "stdio"])
            .args(["-accel", accelerator, "-cpu", processor])
            .args(["-m", &self.args.memory_mib.to_string(), "-smp", &self.args.processors.to_string()])
            .arg("-kernel")
            .arg(self.args.image.join(KERNEL))
            .arg("-initrd")
            .arg(self.args.image.join(INITRD))
            .args(["-append", COMMAND_LINE])
            .args(["-drive", &format!("file={},format=raw,if=virtio", escaped(&self.disk))])
            .args(["-netdev", &format!("user,id=net,{clients},{peers}")])
            .args(["-device", "virtio-net-pci,netdev=net,romfile="])
            .args(self.record_boundary.iter().flat_map(|file| ["-object".into(), recorder(file)]))
            .args(["-fw_cfg", &format!("name={PLATFORM_KEY_ITEM},file={}", escaped(&key))])
            .args(["-monitor", &format!("unix:{},server=on,wait=off", escaped(&self.monitor()))])
            .arg("-pidfile")
            .arg(self.node.join("pid"))
            .stdin(input)
            .stdout(Stdio::piped())
            .stderr(messages)
            // Ctrl-C on the terminal reaches only this process, which stops the VM in good order.
            .process_group(0)
            .kill_on_drop(true);
        let hint = "install QEMU: on Debian, apt-get install qemu-system-x86";
        let mut child = qemu.spawn().map_err(cannot_run(QEMU, hint))?;
        let output = child.stdout.take().expect("standard output is a pipe");
        Ok((child, BufReader::new(output)))
    }

    /// The file from which QEMU reads the key of the software platform, and QEMU's standard input.
    ///
    /// A VM gets no passphrase. An encrypted key is therefore decrypted into a pipe, so that it reaches no disk.
    fn platform_key(&self) -> Result<(PathBuf, Stdio), Failure> {
        let Some(pem) = platform::key_if_encrypted(&self.node)? else {
            return Ok((platform::key_file(&self.node)?, Stdio::null()));
        };
        let hint = "raise the process's limit on open files";
        let (reader, mut writer) = io::pipe().hint(hint)?;
        // The key fits into the pipe's buffer, so this does not wait for QEMU.
        writer.write_all(pem.as_bytes()).hint(hint)?;
        Ok(("/dev/stdin".into(), reader.into()))
    }

    /// Asks the VM to turn itself off. QEMU ignores the request if the returned connection is closed at once.
    fn press_power_button(&self) -> io::Result<UnixStream> {
        let mut monitor = UnixStream::connect(self.monitor())?;
        monitor.write_all(b"system_powerdown\n")?;
        Ok(monitor)
    }

    fn monitor(&self) -> PathBuf {
        self.node.join(disk::MONITOR)
    }
}

/// The node's settings inside the VM. It reaches this machine's loopback addresses at the address of QEMU's router.
fn behind_qemu(config: NodeConfig, addresses: [SocketAddr; 2]) -> NodeConfig {
    let [client_address, peer_address] =
        addresses.map(|address| SocketAddr::new(Ipv4Addr::UNSPECIFIED.into(), address.port()).to_string());
    let peers = config.peers.into_iter().map(|(id, address)| {
        let is_local = resolve(&address).is_ok_and(|address| address.ip().is_loopback());
        let port = address.rsplit(':').next().unwrap_or_default();
        (id, if is_local { format!("{}:{port}", INTERFACE.gateway) } else { address })
    });
    NodeConfig { client_address, peer_address, peers: peers.collect(), ..config }
}

fn resolve(address: &str) -> Result<SocketAddr, Failure> {
    let hint = "correct the addresses in node.toml";
    let mut found = address.to_socket_addrs().hint(hint)?;
    found.next().ok_or_else(|| Failure::new(format!("{address} has no IP address"), hint))
}

/// The option that records the network in the format of libpcap.
fn recorder(file: &Path) -> String {
    format!("filter-dump,id=boundary,netdev=net,file={}", escaped(file))
}

/// QEMU's options separate their fields with commas, and double those in values.
fn escaped(path: &Path) -> String {
    path.display().to_string().replace(',', ",,")
}

const QEMU: &str = "qemu-system-x86_64";

/// The network that QEMU's user-mode networking provides.
const INTERFACE: Interface = Interface {
    address: IpAddr::V4(Ipv4Addr::new(10, 0, 2, 15)),
    prefix: 24,
    gateway: IpAddr::V4(Ipv4Addr::new(10, 0, 2, 2)),
    name_server: Some(IpAddr::V4(Ipv4Addr::new(10, 0, 2, 3))),
};

/// A VM prints its first line after a second or two.
const KVM_BOOTS_WITHIN: Duration = Duration::from_secs(15);

/// A node finishes requests in flight and transfers its leadership first, which takes some seconds in an emulated VM.
const STOP_WITHIN: Duration = Duration::from_secs(30);
