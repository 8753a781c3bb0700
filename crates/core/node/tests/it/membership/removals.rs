//! Members remove nodes, which may lead, be offline or never have started.

use synod_node::{Availability, Query, QueryAnswer, Refusal, Role};
use synod_types::NodeId;

use super::{check, decided, new_node, others, removal, run_until_removed, run_until_voter, voters};
use crate::harness::{Cluster, put};
use crate::organisation::{body, founder_of, propose};

#[test]
fn removed_followers_report_their_removal() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.run_until_leader();
    let gone = others(&cluster, &[leader])[0];
    let removed = decided(&mut cluster, leader, 0, vec![removal(gone)]);
    let next = cluster.write(leader, 1, put(1, "next")).unwrap();
    assert_eq!(next.txid.seqno, removed.txid.seqno.next());
    run_until_removed(&mut cluster, gone);
    assert_eq!(cluster.availability[&gone], Availability::Removed);
    assert_eq!(cluster.write(gone, 2, put(2, "to a removed node")), Err(Refusal::NodeRemoved));
    assert_eq!(cluster.query(gone, Query::ReadIndex), Err(Refusal::NodeRemoved));
    let committed = QueryAnswer::Transaction(synod_node::TxStatus::Committed);
    assert_eq!(cluster.query(gone, Query::Transaction(removed.txid)), Ok(committed));
    let stay: Vec<_> = (1..=3).filter(|id| NodeId(*id) != gone).collect();
    assert_eq!(check(&mut cluster, &stay, 3), voters(&stay));

    // It no longer participates: the view does not change, not even after a restart.
    let view = cluster.status(leader).view;
    cluster.restart(gone);
    (0..5).for_each(|_| cluster.run_idle());
    assert_eq!((cluster.status(gone).role, cluster.status(leader).view), (Role::Removed, view));
    assert_eq!(cluster.availability[&gone], Availability::Removed);
    assert_eq!(
        cluster.query(gone, Query::Transaction(removed.txid)),
        Err(Refusal::NodeRemoved),
        "no peer confirms the disk"
    );
    cluster.stop(gone);
    let other = others(&cluster, &[leader])[0];
    cluster.restart(leader);
    cluster.run_until_one_leads(&[leader, other], view);
    check(&mut cluster, &stay, 4);
}

#[test]
fn removed_leaders_respond_and_transfer_leadership() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.run_until_leader();
    let (before, view) = (cluster.write(leader, 1, put(1, "before")).unwrap(), cluster.status(leader).view);
    let follower = others(&cluster, &[leader])[0];
    propose(&mut cluster, leader, 50, vec![removal(leader)]);
    let founder = founder_of(&cluster);
    let ballot = founder.accept_last(&cluster, leader);
    cluster.submit_governance(leader, 1_000, 51, ballot.clone());
    // One request waits behind the ballot at the leader, one at a follower.
    cluster.submit(leader, 1_001, 2, put(2, "right behind"));
    cluster.submit(follower, 1_002, 3, put(3, "through a follower"));
    let answer = cluster.answer(1_000);
    assert!(body(&answer).1.contains("Accepted"));
    cluster.answer(1_002).unwrap();
    // Another node may have a copy of the waiting request, so the client may retry.
    let behind = cluster.answer(1_001);
    assert!(matches!(behind, Ok(_) | Err(Refusal::NoLeader | Refusal::NodeRemoved)), "{behind:?}");
    run_until_removed(&mut cluster, leader);

    let stay: Vec<_> = (1..=3).filter(|id| NodeId(*id) != leader).collect();
    assert_eq!(check(&mut cluster, &stay, 4), voters(&stay));
    let next = cluster.run_until_one_leads(&others(&cluster, &[leader]), view);
    assert_eq!(cluster.govern(next, founder.id(), 51, ballot), answer, "it stands, once");
    assert_eq!(cluster.write(next, 1, put(1, "before")), Ok(before));
    assert_eq!(cluster.read(next, 3), Some("through a follower".into()));
}

