//! Restarts after crashes, and after rollbacks by the host.

use std::time::Duration;

use synod_node::{Query, QueryAnswer, Refusal, StartError, StopReason, TxStatus};
use synod_types::{ActorId, NodeId, View};

use crate::harness::disks::Image;
use crate::harness::{Cluster, put};
use crate::membership::others;

/// Disconnects the nodes in `apart` from all others and from each other.
fn isolate(cluster: &mut Cluster, apart: &[NodeId]) {
    cluster.reconnect();
    for node in apart {
        cluster.partition(&[*node], &(1..=5).map(NodeId).filter(|other| other != node).collect::<Vec<_>>());
    }
}

#[test]
fn restarted_networks_elect_within_the_shortest_timeout() {
    let mut cluster = Cluster::new(5);
    cluster.run_until_leader();
    cluster.run_idle();
    cluster.restart_all();
    let restarted = cluster.now();
    cluster.run_until_leader();
    assert!(cluster.now().since(restarted) < Duration::from_millis(600));
}

#[test]
fn restarted_followers_do_not_depose_the_leader() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.run_until_leader();
    let (view, follower) = (cluster.status(leader).view, others(&cluster, &[leader])[0]);
    cluster.silence(leader, follower);
    cluster.restart(follower);
    cluster.run_for(Duration::from_secs(3));
    assert_eq!(cluster.status(leader).view, view);
}

/// A leader of a later view replaces acknowledged entries with entries of an earlier view, and a crash keeps only
/// these. So the log ends in an earlier view than the acknowledgement. After the node has reached another view, it has
/// no trace of the replacement. The leader that saw the acknowledgement is still running.
#[test]
fn truncated_logs_are_not_mistaken_for_rollbacks() {
    let mut cluster = Cluster::new(5);
    let first = cluster.run_until_leader();
    cluster.write(first, 1, put(1, "everywhere")).unwrap();
    cluster.run_idle();
    let base = cluster.entries(first);

    // Only the first leader and one follower have two more blocks.
    let friend = others(&cluster, &[first])[0];
    let majority = others(&cluster, &[first, friend]);
    cluster.partition(&[first, friend], &majority);
    for key in [2, 3] {
        cluster.ask(first, put(key, "of an early view"));
        cluster.run_for(Duration::from_millis(20));
    }
    assert_eq!(cluster.entries(friend), base + 2);

    // The others elect a second leader. One of them acknowledges its first entries, one lacks them.
    let second = cluster.run_until_one_leads(&majority, View(0));
    let later = cluster.status(second).view;
    let [node, lacking] = others(&cluster, &[first, friend, second])[..] else { panic!("five nodes") };
    cluster.partition(&[second], &[lacking]);
    cluster.run_for(Duration::from_millis(20));
    assert_eq!(cluster.disk_end(node), (base + 2, later));
    assert_eq!(cluster.entries(lacking), base);

    // A third leader has the early blocks and replaces the acknowledged entries. The node crashes during the
    // replacement.
    isolate(&mut cluster, &[second, node]);
    let third = cluster.run_until_one_leads(&[first, friend], later);
    cluster.run_idle();
    cluster.crash_in_next_append(node, 2);
    isolate(&mut cluster, &[second]);
    cluster.run_until_down(node);
    let (index, view) = cluster.disk_end(node);
    assert!(index == base + 2 && view < later, "entry {index} of view {view}");

    // The node restarts, votes in another view, and crashes again.
    cluster.crash_in_next_append(node, 0);
    isolate(&mut cluster, &[second, third]);
    cluster.start(node);
    cluster.run_until_down(node);
    assert_eq!(cluster.disk_end(node), (index, view));

    cluster.start(node);
    isolate(&mut cluster, &[]);
    cluster.run_idle();
    assert_eq!(cluster.stop_reason(node), None);
    let answer = cluster.write(node, 9, put(9, "after all")).unwrap();
    cluster.run_idle();
    for node in (1..=5).map(NodeId) {
        assert_eq!(cluster.status(node).committed, answer.txid, "node {node}");
        assert_eq!(cluster.read(node, 2), Some("of an early view".into()));
    }
}

/// A leader, a follower, and an old disk image of the follower. The image lacks a block that the follower has
/// acknowledged in the same view.
fn with_an_old_image(nodes: u64, place: usize) -> (Cluster, NodeId, NodeId, Image) {
    let mut cluster = Cluster::new(nodes);
    let leader = cluster.run_until_leader();
    cluster.write(leader, 1, put(1, "before")).unwrap();
    cluster.run_idle();
    let follower = others(&cluster, &[leader])[place];
    let image = cluster.image(follower);
    cluster.write(leader, 2, put(1, "after")).unwrap();
    (cluster, leader, follower, image)
}

