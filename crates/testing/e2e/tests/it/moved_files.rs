//! Operators move and copy a node's files, and say so in `node.toml`.

use std::fs;

use synod_e2e::{RunningNode, Sandbox, free_ports, shell, wait_until};

use crate::backup::NOT_CONFIRMED;

#[test]
fn every_command_follows_a_moved_ledger() {
    let stopped = Sandbox::with_arguments(&["--nodes", "1"]).stop();
    shell("mkdir volume && cp -a node-1/ledger volume/ && cp -a node-1 left-behind", &stopped.dir, &[]).succeeded();
    stopped.nodes[0].configure([("directory", "../volume/ledger".into())]);
    let sandbox = stopped.resume();
    let last = sandbox.put(1, "after the move");
    let at = |line: &str| sandbox.shell(&format!("cd $SYNOD_DIR && {line}"));

    assert_eq!(at("synod backup copy --json").succeeded().json()["last"], last);
    assert!(at("synod ledger verify node-1").succeeded().stdout.contains(&last));
    assert!(at("synod ledger verify node-1/ledger").succeeded().stderr.contains("an earlier ledger"));
    assert_eq!(at("synod doctor --dir node-1 --json").json()["running"], true);

    let refuses = |node: &str, reason: &str| {
        let refused = at(&format!("synod backup stale --node {node}"));
        assert!(refused.status == 1 && refused.stderr.contains(reason), "{refused:?}");
        assert!(!sandbox.dir.join("stale").exists());
    };
    refuses("node-1/ledger", "an earlier ledger");
    refuses("left-behind", "runs in another directory");
    sandbox.nodes[0].configure([("directory", "ledger".into())]);
    refuses("node-1", "not with the ledger that node.toml names");
    sandbox.stop();
}

#[test]
fn a_new_node_takes_its_genesis_block_to_its_volume() {
    let home = tempfile::tempdir().unwrap();
    let at = |line: &str| shell(line, home.path(), &[("SYNOD_NODES", "network.json".as_ref())]);
    let [client, peer] = free_ports();
    at(&format!("synod network apply --name north --host 127.0.0.1 --client-port {client} --peer-port {peer}"))
        .succeeded();
    at("synod network found --name alone && synod network accept alone.invitation.toml --yes --no-run").succeeded();
    at(r#"sed -i 's|^directory.*|directory = "../volume"|' node/node.toml"#).succeeded();
    // The directory of the organisation stands for that of its node.
    let mut node = RunningNode::start(home.path());
    wait_until("the node takes writes", || (at("synod log put --key 1 --message a").status == 0).then_some(()));
    node.stop();

    fs::rename(home.path().join("volume"), home.path().join("unmounted")).unwrap();
    let refused = at("synod node run --dir .");
    assert!(refused.status == 1 && refused.stderr.contains("mount its volume"), "{refused:?}");
    assert!(!home.path().join("volume").exists());
}

/// Release 0.2.0 left the genesis block in `ledger/` if a node joined with another `directory`.
#[test]
fn a_stale_genesis_block_hides_no_missing_volume() {
    let home = tempfile::tempdir().unwrap();
    let at = |line: &str| shell(line, home.path(), &[]);
    let [client, peer] = free_ports();
    at(&format!("synod network apply --name north --host 127.0.0.1 --client-port {client} --peer-port {peer}"))
        .succeeded();
    at("synod network found --name alone && synod network accept alone.invitation.toml --yes --no-run").succeeded();
    at(r#"cp -a node/ledger volume && sed -i 's|^directory.*|directory = "../volume"|' node/node.toml"#).succeeded();
    let mut node = RunningNode::start(home.path());
    wait_until("the node runs", || node.said().contains("the node is running").then_some(()));
    node.stop();

    at("test -f node/ledger/*.chunk && mv volume unmounted").succeeded();
    let doctor = at("synod doctor --dir .");
    assert!(doctor.status == 1 && doctor.stdout.contains("mount its volume"), "{doctor:?}");
    let refused = at("synod node run --dir .");
    assert!(refused.status == 1 && refused.stderr.contains("mount its volume"), "{refused:?}");
    assert!(!home.path().join("volume").exists());
}

#[test]
fn a_backup_refuses_a_volume_that_its_node_has_left() {
    let stopped = Sandbox::with_arguments(&["--nodes", "1"]).stop();
    let dir = stopped.dir.clone();
    let at = |line: &str| shell(line, &dir, &[]);
    at("mv node-1/ledger first").succeeded();
    stopped.nodes[0].configure([("directory", "../first".into())]);
    let stopped = stopped.resume().stop();
    assert_eq!(at("synod backup of-current --node first").status, NOT_CONFIRMED);

    at("cp -a first second && cp -a first snapshot").succeeded();
    stopped.nodes[0].configure([("directory", "../second".into())]);
    let sandbox = stopped.resume();
    let refused = at("synod backup stale --node first");
    assert!(refused.status == 1 && refused.stderr.contains("an earlier ledger"), "{refused:?}");
    assert_eq!(at("synod backup of-snapshot --node snapshot").status, NOT_CONFIRMED);
    // No network file lies beside these volumes.
    assert_eq!(at("synod backup of-running --node second").status, NOT_CONFIRMED);
    sandbox.stop();
}

#[test]
fn the_logs_name_a_clone_as_the_cause() {
    let sandbox = Sandbox::start();
    sandbox.put(1, "all nodes run");
    let stopped = sandbox.stop();
    let [client, peer] = free_ports();
    let addresses = format!(
        r#"-e 's|^client_address.*|client_address = "127.0.0.1:{client}"|' -e 's|^peer_address.*|peer_address = "127.0.0.1:{peer}"|'"#
    );
    shell(&format!("cp -a node-3 clone && sed -i {addresses} clone/node.toml"), &stopped.dir, &[]).succeeded();
    let nodes = ["node-1", "node-2", "node-3", "clone"].map(|name| RunningNode::start(&stopped.dir.join(name)));
    // They displace each other for good, unless one misses an election and stops.
    wait_until("one of the copies names the cause", || {
        nodes[2..].iter().any(|node| node.said().contains("a clone of this node")).then_some(())
    });
}
