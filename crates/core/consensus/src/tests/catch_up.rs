//! Lagging followers and restarts.

use super::*;
use crate::{BrokenPromise, RestoreError, Vote};
use crate::{Consensus, Status};

/// A network of three nodes that keep no applied entries in memory.
fn forgetful() -> (Network, NodeId, NodeId) {
    let configs = (1..=3).map(|id| Config { retained_bytes_max: 0, ..config(id, 3) });
    let mut network = Network::with(configs);
    let leader = network.elect();
    let lagging = network.nodes.iter().map(Raft::id).find(|id| *id != leader).unwrap();
    (network, leader, lagging)
}

/// Answers the leader's ledger reads with at most `at_most` records each, until there are none left. Returns their
/// number.
fn serve(network: &mut Network, leader: NodeId, at_most: usize) -> usize {
    let mut served = 0;
    loop {
        let wish = network.told.iter().position(|(_, effect)| matches!(effect, Effect::NeedRecords { .. }));
        let Some((node, Effect::NeedRecords { from, to })) = wish.map(|wish| network.told.remove(wish)) else {
            return served;
        };
        assert_eq!(node, leader);
        let log = &network.logs[leader.0 as usize - 1];
        let records: Vec<_> = log[from.0 as usize - 1..to.0 as usize].iter().take(at_most).cloned().collect();
        network.node(leader).records_read(from, &records).unwrap();
        network.run();
        served += 1;
    }
}

#[test]
fn followers_far_behind_are_served_from_the_ledger() {
    let (mut network, leader, lagging) = forgetful();
    network.cut = vec![lagging];
    for _ in 0..50 {
        network.propose(leader, b"block");
        network.run();
    }
    network.cut.clear();
    network.pass(400);
    assert!(serve(&mut network, leader, 7) >= 7);
    assert_eq!(network.committed[lagging.0 as usize - 1], network.committed[leader.0 as usize - 1]);
    assert_eq!(network.committed[0].len(), 52);
}

#[test]
fn a_follower_that_has_copied_the_unreadable_entries_gets_the_later_ones() {
    let (mut network, leader, lagging) = forgetful();
    network.cut = vec![lagging];
    for _ in 0..5 {
        network.propose(leader, b"block");
        network.run();
    }
    network.cut.clear();
    network.node(leader).unreachable(lagging);
    for _ in 0..3 {
        network.pass(400);
        assert!(serve(&mut network, leader, 0) <= 2, "a failed read is not repeated without end");
    }

    let copy = network.logs[leader.0 as usize - 1].clone();
    let mut restored = Restored::new(&copy[0]).unwrap();
    copy[1..].iter().for_each(|record| restored.push(record).unwrap());
    restored.committed_through(copy.last().unwrap().index);
    restored.set_vote(Vote { view: copy.last().unwrap().view, voted_for: Some(leader) });
    *network.node(lagging) = Raft::new(&config(lagging.0, 3), restored, network.now).unwrap();
    network.logs[lagging.0 as usize - 1] = copy;
    network.pass(400);
    serve(&mut network, leader, 0);

    let next = network.propose(leader, b"next");
    network.run();
    assert_eq!(network.logs[lagging.0 as usize - 1].last(), Some(&next));
}

#[test]
fn failed_ledger_reads_are_retried_one_at_a_time() {
    let (mut network, leader, lagging) = forgetful();
    network.cut = vec![lagging];
    for _ in 0..5 {
        network.propose(leader, b"block");
        network.run();
    }
    network.cut.clear();
    let wishes = |network: &Network| {
        network.told.iter().filter(|(_, effect)| matches!(effect, Effect::NeedRecords { .. })).count()
    };
    network.pass(1_000);
    assert_eq!(wishes(&network), 1, "many heartbeats, one wish");
    assert_eq!(serve(&mut network, leader, 0), 1);
    network.pass(400);
    assert_eq!(wishes(&network), 1, "again after it failed");
    serve(&mut network, leader, 100);
    assert_eq!(network.committed[lagging.0 as usize - 1].len(), 7);
}

#[test]
fn nodes_restart_from_their_log_and_vote() {
    let (mut network, leader, others) = Network::elected(3);
    let one = network.propose(leader, b"one");
    network.run();
    let two = network.propose(leader, b"two");
    network.run();
    let view = network.node(leader).view();

    let mut restored = Restored::new(&genesis()).unwrap();
    network.logs[others[0].0 as usize - 1][1..].iter().for_each(|record| restored.push(record).unwrap());
    restored.set_vote(Vote { view, voted_for: Some(leader) });
    restored.committed_up_to(Seqno(one.first_seqno.0 + 1));
    assert_eq!((restored.committed(), restored.last()), (one.index, (two.index, view)));
    assert_eq!(restored.view(LogIndex(1)), Some(View(1)));

    let again = Raft::new(&config(others[0].0, 3), restored, network.now).unwrap();
    assert_eq!((again.view(), again.role(), again.committed()), (view, Role::Follower, one.index));
    network.nodes[others[0].0 as usize - 1] = again;
    network.committed[others[0].0 as usize - 1].truncate(one.index.0 as usize);
    let three = network.propose(leader, b"three");
    network.pass(500);
    assert_eq!(network.last_committed(others[0]), &three);
    assert_eq!(network.committed[0], network.committed[1]);
    assert_eq!(network.committed[1], network.committed[2]);
}

