//! Small clusters with an instant network and instant disks: writes, retries, reads and restarts. The simulation tests
//! faults of networks and disks.

#![expect(clippy::unwrap_used, reason = "a test stops at what it does not expect")]

mod added_adapters;
mod block_interval;
mod certified_snapshots;
mod claims;
mod clocks;
mod cosigning;
mod departures;
mod disk_space;
mod drift;
mod epochs;
mod expiry;
mod floods;
mod forgetting;
mod forwarding;
mod gas;
mod governance;
mod harness;
mod health;
mod interrupted;
mod joins;
mod keys;
mod leases;
mod membership;
mod organisation;
mod pause;
mod pipeline;
mod protocol;
mod quorum_check;
mod quota;
mod reads;
mod recover;
mod refused;
mod relayed;
mod reports;
mod restarts;
mod rotation;
mod salts;
mod session_validity;
mod settings;
mod shared_snapshots;
mod signed_batches;
mod skipped_views;
mod snapshots;
mod trials;
mod turns;
mod unlisted_peers;
mod unusable;
mod vault_leases;
mod vetoes;
mod write_ahead;

use synod_node::{Query, QueryAnswer, Refusal, Role, TxStatus};
use synod_types::{ActorId, TxId};

use harness::{Cluster, put};

#[test]
fn three_nodes_elect_one_leader_and_commit_a_write_everywhere() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.run_until_leader();
    let answer = cluster.write(leader, 1, put(7, "hello")).unwrap();
    assert_eq!(answer.replies[0].status, 200);
    cluster.run_idle();
    for node in cluster.nodes() {
        assert_eq!(cluster.status(node).committed, answer.txid);
        assert_eq!(cluster.read(node, 7), Some("hello".into()), "node {node}");
    }
    assert_eq!(cluster.nodes().filter(|node| cluster.status(*node).role == Role::Leader).count(), 1);
}

#[test]
fn a_single_node_is_its_own_quorum() {
    let mut cluster = Cluster::new(1);
    let leader = cluster.run_until_leader();
    cluster.write(leader, 1, put(7, "alone")).unwrap();
    assert_eq!(cluster.read(leader, 7), Some("alone".into()));
}

#[test]
fn a_follower_forwards_writes_and_answers_them() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.run_until_leader();
    let follower = cluster.nodes().find(|node| *node != leader).unwrap();
    let answer = cluster.write(follower, 1, put(7, "through a follower")).unwrap();
    assert!(answer.txid.seqno.0 >= 2);
    assert_eq!(cluster.read(follower, 7), Some("through a follower".into()));
}

#[test]
fn retries_run_once_and_get_the_same_response() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.run_until_leader();
    let first = cluster.write(leader, 9, put(7, "once")).unwrap();
    cluster.write(leader, 10, put(7, "later")).unwrap();
    for node in cluster.nodes().collect::<Vec<_>>() {
        assert_eq!(cluster.write(node, 9, put(7, "once")).unwrap(), first, "node {node}");
    }
    cluster.run_idle();
    assert_eq!(cluster.read(leader, 7), Some("later".into()));
}

#[test]
fn reused_request_ids_are_rejected_at_every_stage() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.run_until_leader();
    let reused = Err(Refusal::RequestIdReused);
    let both = cluster.write_at_once(leader, 9, &[put(7, "once"), put(7, "other"), put(7, "once")]);
    let first = both[0].clone().unwrap();
    assert_eq!(both, [Ok(first.clone()), reused.clone(), Ok(first.clone())], "in the same block");
    for node in cluster.nodes().collect::<Vec<_>>() {
        assert_eq!(cluster.write(node, 9, put(7, "other")), reused, "node {node}, from memory");
    }
    cluster.restart(leader);
    let leader = cluster.run_until_leader();
    assert_eq!(cluster.write(leader, 9, put(8, "once")), reused, "at a leader that has it from the ledger");
    assert_eq!(cluster.write(leader, 9, put(7, "once")), Ok(first));
    assert_eq!(cluster.read(leader, 7), Some("once".into()));
}

#[test]
fn unknown_actors_are_rejected_at_ordering() {
    let mut cluster = Cluster::new(1);
    let leader = cluster.run_until_leader();
    assert_eq!(cluster.write_as_unknown_actor(leader, put(7, "let me in")), Err(Refusal::NotAuthorized));
    assert_eq!(cluster.read(leader, 7), None);
}

#[test]
fn a_refused_call_takes_no_seqno() {
    let mut cluster = Cluster::new(1);
    let leader = cluster.run_until_leader();
    let before = cluster.write(leader, 1, put(7, "kept")).unwrap();
    let refused = cluster.write(leader, 2, harness::refused_call()).unwrap();
    assert_eq!((refused.replies[0].status, refused.txid), (400, before.txid));
    assert_eq!(cluster.status(leader).last, before.txid);
}

