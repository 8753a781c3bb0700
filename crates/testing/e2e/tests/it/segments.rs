//! History and snapshots belong to the network: they outlive a node's key, and any peer replaces a file.

use std::fs;
use std::path::Path;

use synod_e2e::{Client, RunningNode, Sandbox, Stopped, decide, join_node, run, wait_until, write_until};
use synod_types::trailer::TRAILER_BYTES;

use crate::snapshots::{compare_history, sealed};

/// A network with closed segments, whose nodes have a confirmed snapshot.
pub fn with_history(arguments: &[&str]) -> Sandbox {
    let sandbox = Sandbox::with_arguments(&[arguments, &["--policy", "transparent"]].concat());
    sandbox.decide("action = 'set_segment_size'\nbytes = 16384");
    let stopped = sandbox.stop();
    // After a burst of writes, two snapshots may still be due. They must not replace the confirmed one.
    stopped
        .nodes
        .iter()
        .for_each(|node| node.configure([("snapshot_interval_mib", 1.into()), ("snapshots_kept", 4.into())]));
    let sandbox = stopped.resume();
    sandbox.synod(&["bench", "erc20", "--transactions", "400", "--connections", "1", "--depth", "1"]).succeeded();
    confirm_next_snapshot(&sandbox);
    sandbox
}

/// Writes until all nodes have a new snapshot, and the ledger has its digest.
pub fn confirm_next_snapshot(sandbox: &Sandbox) {
    let dirs: Vec<_> = sandbox.nodes.iter().map(|node| node.dir.as_path()).collect();
    confirm_next_snapshot_of(&dirs, &sandbox.identity, |message| drop(sandbox.put(2, message)));
}

/// The same for the running nodes in `dirs`, to whose network `write` sends a message.
pub fn confirm_next_snapshot_of(dirs: &[&Path], identity: &synod_e2e::Identity, mut write: impl FnMut(&str)) {
    let earlier = sealed(dirs[0], "snapshot").pop();
    write_until("a snapshot lists the history", || {
        write(&"x".repeat(60_000));
        (sealed(dirs[0], "snapshot").pop() != earlier).then_some(())
    });
    write_until("all nodes have compared the newest snapshot", || {
        write("small");
        let newest = sealed(dirs[0], "snapshot").pop()?;
        let newest = newest.file_stem()?.to_str()?.trim_start_matches("snapshot_").trim_start_matches('0');
        dirs.iter()
            .all(|dir| metric(&mut client_of(dir, identity), "synod_state_confirmed_entry") == newest)
            .then_some(())
    });
    // The next block marks the one with the digest as committed.
    write("last");
}

/// Waits until the node in `dir` has the signatures of four co-signers for its newest snapshot.
pub fn wait_for_signatures(dir: &Path) {
    wait_until("the node has all signatures", || {
        let name = sealed(dir, "snapshot").pop()?.file_name()?.to_str()?.replace("snapshot", "signatures");
        (fs::metadata(dir.join("ledger").join(name)).ok()?.len() > 4 * 96).then_some(())
    });
}

pub fn metric(client: &mut Client, name: &str) -> String {
    let metrics = client.get("/node/metrics").unwrap().text();
    metrics.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')).unwrap().to_owned()
}

pub fn client_of(dir: &Path, identity: &synod_e2e::Identity) -> Client {
    let settings: toml::Table = fs::read_to_string(dir.join("node.toml")).unwrap().parse().unwrap();
    wait_until("the node serves", || {
        let mut client = Client::connect(settings["client_address"].as_str().unwrap(), identity).ok()?;
        (client.get("/app/log/2").ok()?.status == 200).then_some(client)
    })
}

/// The first blocks of [`with_history`], and the answer for an unknown hash.
pub fn first_blocks(client: &mut Client) -> String {
    let call = |number: u32| serde_json::json!({"jsonrpc": "2.0", "id": number, "method": "eth_getBlockByNumber", "params": [format!("{number:#x}"), true]});
    let calls = (0..400).map(call).chain([serde_json::json!({"jsonrpc": "2.0", "id": 400, "method": "eth_getTransactionByHash", "params": [format!("0x{}", "80".repeat(32))]})]);
    client.post("/app/evm/main", serde_json::Value::from_iter(calls).to_string()).unwrap().text()
}

pub fn wait_for(node: &RunningNode, line: &str) {
    wait_until(line, || node.said().contains(line).then_some(()));
}

