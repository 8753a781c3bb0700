//! One node's process and files. Each node has a folder of its own, as if it had its own machine.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::Write;
use std::path::PathBuf;
use std::sync::Mutex;
use std::thread;
use std::time::{Duration, Instant};

use synod_e2e::{Client, ReservedPort, RunningNode};
use synod_explorer::{Actor, Checked, Node, violated};
use synod_types::NodeId;

use super::commands::{Commands, PATIENCE, certificate, identity};

pub struct Machine {
    /// A recovered network uses slots again, so only this name is unique.
    pub name: String,
    pub folder: PathBuf,
    client_port: ReservedPort,
    peer_port: ReservedPort,
    process: Mutex<Option<RunningNode>>,
    /// The idle connections, by the number of the client's key.
    pub connections: Mutex<BTreeMap<usize, Client>>,
}

impl Machine {
    /// Creates the directory of a node, and the proposal that admits it.
    pub fn create(synod: &Commands, name: String, owner: Actor, node: Node) -> Checked<Self> {
        let machine = Self {
            folder: synod.folder.join(&name),
            name,
            client_port: ReservedPort::any(),
            peer_port: ReservedPort::any(),
            process: Mutex::default(),
            connections: Mutex::default(),
        };
        let home = machine.home();
        synod.run(&["node", "vouch", "--dir", &home, "--issuer", &identity(owner.key)])?;
        let client_address = machine.client_address();
        let peer_address = machine.peer_address();
        let owner = certificate(owner);
        let mut init = vec!["node", "init", "--dir", &home, "--name", &machine.name, "--owner", &owner];
        init.extend(["--address", &client_address, "--client-address", &client_address]);
        init.extend(["--peer-address", &peer_address]);
        init.extend((!node.is_voter).then_some("--validator"));
        synod.write(&machine.proposal(), synod.run(&init)?);
        Ok(machine)
    }

    pub fn home(&self) -> String {
        format!("{}/node", self.name)
    }

    pub fn ledger(&self) -> String {
        format!("{}/node/ledger", self.name)
    }

    /// The output of `synod node init`.
    pub fn proposal(&self) -> String {
        format!("{}/add-node.toml", self.name)
    }

    pub fn client_address(&self) -> String {
        format!("127.0.0.1:{}", self.client_port.number())
    }

    pub fn peer_address(&self) -> String {
        format!("127.0.0.1:{}", self.peer_port.number())
    }

    /// The files in a folder below the node's directory, whose names begin with `prefix` and end with `suffix`.
    pub fn files(&self, folder: &str, prefix: &str, suffix: &str) -> Vec<PathBuf> {
        let entries = fs::read_dir(self.folder.join("node").join(folder)).into_iter().flatten().map(Result::unwrap);
        let fits = |name: &str| name.starts_with(prefix) && name.ends_with(suffix);
        entries.filter(|entry| entry.file_name().to_str().is_some_and(fits)).map(|entry| entry.path()).collect()
    }

    pub fn payloads(&self) -> BTreeSet<u64> {
        let id = |file: &PathBuf| file.file_stem()?.to_str()?.parse().ok();
        self.files("ledger/payloads", "", ".sealed").iter().filter_map(id).collect()
    }

    /// Changes settings in node.toml, and replaces its peers.
    pub fn configure(&self, changes: toml::Table, peers: impl Iterator<Item = (NodeId, String)>) {
        let file = self.folder.join("node/node.toml");
        let mut settings: toml::Table = fs::read_to_string(&file).unwrap().parse().unwrap();
        settings.extend(changes);
        let peers: toml::Table = peers.map(|(slot, address)| (slot.to_string(), address.into())).collect();
        settings.insert("peers".into(), peers.into());
        // A running node may load the file at any time.
        let draft = self.folder.join("node.toml.new");
        fs::write(&draft, settings.to_string()).unwrap();
        fs::rename(draft, file).unwrap();
    }

    pub fn is_running(&self) -> bool {
        self.process.lock().unwrap().as_mut().is_some_and(|process| !process.has_ended())
    }

    pub fn start(&self) {
        let mut process = self.process.lock().unwrap();
        // Each process begins a new log.
        if let Some(ended) = process.take() {
            let mut earlier = File::options().create(true).append(true).open(self.folder.join("earlier.log")).unwrap();
            earlier.write_all(ended.said().as_bytes()).unwrap();
        }
        *process = Some(RunningNode::start(&self.folder.join("node")));
    }

    /// Sends a signal to the node, unless it has ended.
    pub fn signal(&self, signal: &str) {
        let mut process = self.process.lock().unwrap();
        // The ID stays that of our child until `has_ended` has seen its end.
        if let Some(process) = process.as_mut()
            && !process.has_ended()
        {
            synod_tools::kill(signal, [process.pid()]);
        }
    }

    /// Waits until the process has ended. Otherwise, `claim` is violated.
    pub fn await_end(&self, claim: &'static str) -> Checked {
        await_true(claim, &self.name, || !self.is_running())?;
        self.check_log()
    }

    /// The log of the latest process.
    pub fn log(&self) -> String {
        self.process.lock().unwrap().as_ref().map(RunningNode::said).unwrap_or_default()
    }

    pub fn check_log(&self) -> Checked {
        match self.log().lines().find(|line| line.contains("panicked")) {
            Some(line) => violated("no node panics", format!("{}: {line}", self.name)),
            None => Ok(()),
        }
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        self.signal("-KILL");
    }
}

/// Waits until `holds` is true. Otherwise, `claim` is violated for `subject`.
pub fn await_true(claim: &'static str, subject: &str, mut holds: impl FnMut() -> bool) -> Checked {
    let until = Instant::now() + PATIENCE;
    while !holds() {
        if Instant::now() >= until {
            return violated(claim, format!("{subject}, after {PATIENCE:?}"));
        }
        thread::sleep(Duration::from_millis(100));
    }
    Ok(())
}
