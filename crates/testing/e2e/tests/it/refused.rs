//! A node with an unreliable disk stops permanently, and its supervisor does not restart it.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;

use synod_e2e::{Finished, Node, NodeStatus, Sandbox, copy_files, leader, run, status, wait_until};

/// Replaces the ledger of a running follower by an older copy, then kills and restarts it.
#[test]
fn rolled_back_nodes_stay_stopped_until_cleared() {
    let stopped = Sandbox::start().stop();
    let (old, new) = (stopped.dir.join("old"), stopped.dir.join("new"));
    for node in &stopped.nodes {
        copy_files(&node.dir.join("ledger"), &old.join(node.id.to_string()));
    }
    let sandbox = stopped.resume();
    write(&sandbox, 5);
    let follower = follower(&sandbox);
    let dir = node(&sandbox, &follower).dir.clone();
    fs::rename(dir.join("ledger"), &new).expect("a folder can be renamed");
    fs::rename(old.join(follower.id.to_string()), dir.join("ledger")).expect("a folder can be renamed");
    follower.kill();
    let refused = format!("node {} stopped because its disk was rolled back", follower.id);
    wait_until("the supervisor gives the node up", || sandbox.said().contains(&refused).then_some(()));
    let hint = "it will not be restarted\nhint: see the end of";
    wait_until("the hint follows", || sandbox.said().contains(hint).then_some(()));
    let log = fs::read_to_string(dir.join("log")).expect("a node has a log");
    assert!(log.contains("was rolled back"), "{log}");
    write(&sandbox, 5);

    // Nor does it start by hand, or with the network, as long as the mark is there.
    assert_refused(&run_node(&dir), "was rolled back");
    let sandbox = sandbox.stop().resume();
    assert!(sandbox.said().contains(&refused), "{}", sandbox.said());
    write(&sandbox, 5);
    let stopped = sandbox.stop();

    // With its own ledger back, which bears no mark, it is one of the network again.
    fs::remove_dir_all(dir.join("ledger")).expect("a folder can be removed");
    fs::rename(&new, dir.join("ledger")).expect("a folder can be renamed");
    let sandbox = stopped.resume();
    let all_answer = || status(&sandbox).iter().all(|node| node.role.is_some()).then_some(());
    wait_until("all nodes answer", all_answer);
    write(&sandbox, 5);
}

/// What is written to /dev/null cannot be synced: a follower's next vote goes there.
#[test]
fn nodes_with_failed_syncs_stay_stopped_until_cleared() {
    let sandbox = Sandbox::start();
    let follower = follower(&sandbox);
    let dir = node(&sandbox, &follower).dir.clone();
    let vote = dir.join("ledger").join("vote.new");
    let _ = fs::remove_file(&vote);
    symlink("/dev/null", &vote).expect("a link can be made");
    leader(&sandbox).kill();
    let failed = format!("node {} stopped because a sync of its disk failed; it will not be restarted", follower.id);
    wait_until("the supervisor gives the node up", || sandbox.said().contains(&failed).then_some(()));
    write(&sandbox, 5);
    assert_refused(&run_node(&dir), "cannot sync");

    let stopped = sandbox.stop();
    fs::remove_file(dir.join("ledger").join("refused")).expect("the mark can be removed");
    let _ = fs::remove_file(&vote);
    let sandbox = stopped.resume();
    assert!(!sandbox.said().contains("will not be restarted"), "{}", sandbox.said());
}

/// Restores either the log or the vote record from an older copy, so that they do not match.
#[test]
fn mismatched_log_and_vote_record_are_refused() {
    // A node of a single member restores the network's keys alone.
    let stopped = Sandbox::with_arguments(&["--members", "1"]).stop();
    let ledger = stopped.nodes[0].dir.join("ledger");
    let (old, new) = (stopped.dir.join("old"), stopped.dir.join("new"));
    copy_files(&ledger, &old);
    let mut stopped = stopped;
    // The vote record of the second start refers to entries of the first one.
    for _ in 0..2 {
        let sandbox = stopped.resume();
        write(&sandbox, 5);
        stopped = sandbox.stop();
    }
    copy_files(&ledger, &new);
    for (log, vote) in [(&old, &new), (&new, &old)] {
        fs::remove_dir_all(&ledger).expect("a folder can be removed");
        copy_files(log, &ledger);
        fs::copy(vote.join("vote"), ledger.join("vote")).expect("a file can be copied");
        let finished = run_node(&stopped.nodes[0].dir);
        assert_eq!(finished.status, 77, "{}", finished.stderr);
        assert!(finished.stderr.contains("was rolled back: its "), "{}", finished.stderr);
        assert_refused(&run_node(&stopped.nodes[0].dir), "was rolled back: its ");
    }
}

fn assert_refused(finished: &Finished, why: &str) {
    let said = &finished.stderr;
    assert_eq!(finished.status, 77, "{said}");
    assert!(said.contains("forbids a start") && said.contains("ledger/refused") && said.contains(why), "{said}");
    assert!(said.contains("hint: ") && said.contains("remove that file"), "{said}");
}

fn run_node(dir: &Path) -> Finished {
    run(["node".as_ref(), "run".as_ref(), "--dir".as_ref(), dir.as_os_str()])
}

/// Writes at any node that accepts writes.
fn write(sandbox: &Sandbox, count: u64) {
    for key in 0..count {
        sandbox.put(key, "a message");
    }
}

fn follower(sandbox: &Sandbox) -> NodeStatus {
    let leader = leader(sandbox);
    status(sandbox).into_iter().find(|node| node.id != leader.id).expect("there are three nodes")
}

fn node<'a>(sandbox: &'a Sandbox, status: &NodeStatus) -> &'a Node {
    sandbox.nodes.iter().find(|node| node.id == status.id).expect("a status is of a node")
}
