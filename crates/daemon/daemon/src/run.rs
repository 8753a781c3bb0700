//! `synod node run`: runs the host and the enclave of one node.

use std::fs;
use std::io::{self, IsTerminal, Read};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use synod_enclave::{Enclave, EnclaveError, Setup, SnapshotSettings, StartingNode};
use synod_host::{Acceptor, Host, HostError, LedgerError, NodeConfig, explained, terminated};
use synod_tee::Platform;
use synod_types::boundary::{Listener, Restart, ToHost};
use tokio::runtime::Builder;
use tokio::sync::{oneshot, watch};
use tokio::time::sleep;
use tracing::level_filters::LevelFilter;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;

use crate::adapters;
use crate::cli::{NodeResealArgs, NodeRunArgs};
use crate::command::init::create_keys_at_start;
use crate::command::renew::replace_unreadable_key;
use crate::failure::{Failure, Hint, cannot_read, unwritable};
use crate::platform::NEXT_SLOT_KEY_FILE;
use crate::provision::SlotKey;
use crate::sandbox::NODE_CONFIG;
use crate::{image, platform, provision};

/// Runs a node until it is stopped or fails.
///
/// # Errors
/// If its directory is incomplete, its ports are in use, or it fails.
pub fn run(args: &NodeRunArgs) -> Result<(), Failure> {
    write_log();
    synod_enclave::redact_panics();
    synod_tee::protect_memory().hint("the node needs Linux")?;
    let dir = &args.dir;
    let load = || NodeConfig::load(&dir.join(NODE_CONFIG)).map_err(|error| host_failure(&error));
    load()?;
    if args.vm_disk.is_none() && dir.join(image::DISK).exists() {
        let hint = format!("start it with synod image run --dir {}", dir.display());
        return Err(Failure::new("this node runs in a VM, which has its ledger", hint).with_exit(REFUSED));
    }
    create_keys_at_start(dir)?;
    if let Some(disk) = &args.vm_disk {
        replace_unreadable_key(dir)?;
        image::store(dir, &load()?, disk)?;
    }
    let mut host = Host::open(load()?).map_err(|error| host_failure(&error))?;
    let platform = Arc::new(platform::of_node(dir)?);
    let Supervision { starting, is_asked_to_stop } = Supervision::start(args, &host, &platform)?;
    let Some(keys) = provision::unlock(dir, &mut host, &platform, until_true(is_asked_to_stop.clone()))? else {
        return Ok(());
    };
    // The addresses of other nodes may have been added.
    let config = load()?;
    if let Some(disk) = &args.vm_disk {
        image::store(dir, &config, disk)?;
    }
    let (clients, peers) = (config.client_address.clone(), config.peer_address.clone());
    let known = config.peers.iter().map(|(slot, address)| (*slot, address.clone())).collect();
    let vote = host.vote().hint("check the disk of the ledger's directory")?;
    let to_host = host.port();
    let setup = Setup {
        platform,
        slot_certificate: String::from_utf8_lossy(&read(dir, "slot.crt")?).into_owned(),
        slot_key: read(dir, "slot.key")?,
        keys,
        peers: known,
        adapters: adapters::kits(),
        ledger: provision::stored_ledger(&host),
        snapshots: host.snapshot_interval().map(|interval| SnapshotSettings {
            interval,
            kept: host.snapshots_kept(),
            history: host.history(),
        }),
        payloads: host.payloads(),
        vote,
        sessions: host.session_limits(),
        times: None,
        removed_grace: None,
    };
    let restarts = Arc::new(AtomicBool::new(false));
    let is_required = Arc::clone(&restarts);
    let to_host = move |message| {
        if matches!(message, ToHost::Stopped { restart: Restart::Required, .. }) {
            is_required.store(true, Ordering::Relaxed);
        }
        to_host.send(message);
    };
    let enclave = match Enclave::start(setup, to_host) {
        Ok(enclave) => enclave,
        Err(error) if error.restart() == Restart::Refused => {
            return Err(host_failure(&host.refuse(error.to_string())));
        }
        Err(EnclaveError::KeySealed { name, source }) => return Err(platform::refused(name, &source)),
        Err(error @ EnclaveError::LedgerUnreadable(_)) => {
            let hint = "make the ledger and its archive readable; synod ledger verify names a damaged file";
            return Err(Failure::new(error, hint));
        }
        Err(error) if dir.join(NEXT_SLOT_KEY_FILE.0).exists() => return Err(Failure::new(error, NEXT_KEY)),
        Err(error) => return Err(Failure::new(error, COMPARE)),
    };
    drop(starting);
    let _pid = PidFile::write(dir)?;
    tracing::info!(node = %enclave.id(), pid = std::process::id(), %clients, %peers, "the node is running");

    let port = enclave.port();
    let reason = host
        .run(move |message| port.send(message), until_true(is_asked_to_stop.clone()))
        .map_err(|error| host_failure(&error))?;
    tracing::info!(%reason, "stopped");
    if *is_asked_to_stop.borrow() {
        return Ok(());
    }
    // In a VM, the enclave is the whole machine.
    if restarts.load(Ordering::Relaxed) && args.vm_disk.is_none() {
        return Err(start_again());
    }
    let hint = if dir.join(NEXT_SLOT_KEY_FILE.0).exists() {
        NEXT_KEY
    } else {
        "start the node again; if it stops again, see its log"
    };
    Err(Failure::new(format!("the node stopped: {reason}"), hint))
}