/// Gives two nodes new keys, one after the other. With co-signatures, the second one needs the word of the first.
fn renew_two_keys(sandbox: Sandbox, before_start: fn(&Path)) {
    let identity = sandbox.identity.clone();
    let stopped: Stopped = sandbox.stop();
    let mut running: Vec<_> = stopped.nodes.iter().map(|node| RunningNode::start(&node.dir)).collect();
    for place in [1, 2] {
        stopped.nodes.iter().for_each(|node| drop(client_of(&node.dir, &identity)));
        let dir = &stopped.nodes[place].dir;
        let proposal = stopped.dir.join("renewal.toml");
        fs::write(&proposal, run(["node", "renew", "--dir", dir.to_str().unwrap()]).succeeded().stdout).unwrap();
        running[place].stop();
        decide(&stopped.dir, &proposal);
        before_start(dir);
        running[place] = RunningNode::start(dir);
        compare_history(vec![client_of(&stopped.nodes[0].dir, &identity), client_of(dir, &identity)]);
        let said = running[place].said();
        assert!(said.contains("starting from a snapshot") && !said.contains("whole ledger"), "{said}");
    }

    // A new worker gets the snapshot of the earlier key too.
    let said = running[2].said();
    let worker = said.split("worker=").nth(1).unwrap().split(' ').next().unwrap().parse().unwrap();
    rustix::process::kill_process(rustix::process::Pid::from_raw(worker).unwrap(), rustix::process::Signal::KILL)
        .unwrap();
    wait_for(&running[2], "the new worker has the state");
    assert!(!running[2].said().contains("whole ledger"), "{}", running[2].said());
}

#[test]
fn the_ledger_confirms_the_snapshot_of_an_earlier_key() {
    renew_two_keys(with_history(&[]), |_| ());
}

#[test]
fn cosigners_confirm_the_snapshot_of_an_earlier_key() {
    let remove_signatures =
        |dir: &Path| sealed(dir, "signatures").iter().for_each(|file| fs::remove_file(file).unwrap());
    renew_two_keys(with_history(&["--cosigned", "--signed-requests=false"]), remove_signatures);
}

/// The peers have lost their snapshots, so they could confirm nothing.
#[test]
fn stored_signatures_confirm_the_snapshot_of_an_earlier_key() {
    let sandbox = with_history(&["--cosigned", "--signed-requests=false"]);
    let (identity, dir) = (sandbox.identity.clone(), sandbox.nodes[0].dir.clone());
    wait_for_signatures(&dir);
    let stopped = sandbox.stop();
    let start_without_snapshots = |dir: &Path| {
        sealed(dir, "snapshot").iter().for_each(|file| fs::remove_file(file).unwrap());
        RunningNode::start(dir)
    };
    let _peers: Vec<_> = stopped.nodes[1..].iter().map(|node| start_without_snapshots(&node.dir)).collect();
    let peer = client_of(&stopped.nodes[1].dir, &identity);
    let proposal = stopped.dir.join("renewal.toml");
    fs::write(&proposal, run(["node", "renew", "--dir", dir.to_str().unwrap()]).succeeded().stdout).unwrap();
    decide(&stopped.dir, &proposal);
    let node = RunningNode::start(&dir);
    compare_history(vec![peer, client_of(&dir, &identity)]);
    assert!(
        node.said().contains("starting from a snapshot") && !node.said().contains("whole ledger"),
        "{}",
        node.said()
    );
}

#[test]
fn peers_replace_damaged_and_missing_files() {
    let stopped = with_history(&[]).stop();
    let files = sealed(&stopped.nodes[1].dir, "history");
    for (place, file) in files.iter().enumerate() {
        let mut bytes = fs::read(file).unwrap();
        // The root is the last page, and every read needs it.
        let in_root = bytes.len() - TRAILER_BYTES - 1;
        bytes[in_root] ^= 1;
        if place % 2 == 0 { fs::write(file, bytes).unwrap() } else { fs::remove_file(file).unwrap() }
    }
    let sandbox = stopped.resume();
    let expected = first_blocks(&mut sandbox.client(0));
    assert!(!expected.contains("\"error\""), "{expected}");
    wait_until("the node has the same blocks again", || {
        (first_blocks(&mut sandbox.client(1)) == expected).then_some(())
    });
    let log = sandbox.nodes[1].log();
    assert!(log.contains("fetching files with history") && !log.contains("whole ledger"), "{log}");
}

#[test]
fn a_single_node_writes_missing_files_again() {
    let stopped = with_history(&["--nodes=1"]).stop();
    sealed(&stopped.nodes[0].dir, "history").iter().for_each(|file| fs::remove_file(file).unwrap());
    let sandbox = stopped.resume();
    let log = sandbox.nodes[0].log();
    assert!(log.contains("with history is missing") && log.contains("applying the whole ledger"), "{log}");
    compare_history(vec![sandbox.client(0)]);
}

#[test]
fn a_new_node_starts_before_it_has_the_closed_segments() {
    let sandbox = with_history(&[]);
    let (dir, proposal) = join_node(&sandbox, 4, "node-4.example.org:7000");
    decide(&sandbox.dir, &proposal);
    let settings = fs::read_to_string(dir.join("node.toml")).unwrap();
    fs::write(dir.join("node.toml"), format!("whole_copy_mib = 0\n{settings}")).unwrap();
    let node = RunningNode::start(&dir);
    wait_for(&node, "the history is complete");
    let said = node.said();
    assert!(
        said.find("starting from a snapshot").unwrap() < said.find("fetching files with history").unwrap(),
        "{said}"
    );
    compare_history(vec![sandbox.client(0), client_of(&dir, &sandbox.identity)]);
    assert_eq!(metric(&mut client_of(&dir, &sandbox.identity), "synod_state_differs"), "0");
}
