//! Nodes forget the keys of old epochs, and restore them from the shares of their peers.

use std::time::Duration;

use synod_crypto::{HistoryKey, NetworkKeys, NodeKey};
use synod_governance::entries::Epochs;
use synod_governance::{Action, BeginEpoch, SetEpochs, SetShareThreshold};
use synod_ledger::{BlockKind, EpochPublic, SealedBlock, open};
use synod_node::{CLIENT_READS_WAITING_MAX, OldKeys, Query, QueryAnswer, Refusal, SHARES_TIMEOUT, StopReason};
use synod_threshold::legacy::SealedShare;
use synod_types::{ActorId, Decode, Encode, Epoch, NodeId, TxId};

use crate::harness::{Cluster, put};
use crate::membership::{check, decided, new_node, other_key, others, removal, run_until_removed, run_until_voter};
use crate::organisation::{body, founder_of, propose};

const LIFETIME: Duration = Duration::from_secs(5);

/// A cluster whose first epoch has just ended, its leader, and a transaction of that epoch.
fn second_epoch(nodes: u64) -> (Cluster, NodeId, TxId) {
    let mut cluster = Cluster::new(nodes);
    let leader = cluster.run_until_leader();
    let old = cluster.write(leader, 1, put(1, "old")).unwrap().txid;
    // Nodes forget nothing in their first seconds.
    cluster.run_for(Duration::from_secs(10));
    let value = Some(Epochs { key_lifetime_seconds: LIFETIME.as_secs(), ..Epochs::default() });
    decided(&mut cluster, leader, 0, vec![Action::SetEpochs(SetEpochs { value }), Action::BeginEpoch(BeginEpoch {})]);
    (cluster, leader, old)
}

/// The same, after all nodes have forgotten the first epoch.
fn forgotten(nodes: u64) -> (Cluster, NodeId, TxId) {
    let (mut cluster, leader, old) = second_epoch(nodes);
    run_until_forgotten(&mut cluster);
    (cluster, leader, old)
}

fn run_until_forgotten(cluster: &mut Cluster) {
    cluster.run_for(3 * LIFETIME);
    for node in cluster.nodes() {
        let is_change = |report: &&OldKeys| matches!(report, OldKeys::Forgotten { .. } | OldKeys::Restored { .. });
        let last = cluster.old_keys[&node].iter().rfind(is_change);
        assert!(matches!(last, Some(OldKeys::Forgotten { .. })), "node {node}: {last:?}");
    }
}

fn receipt(cluster: &mut Cluster, node: NodeId, txid: TxId) -> Result<(), Refusal> {
    let answer = cluster.query(node, Query::Receipt(txid, ActorId::default()))?;
    let QueryAnswer::Receipt(receipt, _) = answer else { panic!("{answer:?}") };
    cluster.verify_receipt(&receipt, txid);
    Ok(())
}

#[test]
fn keys_are_kept_for_their_lifetime_and_no_longer() {
    let (mut cluster, leader, old) = second_epoch(3);
    let current = cluster.write(leader, 2, put(2, "current")).unwrap().txid;
    // All nodes confirm their logs.
    cluster.run_for(Duration::from_secs(1));
    cluster.partition(&[leader], &others(&cluster, &[leader]));
    cluster.run_for(LIFETIME - Duration::from_secs(2));
    assert_eq!(receipt(&mut cluster, leader, old), Ok(()));
    cluster.run_for(Duration::from_secs(2));
    assert_eq!(receipt(&mut cluster, leader, old), Err(Refusal::KeysUnavailable));
    assert_eq!(receipt(&mut cluster, leader, current), Ok(()));
}