/// The leader crashes after only the removed node knows that the removal is committed.
#[test]
fn removed_nodes_still_vote_for_uninformed_peers() {
    let mut cluster = Cluster::new(4);
    let leader = cluster.run_until_leader();
    let view = cluster.status(leader).view;
    let [knows, lacks, gone] = others(&cluster, &[leader])[..] else { panic!("four nodes") };
    propose(&mut cluster, leader, 50, vec![removal(gone)]);
    let ballot = founder_of(&cluster).accept_last(&cluster, leader);
    let entries = cluster.entries(knows);
    cluster.submit_governance(leader, 1_000, 51, ballot);
    cluster.run_until_filed(lacks, entries);
    cluster.partition(&[leader], &[lacks]);
    // One entry after the other: the decision, then the configuration change.
    cluster.run_until_filed(knows, entries + 1);
    cluster.silence(leader, knows);
    run_until_removed(&mut cluster, gone);
    cluster.stop(leader);
    cluster.reconnect();
    let next = cluster.run_until_one_leads(&[knows, lacks], view);
    cluster.write(next, 1, put(1, "without the first leader")).unwrap();
    cluster.start(leader);
    (0..2).for_each(|_| cluster.run_idle());
    let stay = [leader.0, knows.0, lacks.0];
    assert_eq!(check(&mut cluster, &stay, 2), voters(&stay));
}

/// The node runs, but was disconnected from before its addition until after its removal.
#[test]
fn nodes_offline_during_their_removal_are_notified() {
    for is_cut_off in [true, false] {
        let mut cluster = Cluster::new(3);
        let leader = cluster.run_until_leader();
        let (add, node) = (new_node(&mut cluster, 4), NodeId(4));
        cluster.start(node);
        cluster.run_idle();
        cluster.partition(&[node], &[1, 2, 3].map(NodeId));
        decided(&mut cluster, leader, 0, vec![add]);
        cluster.run_idle();
        if !is_cut_off {
            // Messages arrive again right after the removal, on the old channels.
            cluster.heal();
        }
        decided(&mut cluster, leader, 1, vec![removal(node)]);
        cluster.reconnect();
        run_until_removed(&mut cluster, node);
    }
}

/// Its key is wrong, or its machine never starts.
#[test]
fn members_can_remove_nodes_that_never_start() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.run_until_leader();
    let gone = others(&cluster, &[leader])[0];
    let adds = [4, 5, 6].map(|slot| new_node(&mut cluster, slot));
    decided(&mut cluster, leader, 0, adds.into_iter().chain([removal(gone)]).collect());
    run_until_removed(&mut cluster, gone);
    cluster.write(leader, 1, put(1, "while no new node is running")).unwrap();
    let add = new_node(&mut cluster, 7);
    cluster.start(NodeId(7));
    decided(&mut cluster, leader, 1, [4, 5].map(|slot| removal(NodeId(slot))).into_iter().chain([add]).collect());
    decided(&mut cluster, leader, 2, vec![removal(NodeId(6))]);
    run_until_voter(&mut cluster, NodeId(7));
    let now: Vec<_> = [1, 2, 3, 7].into_iter().filter(|id| NodeId(*id) != gone).collect();
    assert_eq!(check(&mut cluster, &now, 2), voters(&now));
}

/// An authenticated message may come from a node that has joined since, or from an unlisted peer.
#[test]
fn unlisted_nodes_cannot_forward_or_remove() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.run_until_leader();
    let (member, unlisted) = (others(&cluster, &[leader])[0], NodeId(9));
    let (gone, from) = (vec![6], [(unlisted, 1, None), (member, 2, Some("in its name".to_owned()))]);
    for (from, key, expected) in from {
        let message = cluster.forwarded(key, put(u64::from(key), "in its name"));
        cluster.deliver_message(leader, from, message);
        cluster.run_for(std::time::Duration::from_secs(1));
        assert_eq!(cluster.read(leader, u64::from(key)), expected, "forwarded by node {from}");
    }
    cluster.deliver_message(member, unlisted, gone.clone());
    cluster.run_idle();
    assert_eq!(cluster.status(member).role, Role::Follower);
    cluster.deliver_message(member, leader, gone);
    cluster.run_idle();
    assert_eq!(cluster.status(member).role, Role::Removed);
}
