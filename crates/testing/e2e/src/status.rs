//! The status of nodes, from `synod node status --json`.

use std::path::PathBuf;
use std::thread;
use std::time::{Duration, Instant};

use serde_json::Value;
use synod_types::TxId;

use crate::Sandbox;

/// The status of a node; fields are `None` if it does not respond.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeStatus {
    /// Its slot.
    pub id: u64,
    /// Its process.
    pub pid: Option<u32>,
    /// `leader`, `follower`, ...
    pub role: Option<String>,
    /// The view it is in.
    pub view: Option<u64>,
    /// The last transaction in its log.
    pub last: Option<TxId>,
    /// The last transaction it knows committed.
    pub committed: Option<TxId>,
    /// Whether its disk has less free than its reserve.
    pub disk_low: Option<bool>,
    /// Whether the node is low on memory.
    pub memory_low: Option<bool>,
    /// Its directory.
    pub dir: Option<PathBuf>,
}

impl NodeStatus {
    /// Sends SIGKILL to the node. Its sandbox then starts it again.
    ///
    /// # Panics
    /// If it does not run.
    pub fn kill(&self) {
        synod_tools::kill("-9", [self.pid.expect("a running node has a process")]);
    }

    /// Stops the process for longer than the election timeout. The node keeps its memory, and may lead again afterwards.
    ///
    /// # Panics
    /// If it does not run.
    pub fn pause_for_an_election(&self) {
        let pid = self.pid.expect("a running node has a process");
        synod_tools::kill("-STOP", [pid]);
        thread::sleep(ELECTION_PAUSE);
        synod_tools::kill("-CONT", [pid]);
    }
}

/// Asks every node of the sandbox.
///
/// # Panics
/// If the answer is not of the documented form.
pub fn status(sandbox: &Sandbox) -> Vec<NodeStatus> {
    // A node that does not answer makes the exit status 1; its line is there all the same.
    let answer = sandbox.synod(&["node", "status", "--json"]).json();
    let nodes = answer["nodes"].as_array().unwrap_or_else(|| panic!("no nodes in {answer}"));
    nodes.iter().map(read_line).collect()
}

fn read_line(node: &Value) -> NodeStatus {
    for field in ["id", "url", "pid", "role", "view", "last", "committed", "disk_low", "memory_low", "dir"] {
        assert!(node.get(field).is_some(), "node status lacks {field}: {node}");
    }
    let txid = |field: &str| node[field].as_str().map(|text| text.parse().expect("a transaction id"));
    NodeStatus {
        id: node["id"].as_u64().expect("an id"),
        pid: node["pid"].as_u64().map(|pid| u32::try_from(pid).expect("a process id")),
        role: node["role"].as_str().map(str::to_owned),
        view: node["view"].as_u64(),
        last: txid("last"),
        committed: txid("committed"),
        disk_low: node["disk_low"].as_bool(),
        memory_low: node["memory_low"].as_bool(),
        dir: node["dir"].as_str().map(PathBuf::from),
    }
}

/// The leader, once there is one and all nodes agree on its view.
///
/// # Panics
/// If there is no leader for a long time.
pub fn leader(sandbox: &Sandbox) -> NodeStatus {
    wait_until("there is a leader", || {
        let nodes = status(sandbox);
        let newest = nodes.iter().filter_map(|node| node.view).max();
        nodes.into_iter().find(|node| node.role.as_deref() == Some("leader") && node.view == newest)
    })
}

/// Repeats a query until it succeeds.
///
/// # Panics
/// If there is no result within `PATIENCE`.
pub fn wait_until<T>(what: &str, ask: impl FnMut() -> Option<T>) -> T {
    wait_within(PATIENCE, what, ask)
}

/// Like [`wait_until`], for a query that also writes, until the nodes have stored enough. That takes longer on a busy machine.
///
/// # Panics
/// If there is no result within four times `PATIENCE`.
pub fn write_until<T>(what: &str, write_and_ask: impl FnMut() -> Option<T>) -> T {
    wait_within(4 * PATIENCE, what, write_and_ask)
}

/// Like [`wait_until`], for slow conditions.
///
/// # Panics
/// If there is no result within `patience`.
pub fn wait_within<T>(patience: Duration, what: &str, mut ask: impl FnMut() -> Option<T>) -> T {
    let end = Instant::now() + patience;
    loop {
        if let Some(answer) = ask() {
            return answer;
        }
        assert!(Instant::now() < end, "timeout after {patience:?}: {what}");
        thread::sleep(BETWEEN_QUESTIONS);
    }
}

/// Followers stand for election after at most a second of silence.
const ELECTION_PAUSE: Duration = Duration::from_millis(1_500);

/// The timeout of conditions, on a machine that is busy with other tests.
const PATIENCE: Duration = Duration::from_secs(60);

/// The pause between queries: short compared with the conditions, and long enough to leave the processors to the nodes.
const BETWEEN_QUESTIONS: Duration = Duration::from_millis(50);