#[test]
fn old_history_needs_three_of_five_actors() {
    let (mut cluster, leader, old) = forgotten(5);
    let rest = others(&cluster, &[leader]);
    cluster.partition(&[leader, rest[0], rest[1]], &rest[2..]);
    decided(&mut cluster, leader, 1, vec![Action::BeginEpoch(BeginEpoch {})]);
    cluster.write(leader, 2, put(2, "in the third epoch")).unwrap();
    assert_eq!(receipt(&mut cluster, leader, old), Ok(()));
    let Some(OldKeys::Restored { keys, from }) = cluster.old_keys[&leader].last() else { panic!("not restored") };
    assert_eq!((keys.len(), &from[..]), (3, &[leader, rest[0], rest[1]][..]));

    run_until_forgotten(&mut cluster);
    propose(&mut cluster, leader, 60, vec![Action::BeginEpoch(BeginEpoch {})]);
    let founder = founder_of(&cluster);
    let ballot = founder.accept_last(&cluster, leader);
    cluster.partition(&[leader, rest[0]], &rest[1..]);
    assert_eq!(receipt(&mut cluster, leader, old), Err(Refusal::KeysUnavailable));
    assert_eq!(cluster.old_keys[&leader].last(), Some(&OldKeys::Unavailable { found: 2, needed: 3 }));
    assert_eq!(cluster.govern(leader, founder.id(), 61, ballot.clone()), Err(Refusal::NoLeader));

    // This node has missed the third epoch, and needs its keys too.
    cluster.reconnect();
    cluster.partition(&[leader, rest[0], rest[3]], &rest[1..3]);
    assert_eq!(receipt(&mut cluster, leader, old), Ok(()));
    cluster.govern(leader, founder.id(), 61, ballot).unwrap();
    cluster.run_idle();
    assert_eq!(cluster.ledger_keys(rest[3]).session.len(), 4);
}

/// The thief has the ledger, the keys of two of five actors' nodes, and the keys that nodes keep in memory.
#[test]
fn too_few_actors_open_no_block_of_a_forgotten_epoch() {
    let (cluster, leader, _) = forgotten(5);
    let (network, records) = (cluster.network, cluster.key_records(leader));
    let nodes = [1, 2, 3].map(|seed| NodeKey::from_seed(&[seed; 32]));
    assert!([1, 2].iter().all(|count| records.restore(network, &nodes[..*count]).is_none()));
    let all = records.restore(network, &nodes).unwrap();
    let [first, current] =
        [0, 1].map(|at| NetworkKeys { service: all.service.clone(), session: all.session[at].clone() });

    let blocks: Vec<_> =
        cluster.log(leader).iter().filter_map(|it| SealedBlock::from_bytes(&it.payload).ok()).collect();
    let block = |kind| blocks.iter().find(|block| block.header.kind == kind).unwrap();
    for kind in [BlockKind::Application, BlockKind::Governance] {
        assert!(open(block(kind), &first.session).is_ok() && open(block(kind), &current.session).is_err());
    }
    let previous = EpochPublic::from_bytes(&block(BlockKind::EpochStart).public).unwrap().previous;
    let history = HistoryKey::of_first_epoch(&first);
    assert!(current.open_previous(network, &history.link(Epoch(2)), &previous).is_err());
    assert_eq!(current.open_previous(network, &history.link(Epoch(1)), &previous).unwrap().session, first.session);
}

#[test]
fn members_choose_how_many_actors_restore_the_keys() {
    let (mut cluster, leader, old) = forgotten(5);
    let nodes = [1, 2, 3, 4, 5].map(|seed| NodeKey::from_seed(&[seed; 32]));
    for (number, (holders, needed)) in (1..).zip([(Some(2), 2), (Some(4), 4), (Some(9), 5), (None, 3)]) {
        let epochs = cluster.ledger_keys(leader).session.len();
        decided(&mut cluster, leader, number, vec![Action::SetShareThreshold(SetShareThreshold { holders })]);
        cluster.run_idle();
        let restore = |count| cluster.key_records(leader).restore(cluster.network, &nodes[..count]);
        assert!(restore(needed - 1).is_none(), "{holders:?}");
        assert_eq!(restore(needed).unwrap().session.len(), epochs + 1, "earlier shares must not open later blocks");

        // A majority of the nodes serves old history under each threshold. If it lacks the shares, it keeps the keys.
        cluster.run_for(3 * LIFETIME);
        let rest = others(&cluster, &[leader]);
        cluster.partition(&[leader, rest[0], rest[1]], &rest[2..]);
        assert_eq!(receipt(&mut cluster, leader, old), Ok(()), "{holders:?}");
        cluster.reconnect();
        cluster.run_idle();
    }
}

