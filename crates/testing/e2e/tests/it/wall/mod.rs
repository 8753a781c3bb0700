//! The wall between a node and its worker: what the worker can reach, and what happens when it ends.

mod appends;
mod jail;
pub mod keys;
mod restarts;

use std::path::Path;

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use synod_e2e::{Client, Sandbox, leader, wait_until};

/// Starts a network that also has the adapter `probe`.
fn with_probe(arguments: &[&str]) -> Sandbox {
    Sandbox::of_program(Path::new(env!("CARGO_BIN_EXE_synod-probe")), arguments)
}

fn with_frequent_snapshots(sandbox: Sandbox) -> Sandbox {
    let stopped = sandbox.stop();
    stopped.nodes.iter().for_each(|node| node.configure([("snapshot_interval_mib", 1.into())]));
    stopped.resume()
}

fn leader_index(sandbox: &Sandbox) -> usize {
    leader(sandbox).id as usize - 1
}

/// Kills the worker of a node, and waits until the next one serves.
fn replace_worker(sandbox: &Sandbox, node: usize) {
    let killed = kill_worker(sandbox, node);
    wait_for_successor(sandbox, node, killed);
}

/// Returns the ID of the killed process.
fn kill_worker(sandbox: &Sandbox, node: usize) -> u32 {
    let worker = sandbox.nodes[node].worker_pid();
    // The node itself ends a worker that it cannot load yet.
    let _ = kill_process(Pid::from_raw(worker.cast_signed()).unwrap(), Signal::KILL);
    worker
}

fn wait_for_successor(sandbox: &Sandbox, node: usize, ended: u32) {
    let mut client = sandbox.client(node);
    wait_until("a new worker serves", || {
        (sandbox.nodes[node].worker_pid() != ended && worker_status(&mut client)["running"] == true).then_some(())
    });
}

fn worker_status(client: &mut Client) -> Value {
    client.get("/node/status").unwrap().json()["worker"].take()
}

fn metric(client: &mut Client, name: &str) -> u64 {
    let metrics = client.get("/node/metrics").unwrap().text();
    let value = metrics.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    value.unwrap_or_else(|| panic!("{name} is missing in {metrics}")).parse().unwrap()
}