#[test]
fn followers_rolled_back_within_a_view_are_refused() {
    for (nodes, place) in [(3, 0), (3, 1), (5, 0), (5, 1), (5, 2), (5, 3)] {
        let (mut cluster, _, follower, image) = with_an_old_image(nodes, place);
        cluster.run_idle();
        cluster.start_from(follower, image).unwrap();
        cluster.run_until_down(follower);
        let reason = cluster.stop_reason(follower);
        assert!(matches!(reason, Some(StopReason::DiskRolledBack { node, .. }) if node == follower), "{reason:?}");
    }
}

#[test]
fn rollbacks_are_detected_after_the_leader_is_gone() {
    let (mut cluster, leader, follower, image) = with_an_old_image(3, 0);
    cluster.run_idle();
    cluster.stop(leader);
    let witness = others(&cluster, &[follower])[0];
    cluster.start_from(follower, image).unwrap();
    cluster.run_until_down(follower);
    let reason = cluster.stop_reason(follower);
    assert!(
        matches!(reason, Some(StopReason::DiskRolledBack { node, witness: by, .. }) if (node, by) == (follower, witness)),
        "{reason:?}"
    );
}

/// The node stopped before it announced its synced end, and so did the leader that knew it. The node announced it after
/// its next start.
#[test]
fn starting_nodes_announce_their_synced_end() {
    let (mut cluster, leader, follower, image) = with_an_old_image(3, 0);
    cluster.stop(leader);
    let own = cluster.image(follower);
    cluster.start_from(follower, own).unwrap();
    cluster.run_for(Duration::from_millis(1));
    cluster.start_from(follower, image).unwrap();
    cluster.run_until_down(follower);
    assert!(matches!(cluster.stop_reason(follower), Some(StopReason::DiskRolledBack { .. })));
}

#[test]
fn leaders_rolled_back_within_their_view_are_refused() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.run_until_leader();
    cluster.write(leader, 1, put(1, "before")).unwrap();
    cluster.run_idle();
    let image = cluster.image(leader);
    cluster.write(leader, 2, put(1, "after")).unwrap();
    cluster.run_idle();
    cluster.start_from(leader, image).unwrap();
    cluster.run_until_down(leader);
    assert!(matches!(cluster.stop_reason(leader), Some(StopReason::DiskRolledBack { .. })));
}

/// Only the leader has seen the acknowledgement, and is disconnected immediately. The node continues in another view.
/// The rollback is detected when the leader is back.
#[test]
fn rollbacks_are_detected_by_a_late_witness() {
    let (mut cluster, leader, follower, image) = with_an_old_image(3, 0);
    let third = others(&cluster, &[leader, follower])[0];
    cluster.partition(&[leader], &[follower, third]);
    let view = cluster.status(leader).view;
    cluster.start_from(follower, image).unwrap();
    cluster.run_until_one_leads(&[follower, third], view);
    cluster.run_idle();
    assert_eq!(cluster.stop_reason(follower), None, "no peer could know");
    cluster.reconnect();
    cluster.run_until_down(follower);
    assert!(matches!(cluster.stop_reason(follower), Some(StopReason::DiskRolledBack { .. })));
}

/// The host rolls back only the log or only the vote record.
#[test]
fn logs_and_vote_records_of_different_ages_are_refused() {
    let (mut cluster, leader, follower, old) = with_an_old_image(3, 0);
    let view = cluster.status(leader).view;
    cluster.stop(leader);
    cluster.run_until_one_leads(&others(&cluster, &[]), view);
    cluster.run_idle();
    let new = cluster.image(follower);
    let mixed = cluster.start_from(follower, Image { log: old.log.clone(), vote: new.vote.clone() });
    assert!(matches!(mixed, Err(StartError::LogRolledBack { node, .. }) if node == follower), "{mixed:?}");
    let mixed = cluster.start_from(follower, Image { log: new.log.clone(), vote: old.vote });
    assert!(matches!(mixed, Err(StartError::VoteRecordRolledBack { node, .. }) if node == follower), "{mixed:?}");
    cluster.start_from(follower, new).unwrap();
    cluster.run_until_leader();
}