#[test]
fn retries_get_their_responses_from_forgotten_epochs() {
    for nodes in [1, 3] {
        let (mut cluster, leader, old) = forgotten(nodes);
        assert_eq!(cluster.write(leader, 1, put(1, "old")).unwrap().txid, old);
    }
}

#[test]
fn wrong_shares_are_refused_with_their_sender() {
    let (mut cluster, leader, old) = forgotten(3);
    let liar = others(&cluster, &[leader])[0];
    cluster.silence(liar, leader);
    cluster.event(leader, synod_node::Event::OldKeysNeeded);
    // The format is that of `PeerMessage::Share`.
    cluster.deliver_message(leader, liar, vec![10; 1 + SealedShare::SIZE]);
    assert_eq!(receipt(&mut cluster, leader, old), Ok(()));
    assert!(cluster.old_keys[&leader].contains(&OldKeys::ShareRefused { from: liar }));
}

/// In the end, no node has a key to which the first shares were encrypted.
#[test]
fn old_history_outlasts_all_node_keys() {
    let (mut cluster, _, old) = forgotten(3);
    for (number, node) in (1..).zip([1, 2, 3].map(NodeId)) {
        let (leader, action) = (cluster.run_until_leader(), other_key(&mut cluster, node));
        decided(&mut cluster, leader, number, vec![action]);
        cluster.run_until_down(node);
        cluster.start(node);
        run_until_voter(&mut cluster, node);
        run_until_forgotten(&mut cluster);
    }
    cluster.nodes().for_each(|node| assert_eq!(receipt(&mut cluster, node, old), Ok(())));
}

#[test]
fn replaced_keys_get_no_shares_and_their_nodes_stop() {
    let (mut cluster, leader, _) = forgotten(3);
    let [gone, stays] = others(&cluster, &[leader])[..] else { panic!("three nodes") };
    // The format is that of `PeerMessage::RequestShare`. This record lists both nodes.
    let request = [&[9], cluster.key_records(leader).recovery_bytes()].concat();
    cluster.partition(&[gone], &[leader, stays]);
    let action = other_key(&mut cluster, gone);
    decided(&mut cluster, leader, 1, vec![action]);
    for (to, is_listed) in [(gone, false), (stays, true)] {
        cluster.deliver_message(leader, to, request.clone());
        cluster.run_idle();
        assert_eq!(cluster.old_keys[&leader].contains(&OldKeys::ShareSent { to }), is_listed, "node {to}");
    }
    cluster.reconnect();
    cluster.run_until_down(gone);
    assert_eq!(cluster.stop_reason(gone), Some(StopReason::CredentialReplaced { node: gone }));
}

#[test]
fn nodes_join_and_leave_after_keys_were_forgotten() {
    let (mut cluster, leader, old) = forgotten(4);
    let add = new_node(&mut cluster, 5);
    decided(&mut cluster, leader, 1, vec![add]);
    cluster.start(NodeId(5));
    run_until_voter(&mut cluster, NodeId(5));
    check(&mut cluster, &[1, 2, 3, 4, 5], 2);
    run_until_forgotten(&mut cluster);
    let gone = others(&cluster, &[leader])[0];
    decided(&mut cluster, leader, 2, vec![removal(gone)]);
    run_until_removed(&mut cluster, gone);
    run_until_forgotten(&mut cluster);
    assert_eq!(receipt(&mut cluster, NodeId(5), old), Ok(()));
    assert_eq!(receipt(&mut cluster, gone, old), Err(Refusal::KeysUnavailable));
}

