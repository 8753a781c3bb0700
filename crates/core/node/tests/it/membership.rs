//! Members add, remove and replace nodes of a running network.

use std::collections::BTreeSet;

use synod_crypto::VerifyingKey;
use synod_governance::bounded::{Blob, Name};
use synod_governance::entries::Address;
use synod_governance::{Action, AddNode, NodeRole, RemoveNode, ReplaceNode};
use synod_ledger::{BlockKind, GovernancePublic, SealedBlock, check_genesis};
use synod_node::{Answer, Audit, Availability, Query, QueryAnswer, Refusal, Role, StartError, StopReason};
use synod_types::boundary::EntryKind;
use synod_types::{Configuration, ConfigurationChange, Decode, NodeId, View};

use crate::harness::{Cluster, put};
use crate::organisation::{body, decide, founder_of, propose};

/// Creates a machine for the next slot, and the action that adds it.
pub fn new_node(cluster: &mut Cluster, slot: u64) -> Action {
    let key = cluster.add_machine(NodeId(slot));
    Action::AddNode(AddNode {
        name: Name::new(format!("newcomer {slot}")).unwrap(),
        owner: founder_of(cluster).id(),
        public_key: public(&key),
        address: Address::new(format!("127.0.0.1:{}", 7_000 + slot)).unwrap(),
        evidence: None,
        role: NodeRole::Voter,
    })
}

pub fn public(key: &VerifyingKey) -> Blob<{ synod_governance::limits::PUBLIC_KEY_BYTES_MAX }> {
    Blob::new(key.to_spki_der()).unwrap()
}

pub const fn removal(node: NodeId) -> Action {
    Action::RemoveNode(RemoveNode { node })
}

/// Replaces the key of `node` for its next start, and returns the action for it.
pub fn other_key(cluster: &mut Cluster, node: NodeId) -> Action {
    let key = cluster.replace_credential(node, other_seed(node));
    Action::ReplaceNode(ReplaceNode {
        node,
        name: None,
        owner: None,
        public_key: Some(public(&key)),
        address: None,
        evidence: None,
    })
}

/// Makes a decision immediately, with request IDs that are unique in the test.
pub fn decided(cluster: &mut Cluster, node: NodeId, number: u8, actions: Vec<Action>) -> Answer {
    let answer = decide(cluster, node, (100 + 2 * number, 101 + 2 * number), actions);
    assert!(body(&answer).1.contains("Accepted"), "{answer:?}");
    answer.unwrap()
}

pub fn others(cluster: &Cluster, than: &[NodeId]) -> Vec<NodeId> {
    cluster.nodes().filter(|node| !than.contains(node)).collect()
}

/// Waits until `node` is a voter.
pub fn run_until_voter(cluster: &mut Cluster, node: NodeId) {
    cluster.run_until(|cluster| matches!(cluster.status(node).role, Role::Follower | Role::Leader).then_some(()));
}

pub fn run_until_removed(cluster: &mut Cluster, node: NodeId) {
    cluster.run_until(|cluster| (cluster.status(node).role == Role::Removed).then_some(()));
}

/// The seed for [`other_key`] of `node`.
pub const fn other_seed(node: NodeId) -> u8 {
    70 + node.0 as u8
}

/// Writes a value and checks that all `nodes` have it and the same tables, that an audit succeeds, and that consensus
/// followed each change of the node list before any other transaction. Returns the configuration.
pub fn check(cluster: &mut Cluster, nodes: &[u64], id: u8) -> Configuration {
    let nodes: Vec<_> = nodes.iter().copied().map(NodeId).collect();
    let text = format!("written as {id}");
    let leader = cluster.run_until_one_leads(&nodes, View(0));
    let answer = cluster.write(leader, id, put(u64::from(id), &text)).unwrap();
    cluster.run_idle();
    let tables = cluster.tables(leader).digest();
    for node in &nodes {
        assert_eq!(cluster.status(*node).committed, answer.txid, "node {node}");
        assert_eq!(cluster.read(*node, u64::from(id)), Some(text.clone()), "node {node}");
        assert_eq!(cluster.tables(*node).digest(), tables, "node {node}");
        assert_eq!(cluster.log(*node).len(), cluster.log(leader).len(), "node {node}");
    }
    let mut audit = Audit::new(cluster.auditor_keys(leader));
    let mut listed = BTreeSet::new();
    let mut configuration = Configuration::default();
    for record in cluster.log(leader) {
        if record.kind == EntryKind::Configuration {
            let change = ConfigurationChange::from_bytes(&record.payload).unwrap();
            configuration = configuration.after(change).unwrap();
        }
        let Ok(block) = SealedBlock::from_bytes(&record.payload) else { continue };
        audit.block(&block).unwrap();
        match block.header.kind {
            BlockKind::Genesis => {
                listed = check_genesis(&block).unwrap().0.keys.nodes.into_keys().collect();
                configuration = Configuration::of(listed.iter().copied());
            }
            BlockKind::ViewStart | BlockKind::EpochStart => {}
            BlockKind::Recovery => assert!(!listed.contains(&block.header.signer)),
            BlockKind::Application | BlockKind::Governance => {
                let unlisted: Vec<_> = configuration.members().filter(|node| !listed.contains(node)).collect();
                assert_eq!(unlisted, [], "take part at transaction {}", block.header.first_seqno);
                assert!(listed.contains(&block.header.signer));
            }
        }
        if let Ok(GovernancePublic { nodes: Some(nodes), .. }) = GovernancePublic::from_bytes(&block.public) {
            listed = nodes.into_keys().collect();
        }
    }
    assert_eq!(audit.tables().digest(), tables);
    configuration
}

pub fn voters(ids: &[u64]) -> Configuration {
    Configuration::of(ids.iter().copied().map(NodeId))
}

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

