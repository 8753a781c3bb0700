//! A node replaces a worker that ends, and loses nothing.

use std::thread;
use std::time::Duration;

use synod_e2e::{Node, Sandbox, wait_until};

use super::appends::{Appends, assert_stored_once, execute};
use super::{
    kill_worker, leader_index, metric, replace_worker, wait_for_successor, with_frequent_snapshots, with_probe,
};
use crate::forgetting::{has_forgotten, write_old_message};
use crate::rotation::rotate;
use crate::snapshots::{all_clients, compare_history, sealed};

#[test]
fn twenty_kills_under_load_lose_no_write() {
    let sandbox = with_frequent_snapshots(with_probe(&["--validators=1"]));
    let transfer = || sandbox.synod(&["bench", "erc20", "--transactions=1500", "--batch=50", "--depth=1"]).succeeded();
    wait_until("all nodes have Ethereum's history on disk", || {
        transfer();
        sandbox.nodes.iter().all(|node| !sealed(&node.dir, "history").is_empty()).then_some(())
    });
    kill_under_load(&sandbox, 20);

    let reexecuted = || metric(&mut sandbox.client(3), "synod_transactions_reexecuted_total");
    let before = reexecuted();
    transfer();
    wait_until("the validator still executes blocks", || (reexecuted() > before).then_some(()));
    compare_history(all_clients(&sandbox));
}

#[test]
fn a_single_node_loses_no_write() {
    kill_under_load(&with_frequent_snapshots(with_probe(&["--nodes=1"])), 6);
}

/// A single node whose ledger has a false digest for its snapshot.
fn with_disputed_snapshot() -> Sandbox {
    let stopped = Sandbox::with_arguments(&["--nodes=1"]).stop();
    stopped.nodes[0].configure([("snapshot_interval_mib", 1.into())]);
    let sandbox = stopped.resume_lying();
    std::fs::write(sandbox.dir.join("false-digests"), "").unwrap();
    let mut client = sandbox.client(0);
    // A snapshot is due after 1 MiB.
    for _ in 0..20 {
        client.put("/app/log/1", "x".repeat(64_000)).unwrap();
    }
    wait_until("the ledger has the false digest", || {
        sandbox.put(2, "after the snapshot");
        (metric(&mut client, "synod_state_confirmed_entry") > 0).then_some(())
    });
    sandbox.put(2, "after the snapshot");
    sandbox
}

#[test]
fn a_restarted_node_avoids_a_disputed_snapshot() {
    let sandbox = with_disputed_snapshot().stop().resume();
    let log = sandbox.nodes[0].log();
    let (_, afterwards) = log.split_once("starting again without a snapshot that differs").expect(&log);
    assert!(afterwards.contains("applying the whole ledger"), "{log}");
    let mut client = sandbox.client(0);
    assert_eq!(metric(&mut client, "synod_state_differs"), 1);
    assert_eq!(client.get("/app/log/2").unwrap().text(), "after the snapshot");
}

#[test]
fn a_false_digest_deletes_no_snapshot() {
    let sandbox = with_disputed_snapshot();
    let mut client = sandbox.client(0);
    let node = &sandbox.nodes[0];
    let snapshots = sealed(&node.dir, "snapshot");

    replace_worker(&sandbox, 0);
    assert!(node.log().contains("differs from that of the leader"));
    assert!(snapshots.last().unwrap().exists());
    assert_eq!(client.get("/app/log/2").unwrap().text(), "after the snapshot");

    let sandbox = sandbox.stop().resume();
    assert!(!sandbox.nodes[0].log().contains("a snapshot that is not usable"));
}

/// Without a snapshot, the new worker needs the blocks of all epochs.
#[test]
fn new_workers_get_the_state_of_forgotten_epochs() {
    let sandbox = Sandbox::start();
    write_old_message(&sandbox);
    rotate(&sandbox);
    for node in 0..sandbox.nodes.len() {
        wait_until("the node forgets its old keys", || has_forgotten(&sandbox.nodes[node].log()).then_some(()));
        replace_worker(&sandbox, node);
        let mut client = sandbox.client(node);
        assert_eq!(client.get("/app/log/1").unwrap().text(), "written long ago");
        assert_eq!(metric(&mut client, RESTARTS), 1);
        sandbox.put(2, "written after a restart");
    }
}

