//! The commands of members: add nodes, propose and vote.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::{Finished, Sandbox, free_ports, run, synod};

/// Makes the directory node-`id` for a node of member 1, beside those of the sandbox, and adds the node to the network
/// file. Gives the directory, and the file with the proposal that adds the node at `address`.
///
/// # Panics
/// If `synod node join` fails.
pub fn join_node(sandbox: &Sandbox, id: u64, address: &str) -> (PathBuf, PathBuf) {
    join_node_like(sandbox, synod(), "node-1", id, address)
}

/// Like [`join_node`], with another build of `synod` and another node's directory.
///
/// # Panics
/// If `synod node join` fails.
pub fn join_node_like(sandbox: &Sandbox, binary: &Path, like: &str, id: u64, address: &str) -> (PathBuf, PathBuf) {
    let path = |name: &str| sandbox.dir.join(name).display().to_string();
    let (dir, like, owner) = (path(&format!("node-{id}")), path(like), path("members/member-1.crt"));
    let (number, network) = (id.to_string(), sandbox.network_file.display().to_string());
    let [client, peer] = free_ports().map(|port| format!("127.0.0.1:{port}"));
    let arguments = [
        ["--dir", &dir],
        ["--like", &like],
        ["--id", &number],
        ["--name", &format!("the-new-node-{id}")],
        ["--owner", &owner],
        ["--address", address],
        ["--client-address", &client],
        ["--peer-address", &peer],
        ["--add-to", &network],
    ];
    let joined = Command::new(binary).args(["node", "join"]).args(arguments.as_flattened()).output();
    let joined = Finished::from(joined.expect("the synod binary starts")).succeeded();
    let proposal = sandbox.dir.join("add-node.toml");
    fs::write(&proposal, joined.stdout).expect("a file can be written");
    (dir.into(), proposal)
}

/// Submits a proposal to the network in `dir` as member 1; members vote in turn until it is accepted.
///
/// # Panics
/// If it is not.
pub fn decide(dir: &Path, proposal: &Path) {
    let path = |name: &str| dir.join(name).display().to_string();
    let (file, network) = (proposal.display().to_string(), path("network.json"));
    let synod = |number: u32, arguments: &[&str]| {
        let member = path(&format!("members/member-{number}"));
        run([arguments, &["--json", "--nodes", &network, "--identity", &member]].concat()).succeeded()
    };
    let submitted = synod(1, &["proposal", "submit", &file]);
    let id = submitted.json()["proposal"].as_u64().expect("a proposal has a number").to_string();
    for number in (1..).take_while(|number| dir.join(format!("members/member-{number}.key")).exists()) {
        if synod(number, &["ballot", "submit", &id, "accept"]).json()["status"] == "Accepted" {
            return;
        }
    }
    panic!("the ballots of all members are enough: {}", synod(1, &["proposal", "show", &id]).stdout);
}

impl Sandbox {
    /// Has the members accept one action, given as the lines of its TOML table.
    ///
    /// # Panics
    /// If they do not.
    pub fn decide(&self, action: &str) {
        let file = self.dir.join("proposal.toml");
        fs::write(&file, format!("[[action]]\n{action}")).expect("a file can be written");
        decide(&self.dir, &file);
    }
}
