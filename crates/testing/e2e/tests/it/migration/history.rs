//! Files with Ethereum's older blocks, and a snapshot that lists them. Only node 1 keeps both, and the others apply the ledger.

use std::path::PathBuf;
use std::thread;
use std::time::{Duration, Instant};

use synod_e2e::{Sandbox, status, wait_until, write_until};

use super::network::reconfigure;
use crate::snapshots::{all_clients, compare_history, has_confirmed_state, sealed};

/// The ledger exceeds the smallest interval between snapshots already. So this adds little, because the repository keeps every byte.
pub fn record(sandbox: Sandbox) -> Sandbox {
    sandbox.decide("action = 'set_segment_size'\nbytes = 65536");
    let sandbox = reconfigure(sandbox, "snapshot_interval_mib", 1.into());
    write_until("all nodes have confirmed the snapshot", || {
        sandbox.put(2, "small");
        all_clients(&sandbox).iter_mut().all(has_confirmed_state).then_some(())
    });
    assert!(!sealed(&sandbox.nodes[0].dir, "history").is_empty());
    sandbox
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