/// Only the host could claim otherwise.
#[test]
fn starting_nodes_report_no_commits_until_peers_confirm_the_disk() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.run_until_leader();
    let txid = cluster.write(leader, 1, put(1, "committed")).unwrap().txid;
    cluster.run_idle();
    let node = others(&cluster, &[leader])[0];
    cluster.partition(&[node], &others(&cluster, &[node]));
    cluster.restart(node);
    cluster.run_for(Duration::from_secs(3));
    for query in [Query::Transaction(txid), Query::Receipt(txid, ActorId::default()), Query::ReadIndex] {
        assert_eq!(cluster.query(node, query), Err(Refusal::Starting));
    }
    assert!(matches!(cluster.query(node, Query::Status), Ok(QueryAnswer::Status(_))));
    cluster.reconnect();
    cluster.run_for(Duration::from_secs(3));
    let committed = QueryAnswer::Transaction(TxStatus::Committed);
    assert_eq!(cluster.query(node, Query::Transaction(txid)), Ok(committed));
    assert!(cluster.query(node, Query::Receipt(txid, ActorId::default())).is_ok());
}

#[test]
fn the_witness_of_an_unnoticed_rollback_reports_it() {
    let mut cluster = Cluster::new(3);
    let witness = cluster.run_until_leader();
    cluster.write(witness, 1, put(7, "kept")).unwrap();
    cluster.run_for(Duration::from_secs(1));
    let others: Vec<_> = cluster.nodes().filter(|node| *node != witness).collect();
    let images: Vec<_> = others.iter().map(|node| cluster.image(*node)).collect();
    for id in 2..6 {
        cluster.write(witness, id, put(7, "lost")).unwrap();
    }
    let view = cluster.status(witness).view;
    (1..=3).for_each(|node| cluster.stop(NodeId(node)));
    for (node, image) in others.iter().zip(images) {
        cluster.start_from(*node, image).unwrap();
    }
    cluster.run_until_one_leads(&others, view);
    cluster.start(witness);
    cluster.run_for(Duration::from_secs(10));
    assert_eq!(cluster.refused_entries, [(witness, synod_node::EntryFault::OtherHistory)]);
}

/// The others forget the election of the witness too, so they elect a second leader for its view.
#[test]
fn the_witness_reports_a_second_leader_of_its_view() {
    let mut cluster = Cluster::new(3);
    let first = cluster.run_until_leader();
    cluster.run_idle();
    let before = cluster.status(first).view;
    let images: Vec<_> = cluster.nodes().map(|node| (node, cluster.image(node))).collect();
    cluster.restart_all();
    let witness = cluster.run_until_leader();
    cluster.write(witness, 1, put(7, "lost")).unwrap();
    let view = cluster.status(witness).view;
    let others = others(&cluster, &[witness]);
    (1..=3).for_each(|node| cluster.stop(NodeId(node)));
    for (node, image) in images.into_iter().filter(|(node, _)| *node != witness) {
        cluster.start_from(node, image).unwrap();
    }

    let leader = cluster.run_until_one_leads(&others, before);
    assert_eq!(cluster.status(leader).view, view);
    cluster.write(leader, 2, put(7, "other")).unwrap();
    cluster.start(witness);
    cluster.run_for(Duration::from_secs(10));
    assert_eq!(cluster.refused_entries, [(witness, synod_node::EntryFault::OtherHistory)]);
}

/// The crash leaves the node with a log below the entry that it has acknowledged, and no remaining node has a higher one.
#[test]
fn two_nodes_elect_a_leader_after_an_interrupted_replacement_of_entries() {
    let mut cluster = Cluster::new(3);
    let node = cluster.run_until_leader();
    cluster.write(node, 1, put(1, "committed")).unwrap();
    cluster.run_idle();
    let committed = cluster.disk_end(node);
    isolate(&mut cluster, &[node]);
    cluster.ask(node, put(2, "replaced"));
    let lost = cluster.run_until_one_leads(&others(&cluster, &[node]), committed.1);
    let other = others(&cluster, &[node, lost])[0];
    assert_eq!(cluster.entries(node), committed.0 + 1);

    cluster.crash_in_next_append(node, 0);
    isolate(&mut cluster, &[other]);
    cluster.run_until_down(node);
    assert_eq!([node, other].map(|node| cluster.disk_end(node)), [committed; 2]);

    cluster.stop(lost);
    cluster.start(node);
    isolate(&mut cluster, &[]);
    let leader = cluster.run_until_leader();
    cluster.write(leader, 3, put(3, "after all")).unwrap();
    assert_eq!(cluster.read(leader, 1), Some("committed".into()));
}
