//! Members add nodes, and replace nodes or their keys.

use synod_node::{Availability, Role, StartError, StopReason};
use synod_types::{NodeId, View};

use super::{check, decided, new_node, other_key, others, removal, run_until_removed, run_until_voter, voters};
use crate::harness::{Cluster, put};

#[test]
fn added_nodes_catch_up_from_genesis_and_can_lead() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.run_until_leader();
    (1..=9).for_each(|id| drop(cluster.write(leader, id, put(u64::from(id), "before")).unwrap()));
    let (action, node) = (new_node(&mut cluster, 4), NodeId(4));
    cluster.start(node);
    cluster.run_idle();
    assert_eq!(cluster.status(node).role, Role::Joining, "it is not listed yet");
    assert_eq!(cluster.entries(node), 1);
    assert_eq!(
        (cluster.availability[&node], cluster.availability[&leader]),
        (Availability::Joining, Availability::Available)
    );

    decided(&mut cluster, leader, 0, vec![action]);
    run_until_voter(&mut cluster, node);
    assert_eq!(cluster.availability[&node], Availability::Available);
    assert_eq!(check(&mut cluster, &[1, 2, 3, 4], 10), voters(&[1, 2, 3, 4]));
    assert_eq!(cluster.read(node, 3), Some("before".into()));

    // Three of four are a majority, and the new node is one of them.
    let view = cluster.status(leader).view;
    let rest = others(&cluster, &[leader, node]);
    cluster.stop(leader);
    let mut next = cluster.run_until_one_leads(&[node, rest[0], rest[1]], view);
    for _ in 0..20 {
        if next == node {
            break;
        }
        let view = cluster.status(next).view;
        cluster.restart(next);
        next = cluster.run_until_one_leads(&[node, rest[0], rest[1]], view);
    }
    assert_eq!(next, node);
    cluster.write(node, 11, put(11, "under the new node")).unwrap();
    cluster.start(leader);
    cluster.run_idle();
    check(&mut cluster, &[1, 2, 3, 4], 12);
}

#[test]
fn nodes_can_be_replaced_one_by_one() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.run_until_leader();
    let gone = others(&cluster, &[leader])[0];
    let add = new_node(&mut cluster, 4);
    cluster.start(NodeId(4));
    decided(&mut cluster, leader, 0, vec![removal(gone), add]);
    run_until_voter(&mut cluster, NodeId(4));
    run_until_removed(&mut cluster, gone);
    let now: Vec<_> = (1..=4).filter(|id| NodeId(*id) != gone).collect();
    assert_eq!(check(&mut cluster, &now, 1), voters(&now));

    let leader = cluster.run_until_one_leads(&now.iter().copied().map(NodeId).collect::<Vec<_>>(), View(0));
    let adds = (5..=7).map(|slot| new_node(&mut cluster, slot)).collect();
    (5..=7).for_each(|slot| cluster.start(NodeId(slot)));
    decided(&mut cluster, leader, 1, adds);
    (5..=7).for_each(|slot| run_until_voter(&mut cluster, NodeId(slot)));
    for (number, gone) in [(2, &now[..2]), (3, &now[2..])] {
        let leader = cluster.run_until_leader();
        decided(&mut cluster, leader, number, gone.iter().copied().map(|id| removal(NodeId(id))).collect());
        gone.iter().for_each(|id| run_until_removed(&mut cluster, NodeId(*id)));
    }
    (1..=4).for_each(|slot| run_until_removed(&mut cluster, NodeId(slot)));
    assert_eq!(check(&mut cluster, &[5, 6, 7], 2), voters(&[5, 6, 7]));
    (1..=4).for_each(|slot| cluster.stop(NodeId(slot)));
    cluster.restart_all_running();
    check(&mut cluster, &[5, 6, 7], 3);
}