#[test]
fn only_committed_transactions_have_receipts() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.run_until_leader();
    let answer = cluster.write(leader, 1, put(7, "proved")).unwrap();
    let Ok(QueryAnswer::Receipt(receipt, _)) = cluster.query(leader, Query::Receipt(answer.txid, ActorId::default()))
    else {
        panic!("no receipt")
    };
    cluster.verify_receipt(&receipt, answer.txid);

    let status = |id| QueryAnswer::Transaction(id);
    assert_eq!(cluster.query(leader, Query::Transaction(answer.txid)), Ok(status(TxStatus::Committed)));
    let other_view = TxId { view: synod_types::View(answer.txid.view.0 + 1), ..answer.txid };
    assert_eq!(cluster.query(leader, Query::Transaction(other_view)), Ok(status(TxStatus::Invalid)));
    assert_eq!(cluster.query(leader, Query::Receipt(other_view, ActorId::default())), Err(Refusal::NotCommitted));

    // The leader has signed and stored this block, but no follower has it.
    let followers: Vec<_> = cluster.nodes().filter(|node| *node != leader).collect();
    cluster.partition(&[leader], &followers);
    let entries = cluster.entries(leader);
    cluster.submit(leader, 100, 2, put(8, "pending"));
    cluster.run_until_filed(leader, entries);
    let pending = cluster.status(leader).last;
    assert_eq!(cluster.query(leader, Query::Transaction(pending)), Ok(status(TxStatus::Pending)));
    assert_eq!(cluster.query(leader, Query::Receipt(pending, ActorId::default())), Err(Refusal::NotCommitted));
}

#[test]
fn linearizable_reads_return_the_last_commit_on_any_node() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.run_until_leader();
    let answer = cluster.write(leader, 1, put(7, "fresh")).unwrap();
    for node in cluster.nodes().collect::<Vec<_>>() {
        assert_eq!(cluster.query(node, Query::ReadIndex), Ok(QueryAnswer::ReadIndex(answer.txid)), "node {node}");
    }
}

#[test]
fn restarted_nodes_have_everything_and_participate() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.run_until_leader();
    for id in 0..20 {
        cluster.write(leader, id, put(u64::from(id), "kept")).unwrap();
    }
    cluster.restart(leader);
    let leader = cluster.run_until_leader();
    let answer = cluster.write(leader, 99, put(99, "after")).unwrap();
    cluster.run_idle();
    for node in cluster.nodes() {
        assert_eq!(cluster.status(node).committed, answer.txid);
        assert_eq!(cluster.read(node, 3), Some("kept".into()));
    }
}

#[test]
fn restarting_all_nodes_keeps_acknowledged_writes() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.run_until_leader();
    let before = cluster.write(leader, 1, put(7, "kept")).unwrap();
    cluster.restart_all();
    let leader = cluster.run_until_leader();
    assert_eq!(cluster.write(leader, 1, put(7, "kept")).unwrap(), before, "the request is known after the restart");
    assert_eq!(cluster.read(leader, 7), Some("kept".into()));
}

#[test]
fn stopping_leaders_transfer_leadership_first() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.run_until_leader();
    cluster.write(leader, 1, put(7, "kept")).unwrap();
    cluster.shut_down(leader);
    let next = cluster.run_until_leader();
    assert_ne!(next, leader);
    assert_eq!(cluster.write(next, 1, put(7, "kept")).unwrap().replies.len(), 1);
}

#[test]
fn the_same_seed_gives_the_same_run() {
    let run = || {
        let mut cluster = Cluster::new(3);
        let leader = cluster.run_until_leader();
        (0..10).for_each(|id| drop(cluster.write(leader, id, put(1, "again"))));
        (cluster.now(), cluster.nodes().map(|node| cluster.status(node)).collect::<Vec<_>>())
    };
    assert_eq!(run(), run());
}

#[test]
fn bursts_of_writes_share_blocks() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.run_until_leader();
    let before = cluster.entries(leader);
    let calls: Vec<_> = (0..500).map(|key| put(key, "one of many")).collect();
    cluster.write_many(leader, &calls);
    assert_eq!(cluster.read(leader, 499), Some("one of many".into()));
    assert_eq!(cluster.entries(leader) - before, 1);
}

/// Together the requests exceed the size of a message, which the sender asserts.
#[test]
fn large_forwarded_writes_are_split_into_messages() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.run_until_leader();
    let follower = cluster.nodes().find(|node| *node != leader).unwrap();
    let large = "x".repeat(64 << 10);
    let calls: Vec<_> = (0..500).map(|key| put(key, &large)).collect();
    assert!(calls.iter().map(|call| call.len()).sum::<usize>() > 3 * synod_types::limits::REQUEST_BODY_BYTES_MAX);
    cluster.write_many(follower, &calls);
    assert_eq!(cluster.read(follower, 499), Some(large));
}
