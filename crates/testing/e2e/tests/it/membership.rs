//! Nodes that join and leave a running network by vote.

use std::fs;
use std::path::Path;

use synod_e2e::{
    Client, Load, NodeStatus, RunningNode, Sandbox, copy_files, decide, join_node, leader, run, status, wait_until,
};

/// Uses the command line and the public API only. The output of `synod node join` is submitted unchanged, and the files
/// of other nodes stay untouched.
#[test]
fn nodes_join_lead_and_leave_by_vote() {
    let sandbox = Sandbox::start();
    let first = sandbox.put(1, "before it joined");

    let (node_4, proposal) = join_node(&sandbox, 4, "the-new-node.example.org:7000");
    let configurations: Vec<_> = sandbox.nodes.iter().map(|node| read(&node.dir.join("node.toml"))).collect();
    let mut process = RunningNode::start(&node_4);
    wait_until("the new node says what it waits for", || {
        process.said().contains("not in the node list yet").then_some(())
    });
    let address = address_of(&sandbox, 4);

    decide(&sandbox.dir, &proposal);
    wait_until("the new node follows", || role(&sandbox, 4).filter(|role| role == "follower"));
    assert!(process.said().contains("added to the node list"), "{}", process.said());
    let mut at_4 = Client::connect(&address, &sandbox.identity).expect("the new node takes clients");
    assert_eq!(message(&mut at_4, 1, &first), "before it joined");
    assert_eq!(at_4.put("/app/log/2", "by the new node").expect("it answers").status, 200);
    let untouched: Vec<_> = sandbox.nodes.iter().map(|node| read(&node.dir.join("node.toml"))).collect();
    assert_eq!(configurations, untouched, "existing nodes need no new configuration");

    let removal = sandbox.dir.join("remove.toml");
    fs::write(&removal, "[[action]]\naction = 'remove_node'\nnode = 1\n").expect("a file can be written");
    decide(&sandbox.dir, &removal);
    wait_until("the removed node knows its removal", || knows_its_removal(&sandbox, 1).then_some(()));
    let mut at_1 = sandbox.client(0);
    for refused in [at_1.put("/app/log/3", "after the removal"), at_1.get("/app/log/1")] {
        let refused = refused.expect("it answers");
        assert_eq!((refused.status, refused.error_code().as_str()), (503, "NodeRemoved"), "{}", refused.text());
    }
    let after = sandbox.put(4, "after the removal");
    assert_eq!(message(&mut at_4, 4, &after), "after the removal");

    lead(&sandbox, 4);
    // Reconnect, because the node may have been killed.
    let put = Client::connect(&address, &sandbox.identity).and_then(|mut at_4| at_4.put("/app/log/5", "by its leader"));
    let put = put.expect("the leader answers");
    assert_eq!(put.status, 200, "{}", put.text());
    wait_until("all nodes agree", || agree(&sandbox).then_some(()));

    // The other nodes still have the address of the removed one, and must not pass it on.
    process.stop();
    let settings = node_4.join("node.toml");
    let cleaned: String = read(&settings).split_inclusive('\n').filter(|line| !line.starts_with("1 = ")).collect();
    assert_ne!(read(&settings), cleaned);
    fs::write(&settings, &cleaned).expect("a file can be written");
    process = RunningNode::start(&node_4);
    wait_until("the new node is back", || role(&sandbox, 4).filter(|role| role == "follower" || role == "leader"));
    assert_eq!(read(&settings), cleaned);

    process.stop();
    let stopped = sandbox.stop();
    for id in 1..=4 {
        let ledger = stopped.dir.join(format!("node-{id}"));
        run(["ledger".as_ref(), "verify".as_ref(), ledger.as_os_str()]).succeeded();
    }
    // The network file names the new node, in whose place the sandbox finds it.
    let sandbox = stopped.resume();
    wait_until("the network is as it was", || agree(&sandbox).then_some(()));
    assert_eq!(role(&sandbox, 1), None, "it gets no keys any more");
    let last = sandbox.put(6, "after a restart of all");
    let mut at_4 = Client::connect(&address_of(&sandbox, 4), &sandbox.identity).expect("the new node is back");
    assert_eq!(message(&mut at_4, 6, &last), "after a restart of all");
}