/// The second actor's node never starts. Without the keys, members could not remove it.
#[test]
fn keys_stay_while_a_majority_could_not_restore_them() {
    let (mut cluster, leader, old) = forgotten(1);
    let add = new_node(&mut cluster, 2);
    decided(&mut cluster, leader, 1, vec![add]);
    cluster.run_for(3 * LIFETIME);
    assert_eq!(receipt(&mut cluster, leader, old), Ok(()));
    decided(&mut cluster, leader, 2, vec![removal(NodeId(2))]);
    run_until_forgotten(&mut cluster);
}

/// With its old list, the node could not start from shares if one of the others were lost.
#[test]
fn keys_stay_until_all_nodes_have_the_node_list() {
    let (mut cluster, leader, _) = forgotten(5);
    let rest = others(&cluster, &[leader]);
    cluster.partition(&[rest[0]], &others(&cluster, &[rest[0]]));
    let action = other_key(&mut cluster, rest[1]);
    decided(&mut cluster, leader, 1, vec![action]);
    cluster.run_until_down(rest[1]);
    cluster.start(rest[1]);
    let before = cluster.old_keys[&leader].len();
    cluster.run_for(6 * LIFETIME);
    assert!(!cluster.old_keys[&leader][before..].iter().any(|report| matches!(report, OldKeys::Forgotten { .. })));
    cluster.reconnect();
    run_until_forgotten(&mut cluster);
}

/// The leader commits, but gets no shares. A participant asks for as many old receipts as it can.
#[test]
fn waiting_for_shares_delays_no_other_read_or_vote() {
    let (mut cluster, leader, old) = forgotten(3);
    cluster.drops_shares = true;
    let (founder, gone) = (founder_of(&cluster), others(&cluster, &[leader])[0]);
    propose(&mut cluster, leader, 60, vec![removal(gone)]);
    let ballot = founder.accept_last(&cluster, leader);
    propose(&mut cluster, leader, 62, vec![Action::BeginEpoch(BeginEpoch {})]);
    let (other_ballot, began) = (founder.accept_last(&cluster, leader), cluster.now());
    cluster.submit_governance(leader, 9_000, 61, ballot.clone());
    let quota = CLIENT_READS_WAITING_MAX / 2;
    for _ in 0..2 {
        cluster.ask_many(leader, &vec![Query::Receipt(old, ActorId([7; 32])); quota]);
        cluster.run_for(Duration::from_millis(1));
    }
    assert!((0..quota).all(|_| cluster.next_query_answer() == Err(Refusal::TooManyPending)));
    let current = cluster.govern(leader, founder.id(), 63, other_ballot).unwrap().txid;
    assert_eq!(receipt(&mut cluster, leader, current), Ok(()));
    assert!(cluster.now().since(began) < SHARES_TIMEOUT / 4);
    assert_eq!(receipt(&mut cluster, leader, old), Err(Refusal::KeysUnavailable), "another actor has a place");
    assert_eq!(cluster.answer(9_000), Err(Refusal::KeysUnavailable));
    let rounds = cluster.old_keys[&leader].iter().filter(|report| matches!(report, OldKeys::Unavailable { .. }));
    assert_eq!(rounds.count(), 1);

    cluster.drops_shares = false;
    assert!(body(&cluster.govern(leader, founder.id(), 61, ballot)).1.contains("Accepted"));
}

#[test]
fn a_flood_of_requests_gets_one_share() {
    let (mut cluster, leader, _) = second_epoch(3);
    let liar = others(&cluster, &[leader])[0];
    // The format is that of `PeerMessage::RequestShare`.
    let message = [vec![9], cluster.key_records(leader).recovery().unwrap().to_bytes()].concat();
    (0..20).for_each(|_| cluster.deliver_message(leader, liar, message.clone()));
    cluster.run_for(Duration::from_millis(100));
    let sent = cluster.old_keys[&leader].iter().filter(|report| matches!(report, OldKeys::ShareSent { .. }));
    assert_eq!(sent.count(), 1);
}