#[test]
fn a_call_that_ends_the_worker_fails_alone() {
    let sandbox = with_probe(&[]);
    let (before, load) = (pids(&sandbox), Appends::start(&sandbox));
    // A follower forwards the second call.
    for (offset, command) in ["abort", "overflow"].into_iter().enumerate() {
        load.wait_for_progress();
        let response = execute(&mut sandbox.client((leader_index(&sandbox) + offset) % 3), command);
        assert_eq!((response.status, &*response.error_code()), (500, "AdapterFailed"), "{command}");
    }
    load.wait_for_progress();
    assert_stored_once(&sandbox, load.stop());
    assert_eq!(pids(&sandbox), before);
    let logs: String = sandbox.nodes.iter().map(|node| node.log()).collect();
    let is_last_word = |line: &str| line.contains("synod_enclave::worker::output: ") && line.contains("stack overflow");
    assert!(logs.lines().any(is_last_word), "a worker's last words reach its node's log: {logs}");
}

#[test]
fn a_read_that_ends_the_worker_gets_503() {
    let sandbox = with_probe(&["--nodes=1"]);
    let mut client = sandbox.client(0);
    for (restarts, step) in (1..).zip(["read", "plan"]) {
        let worker = sandbox.nodes[0].worker_pid();
        let response = client.post(&format!("/app/probe/{step}"), "abort").unwrap();
        assert_eq!((response.status, &*response.error_code()), (503, "WorkerRestarting"), "{step}");
        wait_for_successor(&sandbox, 0, worker);
        assert_eq!(metric(&mut client, RESTARTS), restarts);
        assert_eq!(execute(&mut client, "append text").text(), restarts.to_string());
    }
}

/// Every second round kills the leader's worker. Every third one also kills the successor, as soon as it begins to load the state.
fn kill_under_load(sandbox: &Sandbox, rounds: usize) {
    let (before, load) = (pids(sandbox), Appends::start(sandbox));
    wait_for_equal_snapshots(sandbox);
    for round in 0..rounds {
        let node = if round % 2 == 0 { leader_index(sandbox) } else { round / 2 % sandbox.nodes.len() };
        let mut client = sandbox.client(node);
        let (restarts, kills_twice) = (metric(&mut client, RESTARTS), round % 3 == 0);
        load.wait_for_progress();
        let mut killed = kill_worker(sandbox, node);
        if kills_twice {
            wait_for_launch(&sandbox.nodes[node], killed);
            killed = kill_worker(sandbox, node);
        }
        wait_for_successor(sandbox, node, killed);
        // A worker counts only once it has the state.
        let counted = metric(&mut client, RESTARTS) - restarts;
        assert!(counted == 1 || kills_twice && counted == 2, "round {round}: {counted} restarts");
    }
    wait_for_equal_snapshots(sandbox);

    // Two kills in a row can look like the work of one request. The node refuses that one, so it must have no effect.
    let (refused, acknowledged): (Vec<_>, Vec<_>) =
        load.stop().into_iter().partition(|append| append.response.error_code() == "AdapterFailed");
    let logs: String = sandbox.nodes.iter().map(Node::log).collect();
    let interrupted = logs.matches("a new worker has not started").count();
    eprintln!("{} writes, {} refused, {interrupted} interrupted loads", acknowledged.len(), refused.len());
    assert!(refused.len() <= rounds.div_ceil(3));
    assert_stored_once(sandbox, acknowledged);
    assert_eq!(pids(sandbox), before);
    assert!(!logs.contains("a snapshot that is not usable"), "{logs}");
}

/// Polls more often than [`wait_until`], because a small state loads within milliseconds.
fn wait_for_launch(node: &Node, ended: u32) {
    let is_launched = |_| {
        thread::sleep(Duration::from_millis(1));
        node.worker_pid() != ended
    };
    assert!((0..30_000).any(is_launched), "the node starts no worker: {}", node.log());
}

/// Waits until each node has another snapshot with the same digest as the leader's.
fn wait_for_equal_snapshots(sandbox: &Sandbox) {
    let confirmed = |client: &mut _| metric(client, "synod_state_confirmed_entry");
    let mut clients = all_clients(sandbox);
    let before = clients.iter_mut().map(confirmed).max().unwrap();
    for client in &mut clients {
        wait_until("the node confirms its state", || {
            assert_eq!(metric(client, "synod_state_differs"), 0);
            (confirmed(client) > before).then_some(())
        });
    }
}

fn pids(sandbox: &Sandbox) -> Vec<u32> {
    sandbox.nodes.iter().map(Node::pid).collect()
}

const RESTARTS: &str = "synod_worker_restarts_total";
