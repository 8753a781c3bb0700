//! Payloads are only on the nodes of their holders. In a sandbox, node N belongs to member N.

use std::fs;
use std::path::PathBuf;

use serde_json::json;
use synod_crypto::sha256;
use synod_e2e::{Finished, Node, Options, Sandbox, leader, wait_until, write_until};

use crate::secrets::{Haystack, files_below};
use crate::unresponsive_nodes::PausedProcess;

const MARKER: &str = "planted-payload-83d1a6f2";

fn shell(sandbox: &Sandbox, line: &str) -> Finished {
    sandbox.shell(&format!("cd $SYNOD_DIR && {line}"))
}

/// Stores `content` for the owners of `holders`, and returns its ID.
fn put(sandbox: &Sandbox, holders: &[&Node], content: &[u8]) -> u64 {
    fs::write(sandbox.dir.join("file"), content).unwrap();
    let holders: String = holders.iter().map(|node| format!(" --holder member-{}", node.id)).collect();
    shell(sandbox, &format!("synod payload put file --json {holders}")).succeeded().json()["id"].as_u64().unwrap()
}

fn file(node: &Node, id: u64) -> PathBuf {
    node.dir.join(format!("ledger/payloads/{id}.sealed"))
}

/// The memory of both processes of a node.
fn memory(node: &Node) -> Option<Haystack> {
    Some(Haystack::memory_of(node.pid())?.and(Haystack::memory_of(node.worker_pid())?))
}

#[test]
fn the_leader_of_another_organisation_never_has_the_payload() {
    let stopped = Sandbox::start().stop();
    stopped.nodes.iter().for_each(|node| node.configure([("snapshot_interval_mib", 1.into())]));
    let sandbox =
        Sandbox::with(Options { dir: Some(stopped.dir.clone()), arguments: vec!["--record-boundary".into()] });
    let leading = leader(&sandbox).id;
    let (others, holders): (Vec<_>, Vec<_>) = sandbox.nodes.iter().partition(|node| node.id == leading);
    let (other, content) = (others[0], MARKER.repeat(40_000));
    // The URL of the first holder's node leads to the leader, which must not get the content that way.
    let genuine = fs::read_to_string(&sandbox.network_file).unwrap();
    fs::write(&sandbox.network_file, genuine.replace(&holders[0].address, &other.address)).unwrap();
    let id = put(&sandbox, &holders, content.as_bytes());
    fs::write(&sandbox.network_file, genuine).unwrap();
    let sealed = fs::read(file(holders[0], id)).unwrap();
    assert!(file(holders[1], id).exists(), "each holder has it when the write is answered");

    let get = |actor: &str| shell(&sandbox, &format!("synod payload get {id} --identity {actor}"));
    for reader in ["participants/participant-1", &format!("members/member-{}", holders[1].id)] {
        assert!(get(reader).succeeded().stdout == content);
    }
    assert!(get(&format!("members/member-{leading}")).stderr.contains("PayloadNotFound"));
    let misdirected = sandbox.client(leading as usize - 1).get(&format!("/node/payloads/{id}")).unwrap();
    assert_eq!(misdirected.status, 421, "{}", misdirected.text());

    // What every node stores is found in the same way.
    sandbox.synod(&["log", "put", "--key", "1", "--message", "planted-for-all-nodes"]).succeeded();
    if let Some(held) = memory(other) {
        assert_eq!([MARKER, "planted-for-all-nodes"].map(|it| held.form_of(it.as_bytes()).is_some()), [false, true]);
    }
    write_until("the leader has a snapshot with the record", || {
        sandbox.synod(&["bench", "log", "--transactions", "3000"]).succeeded();
        files_below(&other.dir).iter().any(|file| file.to_string_lossy().contains("/snapshot_")).then_some(())
    });
    let (other, stopped) = (other.id, sandbox.stop());
    for node in &stopped.nodes {
        assert!(node.dir.join("boundary").exists());
        for path in files_below(&node.dir) {
            let held = Haystack::read(&path);
            assert_eq!(held.form_of(MARKER.as_bytes()), None, "{}", path.display());
            let is_holder = node.id != other && path == file(node, id);
            assert_eq!(held.form_of(&sealed[..32]).is_some(), is_holder, "{} and the ciphertext", path.display());
        }
    }
}

