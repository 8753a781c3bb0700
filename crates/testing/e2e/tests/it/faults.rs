//! Killed nodes under load: acknowledged writes are neither lost nor duplicated.
//!
//! The simulator's `scenarios::kills` bound the time until writes continue.

use std::collections::BTreeSet;
use std::fs;
use std::time::Duration;

use synod_e2e::{
    Acknowledged, Load, NodeStatus, RunningNode, Sandbox, Volume, leader, lock_heavy_tests, run, status, wait_until,
};
use synod_types::limits::RETRY_TIME_MAX;

#[test]
fn ten_killed_leaders_lose_and_duplicate_nothing() {
    check(10, |leader, _| vec![leader.clone()]);
}

#[test]
fn two_killed_nodes_lose_and_duplicate_nothing() {
    check(2, |leader, followers| vec![leader.clone(), followers[0].clone()]);
}

#[test]
fn killing_all_nodes_loses_and_duplicates_nothing() {
    check(2, |leader, followers| [std::slice::from_ref(leader), followers].concat());
}

/// A killed process leaves its unsynced writes in the kernel. Here, they are lost too.
#[test]
fn twenty_power_losses_lose_and_duplicate_nothing() {
    let Some(volume) = Volume::mount(1) else {
        return synod_tools::skip("power losses need root, mkfs.ext4 and a loop device");
    };
    let sandbox = Sandbox::start();
    let (before, identity) = (settled(&sandbox), sandbox.identity.clone());
    let stopped = sandbox.stop();
    stopped.nodes.iter().for_each(|node| volume.take_ledger(node));
    let lock = lock_heavy_tests();
    let start = || stopped.nodes.iter().map(|node| RunningNode::start(&node.dir)).collect::<Vec<_>>();
    let (mut nodes, load) = (start(), Load::at(&stopped.nodes, &identity, WRITERS, Duration::ZERO));
    for round in 1..=20 {
        let enough = load.count() + WRITES_BETWEEN_KILLS;
        wait_until("writes are acknowledged", || (load.count() >= enough).then_some(()));
        let unsynced = volume.path().join(format!("unsynced-{round}"));
        fs::write(&unsynced, "content").expect("a file can be written");
        volume.lose_power(&mut nodes);
        volume.restore_power();
        assert_eq!(fs::read(&unsynced).unwrap_or_default(), b"", "the volume drops unsynced writes");

        let view = load.view();
        nodes = start();
        wait_until("a new leader acknowledges writes", || (load.view() > view).then_some(()));
    }
    let acknowledged = load.stop();
    drop((nodes, lock));
    assert_written_once(stopped.resume(), before, &acknowledged);
}

/// Kills `victims` under load, `rounds` times, each time after the last ones are back in the quorum.
fn check(rounds: usize, victims: fn(&NodeStatus, &[NodeStatus]) -> Vec<NodeStatus>) {
    let sandbox = Sandbox::start();
    let before = settled(&sandbox);
    let load = Load::start(&sandbox, WRITERS);
    for round in 1..=rounds {
        let enough = load.count() + WRITES_BETWEEN_KILLS;
        wait_until("writes are acknowledged", || (load.count() >= enough).then_some(()));
        let leader = leader(&sandbox);
        let others: Vec<_> = status(&sandbox).into_iter().filter(|node| node.id != leader.id).collect();
        let victims = victims(&leader, &others);
        let view = leader.view.expect("a leader has a view").max(load.view());

        kill(&victims);
        eprintln!("round {round}: node(s) {:?} killed", ids(&victims));
        wait_until("a new leader acknowledges writes", || (load.view() > view).then_some(()));
        wait_until("the killed nodes are back in the quorum", || are_back(&sandbox, &victims));
    }
    assert_written_once(sandbox, before, &load.stop());
}

/// The ledgers contain exactly the acknowledged writes after the seqno `before`.
pub fn assert_written_once(sandbox: Sandbox, before: u64, acknowledged: &[Acknowledged]) {
    let after = settled(&sandbox);
    let written = after - before - restarts_after(&sandbox, before);
    assert_eq!(
        written,
        acknowledged.len() as u64,
        "one transaction for each acknowledged write, however often it was sent"
    );
    assert_retries_are_recognised(&sandbox, acknowledged);
    assert_read_back(&sandbox, acknowledged);
    assert_eq!(settled(&sandbox), after, "a retry writes nothing");
    assert_ledgers_agree(sandbox);
}

