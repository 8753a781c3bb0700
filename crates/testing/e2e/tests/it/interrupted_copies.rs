//! A copy continues after a broken connection. But a new node keeps nothing of one that the co-signers have not confirmed.

use std::fs;
use std::io::{self, Read};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::path::Path;
use std::thread;

use synod_e2e::{RunningNode, Sandbox, decide, join_node, status, wait_until};
use synod_types::LogIndex;
use synod_types::chunk::file_name;

use crate::segments::{confirm_next_snapshot, wait_for, with_history};
use crate::snapshots::write_until_copies_are_offered;

#[test]
fn a_node_joins_after_a_stop_and_a_kill_during_its_copy() {
    let stopped = Sandbox::with_arguments(&["--cosigned", "--signed-requests=false"]).stop();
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

/// No connection carries the whole copy.
#[test]
fn a_copy_continues_after_its_connection_has_broken() {
    let sandbox = with_history(&[]);
    for key in 10..50 {
        sandbox.put(key, &"x".repeat(60_000));
    }
    confirm_next_snapshot(&sandbox);
    let (dir, proposal) = join_node(&sandbox, 4, "node-4.example.org:7000");
    decide(&sandbox.dir, &proposal);
    let ledger_size = fs::metadata(sandbox.nodes[0].dir.join("ledger").join(file_name(LogIndex(1)))).unwrap().len();
    let file = dir.join("node.toml");
    let mut settings: toml::Table = fs::read_to_string(&file).unwrap().parse().unwrap();
    for (_, address) in settings["peers"].as_table_mut().unwrap().iter_mut() {
        // The state has 2.4 MB.
        *address = break_after(ledger_size + (1 << 20), address.as_str().unwrap().to_owned()).into();
    }
    fs::write(&file, settings.to_string()).unwrap();

    let node = RunningNode::start(&dir);
    wait_for(&node, "the node is running");
    let said = node.said();
    for line in ["asking for the rest of the copy", "copied the ledger and the state", "starting from a snapshot"] {
        assert!(said.contains(line), "{line}: {said}");
    }
    assert!(!said.contains("cannot copy"), "{said}");
}

/// The address of a proxy that closes each connection after this many `bytes` from `target`.
fn break_after(bytes: u64, target: String) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let forward = |from: TcpStream, mut to: TcpStream, bytes: u64| {
        thread::spawn(move || {
            let _ = io::copy(&mut from.take(bytes), &mut to);
            let _ = to.shutdown(Shutdown::Both);
        })
    };
    thread::spawn(move || {
        for client in listener.incoming().flatten() {
            let Ok(server) = TcpStream::connect(&target) else { continue };
            forward(client.try_clone().unwrap(), server.try_clone().unwrap(), u64::MAX);
            forward(server, client, bytes);
        }
    });
    address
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