#[test]
fn holders_repair_their_files_until_the_deletion() {
    let sandbox = Sandbox::start();
    let [first, second] = [0, 2].map(|place| sandbox.nodes[place].clone());
    let largest: Vec<u8> = (0..(8 << 20) - 32).map(|at| b'a' + (at % 23) as u8).collect();
    let [lost, damaged] = [&largest[..], b"small"].map(|content| put(&sandbox, &[&first, &second], content));
    let sealed = [lost, damaged].map(|id| fs::read(file(&first, id)).unwrap());

    let stopped = sandbox.stop();
    fs::remove_file(file(&first, lost)).unwrap();
    fs::write(file(&first, damaged), vec![0; sealed[1].len()]).unwrap();
    let sandbox = stopped.resume();
    assert_eq!(shell(&sandbox, &format!("synod payload get {damaged}")).succeeded().stdout, "small");
    // That node may not have been ready for the command.
    wait_until("the first node has both files again", || {
        sandbox.client(0).get(&format!("/node/payloads/{damaged}")).ok()?;
        ([lost, damaged].map(|id| fs::read(file(&first, id)).unwrap_or_default()) == sealed).then_some(())
    });
    assert!(shell(&sandbox, &format!("synod payload get {lost}")).succeeded().stdout.as_bytes() == largest);

    let digest = shell(&sandbox, &format!("synod payload get {lost} --raw | sha256sum")).succeeded().stdout;
    shell(&sandbox, &format!("synod payload delete {lost} --yes --identity members/member-3")).succeeded();
    wait_until("the holder's own file is gone", || (!file(&second, lost).exists()).then_some(()));
    let of_holder = shell(&sandbox, &format!("synod payload get {lost} --identity members/member-3"));
    assert!(of_holder.status != 0 && of_holder.stderr.contains("PayloadDeleted"), "{}", of_holder.stderr);
    assert!(shell(&sandbox, &format!("synod payload get {lost}")).succeeded().stdout.as_bytes() == largest);
    shell(&sandbox, &format!("synod payload delete {lost} --yes")).succeeded();
    wait_until("the files are gone", || [&first, &second].iter().all(|node| !file(node, lost).exists()).then_some(()));
    assert!(shell(&sandbox, &format!("synod payload get {lost}")).stderr.contains("PayloadDeleted"));
    let listed = shell(&sandbox, "synod payload list").succeeded().stdout;
    assert!(listed.starts_with(&format!("{lost}  {}  deleted\n{damaged}  ", &digest[..64])), "{listed}");
    assert!(file(&second, damaged).exists() && !sandbox.nodes[1].dir.join("ledger/payloads").exists());
}

#[test]
fn a_deletion_names_the_nodes_that_have_not_confirmed() {
    let sandbox = Sandbox::start();
    let leading = leader(&sandbox).id;
    let running = sandbox.nodes.iter().find(|node| node.id == leading).unwrap();
    let last = sandbox.nodes.iter().rfind(|node| node.id != leading).unwrap();
    let [shared, own] = [&[running, last][..], &[running][..]].map(|holders| put(&sandbox, holders, b"passport"));

    let unconfirmed = shell(&sandbox, &format!("echo y | synod payload delete {own}"));
    assert!(unconfirmed.status == 1 && unconfirmed.stderr.contains("add --yes"), "{unconfirmed:?}");

    let paused = PausedProcess::new(last.pid());
    let deleted = shell(&sandbox, &format!("synod payload delete {shared} --yes --json"));
    assert_eq!((deleted.status, &deleted.json()["unconfirmed_nodes"]), (3, &json!([last.id])));
    assert!(!file(running, shared).exists() && file(last, shared).exists() && file(running, own).exists());
    drop(paused);
    wait_until("the other holder confirms", || {
        let listed = shell(&sandbox, "synod payload list --json").succeeded().json();
        (listed["payloads"][0]["unconfirmed_nodes"] == json!([])).then_some(())
    });
    assert!(!file(last, shared).exists());
}

