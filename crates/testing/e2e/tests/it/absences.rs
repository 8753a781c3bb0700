//! A node that was absent for long copies a snapshot, serves, and fetches the missed blocks later.

use std::fs;
use std::path::Path;

use synod_e2e::{Identity, RunningNode, decide, run, wait_until};

use crate::segments::{client_of, confirm_next_snapshot_of, first_blocks, wait_for, with_history};
use crate::snapshots::sealed;

/// Writes to the nodes in `dirs` until the first one has more than `count` files, and all have a confirmed snapshot in the last one.
fn fill_files(dirs: &[&Path], identity: &Identity, count: usize) {
    let mut client = client_of(dirs[0], identity);
    let mut write = |message: &str| {
        wait_until("a write succeeds", || (client.put("/app/log/2", message).unwrap().status == 200).then_some(()));
    };
    let is_chunk = |entry: &fs::DirEntry| entry.path().extension().is_some_and(|extension| extension == "chunk");
    while fs::read_dir(dirs[0].join("ledger")).unwrap().flatten().filter(is_chunk).count() <= count {
        write(&"x".repeat(60_000));
    }
    confirm_next_snapshot_of(dirs, identity, write);
}

/// The last node stops in its second file. It returns two files and an epoch later, with a new key if it `renews_key`.
fn return_after_absence(arguments: &[&str], renews_key: bool) {
    let sandbox = with_history(arguments);
    let identity = sandbox.identity.clone();
    let stopped = sandbox.stop();
    let dirs: Vec<_> = stopped.nodes.iter().map(|node| node.dir.as_path()).collect();
    let mut running: Vec<_> = dirs.iter().map(|dir| RunningNode::start(dir)).collect();
    let (dir, present) = dirs.split_last().unwrap();
    fill_files(&dirs, &identity, 1);
    running.pop().unwrap().kill();
    let own_files = sealed(dir, "history");

    let proposal = stopped.dir.join("proposal.toml");
    fill_files(present, &identity, 2);
    fs::write(&proposal, "[[action]]\naction = 'begin_epoch'\n").unwrap();
    decide(&stopped.dir, &proposal);
    fill_files(present, &identity, 3);
    if renews_key {
        fs::write(&proposal, run(["node", "renew", "--dir", dir.to_str().unwrap()]).succeeded().stdout).unwrap();
        decide(&stopped.dir, &proposal);
    }
    stopped.nodes.last().unwrap().configure([("whole_copy_mib", 0.into())]);

    let node = RunningNode::start(dir);
    wait_for(&node, "the node is running");
    let said = node.said();
    assert!(said.contains("copied the ledger and the state") && !said.contains("whole ledger"), "{said}");
    wait_for(&node, "the ledger is complete");
    let (mut client, expected) = (client_of(dir, &identity), first_blocks(&mut client_of(dirs[0], &identity)));
    wait_until("the node has the first blocks", || (first_blocks(&mut client) == expected).then_some(()));
    run(["ledger", "verify", dir.to_str().unwrap()]).succeeded();
    assert!(own_files[1].exists(), "the node keeps its closed segments");

    // Without the first node, the network needs its vote.
    running[0].stop();
    wait_until("the node takes part in a commit", || {
        (client_of(dir, &identity).put("/app/log/4", "after the return").ok()?.status == 200).then_some(())
    });
    assert!(!node.said().contains("ERROR"), "{}", node.said());
}

#[test]
fn an_absent_node_returns_with_a_snapshot_and_a_new_key() {
    return_after_absence(&[], true);
}

#[test]
fn cosigners_confirm_the_snapshot_of_an_absent_node() {
    return_after_absence(&["--cosigned", "--signed-requests=false"], false);
}

/// The sender could be a node that members have removed meanwhile, with a branch of its own.
#[test]
fn an_absent_node_takes_no_copy_on_one_peers_word() {
    let sandbox = with_history(&[]);
    let identity = sandbox.identity.clone();
    let stopped = sandbox.stop();
    let dirs: Vec<_> = stopped.nodes.iter().map(|node| node.dir.as_path()).collect();
    let mut running: Vec<_> = dirs.iter().map(|dir| RunningNode::start(dir)).collect();
    let (dir, present) = dirs.split_last().unwrap();
    fill_files(&dirs, &identity, 1);
    running.pop().unwrap().kill();
    fill_files(present, &identity, 3);
    running.pop().unwrap().kill();
    stopped.nodes.last().unwrap().configure([("whole_copy_mib", 0.into())]);

    let node = RunningNode::start(dir);
    wait_until("the node has applied the missed blocks", || {
        (client_of(dirs[0], &identity).put("/app/log/4", "after the return").ok()?.status == 200).then_some(())
    });
    let said = node.said();
    assert!(
        said.contains("too few other peers confirm") && !said.contains("copied the ledger and the state"),
        "{said}"
    );
}