/// The governance transactions after the seqno `before`. No member acts in these tests, so each records a restart of all nodes.
fn restarts_after(sandbox: &Sandbox, before: u64) -> u64 {
    let ledger = sandbox.nodes[0].dir.as_os_str();
    let entries = run(["ledger".as_ref(), "show".as_ref(), "--json".as_ref(), ledger]).succeeded().stdout;
    let mut restarts = 0;
    for entry in entries.lines() {
        let block = &serde_json::from_str::<serde_json::Value>(entry).unwrap()["block"];
        if block["kind"] == "governance" && block["first_seqno"].as_u64().unwrap() > before {
            restarts += 1;
        }
    }
    restarts
}

/// Every acknowledged message is there: all of them on one node, a sample on each other.
fn assert_read_back(sandbox: &Sandbox, acknowledged: &[Acknowledged]) {
    for node in 0..sandbox.nodes.len() {
        let mut client = sandbox.client(node);
        let step = if node == 0 { 1 } else { 16 };
        for write in acknowledged.iter().step_by(step) {
            let at_least = write.txid.to_string();
            let path = format!("/app/log/{}", write.key);
            let read = client.send("GET", &path, &[("synod-at-least", &at_least)], b"").expect("the node answers");
            assert_eq!((read.status, read.text()), (200, write.message.clone()), "{write:?} at node {}", node + 1);
        }
    }
}

/// The same request under the same id, sent to every node, is answered with the transaction of the first time.
fn assert_retries_are_recognised(sandbox: &Sandbox, acknowledged: &[Acknowledged]) {
    let repeated = acknowledged.iter().filter(|write| write.attempts > 1);
    // Nodes forget older request ids.
    let is_recent = |write: &&Acknowledged| write.sent.elapsed() < RETRY_TIME_MAX;
    let sample: Vec<_> = repeated.chain(acknowledged.last()).filter(is_recent).rev().take(20).collect();
    for node in 0..sandbox.nodes.len() {
        let mut client = sandbox.client(node);
        for write in &sample {
            let path = format!("/app/log/{}", write.key);
            let headers = [("synod-request-id", write.request_id.as_str())];
            let again = client.send("PUT", &path, &headers, write.message.as_bytes()).expect("the node answers");
            assert_eq!(again.status, 200, "{}", again.text());
            assert_eq!(again.header("synod-txid"), Some(write.txid.to_string().as_str()), "{write:?} again");
        }
    }
}

/// `synod ledger verify` passes on every node's files, and all roots are the same.
fn assert_ledgers_agree(sandbox: Sandbox) {
    let stopped = sandbox.stop();
    let mut roots = BTreeSet::new();
    for node in &stopped.nodes {
        let verified = run(["ledger".as_ref(), "verify".as_ref(), "--json".as_ref(), node.dir.as_os_str()]).succeeded();
        let verified = verified.json();
        let root = &verified["root"];
        assert!(root.is_string(), "ledger verify names the root: {verified}");
        roots.insert(root.to_string());
    }
    assert_eq!(roots.len(), 1, "all nodes hold the same root");
}

/// The seqno up to which everything is committed on every node, once nothing is on its way.
pub fn settled(sandbox: &Sandbox) -> u64 {
    wait_until("all nodes have committed the same", || {
        let nodes = status(sandbox);
        let seqnos: BTreeSet<_> = nodes.iter().flat_map(|node| [node.last, node.committed]).collect();
        let all_answer = nodes.len() == sandbox.nodes.len();
        match seqnos.into_iter().collect::<Vec<_>>()[..] {
            [Some(txid)] if all_answer => Some(txid.seqno.0),
            _ => None,
        }
    })
}

/// Whether each victim runs as a new process and has committed as much as the leader had when it was asked.
fn are_back(sandbox: &Sandbox, victims: &[NodeStatus]) -> Option<()> {
    let reached = leader(sandbox).committed?;
    let nodes = status(sandbox);
    let is_back = |victim: &NodeStatus| {
        let now = nodes.iter().find(|node| node.id == victim.id);
        now.is_some_and(|now| now.pid != victim.pid && now.pid.is_some() && now.committed >= Some(reached))
    };
    victims.iter().all(is_back).then_some(())
}

fn kill(victims: &[NodeStatus]) {
    synod_tools::kill("-9", victims.iter().map(|node| node.pid.expect("a running node has a process")));
}

fn ids(nodes: &[NodeStatus]) -> Vec<u64> {
    nodes.iter().map(|node| node.id).collect()
}

/// Enough to have writes in every stage when a node dies.
const WRITERS: u64 = 6;

/// So that each kill falls into full load.
const WRITES_BETWEEN_KILLS: u64 = 50;
