//! A network for one test.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{BufRead, BufReader, Read};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use serde_json::Value;
use tempfile::TempDir;

use crate::client::{Client, Identity, Tls};
use crate::node::latest_worker;
use crate::ports::keep_port;
use crate::{Finished, shell, synod};

/// A running `synod sandbox`. It stops when this is dropped, or when the test's process ends, because its command reads
/// from a pipe that this value holds.
pub struct Sandbox {
    child: Child,
    hold: Option<ChildStdin>,
    /// Where the network lies.
    pub dir: PathBuf,
    /// The Ethereum JSON-RPC URL.
    pub rpc_url: String,
    /// The network file.
    pub network_file: PathBuf,
    /// The nodes.
    pub nodes: Vec<Node>,
    /// The identity in the network file.
    pub identity: Identity,
    program: PathBuf,
    messages: PathBuf,
    folder: Option<TempDir>,
}

/// A node of the sandbox, as the network file names it.
#[derive(Clone, Debug)]
pub struct Node {
    /// Its slot.
    pub id: u64,
    /// Where it listens for clients.
    pub address: String,
    /// Its directory.
    pub dir: PathBuf,
}

impl Node {
    /// The ID of its process.
    ///
    /// # Panics
    /// If no sandbox runs it.
    pub fn pid(&self) -> u32 {
        fs::read_to_string(self.dir.join("pid")).expect("the node runs").trim().parse().expect("it is a number")
    }

    /// The process ID of its latest worker.
    ///
    /// # Panics
    /// If it has not started one yet.
    pub fn worker_pid(&self) -> u32 {
        latest_worker(&self.log())
    }

    /// Its log.
    pub fn log(&self) -> String {
        fs::read_to_string(self.dir.join("log")).unwrap_or_default()
    }

    /// Changes settings in its `node.toml`. They apply from its next start on.
    pub fn configure<const N: usize>(&self, settings: [(&str, toml::Value); N]) {
        let file = self.dir.join("node.toml");
        let text = fs::read_to_string(&file).expect("the node has settings");
        let mut table: toml::Table = text.parse().expect("it is TOML");
        table.extend(settings.map(|(key, value)| (String::from(key), value)));
        fs::write(file, table.to_string()).expect("a file can be written");
    }

    /// Keeps the sandboxes of other tests off its ports, so that the test can start it again.
    fn keep_ports(&self) {
        // Some tests remove or damage a node's files.
        let settings = fs::read_to_string(self.dir.join("node.toml")).unwrap_or_default();
        let settings: toml::Table = settings.parse().unwrap_or_default();
        for key in ["client_address", "peer_address"] {
            if let Some(address) = settings.get(key).and_then(toml::Value::as_str) {
                keep_port(address);
            }
        }
    }
}

/// How to start a sandbox.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// Go on with the network that lies here.
    pub dir: Option<PathBuf>,
    /// More arguments for `synod sandbox`.
    pub arguments: Vec<OsString>,
}

impl Sandbox {
    /// Starts three nodes in a temporary directory.
    ///
    /// # Panics
    /// If the sandbox is not ready within `READY_TIME_MAX`.
    pub fn start() -> Self {
        Self::with(Options::default())
    }

    /// Starts a sandbox with more arguments than those every test needs.
    ///
    /// # Panics
    /// If the sandbox is not ready within `READY_TIME_MAX`.
    pub fn with_arguments(arguments: &[&str]) -> Self {
        Self::of_program(synod(), arguments)
    }

    /// Like [`Self::with_arguments`], with a program that has other adapters.
    ///
    /// # Panics
    /// If the sandbox is not ready within `READY_TIME_MAX`.
    pub fn of_program(program: &Path, arguments: &[&str]) -> Self {
        let options = Options { arguments: arguments.iter().map(Into::into).collect(), dir: None };
        Self::begin(program, options, None)
    }

    /// Starts a sandbox.
    ///
    /// # Panics
    /// If the sandbox is not ready within `READY_TIME_MAX`.
    pub fn with(options: Options) -> Self {
        Self::begin(synod(), options, None)
    }

    /// Starts nodes that [`Self::lie`] can corrupt.
    ///
    /// # Panics
    /// If it does not become ready.
    pub fn with_liars(voters: usize, validators: usize) -> Self {
        Self::with_lying(&[&format!("--nodes={voters}"), &format!("--validators={validators}")])
    }

