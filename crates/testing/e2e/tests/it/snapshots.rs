//! Nodes that start from snapshots of their state.

use std::fs;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use synod_e2e::{Client, RunningNode, Sandbox, Stopped, decide, join_node, run, status, wait_until, write_until};
use synod_types::LogIndex;
use synod_types::chunk::{file_name, parse_file_name};

/// Messages of this size fill the interval between snapshots, 1 MiB, with two hundred writes.
const MESSAGE_BYTES: usize = 8 << 10;

#[test]
fn nodes_start_from_their_newest_undamaged_snapshot() {
    let stopped = Sandbox::start().stop();
    stopped.nodes.iter().for_each(|node| node.configure([("snapshot_interval_mib", 1.into())]));
    let sandbox = stopped.resume();
    let first = write(&sandbox, 0);
    wait_until("each node has two snapshots", || {
        write(&sandbox, 1);
        sandbox.nodes.iter().all(|node| sealed(&node.dir, "snapshot").len() == 2).then_some(())
    });
    let last = write(&sandbox, 2);

    let sandbox = restart(sandbox.stop());
    for node in &sandbox.nodes {
        assert!(log(&node.dir).contains("starting from a snapshot"), "{}", log(&node.dir));
    }
    check(&sandbox, &first, &last);

    let stopped = sandbox.stop();
    let damaged = sealed(&stopped.nodes[0].dir, "snapshot").pop().expect("there are two");
    let mut bytes = fs::read(&damaged).expect("a snapshot is readable");
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    fs::write(&damaged, bytes).expect("a snapshot is writable");
    let sandbox = restart(stopped);
    let said = log(&sandbox.nodes[0].dir);
    let name = damaged.file_stem().expect("a file has a name").to_string_lossy().into_owned();
    let number = format!("snapshot={} ", name.trim_start_matches("snapshot_").trim_start_matches('0'));
    let warning = said.lines().find(|line| line.contains("a snapshot that is not usable"));
    assert!(warning.is_some_and(|line| line.contains(&number)), "the damaged one is named: {said}");
    assert!(said.contains("starting from a snapshot"), "the node uses the older one: {said}");
    assert!(!damaged.exists(), "the damaged one is removed");
    check(&sandbox, &first, &last);
}

/// Old files move to an archive, from which the node reads them. While it is offline, everything else works, and the node names what is
/// missing.
#[test]
fn old_files_of_the_ledger_move_to_an_archive() {
    let stopped = Sandbox::start().stop();
    let dir = stopped.nodes[0].dir.clone();
    let (archive, offline, verified) = (dir.join("archive"), dir.join("offline"), dir.join("verified"));
    fs::create_dir(&archive).expect("a directory can be created");
    let settings = [("archive", "archive".into()), ("unarchived_mib", 0.into()), ("snapshot_interval_mib", 1.into())];
    stopped.nodes[0].configure(settings);
    let sandbox = stopped.resume();
    let mut txids = Vec::new();
    // The archive has a file while it is still being copied. The link comes last.
    let ledger = || fs::read_dir(dir.join("ledger")).expect("a directory is readable").flatten();
    let first_archived = || {
        let links = ledger().filter(|file| file.path().is_symlink());
        links.filter_map(|link| parse_file_name(link.file_name().to_str()?)).min()
    };
    let mut client = sandbox.client(0);
    let mut write = || {
        let answer = client.put("/app/log/1", "x".repeat(64_000)).expect("the node answers");
        txids.push(answer.header("synod-txid").expect("a write has an ID").to_owned());
    };
    // Two files take a thousand writes, so the timeout begins only after them.
    while ledger().filter(|file| file.file_name().to_str().and_then(parse_file_name).is_some()).count() < 3 {
        write();
    }
    let archived_from = write_until("a file is archived", || {
        (0..20).for_each(|_| write());
        first_archived()
    });
    let verify = |continues: bool| {
        let (dir, verified) = (dir.display().to_string(), verified.display().to_string());
        let arguments = ["ledger", "verify", &dir, "--continue", &verified];
        run(&arguments[..if continues { 5 } else { 3 }])
    };
    verify(true).succeeded();
    fs::rename(&archive, &offline).expect("the archive can be moved");

    // Each write has an entry of its own, and few entries have none. So this one is near the start of the archived file.
    let old = &txids[archived_from.0 as usize];
    let receipt = |sandbox: &Sandbox| sandbox.client(0).get(&format!("/node/receipt/{old}")).expect("the node answers");
    let sandbox = restart(sandbox.stop());
    let answer = receipt(&sandbox);
    assert!(answer.status == 410 && answer.text().contains("transactions up to"), "{}", answer.text());
    let refused = verify(false);
    assert!(refused.status == 1 && refused.stderr.contains("was archived as"), "{refused:?}");
    verify(true).succeeded();
    fs::rename(&offline, &archive).expect("the archive can be moved");
    assert_eq!(receipt(&sandbox).status, 200);
    verify(false).succeeded();
}