/// The leader crashes when the decision is on one follower's disk, before any node knows that it is committed.
#[test]
fn decisions_survive_a_leader_crash_before_the_response() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.run_until_leader();
    let view = cluster.status(leader).view;
    let [follower, other] = others(&cluster, &[leader])[..] else { panic!("three nodes") };
    let add = new_node(&mut cluster, 4);
    cluster.start(NodeId(4));
    propose(&mut cluster, leader, 50, vec![removal(leader), add]);
    let founder = founder_of(&cluster);
    let ballot = founder.accept_last(&cluster, leader);
    cluster.partition(&[leader], &[other]);
    let entries = cluster.entries(follower);
    cluster.submit_governance(leader, 1_000, 51, ballot.clone());
    cluster.run_until_filed(follower, entries);
    cluster.stop(leader);
    let next = cluster.run_until_one_leads(&[follower, other], view);
    let answer = cluster.govern(next, founder.id(), 51, ballot.clone());
    assert!(body(&answer).1.contains("Accepted"));
    assert_eq!(cluster.govern(other, founder.id(), 51, ballot), answer);
    run_until_voter(&mut cluster, NodeId(4));
    let now = [follower.0, other.0, 4];
    assert_eq!(check(&mut cluster, &now, 1), voters(&now));
    let closed = cluster.governed[&next].iter().flat_map(|governed| &governed.events);
    let closed = closed.filter(|event| matches!(event, synod_governance::Event::Closed { .. })).count();
    assert_eq!(closed, 1);
    // The removed node reconnects and learns of its removal.
    cluster.reconnect();
    cluster.start(leader);
    run_until_removed(&mut cluster, leader);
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

#[test]
fn consecutive_decisions_are_followed_in_order() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.run_until_leader();
    let gone = others(&cluster, &[leader])[0];
    let founder = founder_of(&cluster);
    let adds = [4, 5].map(|slot| new_node(&mut cluster, slot));
    [4, 5].into_iter().for_each(|slot| cluster.start(NodeId(slot)));
    // The second decision reverts a change that consensus has just begun to follow.
    let [first, second] = adds;
    let mut ballots = Vec::new();
    for (id, actions) in [(50, vec![first]), (51, vec![removal(gone), second]), (52, vec![])] {
        let actions = if actions.is_empty() { vec![new_node(&mut cluster, 6)] } else { actions };
        propose(&mut cluster, leader, id, actions);
        ballots.push(founder.accept_last(&cluster, leader));
    }
    for (token, ballot) in (1_000..).zip(&ballots) {
        cluster.submit_governance(leader, token, (token - 900) as u8, ballot.clone());
    }
    for token in 1_000..1_003 {
        let answer = cluster.answer(token);
        assert!(body(&answer).1.contains("Accepted"), "{answer:?}");
    }
    cluster.start(NodeId(6));
    (4..=6).for_each(|slot| run_until_voter(&mut cluster, NodeId(slot)));
    run_until_removed(&mut cluster, gone);
    let now: Vec<_> = (1..=6).filter(|id| NodeId(*id) != gone).collect();
    assert_eq!(check(&mut cluster, &now, 1), voters(&now));

    let add = new_node(&mut cluster, 7);
    decided(&mut cluster, leader, 60, vec![add]);
    decided(&mut cluster, leader, 70, vec![removal(NodeId(7))]);
    assert_eq!(check(&mut cluster, &now, 2), voters(&now), "it was never there");
}

/// A disconnected leader seals the decision, and another leader never receives it.
#[test]
fn truncated_decisions_change_nothing() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.run_until_leader();
    let view = cluster.status(leader).view;
    let rest = others(&cluster, &[leader]);
    let add = new_node(&mut cluster, 4);
    cluster.start(NodeId(4));
    propose(&mut cluster, leader, 50, vec![removal(rest[0]), add]);
    let ballot = founder_of(&cluster).accept_last(&cluster, leader);
    cluster.partition(&[leader], &[rest[0], rest[1], NodeId(4)]);
    let entries = cluster.entries(leader);
    cluster.submit_governance(leader, 1_000, 51, ballot);
    cluster.run_until_filed(leader, entries);
    let next = cluster.run_until_one_leads(&rest, view);
    cluster.write(next, 1, put(1, "instead")).unwrap();
    cluster.restart(leader);
    cluster.reconnect();
    cluster.run_idle();
    assert_eq!(check(&mut cluster, &[1, 2, 3], 2), voters(&[1, 2, 3]));
    assert_eq!(cluster.status(NodeId(4)).role, Role::Joining);
    let founder = founder_of(&cluster);
    let answer = cluster.govern(next, founder.id(), 52, founder.accept_last(&cluster, next));
    assert!(body(&answer).1.contains("Accepted"));
    run_until_voter(&mut cluster, NodeId(4));
    let now = [leader.0, rest[1].0, 4];
    assert_eq!(check(&mut cluster, &now, 3), voters(&now));
}

/// The vote record covers the log up to the entry that it declares committed.
#[test]
fn logs_missing_a_committed_change_are_rolled_back() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.run_until_leader();
    let [gone, stays] = others(&cluster, &[leader])[..] else { panic!("three nodes") };
    decided(&mut cluster, leader, 0, vec![removal(gone)]);
    run_until_removed(&mut cluster, gone);
    cluster.run_idle();
    for node in [leader, stays] {
        let mut image = cluster.image(node);
        let last = image.log.iter().rposition(|record| record.kind == EntryKind::Configuration).unwrap();
        let last = image.log.split_off(last).remove(0);
        let started = cluster.start_from(node, image);
        assert!(matches!(started, Err(StartError::LogRolledBack { index, .. }) if index == last.index), "{started:?}");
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
