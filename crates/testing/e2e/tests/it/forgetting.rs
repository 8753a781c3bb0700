//! Real nodes forget the keys of old epochs. Reads, starts, joins and audits continue to work.

use std::fs;
use std::path::Path;

use synod_e2e::{Client, RunningNode, Sandbox, decide, join_node, run, status, wait_until};

use crate::snapshots::write_until_copies_are_offered;

const FORGOT: &str = "forgot the keys of old epochs";
const RESTORED: &str = "restored the keys of old epochs";

fn decided(dir: &Path, actions: &str) {
    let file = dir.join("proposal.toml");
    fs::write(&file, format!("[[action]]\n{actions}")).expect("a file can be written");
    decide(dir, &file);
}

/// Writes a message and ends its epoch, whose keys then last a second. Returns the path of the receipt.
pub fn write_old_message(sandbox: &Sandbox) -> String {
    let txid = sandbox.synod(&["log", "put", "--key", "1", "--message", "written long ago"]).succeeded().stdout;
    let lifetime = "action = 'set_epochs'\nvalue = { length_seconds = 86400, key_lifetime_seconds = 1 }";
    decided(&sandbox.dir, &format!("{lifetime}\n[[action]]\naction = 'begin_epoch'"));
    format!("/node/receipt/{}", txid.trim())
}

fn wait_until_forgotten(node: &RunningNode) {
    wait_until("the node forgets its old keys", || has_forgotten(&node.said()).then_some(()));
}

/// Whether the node with this log lacks the keys of old epochs now.
pub fn has_forgotten(log: &str) -> bool {
    log.rfind(FORGOT) > log.rfind(RESTORED)
}

#[test]
fn reads_and_starts_restore_forgotten_keys() {
    let sandbox = Sandbox::start();
    let (receipt, identity) = (write_old_message(&sandbox), sandbox.identity.clone());
    let stopped = sandbox.stop();
    let mut nodes: Vec<_> = stopped.nodes.iter().map(|node| RunningNode::start(&node.dir)).collect();
    nodes.iter().for_each(wait_until_forgotten);
    let mut client = Client::connect(&stopped.nodes[0].address, &identity).expect("the node takes clients");
    // A node that waits too long for shares refuses the read.
    let mut read = || (client.get(&receipt).expect("the node answers").status == 200).then_some(());
    wait_until("the node serves", &mut read);
    for _ in 0..2 {
        wait_until("the first read after the keys are forgotten succeeds", || {
            wait_until_forgotten(&nodes[0]);
            read()
        });
        wait_until("the node serves the receipt again", &mut read);
    }
    wait_until("a peer has helped", || nodes[1].said().find("sent a share for the keys of old epochs"));

    // The only running node cannot restore the keys, so the starting one combines both shares.
    nodes[1..].iter_mut().for_each(RunningNode::kill);
    wait_until_forgotten(&nodes[0]);
    nodes[1] = RunningNode::start(&stopped.nodes[1].dir);
    wait_until("the second node runs", || nodes[1].said().find("the node is running"));
    wait_until("the first node gives up", || nodes[0].said().find("too few shares"));
    wait_until("two nodes serve old receipts", read);
}

/// Of five organisations, three are needed. The thief has whole directories and `platform.key`, and runs their nodes too.
#[test]
fn two_of_five_directories_open_no_forgotten_block() {
    let sandbox = Sandbox::with_arguments(&["--nodes", "5", "--members", "5", "--cosigned=false"]);
    write_old_message(&sandbox);
    for node in &sandbox.nodes {
        wait_until("the node forgets its old keys", || fs::read_to_string(node.dir.join("log")).ok()?.find(FORGOT));
    }
    let stopped = sandbox.stop();
    let path = |name: &str| stopped.dir.join(name).display().to_string();
    let (ledger, certificate, key) = (path("node-1"), path("thief.crt"), path("thief.key"));
    run(["identity", "new", "--name", "thief", "--out", &path("thief")]).succeeded();
    let shares = [1, 2, 3].map(|node| {
        let (dir, out) = (path(&format!("node-{node}")), path(&format!("{node}.json")));
        run(["audit", "share", &ledger, "--epoch", "1", "--to", &certificate, "--node", &dir, "--out", &out, "--yes"])
            .succeeded();
        format!("--share={out}")
    });
    for count in 1..=3 {
        let read = run(["audit", "decrypt", &ledger, "--key", &key]
            .into_iter()
            .chain(shares[..count].iter().map(String::as_str)));
        assert_eq!(read.stdout.contains("written long ago"), count == 3, "{count} directories: {read:?}");
    }

    let stolen = [0, 1].map(|node| RunningNode::start(&stopped.nodes[node].dir));
    for node in &stolen {
        wait_until("the node lacks a share", || node.said().find("need the nodes of 1 more organisation"));
    }
    assert_eq!(run(["node", "auditor-key", "--dir", &ledger, "--out", &path("all.key")]).status, 1);
}

#[test]
fn auditors_and_new_nodes_get_forgotten_keys() {
    let stopped = Sandbox::start().stop();
    stopped.nodes.iter().for_each(|node| node.configure([("snapshot_interval_mib", 1.into())]));
    let sandbox = stopped.resume();
    let path = |name: &str| sandbox.dir.join(name).display().to_string();
    write_old_message(&sandbox);
    let wait_until_all_forgot = |epoch: u32| {
        let line = format!("{FORGOT} upto={epoch}");
        for node in &sandbox.nodes {
            let log = node.dir.join("log");
            wait_until("the node forgets its old keys", || fs::read_to_string(&log).ok()?.find(&line));
        }
    };
    wait_until_all_forgot(1);
    sandbox.synod(&["identity", "new", "--name", "eve", "--out", &path("eve")]).succeeded();
    decided(&sandbox.dir, "action = 'grant_auditor'\nname = 'Eve'\ncertificate_file = 'eve.crt'\npart = 'both'");
    wait_until_all_forgot(2);
    let read = run(["audit", "decrypt", &path("node-2"), "--key", &path("eve.key")]).succeeded();
    assert!(read.stdout.contains("written long ago"), "{}", read.stdout);
    run(["node", "auditor-key", "--dir", &path("node-1"), "--out", &path("all.key")]).succeeded();
    run(["ledger", "audit", &path("node-1"), "--key", &path("all.key")]).succeeded();

    write_until_copies_are_offered(&sandbox);
    let (dir, proposal) = join_node(&sandbox, 4, "node-4.example.org:7000");
    decide(&sandbox.dir, &proposal);
    let new = RunningNode::start(&dir);
    wait_until("the new node follows", || {
        status(&sandbox).iter().any(|node| node.id == 4 && node.role.as_deref() == Some("follower")).then_some(())
    });
    assert!(new.said().contains("copied the ledger and the state"), "{}", new.said());
    // Only now have all nodes confirmed the new list.
    wait_until_all_forgot(3);
    wait_until_forgotten(&new);
}