/// The first node keeps everything in memory. The others move history to disk, and must give the same answers.
#[test]
fn ethereum_history_is_the_same_on_disk_and_in_memory() {
    let stopped = with_small_segments(Sandbox::start()).stop();
    for (node, interval) in stopped.nodes.iter().zip([0, 1, 1]) {
        node.configure([("snapshot_interval_mib", interval.into())]);
    }
    // The first node may have written some before it got its setting.
    sealed(&stopped.nodes[0].dir, "history").iter().for_each(|file| fs::remove_file(file).expect("it is listed"));
    let mut sandbox = stopped.resume();
    for _ in 0..2 {
        write_until("the other nodes have merged files", || {
            transfer_tokens(&sandbox);
            sandbox.nodes[1..].iter().all(|node| sealed(&node.dir, "history").len() > 4).then_some(())
        });
        assert_eq!(sealed(&sandbox.nodes[0].dir, "history").len(), 0);
        compare_history(all_clients(&sandbox));
        sandbox = restart(sandbox.stop());
        assert!(log(&sandbox.nodes[1].dir).contains("starting from a snapshot"), "{}", log(&sandbox.nodes[1].dir));
        compare_history(all_clients(&sandbox));
    }
}

/// A new node copies ledger and state, and then gives the same answers as the others.
#[test]
fn new_nodes_copy_the_state() {
    let stopped = with_small_segments(Sandbox::start()).stop();
    stopped.nodes.iter().for_each(|node| node.configure([("snapshot_interval_mib", 1.into())]));
    let sandbox = stopped.resume();
    write_until("nodes have history on disk", || {
        transfer_tokens(&sandbox);
        (sealed(&sandbox.nodes[0].dir, "history").len() > 2).then_some(())
    });
    write_until_copies_are_offered(&sandbox);
    let mut clients = all_clients(&sandbox);
    let mut processes = Vec::new();
    // The first one begins an epoch, whose keys the second one needs to read its copy.
    for id in [4, 5] {
        let (dir, proposal) = join_node(&sandbox, id, &format!("node-{id}.example.org:7000"));
        decide(&sandbox.dir, &proposal);
        processes.push(RunningNode::start(&dir));
        wait_until("the new node follows", || {
            let nodes = status(&sandbox);
            nodes.iter().any(|node| node.id == id && node.role.as_deref() == Some("follower")).then_some(())
        });
        let said = processes[processes.len() - 1].said();
        let expected = ["copied the ledger and the state", "starting from a snapshot"];
        assert!(expected.iter().all(|line| said.contains(line)) && !said.contains("WARN"), "{said}");
        let settings = fs::read_to_string(dir.join("node.toml")).expect("a node has settings");
        let settings: toml::Table = settings.parse().expect("it is TOML");
        let address = settings["client_address"].as_str().expect("a text");
        clients.push(Client::connect(address, &sandbox.identity).expect("the new node takes clients"));
        run(["ledger", "verify", &dir.display().to_string()]).succeeded();
    }
    compare_history(clients);
    transfer_tokens(&sandbox);
}

/// Only the last node has an undamaged ledger. The new node begins with the one that answers first, usually another one.
#[test]
fn a_failed_copy_is_repeated_with_another_node() {
    let stopped = Sandbox::start().stop();
    stopped.nodes.iter().for_each(|node| node.configure([("snapshot_interval_mib", 1.into())]));
    let sandbox = stopped.resume();
    write_until_copies_are_offered(&sandbox);
    let (dir, proposal) = join_node(&sandbox, 4, "node-4.example.org:7000");
    decide(&sandbox.dir, &proposal);
    for node in &sandbox.nodes[..2] {
        let chunk = fs::File::options().write(true).open(node.dir.join("ledger").join(file_name(LogIndex(1))));
        chunk.expect("a node has a ledger").write_all_at(b"damage", 500_000).expect("a file can be written");
    }

    let process = RunningNode::start(&dir);
    let said = wait_until("the node starts", || Some(process.said()).filter(|said| said.contains("from a snapshot")));
    assert!(said.contains("copied the ledger and the state") && !said.contains("the whole ledger"), "{said}");
}

/// Lets each block of [`transfer_tokens`] complete a run, and two such calls a segment.
fn with_small_segments(sandbox: Sandbox) -> Sandbox {
    sandbox.decide("action = 'set_segment_size'\nbytes = 1048576");
    sandbox
}

/// Adds about two megabytes of history.
fn transfer_tokens(sandbox: &Sandbox) {
    sandbox.synod(&["bench", "erc20", "--transactions", "3000", "--batch", "50", "--depth", "20"]).succeeded();
}

/// Writes until all nodes have a snapshot whose digest is in the ledger. The leader adds the digest to a later block.
pub fn write_until_copies_are_offered(sandbox: &Sandbox) {
    let mut clients = all_clients(sandbox);
    write_until("all nodes offer a copy", || {
        assert_eq!(clients[0].put("/app/log/2", vec![b'x'; 60_000]).expect("the node answers").status, 200);
        clients.iter_mut().all(has_confirmed_state).then_some(())
    });
}