/// Replaces this process with a new start of the same program, which keeps its ID and its supervisor. Returns only if that fails.
fn start_again() -> Failure {
    // After an upgrade, the file is another version, which cannot read the node's key.
    let program = std::env::current_exe().ok().filter(|file| file.exists()).unwrap_or_else(|| "/proc/self/exe".into());
    let error = std::process::Command::new(program).args(std::env::args_os().skip(1)).exec();
    Failure::new(format!("the node cannot restart itself: {error}"), "start the node again")
}

/// Seals the keys of a stopped node for this version of the program.
///
/// # Errors
/// If a key was sealed on another platform, or a file is unreadable or not writable.
pub fn reseal(args: &NodeResealArgs) -> Result<(), Failure> {
    image::import(&args.dir)?;
    let dir = args.dir.display();
    match platform::reseal(&args.dir)? {
        true => eprintln!(
            "sealed the keys in {dir} for this version\nhint: if members have rules for code, record the new version too: \
             synod node renew --dir {dir}"
        ),
        false => eprintln!("the keys in {dir} are already sealed for this version"),
    }
    Ok(())
}

/// The thread that listens to the node's supervisor, also while the main thread is busy with the ledger.
struct Supervision {
    /// The thread answers probes until this is dropped.
    starting: oneshot::Sender<()>,
    is_asked_to_stop: watch::Receiver<bool>,
}

impl Supervision {
    fn start(args: &NodeRunArgs, host: &Host, platform: &Platform) -> Result<Self, Failure> {
        let hint = "raise the process's limits on open files and threads";
        // The last key is the current one. If its certificate does not fit, a later step reports that.
        let slot = SlotKey::read_all(&args.dir, platform)?.pop();
        let node = slot.and_then(|slot| StartingNode::new(&slot.certificate, &slot.key).ok());
        let runtime = Builder::new_current_thread().enable_all().build().hint(hint)?;
        let (starting, started) = oneshot::channel();
        if let Some(node) = node {
            let _context = runtime.enter();
            let acceptor = host.acceptor(Listener::Client).hint(hint)?;
            runtime.spawn(async move {
                tokio::select! {
                    biased;
                    _ = started => {}
                    () = answer_probes(acceptor, node) => {}
                }
            });
        }
        let ((ask, is_asked_to_stop), supervised) = (watch::channel(false), args.supervised);
        let listen = move || {
            runtime.block_on(stop(supervised));
            ask.send_replace(true);
        };
        thread::Builder::new().name("supervision".into()).spawn(listen).hint(hint)?;
        Ok(Self { starting, is_asked_to_stop })
    }
}

/// Serves the client port of a starting node. Never returns.
async fn answer_probes(mut acceptor: Acceptor, node: StartingNode) {
    sleep(QUICK_START_TIME_MAX).await;
    loop {
        let ((stream, mut permit), node) = (acceptor.accept().await, node.clone());
        tokio::spawn(async move {
            // A client's error concerns only that client.
            let _ = permit.unless_evicted(node.serve(stream)).await;
        });
    }
}

async fn until_true(mut value: watch::Receiver<bool>) {
    // The sender sets it before it ends.
    let _ = value.wait_for(|value| *value).await;
}

/// Waits for a signal to stop, or for the supervisor to close standard input.
async fn stop(supervised: bool) {
    let (let_go, gone) = oneshot::channel::<()>();
    if supervised {
        thread::spawn(move || {
            // Only the end of the input matters.
            let _ = std::io::stdin().read_to_end(&mut Vec::new());
            drop(let_go);
        });
        tokio::select! {
            () = terminated() => {}
            _ = gone => {}
        }
    } else {
        terminated().await;
    }
}

fn read(dir: &Path, name: &str) -> Result<Vec<u8>, Failure> {
    let path = dir.join(name);
    fs::read(&path).map_err(cannot_read(&path, "set --dir to a complete node directory"))
}

