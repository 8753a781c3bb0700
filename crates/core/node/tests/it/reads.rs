//! Receipts and linearizable reads: limits and timeouts.

use synod_node::{CLIENT_READS_AT_ONCE_MAX, CLIENT_READS_WAITING_MAX, Query, QueryAnswer, REQUEST_TIMEOUT, Refusal};
use synod_types::ActorId;

use crate::harness::{Cluster, put};

#[test]
fn receipt_reads_are_bounded() {
    let mut cluster = Cluster::new(1);
    let leader = cluster.run_until_leader();
    let txids: Vec<_> = (0..20).map(|id| cluster.write(leader, id, put(7, "proved")).unwrap().txid).collect();
    let most = CLIENT_READS_AT_ONCE_MAX + CLIENT_READS_WAITING_MAX / 2;
    let asked: Vec<_> = txids.iter().copied().cycle().take(most + 100).collect();
    let queries: Vec<_> = asked.iter().map(|txid| Query::Receipt(*txid, ActorId::default())).collect();
    let answers = cluster.query_many(leader, &queries);
    assert_eq!(cluster.reads_at_once, CLIENT_READS_AT_ONCE_MAX);
    let refused = answers.iter().filter(|answer| **answer == Err(Refusal::TooManyPending)).count();
    assert_eq!(refused, 100);
    for (txid, answer) in asked.into_iter().zip(answers).take(most) {
        let Ok(QueryAnswer::Receipt(receipt, _)) = answer else { panic!("no receipt") };
        cluster.verify_receipt(&receipt, txid);
    }
}

#[test]
fn retries_without_read_quota_stay_in_doubt() {
    let mut cluster = Cluster::new(1);
    let leader = cluster.run_until_leader();
    let first = cluster.write(leader, 1, put(7, "done")).unwrap();
    cluster.take_all_reads(leader, first.txid);
    cluster.submit(leader, u64::MAX, 1, put(7, "done"));
    assert_eq!(cluster.answer(u64::MAX), Err(Refusal::NoLeader));
    cluster.run_idle();
    assert_eq!(cluster.write(leader, 1, put(7, "done")), Ok(first));
}

/// Without a leader the engine never confirms the read.
#[test]
fn linearizable_reads_time_out_without_a_leader() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.run_until_leader();
    let answer = cluster.write(leader, 1, put(7, "fresh")).unwrap();
    cluster.run_idle();
    let [one, other] = cluster.nodes().filter(|node| *node != leader).collect::<Vec<_>>()[..] else { panic!() };
    cluster.partition(&[one], &[leader, other]);
    let asked_at = cluster.now();
    assert_eq!(cluster.query(one, Query::ReadIndex), Err(Refusal::NoLeader));
    let waited = cluster.now().since(asked_at);
    assert!(waited >= REQUEST_TIMEOUT && waited < 2 * REQUEST_TIMEOUT, "{waited:?}");
    cluster.reconnect();
    assert_eq!(cluster.query(one, Query::ReadIndex), Ok(QueryAnswer::ReadIndex(answer.txid)));
}

/// The follower misses a write, so the leader's confirmation reaches it before the block does.
#[test]
fn a_lagging_follower_catches_up_before_it_reads() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.run_until_leader();
    cluster.run_idle();
    let lagging = cluster.nodes().find(|node| *node != leader).unwrap();
    cluster.partition(&[leader], &[lagging]);
    let missed = cluster.write(leader, 1, put(7, "missed")).unwrap();
    cluster.heal();
    assert_eq!(cluster.query(lagging, Query::ReadIndex), Ok(QueryAnswer::ReadIndex(missed.txid)));
    assert_eq!(cluster.read(lagging, 7), Some("missed".into()));
}

/// Opening a large block takes long. Another thread does it, and the node continues.
#[test]
fn writes_commit_while_a_block_is_opened_for_a_receipt() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.run_until_leader();
    let first = cluster.write(leader, 1, put(7, "proved")).unwrap();
    cluster.holds_openings = true;
    cluster.ask_many(leader, &[Query::Receipt(first.txid, ActorId::default())]);
    cluster.write(leader, 2, put(8, "written meanwhile")).unwrap();
    assert_eq!(cluster.held_blocks(), 1, "the node has not opened the block itself");
    cluster.open_held_blocks();
    let answer = cluster.next_query_answer();
    let Ok(QueryAnswer::Receipt(receipt, _)) = answer else { panic!("no receipt: {answer:?}") };
    cluster.verify_receipt(&receipt, first.txid);
}