#[test]
fn blocks_do_not_confirm_trailing_empty_entries() {
    let mut restored = Restored::new(&genesis()).unwrap();
    let engine = LogRecord {
        index: LogIndex(2),
        view: View(2),
        kind: EntryKind::Engine,
        first_seqno: Seqno(2),
        count: 0,
        payload: Bytes::new(),
    };
    let block = LogRecord { index: LogIndex(3), kind: EntryKind::Block, count: 2, ..engine.clone() };
    restored.push(&engine).unwrap();
    restored.push(&block).unwrap();
    for (seqno, committed) in [(0, 1), (1, 1), (2, 1), (3, 3), (9, 3), (0, 3)] {
        restored.committed_up_to(Seqno(seqno));
        assert_eq!(restored.committed(), LogIndex(committed), "{seqno}");
    }
}

#[test]
fn logs_newer_than_the_vote_restart_without_a_vote() {
    let mut restored = Restored::new(&genesis()).unwrap();
    let engine = LogRecord { index: LogIndex(2), view: View(5), kind: EntryKind::Engine, ..genesis() };
    let engine = LogRecord { first_seqno: Seqno(2), count: 0, payload: Bytes::new(), ..engine };
    restored.push(&engine).unwrap();
    restored.set_vote(Vote { view: View(4), voted_for: Some(NodeId(2)) });
    let node = Raft::new(&config(1, 3), restored, Time(0)).unwrap();
    assert_eq!(node.view(), View(5));
    assert_eq!(node.reported_vote, Vote { view: View(5), voted_for: None });
}

#[test]
fn records_that_do_not_continue_the_log_are_not_restored() {
    let next = LogRecord { index: LogIndex(2), view: View(2), first_seqno: Seqno(2), ..genesis() };
    let engine = LogRecord { kind: EntryKind::Engine, count: 0, payload: Bytes::new(), ..next.clone() };
    let refused = |record: LogRecord| Restored::new(&genesis()).unwrap().push(&record).unwrap_err();
    for record in [
        LogRecord { index: LogIndex(1), ..next.clone() },
        LogRecord { index: LogIndex(3), ..next.clone() },
        LogRecord { view: View(0), ..next.clone() },
        LogRecord { first_seqno: Seqno(1), ..next.clone() },
        LogRecord { first_seqno: Seqno(3), ..engine.clone() },
    ] {
        assert!(matches!(refused(record.clone()), RestoreError::DoesNotFollow { .. }), "{record:?}");
    }
    let full = RestoreError::EngineEntryMalformed { index: LogIndex(2) };
    assert_eq!(refused(LogRecord { count: 1, ..engine.clone() }), full);
    assert_eq!(refused(LogRecord { payload: Bytes::from_static(b"x"), ..engine }), full);
    let not_genesis = RestoreError::NotGenesis { index: LogIndex(2), view: View(2) };
    assert_eq!(Restored::new(&next).unwrap_err(), not_genesis);
}

#[test]
fn peers_detect_a_disk_that_lost_acknowledged_entries() {
    let (mut network, leader, others) = Network::elected(3);
    let follower = others[0];
    assert_eq!(
        network.promised(leader, follower),
        Promise { voted: View(2), ..acknowledged(2) },
        "its vote, then an entry"
    );
    network.propose(leader, b"block");
    network.run();
    let promise = network.promised(leader, follower);
    assert_eq!(promise, Promise { voted: View(2), ..acknowledged(3) });
    assert_eq!(network.promised(follower, leader), Promise::seen_in(View(2)), "it leads that view");

    let restored = |upto: u64, vote: u64| {
        let mut restored = Restored::new(&genesis()).unwrap();
        let log = &network.logs[follower.0 as usize - 1];
        log[1..upto as usize].iter().for_each(|record| restored.push(record).unwrap());
        restored.set_vote(Vote { view: View(vote), voted_for: Some(leader) });
        restored
    };
    for (upto, vote, broken) in [
        (3, 2, None),
        (2, 2, Some(BrokenPromise::Entry)),
        (1, 1, Some(BrokenPromise::View)),
        (1, 2, Some(BrokenPromise::Entry)),
        (2, 3, None),
    ] {
        let restored = restored(upto, vote);
        let found = promise.broken_by(leader, restored.vote(), |index| restored.view(index));
        assert_eq!(found, broken, "log to {upto}, vote in {vote}");
    }
}

fn acknowledged(index: u64) -> Promise {
    Promise::acknowledged(View(2), LogIndex(index), View(2))
}
