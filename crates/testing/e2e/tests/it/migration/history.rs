//! Files with Ethereum's older blocks, and a snapshot that lists them. Only node 1 keeps both, and the others apply the ledger.

use std::path::PathBuf;
use std::thread;
use std::time::{Duration, Instant};

use synod_e2e::{Sandbox, status, wait_until, write_until};

use crate::snapshots::{all_clients, compare_history, sealed, write_until_copies_are_offered};

/// Needs the smallest interval between snapshots. It writes in small steps, because the repository keeps every byte.
pub fn record(sandbox: &Sandbox) {
    let dir = &sandbox.nodes[0].dir;
    write_until("node 1 has history on disk", || {
        sandbox.synod(&["bench", "erc20", "--transactions", "200", "--batch", "50"]).succeeded();
        (!sealed(dir, "history").is_empty()).then_some(())
    });
    let earlier = sealed(dir, "snapshot").pop();
    write_until("node 1 has a snapshot that lists the history", || {
        sandbox.put(2, &"x".repeat(60_000));
        (sealed(dir, "snapshot").pop() != earlier).then_some(())
    });
    write_until_copies_are_offered(sandbox);
}

/// Node 1 has kept the release's files, and gives the same answers as the nodes that have executed the ledger.
pub fn check(sandbox: &Sandbox) {
    let node = &sandbox.nodes[0];
    assert!(!sealed(&node.dir, "history").is_empty());
    // A node drops its snapshot, and says this, if it cannot use a file that the snapshot lists.
    assert!(!node.log().contains("applying the whole ledger"), "{}", node.log());
    compare_history(all_clients(sandbox));
}

/// Raises the protocol to 7, and kills node 1 once it has begun to convert its history. All nodes convert their different files to
/// segments, and give the same answers from them.
pub fn upgrade(sandbox: &Sandbox) {
    let (first, dir) = (status(sandbox).remove(0), &sandbox.nodes[0].dir);
    let last_old_file = sealed(dir, "history").pop();
    let kill_halfway = || {
        let begun = Instant::now();
        let is_new = |file: &PathBuf| Some(file) > last_old_file.as_ref();
        // The usual pause between two looks would outlast the conversion.
        while sealed(dir, "history").into_iter().filter(is_new).count() < 4 {
            assert!(begun.elapsed() < Duration::from_secs(120), "node 1 writes no segments");
            thread::sleep(Duration::from_millis(1));
        }
        first.kill();
    };
    let small_segments = "[[action]]\naction = 'set_segment_size'\nbytes = 16384";
    thread::scope(|scope| {
        scope.spawn(kill_halfway);
        sandbox.decide(&format!("action = 'set_protocol'\nnumber = 7\n{small_segments}"));
    });
    wait_until("all nodes have converted their history", || {
        let is_converted = sandbox.nodes.iter().all(|node| node.log().contains("all history is in segments"));
        (is_converted && status(sandbox)[0].committed.is_some()).then_some(())
    });
    sandbox.decide("action = 'set_segment_size'");
    compare_history(all_clients(sandbox));
}