    /// Like [`Self::with_liars`], with any arguments of `synod sandbox`.
    ///
    /// # Panics
    /// If it does not become ready.
    pub fn with_lying(arguments: &[&str]) -> Self {
        let arguments = arguments.iter().map(Into::into).collect();
        Self::begin(synod(), Options { arguments, dir: None }, Some(("SYNOD_TEST_ADVERSARY", "")))
    }

    /// Starts nodes whose platforms take 3 s for each report.
    ///
    /// # Panics
    /// If it does not become ready.
    pub fn with_slow_reports(nodes: usize) -> Self {
        let options = Options { arguments: vec![format!("--nodes={nodes}").into()], dir: None };
        Self::begin(synod(), options, Some(("SYNOD_TEST_SLOW_REPORTS", "reports")))
    }

    /// How many [slow reports](Self::with_slow_reports) the process of `node` has asked for.
    pub fn slow_reports(&self, node: &Node) -> usize {
        let (lines, pid) = (fs::read_to_string(self.dir.with_extension("reports")), node.pid().to_string());
        lines.unwrap_or_default().lines().filter(|line| *line == pid).count()
    }

    /// `variable` is an environment variable of test builds. Its value is the directory of the network with this extension.
    fn begin(program: &Path, options: Options, variable: Option<(&str, &str)>) -> Self {
        let folder = options.dir.is_none().then(|| tempfile::tempdir().expect("a temporary folder can be made"));
        let dir = options.dir.unwrap_or_else(|| folder.as_ref().expect("made above").path().join("net"));
        let messages = dir.with_extension("stderr");
        let mut child = Command::new(program)
            .args(["sandbox", "--rpc-port", "0", "--exec", HOLD, "--dir"])
            .arg(&dir)
            .args(&options.arguments)
            .envs(variable.map(|(name, extension)| (name, dir.with_extension(extension))))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(File::create(&messages).expect("a file for messages can be made"))
            .spawn()
            .expect("the synod binary starts");
        let hold = child.stdin.take();
        let ready = wait_for_ready(&mut child);
        let said = || fs::read_to_string(&messages).unwrap_or_default();
        let Some(ready) = ready else {
            let _ = child.kill();
            panic!("the sandbox was not ready within {READY_TIME_MAX:?}: {}", said());
        };
        let [rpc_url, network_file] = &ready[..] else { panic!("not two fields: {ready:?}") };
        let network_file = PathBuf::from(network_file);
        let (nodes, identity) = read_network(&network_file);
        Self {
            child,
            hold,
            rpc_url: rpc_url.clone(),
            dir,
            network_file,
            nodes,
            identity,
            program: program.to_owned(),
            messages,
            folder,
        }
    }

    /// A connection to a node, as the participant of the network file.
    ///
    /// # Panics
    /// If the node does not answer.
    pub fn client(&self, node: usize) -> Client {
        Client::connect(&self.nodes[node].address, &self.identity)
            .unwrap_or_else(|error| panic!("cannot connect to {}: {error}; {}", self.nodes[node].address, self.said()))
    }

    /// A TLS connection to a node, for arbitrary data.
    ///
    /// # Errors
    /// If the handshake fails.
    pub fn tls(&self, node: usize, protocols: &[&[u8]]) -> std::io::Result<Tls> {
        Tls::connect(&self.nodes[node].address, Some(&self.identity), protocols)
    }

    /// Runs a line of shell with the environment that `--exec` gives.
    pub fn shell(&self, line: &str) -> Finished {
        let environment = [
            ("SYNOD_RPC_URL", self.rpc_url.as_ref()),
            ("SYNOD_NODES", self.network_file.as_os_str()),
            ("SYNOD_DIR", self.dir.as_os_str()),
        ];
        shell(line, self.dir.parent().expect("the network has a parent folder"), &environment)
    }

    /// Writes a message of the log at any node that accepts it, and returns the ID of the transaction.
    pub fn put(&self, key: u64, message: &str) -> String {
        let put = self.synod(&["log", "put", "--key", &key.to_string(), "--message", message]).succeeded();
        put.stdout.trim().to_owned()
    }

    /// Runs `synod` against this network.
    pub fn synod(&self, arguments: &[&str]) -> Finished {
        let mut command = Command::new(&self.program);
        command.args(arguments).env("SYNOD_NODES", &self.network_file);
        command.output().expect("the synod binary starts").into()
    }

