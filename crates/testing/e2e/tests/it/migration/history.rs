//! Files with Ethereum's older blocks, and a snapshot that lists them. Only node 1 keeps both, and the others apply the ledger.

use synod_e2e::{Sandbox, write_until};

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