/// Whether the node has computed a digest of its state that is also in the ledger.
pub fn has_confirmed_state(client: &mut Client) -> bool {
    let metrics = client.get("/node/metrics").expect("the node answers").text();
    let entry = metrics.lines().find_map(|line| line.strip_prefix("synod_state_confirmed_entry "));
    entry.expect("nodes have this metric") != "0"
}

pub fn all_clients(sandbox: &Sandbox) -> Vec<Client> {
    (0..sandbox.nodes.len()).map(|node| sandbox.client(node)).collect()
}

/// Compares blocks, receipts and logs of several nodes, from the first block to the latest.
pub fn compare_history(mut clients: Vec<Client>) {
    let number = |value: &Value| u64::from_str_radix(&value.as_str().expect("a number")[2..], 16).expect("hexadecimal");
    let head = wait_until("all nodes have the same head", || {
        let mut heads = clients.iter_mut().map(|client| {
            let body = json!({"jsonrpc": "2.0", "id": 1, "method": "eth_blockNumber", "params": []}).to_string();
            client.post("/app/evm/main", &body).expect("the node answers").json()["result"].clone()
        });
        let first = heads.next()?;
        heads.all(|head| head == first).then(|| number(&first))
    });
    let mut ask = |method: &str, params: Value| {
        let body = json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": params}).to_string();
        let answers = clients.iter_mut().map(|client| {
            let answer = client.post("/app/evm/main", &body).expect("the node answers").json();
            assert!(answer["result"] != Value::Null, "{method} {params}: {answer}");
            answer["result"].clone()
        });
        let answers: Vec<Value> = answers.collect();
        assert!(answers.iter().all(|answer| *answer == answers[0]), "{method} {params}");
        answers[0].clone()
    };
    for block in (0..=head).step_by((head as usize / 20).max(1)) {
        let at = format!("{block:#x}");
        let full = ask("eth_getBlockByNumber", json!([at, true]));
        ask("eth_getBlockByHash", json!([full["hash"], false]));
        ask("eth_getBlockReceipts", json!([at]));
        ask("eth_getLogs", json!([{"fromBlock": at, "toBlock": at}]));
        for transaction in full["transactions"].as_array().expect("a list").iter().take(2) {
            ask("eth_getTransactionByHash", json!([transaction["hash"]]));
            let receipt = ask("eth_getTransactionReceipt", json!([transaction["hash"]]));
            if let Some(log) = receipt["logs"].get(0) {
                let filter = json!({"address": log["address"], "topics": log["topics"], "fromBlock": "earliest"});
                ask("eth_getLogs", json!([filter]));
            }
        }
    }
}

/// Writes about half of the interval. Returns the ID of the last transaction.
fn write(sandbox: &Sandbox, round: usize) -> String {
    let mut client = sandbox.client(0);
    let mut txid = String::new();
    for key in 0..64 {
        let message = message(round, key);
        let answer = client.put(&format!("/app/log/{}", 100 * round + key), &message).expect("the node answers");
        assert_eq!(answer.status, 200, "{}", answer.text());
        txid = answer.header("synod-txid").expect("a write has an ID").to_owned();
    }
    txid
}

fn message(round: usize, key: usize) -> String {
    format!("{round} {key} ").repeat(MESSAGE_BYTES / 4)[..MESSAGE_BYTES].to_owned()
}

/// Every node has the messages and the receipts from before its snapshot and after it, and accepts more.
fn check(sandbox: &Sandbox, first: &str, last: &str) {
    for node in 0..sandbox.nodes.len() {
        let mut client = sandbox.client(node);
        for round in [0, 2] {
            let read = client.send("GET", &format!("/app/log/{}", 100 * round + 63), &[("synod-at-least", last)], b"");
            assert_eq!(read.expect("the node answers").text(), message(round, 63));
        }
        for txid in [first, last] {
            sandbox.synod(&["receipt", "get", txid]).succeeded();
        }
    }
    write(sandbox, 3);
}

fn restart(stopped: Stopped) -> Sandbox {
    for node in &stopped.nodes {
        fs::write(node.dir.join("log"), "").expect("a log is writable");
    }
    stopped.resume()
}

fn log(dir: &Path) -> String {
    fs::read_to_string(dir.join("log")).expect("a node has a log")
}

/// The complete files whose names start with `kind`, oldest first.
pub fn sealed(dir: &Path, kind: &str) -> Vec<PathBuf> {
    let entries = fs::read_dir(dir.join("ledger")).expect("a node has a ledger");
    let names = entries.map(|entry| entry.expect("an entry is readable").file_name());
    let names = names.map(|name| name.into_string().expect("names are ASCII"));
    let mut names: Vec<_> = names.filter(|name| name.starts_with(kind) && name.ends_with(".sealed")).collect();
    names.sort();
    names.into_iter().map(|name| dir.join("ledger").join(name)).collect()
}