#[test]
fn a_write_is_answered_only_if_each_holder_has_synced_it() {
    let sandbox = Sandbox::start();
    fs::write(sandbox.dir.join("file"), "").unwrap();
    let without_node = shell(&sandbox, "synod payload put file --holder member-1 --holder participant-1");
    assert!(without_node.stderr.contains("HolderWithoutNode"), "{}", without_node.stderr);

    let id_of =
        |member: u8| shell(&sandbox, &format!("synod identity show members/member-{member}")).stdout[..64].to_owned();
    let record = json!({"digest": sha256(&[b"content"]).to_hex(), "size": 7, "holders": [id_of(1), id_of(2)]});
    let mut client = sandbox.client(0);
    let id = client.post("/app/payloads", record.to_string()).unwrap().json()["id"].as_u64().unwrap();
    let path = format!("/node/payloads/{id}");
    assert_eq!([client.put(&path, "contend"), client.get(&path)].map(|answer| answer.unwrap().status), [400, 503]);

    // The second holder cannot write its files.
    let obstacle = sandbox.nodes[1].dir.join("ledger/payloads");
    fs::write(&obstacle, "").unwrap();
    assert!(client.put(&path, "content").unwrap().text().contains("ContentNotStored"));
    fs::remove_file(obstacle).unwrap();
    assert_eq!(client.put(&path, "content").unwrap().status, 200);
    assert!(file(&sandbox.nodes[1], id).exists());
}

#[test]
fn a_standing_rule_removes_no_last_copy() {
    let sandbox = Sandbox::start();
    let leaving = &sandbox.nodes[2];
    sandbox.decide("action = 'set_auto_vote'\nkind = 'remove_node'\nvalue = { require = ['owner_is_proposer'] }");
    fs::write(sandbox.dir.join("rule.toml"), "kinds = ['remove_node']\ncondition = { is = 'owner_is_proposer' }")
        .unwrap();
    shell(&sandbox, "for n in 1 2; do synod rule set rule.toml --identity members/member-$n || exit; done").succeeded();
    fs::write(sandbox.dir.join("leave.toml"), "[[action]]\naction = 'remove_node'\nnode = 3").unwrap();
    let leave = || shell(&sandbox, "synod proposal submit leave.toml --identity members/member-3 --json");
    let delete = |id: u64| shell(&sandbox, &format!("synod payload delete {id} --yes")).succeeded();

    let first = put(&sandbox, &[leaving], b"just before the proposal");
    let refused = leave();
    assert!(refused.status != 0 && refused.stderr.contains("LossNotAccepted"), "{refused:?}");
    // The refused removal has left its departure, which the node must supersede.
    let second = put(&sandbox, &[leaving], b"while the node is departing");
    assert!(file(leaving, first).exists() && file(leaving, second).exists());

    delete(first);
    delete(second);
    assert_eq!(leave().succeeded().json()["status"], "Accepted");
}

#[test]
fn the_new_owner_of_a_node_removes_the_files_of_the_former_one() {
    let sandbox = Sandbox::start();
    let [first, second, third] = &sandbox.nodes[..] else { panic!("a sandbox has three nodes") };
    let foreign = put(&sandbox, &[first, third], b"not for member 2");
    let shared = put(&sandbox, &[second, third], b"for member 2 too");
    sandbox.decide(
        "action = \"replace_node\"\nnode = 3\nowner = \"member-2\"\n[[action]]\naction = \"remove_member\"\nid = \"member-3\"",
    );
    let prune = |options: &str| shell(&sandbox, &format!("synod payload prune --dir node-3 {options}"));
    assert!(prune("--yes --identity members/member-1").stderr.contains("does not own node 3"));
    assert_eq!(prune("--identity members/member-2").succeeded().stdout, format!("{foreign}\n"));
    assert!(file(third, foreign).exists());
    prune("--yes --identity members/member-2").succeeded();
    assert_eq!(
        [file(third, foreign), file(third, shared), file(first, foreign)].map(|file| file.exists()),
        [false, true, true]
    );
    sandbox.stop();
}
