//! Requests and leadership with clocks that differ between nodes.

use std::time::Duration;

use synod_governance::protocol::LATEST;
use synod_ledger::SealedBlock;
use synod_node::{EntryFault, Event, REQUEST_ID_WINDOW, Role};
use synod_types::{Decode, NodeId, Time};

use crate::harness::{Cluster, put};

#[test]
fn retries_run_once_when_the_next_clock_is_ahead() {
    let (mut cluster, slow) = Cluster::led_by_clock_ahead(3, -(REQUEST_ID_WINDOW.as_secs() as i64) - 10);
    let first = cluster.write(slow, 9, put(7, "once")).unwrap();
    cluster.stop(slow);
    let fast = cluster.run_until_leader();
    // Block times now come from the fast clock, so the request IDs in the slow leader's blocks look old.
    cluster.write(fast, 10, put(7, "later")).unwrap();
    assert_eq!(cluster.write(fast, 9, put(7, "once")).unwrap(), first);
    cluster.restart(fast);
    let next = cluster.run_until_leader();
    assert_eq!(cluster.write(next, 9, put(7, "once")).unwrap(), first, "after a restart");
    assert_eq!(cluster.read(next, 7), Some("later".into()));
}

#[test]
fn request_ids_expire_after_their_window() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.run_until_leader();
    let first = cluster.write(leader, 9, put(7, "once")).unwrap();
    let seconds = REQUEST_ID_WINDOW.as_secs() as u8;
    for second in 0..seconds {
        cluster.run_for(Duration::from_secs(1));
        cluster.write(leader, 100 + second, put(1, "tick")).unwrap();
    }
    assert_eq!(cluster.write(leader, 9, put(7, "once")).unwrap(), first);
    cluster.run_for(Duration::from_secs(1));
    cluster.write(leader, 99, put(1, "tick")).unwrap();
    assert_ne!(cluster.write(leader, 9, put(7, "once")).unwrap(), first);
}

#[test]
fn retries_run_once_when_the_clock_is_set_forward() {
    let mut cluster = Cluster::new(1);
    let leader = cluster.run_until_leader();
    let first = cluster.write(leader, 9, put(7, "once")).unwrap();
    cluster.set_clock_forward(leader, 3_600);
    cluster.write(leader, 10, put(7, "later")).unwrap();
    assert_eq!(cluster.write(leader, 9, put(7, "once")).unwrap(), first);
}

#[test]
fn leaders_with_fast_clocks_step_down() {
    let (mut cluster, fast) = Cluster::led_by_clock_ahead(3, 300);
    let follower = cluster.nodes().find(|node| *node != fast).unwrap();
    let began = cluster.now();
    for (id, node) in [(1, follower), (2, fast)] {
        cluster.write(node, id, put(u64::from(id), "gone on")).unwrap();
        // The leader steps down after at most two of its minimum election timeouts. The others elect a successor after
        // at most one second.
        assert!(cluster.now().since(began) < Duration::from_secs(3), "through {node}: {:?}", cluster.now());
    }
    assert_ne!(cluster.run_until_leader(), fast);
    cluster.run_for(Duration::from_secs(20));
    assert_ne!(cluster.run_until_leader(), fast, "and it does not come back");
    assert_eq!(cluster.read(fast, 2), Some("gone on".into()), "but follows");
}

#[test]
fn followers_with_slow_clocks_lag_until_the_clock_is_corrected() {
    let leader = Cluster::new(3).run_until_leader();
    let slow = (1..=3).map(NodeId).find(|node| *node != leader).unwrap();
    let mut cluster = Cluster::with_clock(3, slow, -70);
    assert_eq!(cluster.run_until_leader(), leader);
    let first = cluster.write(leader, 1, put(7, "without it")).unwrap();
    cluster.run_for(Duration::from_secs(5));
    assert!(cluster.status(slow).committed < first.txid);
    assert_eq!(cluster.status(leader).role, Role::Leader, "two of three are enough");
    assert_eq!(cluster.refused_entries, [(slow, EntryFault::TimeAhead)], "its operator learns why, once");

    cluster.set_clock_forward(slow, 70);
    cluster.run_for(Duration::from_secs(2));
    assert_eq!(cluster.status(slow).committed, first.txid);
    assert_eq!(cluster.status(slow).leader, cluster.status(leader).leader);
}

/// Lets all nodes compare their clocks. Only the host of `wrong` is `seconds` ahead.
fn compare_clocks(cluster: &mut Cluster, wrong: NodeId, seconds: i64) {
    for node in cluster.nodes() {
        for peer in cluster.nodes().filter(|peer| *peer != node) {
            cluster.event(node, Event::PeerProtocol { peer, protocol: LATEST });
        }
    }
    // The first call only delivers those events.
    for node in cluster.nodes().chain(cluster.nodes()) {
        let error = if node == wrong { seconds * 1_000_000 } else { 0 };
        cluster.compare_clocks(node, Time(cluster.now().0.checked_add_signed(error).unwrap()));
    }
}

/// Checks that the last block of `node` has the true time.
fn assert_true_time(cluster: &Cluster, node: NodeId) {
    let time = SealedBlock::from_shared(&cluster.log(node).last().unwrap().payload).unwrap().header.time;
    assert!(time.0.abs_diff(cluster.now().0) < 2_000_000, "{time:?} at {:?}", cluster.now());
}

#[test]
fn a_node_with_a_wrong_clock_leads_with_the_true_time() {
    let first = Cluster::new(3).run_until_leader();
    for seconds in [5, 35, 70, 3_600, 100_000_000].into_iter().flat_map(|seconds| [seconds, -seconds]) {
        let mut cluster = Cluster::with_clock(3, first, seconds);
        compare_clocks(&mut cluster, first, seconds);
        assert_eq!(cluster.run_until_leader(), first);
        cluster.write(first, 1, put(7, "written")).unwrap();
        assert_true_time(&cluster, first);
        assert_eq!(cluster.refused_entries, []);
    }
}

#[test]
fn a_follower_whose_clock_has_stood_still_catches_up() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.run_until_leader();
    let frozen = cluster.nodes().find(|node| *node != leader).unwrap();
    compare_clocks(&mut cluster, frozen, 0);
    let frozen_at = cluster.now();
    cluster.skip(Duration::from_secs(3_600), |node, now| if node == frozen { frozen_at } else { now });
    let leader = cluster.run_until_leader();
    cluster.submit(leader, 1_000, 1, put(7, "written"));
    cluster.run_for(Duration::from_secs(1));
    assert_eq!(cluster.read(frozen, 7), None);
    compare_clocks(&mut cluster, frozen, -3_600);
    cluster.run_for(Duration::from_secs(10));
    assert_eq!(cluster.read(frozen, 7), Some("written".into()));
}

#[test]
fn a_network_works_while_its_last_block_is_far_ahead() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.run_until_leader();
    cluster.write(leader, 1, put(7, "ahead")).unwrap();
    cluster.run_idle();
    let nodes: Vec<_> = cluster.nodes().collect();
    for node in &nodes {
        cluster.stop(*node);
        cluster.set_clock_forward(*node, -3_600);
    }
    nodes.into_iter().for_each(|node| cluster.start(node));
    let leader = cluster.run_until_leader();
    cluster.write(leader, 2, put(7, "corrected")).unwrap();
    assert_eq!(cluster.refused_entries, []);
}