/// Writes log messages to standard error, which supervisors redirect to the file `log`.
fn write_log() {
    let named = std::env::var("SYNOD_LOG").ok().and_then(|names| names.parse().ok());
    let levels = named.unwrap_or_else(|| Targets::new().with_default(LevelFilter::INFO));
    let to_people = std::io::stderr().is_terminal() && std::env::var_os("NO_COLOR").is_none();
    let lines = tracing_subscriber::fmt::layer().with_ansi(to_people).with_writer(std::io::stderr);
    // Libraries describe the requests that they parse, and the host can read the log.
    let own = Targets::new().with_target("synod", LevelFilter::TRACE);
    tracing_subscriber::registry().with(own).with(levels).with(lines).init();
}

fn host_failure(error: &HostError) -> Failure {
    Failure::new(explained(error), host_hint(error)).with_exit(host_exit(error))
}

const fn host_exit(error: &HostError) -> u8 {
    match error {
        HostError::Ledger(LedgerError::SyncFailed { .. }) => DISK_FAILED,
        HostError::SlotRefused { .. } | HostError::Quarantined { .. } => REFUSED,
        _ => 1,
    }
}

fn host_hint(error: &HostError) -> &'static str {
    match error {
        HostError::AddressNotAvailable { source, .. } => match source.kind() {
            io::ErrorKind::AddrInUse => {
                "stop the program that uses the port, or change the port in node.toml of every node"
            }
            io::ErrorKind::AddrNotAvailable => "use one of this machine's addresses in node.toml",
            io::ErrorKind::PermissionDenied => {
                "use a port above 1023 in node.toml, or allow the process to use privileged ports"
            }
            _ => "correct the address in node.toml: the form is 10.0.0.7:7000",
        },
        HostError::ConfigUnreadable { .. } => "set --dir to a node's directory, as created by synod sandbox",
        HostError::ConfigNotValid { .. } => "correct that line",
        HostError::SetupFailed { .. } => "raise the process's limits on open files and threads",
        HostError::SlotRefused { .. } => {
            "keep the directory; if you have its latest ledger with the file `vote`, restore that and remove the file \
             `refused`; otherwise, also if you have only a backup, add a new node and remove this one"
        }
        HostError::Quarantined { .. } => {
            "fix the cause that the file describes, then remove that file; see Troubleshooting in the manual"
        }
        HostError::Ledger(LedgerError::SyncFailed { .. }) => {
            "replace or check the disk, reboot the machine, then remove the file `refused` in the ledger's directory"
        }
        HostError::Ledger(LedgerError::Io { source, .. }) if source.kind() == io::ErrorKind::StorageFull => {
            "add space to the file system, then start the node again: nothing that was acknowledged is lost"
        }
        HostError::Ledger(LedgerError::ArchiveOffline { .. }) => {
            "make the archive readable: without a usable snapshot, the node applies the whole ledger"
        }
        HostError::Ledger(LedgerError::FileDamaged { .. } | LedgerError::FileCutShort { .. }) => {
            "replace the file with that of another stopped node; see Troubleshooting in the manual"
        }
        HostError::Ledger(_) => "check whether another process runs this node; synod ledger verify checks its files",
    }
}

/// The file with the id of the node's process. Removed when the node stops.
struct PidFile(PathBuf);

impl PidFile {
    fn write(dir: &Path) -> Result<Self, Failure> {
        let path = dir.join(PID);
        fs::write(&path, format!("{}\n", std::process::id())).map_err(unwritable(&path))?;
        Ok(Self(path))
    }
}

impl Drop for PidFile {
    fn drop(&mut self) {
        // Readers check whether the process exists, so a remaining file is harmless.
        let _ = fs::remove_file(&self.0);
    }
}

const PID: &str = "pid";

/// How long clients of a starting node wait in the kernel's queue. Most starts take less, and then serve them. Afterwards, probes get
/// their answer, and other clients are closed.
const QUICK_START_TIME_MAX: Duration = Duration::from_secs(2);

/// What the operator of this node can do if members replaced its key.
pub fn key_replaced_hint(dir: &Path) -> &'static str {
    if dir.join(NEXT_SLOT_KEY_FILE.0).exists() { NEXT_KEY } else { INSTALL_KEY }
}

const INSTALL_KEY: &str = "if members replaced the key, copy the new slot.key and slot.crt to the node's directory; if you do not have \
                           them, create another key: synod node renew --dir DIR";

const NEXT_KEY: &str = "if members accepted the node's new key, start the node with the version that created the key";

const COMPARE: &str = "synod ledger verify checks the ledger; a node cannot start from a backup or from the ledger of another node, so \
                       add a new node instead, and remove this one";

/// Exit status after a failed sync. The disk may lack data that the operating system reports as written.
pub const DISK_FAILED: u8 = 74;

/// Exit status of a node that the members removed.
pub const REMOVED: u8 = 76;

/// Exit status after a detected rollback of the disk, in this run or an earlier one.
pub const REFUSED: u8 = 77;