    /// The standard error output of the sandbox.
    pub fn said(&self) -> String {
        fs::read_to_string(&self.messages).unwrap_or_default()
    }

    /// Stops the network gracefully and keeps its directory until the result is dropped.
    ///
    /// # Panics
    /// If the sandbox does not end with status 0.
    pub fn stop(mut self) -> Stopped {
        self.hold.take();
        let status = self.child.wait().expect("the sandbox is our child");
        assert!(status.success(), "the sandbox ended with {status}: {}", self.said());
        self.nodes.iter().for_each(Node::keep_ports);
        Stopped {
            dir: self.dir.clone(),
            nodes: self.nodes.clone(),
            program: self.program.clone(),
            folder: self.folder.take(),
        }
    }
}

impl Drop for Sandbox {
    fn drop(&mut self) {
        self.hold.take();
        // After a stop this returns at once.
        let _ = self.child.wait();
        if thread::panicking() {
            eprintln!("the sandbox said:\n{}", self.said());
        }
    }
}

/// What a stopped network leaves.
pub struct Stopped {
    /// Where the network lies.
    pub dir: PathBuf,
    /// The nodes.
    pub nodes: Vec<Node>,
    program: PathBuf,
    folder: Option<TempDir>,
}

impl Stopped {
    /// Starts the network again.
    ///
    /// # Panics
    /// If the sandbox is not ready in time.
    pub fn resume(self) -> Sandbox {
        self.resume_with(None)
    }

    /// Like [`Self::resume`], with nodes that can lie.
    ///
    /// # Panics
    /// If the sandbox is not ready in time.
    pub fn resume_lying(self) -> Sandbox {
        self.resume_with(Some(("SYNOD_TEST_ADVERSARY", "")))
    }

    fn resume_with(mut self, variable: Option<(&str, &str)>) -> Sandbox {
        let options = Options { dir: Some(self.dir.clone()), arguments: Vec::new() };
        let mut sandbox = Sandbox::begin(&self.program, options, variable);
        sandbox.folder = self.folder.take();
        sandbox
    }
}

/// Reads the line that [`HOLD`] prints, then keeps emptying the pipe so that the sandbox never waits for it.
fn wait_for_ready(child: &mut Child) -> Option<Vec<String>> {
    let mut output = BufReader::new(child.stdout.take().expect("standard output is a pipe"));
    let (sender, receiver) = mpsc::channel();
    thread::spawn(move || {
        let mut line = String::new();
        while output.read_line(&mut line).is_ok_and(|size| size > 0) {
            if let Some(fields) = line.trim_end().strip_prefix(READY) {
                let _ = sender.send(fields.split('\t').map(str::to_owned).collect());
                break;
            }
            line.clear();
        }
        let _ = output.read_to_end(&mut Vec::new());
    });
    receiver.recv_timeout(READY_TIME_MAX).ok()
}

fn read_network(file: &Path) -> (Vec<Node>, Identity) {
    let base = file.parent().expect("a file has a parent folder");
    let text = fs::read(file).unwrap_or_else(|error| panic!("cannot read {}: {error}", file.display()));
    let network: Value = serde_json::from_slice(&text).expect("the network file is JSON");
    let path = |value: &Value| base.join(value.as_str().expect("a path is a text"));
    let nodes = network["nodes"].as_array().expect("the network file lists nodes").iter().map(|node| Node {
        id: node["id"].as_u64().expect("a node has an id"),
        address: node["url"].as_str().expect("a node has a URL").trim_start_matches("https://").to_owned(),
        dir: path(&node["dir"]),
    });
    let identity = &network["identity"];
    (nodes.collect(), Identity::load(&path(&identity["certificate"]), &path(&identity["key"])))
}

/// Tells the environment, then waits until standard input ends.
const HOLD: &str = r#"printf 'synod-e2e-ready\t%s\t%s\n' "$SYNOD_RPC_URL" "$SYNOD_NODES"; exec cat >/dev/null"#;

/// How the line of [`HOLD`] begins.
const READY: &str = "synod-e2e-ready\t";

/// How long a sandbox may take to be ready: an unoptimised build on a busy machine.
const READY_TIME_MAX: Duration = Duration::from_secs(60);