#[test]
fn unreachable_new_nodes_block_nothing_and_can_be_replaced() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.run_until_leader();
    let view = cluster.status(leader).view;
    let add = new_node(&mut cluster, 4);
    decided(&mut cluster, leader, 0, vec![add]);
    let before = cluster.now();
    cluster.write(leader, 1, put(1, "at once")).unwrap();
    assert_eq!(cluster.now(), before, "it does not wait");
    cluster.restart(leader);
    let leader = cluster.run_until_one_leads(&[1, 2, 3].map(NodeId), view);
    // One of the three may be offline, also when another one restarts.
    let [gone, other] = others(&cluster, &[leader])[..] else { panic!("three run") };
    cluster.stop(gone);
    cluster.restart(other);
    cluster.run_idle();
    cluster.write(leader, 2, put(2, "two of three")).unwrap();
    cluster.start(gone);
    (0..2).for_each(|_| cluster.run_idle());
    assert_eq!(check(&mut cluster, &[1, 2, 3], 3).learners, [NodeId(4)].into());

    let leader = cluster.run_until_leader();
    let add = new_node(&mut cluster, 5);
    cluster.start(NodeId(5));
    decided(&mut cluster, leader, 1, vec![removal(NodeId(4)), add]);
    run_until_voter(&mut cluster, NodeId(5));
    assert_eq!(check(&mut cluster, &[1, 2, 3, 5], 4), voters(&[1, 2, 3, 5]));
    // The replaced node starts after all.
    cluster.start(NodeId(4));
    run_until_removed(&mut cluster, NodeId(4));
}

/// While the node is offline, members replace all others one by one. None of the nodes that it knows remains.
#[test]
fn nodes_return_after_all_peers_were_replaced() {
    let mut cluster = Cluster::new(3);
    cluster.run_until_leader();
    cluster.run_idle();
    let down = NodeId(3);
    cluster.stop(down);
    let mut number = 0;
    for (slot, gone) in [(4, 1), (5, 2)] {
        let leader = cluster.run_until_leader();
        let add = new_node(&mut cluster, slot);
        cluster.start(NodeId(slot));
        decided(&mut cluster, leader, number, vec![add]);
        run_until_voter(&mut cluster, NodeId(slot));
        let leader = cluster.run_until_leader();
        decided(&mut cluster, leader, number + 1, vec![removal(NodeId(gone))]);
        run_until_removed(&mut cluster, NodeId(gone));
        cluster.stop(NodeId(gone));
        number += 2;
    }
    cluster.run_idle();
    cluster.start(down);
    assert_eq!(check(&mut cluster, &[3, 4, 5], 1), voters(&[3, 4, 5]));
}

#[test]
fn slots_accept_only_their_replaced_key() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.run_until_leader();
    let action = other_key(&mut cluster, leader);
    decided(&mut cluster, leader, 0, vec![action]);
    cluster.run_until_down(leader);
    assert_eq!(cluster.stop_reason(leader), Some(StopReason::CredentialReplaced { node: leader }));
    cluster.start(leader);
    assert_eq!(check(&mut cluster, &[1, 2, 3], 1), voters(&[1, 2, 3]));
    cluster.stop(leader);
    cluster.replace_credential(leader, leader.0 as u8);
    assert_eq!(cluster.try_start(leader), Err(StartError::Credential { node: leader }));
}

#[test]
fn a_network_of_one_node_can_move_to_another() {
    let mut cluster = Cluster::new(1);
    let leader = cluster.run_until_leader();
    cluster.write(leader, 1, put(1, "kept")).unwrap();
    let add = new_node(&mut cluster, 2);
    cluster.start(NodeId(2));
    decided(&mut cluster, leader, 0, vec![add]);
    run_until_voter(&mut cluster, NodeId(2));
    decided(&mut cluster, leader, 1, vec![removal(leader)]);
    run_until_removed(&mut cluster, leader);
    cluster.stop(leader);
    assert_eq!(check(&mut cluster, &[2], 2), voters(&[2]));
    assert_eq!(cluster.read(NodeId(2), 1), Some("kept".into()));
    cluster.restart_all_running();
    check(&mut cluster, &[2], 3);
}