/// Kills the new node and the leader while the new node catches up, then removes the leader by vote, all under load.
#[test]
fn membership_changes_under_load_lose_nothing() {
    let sandbox = Sandbox::start();
    let load = Load::paced(&sandbox, 4);
    let written = |more: u64| {
        let enough = load.count() + more;
        wait_until("writes continue", || (load.count() >= enough).then_some(()));
    };
    written(500);
    let (dir, proposal) = join_node(&sandbox, 4, "the-new-node.example.org:7000");
    let mut node_4 = RunningNode::start(&dir);
    decide(&sandbox.dir, &proposal);
    node_4.kill();
    node_4 = RunningNode::start(&dir);
    let leading = leader(&sandbox);
    if leading.id == 4 {
        // No supervisor starts this node again.
        node_4.kill();
        node_4 = RunningNode::start(&dir);
    } else {
        leading.kill();
    }
    wait_until("the new node takes part", || role(&sandbox, 4).filter(|role| role == "follower" || role == "leader"));
    written(200);

    // Writers know the first three nodes: one of them that leads is voted out.
    let out = wait_until("one of the first three leads", || {
        let leader = leader(&sandbox);
        if leader.id == 4 {
            node_4.kill();
            node_4 = RunningNode::start(&dir);
        }
        Some(leader.id).filter(|id| *id != 4)
    });
    let removal = sandbox.dir.join("remove.toml");
    fs::write(&removal, format!("[[action]]\naction = 'remove_node'\nnode = {out}\n")).expect("a file can be written");
    decide(&sandbox.dir, &removal);
    wait_until("the leader knows that it is removed", || knows_its_removal(&sandbox, out).then_some(()));
    written(200);

    let acknowledged = load.stop();
    let mut at_4 = Client::connect(&address_of(&sandbox, 4), &sandbox.identity).expect("the new node takes clients");
    for write in &acknowledged {
        assert_eq!(message(&mut at_4, write.key, &write.txid.to_string()), write.message, "{write:?}");
    }
}

/// Restores the earlier ledger of a removed node and restarts it, as if it had been offline.
#[test]
fn nodes_removed_while_offline_learn_it_on_restart() {
    let stopped = Sandbox::with_arguments(&["--nodes", "4"]).stop();
    let away = stopped.dir.join("node-1");
    let (ledger, kept) = (away.join("ledger"), stopped.dir.join("kept"));
    copy_files(&ledger, &kept);
    let sandbox = stopped.resume();
    let removal = sandbox.dir.join("remove.toml");
    fs::write(&removal, "[[action]]\naction = 'remove_node'\nnode = 1\n").expect("a file can be written");
    decide(&sandbox.dir, &removal);
    wait_until("the network continues without it", || knows_its_removal(&sandbox, 1).then_some(()));

    let node = status(&sandbox).into_iter().find(|node| node.id == 1).expect("the sandbox runs it");
    fs::rename(&ledger, sandbox.dir.join("newer")).expect("a folder can be renamed");
    fs::rename(&kept, &ledger).expect("a folder can be renamed");
    node.kill();
    wait_until("it is started again, and hears that it was removed", || {
        read(&away.join("log")).contains("this node was removed").then_some(())
    });
}

/// Kills one leader after the other until `wanted` leads.
fn lead(sandbox: &Sandbox, wanted: u64) {
    // The others win with even chances: this many times in a row is one case in a thousand million.
    for _ in 0..30 {
        let leader = leader(sandbox);
        if leader.id == wanted {
            return;
        }
        leader.kill();
        let view = leader.view;
        wait_until("another leads", || status(sandbox).into_iter().find(|node| is_leader(node) && node.view > view));
        // As a follower, or as the leader: it may be back soon enough to win the election that its death began.
        wait_until("the killed one is back", || {
            role(sandbox, leader.id).filter(|role| role == "follower" || role == "leader")
        });
    }
    panic!("node {wanted} never led");
}

fn is_leader(node: &NodeStatus) -> bool {
    node.role.as_deref() == Some("leader")
}

/// Whether the nodes that are in the node list have one leader, and all the same committed transaction.
fn agree(sandbox: &Sandbox) -> bool {
    let nodes: Vec<_> = status(sandbox).into_iter().filter(|node| node.id != 1).collect();
    let leads = nodes.iter().filter(|node| is_leader(node)).count();
    let follows = nodes.iter().filter(|node| node.role.as_deref() == Some("follower")).count();
    let is_same = nodes.iter().all(|node| node.committed.is_some() && node.committed == nodes[0].last);
    nodes.len() == 3 && leads == 1 && follows == 2 && is_same
}

fn role(sandbox: &Sandbox, id: u64) -> Option<String> {
    status(sandbox).into_iter().find(|node| node.id == id)?.role
}

/// Asks without a pin. Commands refuse the node once they have pinned the key that follows its removal.
fn knows_its_removal(sandbox: &Sandbox, id: u64) -> bool {
    let status = Client::connect(&address_of(sandbox, id), &sandbox.identity).and_then(|mut it| it.get("/node/status"));
    status.is_ok_and(|status| status.text().contains(r#""role":"removed""#))
}

/// Reads at one node, once it has `at_least`.
fn message(client: &mut Client, key: u64, at_least: &str) -> String {
    wait_until("the node has the transaction", || {
        let read = client.send("GET", &format!("/app/log/{key}"), &[("synod-at-least", at_least)], b"");
        let read = read.expect("the node answers");
        (read.status < 500).then(|| read.text())
    })
}

fn address_of(sandbox: &Sandbox, id: u64) -> String {
    let config = read(&sandbox.dir.join(format!("node-{id}/node.toml")));
    let line =
        config.lines().find_map(|line| line.strip_prefix("client_address = ")).expect("it says where it listens");
    line.trim_matches('"').to_owned()
}

fn read(file: &Path) -> String {
    fs::read_to_string(file).unwrap_or_else(|error| panic!("{}: {error}", file.display()))
}
