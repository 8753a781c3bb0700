//! A new node keeps nothing of a copy that the co-signers have not confirmed.

use std::fs;
use std::net::TcpListener;
use std::path::Path;

use synod_e2e::{RunningNode, Sandbox, decide, join_node, status, wait_until};
use synod_types::LogIndex;
use synod_types::chunk::file_name;

use crate::snapshots::write_until_copies_are_offered;

#[test]
fn a_node_joins_after_a_stop_and_a_kill_during_its_copy() {
    let stopped = Sandbox::with_arguments(&["--cosigned"]).stop();
    stopped.nodes.iter().for_each(|node| node.configure([("snapshot_interval_mib", 1.into())]));
    let sandbox = stopped.resume();
    write_until_copies_are_offered(&sandbox);
    let (dir, proposal) = join_node(&sandbox, 5, "node-5.example.org:7000");
    decide(&sandbox.dir, &proposal);

    // Node 1 sends the copy, and the new node then waits for the other co-signers.
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let file = dir.join("node.toml");
    let settings = fs::read_to_string(&file).unwrap();
    let mut misdirected: toml::Table = settings.parse().unwrap();
    for peer in ["2", "3", "4"] {
        misdirected["peers"][peer] = silent.local_addr().unwrap().to_string().into();
    }
    fs::write(&file, misdirected.to_string()).unwrap();

    begin_copy(&dir).stop();
    assert!(!has_copied_records(&dir) && !dir.join("ledger/vote").exists());
    begin_copy(&dir).kill();
    assert!(has_copied_records(&dir));

    fs::write(&file, settings).unwrap();
    let node = RunningNode::start(&dir);
    wait_until("the new node votes", || {
        let votes = |role: Option<&str>| matches!(role, Some("follower" | "leader"));
        status(&sandbox).iter().any(|node| node.id == 5 && votes(node.role.as_deref())).then_some(())
    });
    let said = node.said();
    for line in ["discarding an unchecked copy", "copied the ledger and the state", "starting from a snapshot"] {
        assert!(said.contains(line), "{line}: {said}");
    }
}

fn begin_copy(dir: &Path) -> RunningNode {
    let node = RunningNode::start(dir);
    wait_until("the new node has stored records", || has_copied_records(dir).then_some(()));
    node
}

/// The genesis block is far smaller than the 1 MiB of records before the first snapshot.
fn has_copied_records(dir: &Path) -> bool {
    fs::metadata(dir.join("ledger").join(file_name(LogIndex(1)))).is_ok_and(|file| file.len() > 500_000)
}
