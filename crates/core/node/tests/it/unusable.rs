//! A leader with invalid blocks.

use std::time::Duration;

use synod_node::{EntryFault, Role};

use crate::harness::{Cluster, put};

#[test]
fn leaders_of_invalid_blocks_are_replaced() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.run_until_leader();
    cluster.write(leader, 1, put(7, "short")).unwrap();
    cluster.corrupted = Some(leader);
    let long = "long ".repeat(2_000);
    let began = cluster.now();
    cluster.write(leader, 2, put(7, &long)).unwrap();
    assert!(cluster.now().since(began) < Duration::from_secs(3), "{:?}", cluster.now());
    assert_ne!(cluster.status(leader).role, Role::Leader);
    let faults: Vec<_> = cluster.refused_entries.iter().map(|(_, fault)| *fault).collect();
    assert_eq!(faults, [EntryFault::Invalid; 2], "each follower reports it once");
    cluster.run_for(Duration::from_secs(1));
    for node in cluster.nodes() {
        assert_eq!(cluster.read(node, 7).as_ref(), Some(&long), "node {node}");
    }
}
