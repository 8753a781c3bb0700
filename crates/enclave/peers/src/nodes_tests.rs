use std::sync::Arc;

use synod_crypto::chain::ChainRefused;
use synod_crypto::rotated::endorsement;
use synod_crypto::x509::{Validity, actor_certificate, node_certificate};
use synod_crypto::{ActorKey, Certificate, NodeKey, ServiceKey};
use synod_governance::Role;
use synod_node::Genesis;
use synod_types::Seqno;
use tokio::time::Instant;

use super::*;
use crate::testing::settle;

const NOW: Time = Time(1_700_000_000_000_000);

/// A service, and certificates that it issued; the digests of node N's key are [`World::key`].
struct World {
    service: ServiceKey,
    nodes: NodeKeys,
}

fn world(listed: &[u64]) -> World {
    let service = ServiceKey::from_seed(&[1; 32]);
    let nodes = NodeKeys::new(service.verifying_key().clone());
    let world = World { service, nodes };
    world.follow(listed);
    world
}

fn key(node: u64) -> NodeKey {
    NodeKey::from_seed(&[u8::try_from(node).unwrap(); 32])
}

fn digest(node: u64) -> ActorId {
    key(node).verifying_key().actor_id()
}

fn issue(service: &ServiceKey, slot: u64, holder: u64) -> Certificate {
    let (names, validity) = (["localhost".to_owned()], Validity::days(NOW, 10));
    node_certificate(service, NodeId(slot), key(holder).verifying_key(), &names, validity).unwrap()
}

impl World {
    fn follow(&self, listed: &[u64]) {
        self.nodes.set_list(listed.iter().map(|node| (NodeId(*node), digest(*node))));
    }

    /// Authenticates the node `holder` with a certificate for `slot`.
    fn peer(&self, slot: u64, holder: u64) -> Result<NodeId, PeerRejected> {
        let certificate = issue(&self.service, slot, holder);
        let peer = self.nodes.peer(digest(holder), certificate.der(), &[], NOW)?;
        assert_eq!(peer.key, digest(holder));
        Ok(peer.node)
    }

    /// Why node `node`, which connects now, is accepted.
    fn standing(&self, node: u64) -> PeerStatus {
        self.nodes.begin(Peer { node: NodeId(node), key: digest(node) }, NOW)
    }
}

#[test]
fn certificates_of_replaced_service_keys_are_rejected() {
    let world = world(&[1]);
    let (second, later) = (ServiceKey::from_seed(&[2; 32]), ServiceKey::from_seed(&[3; 32]));
    let peer = |issuer: &ServiceKey, between: &[CertificateDer<'_>]| {
        world.nodes.peer(digest(4), issue(issuer, 4, 4).der(), between, NOW).map(|peer| peer.node)
    };
    assert!(matches!(peer(&second, &[]), Err(PeerRejected::Unknown(_))));
    let validity = Validity::days(NOW, 10);
    let endorsed = |by: &ServiceKey, key: &ServiceKey| endorsement(by, key.verifying_key(), validity).to_pki();
    // This node does not know of the rotation yet; others do.
    let first = endorsed(&world.service, &later);
    assert_eq!(peer(&later, std::slice::from_ref(&first)), Ok(NodeId(4)));
    let unknown = endorsed(&ServiceKey::from_seed(&[9; 32]), &later);
    assert!(matches!(peer(&later, std::slice::from_ref(&unknown)), Err(PeerRejected::Unknown(_))));
    // Only as many certificates are checked as nodes present.
    let mut many = vec![unknown; BESIDE_MAX];
    many.push(first.clone());
    assert!(matches!(peer(&later, &many), Err(PeerRejected::Unknown(_))));

    world.nodes.rotated(second.verifying_key().clone());
    assert_eq!(peer(&second, &[]), Ok(NodeId(4)));
    assert_eq!(peer(&later, &[first.clone(), endorsed(&second, &later)]), Ok(NodeId(4)));
    // Certificates of the first key are rejected after the rotation, and so are its endorsements. Listed nodes are
    // still accepted.
    assert!(matches!(peer(&world.service, &[]), Err(PeerRejected::Unknown(_))));
    assert!(matches!(peer(&later, &[first]), Err(PeerRejected::Unknown(_))));
    assert_eq!(world.peer(1, 1), Ok(NodeId(1)));
}

#[test]
fn applicants_need_only_the_first_service_key() {
    let world = world(&[1, 3]);
    world.nodes.rotated(ServiceKey::from_seed(&[2; 32]).verifying_key().clone());
    let applicant = |issuer: &ServiceKey, slot: u64| {
        world.nodes.applicant(digest(4), issue(issuer, slot, 4).der(), &[], NOW).map(|peer| peer.node)
    };
    assert_eq!(applicant(&world.service, 4), Ok(NodeId(4)));
    assert!(applicant(&world.service, 2).is_err(), "that slot was removed");
    assert!(applicant(&ServiceKey::from_seed(&[9; 32]), 4).is_err());
}

#[test]
fn listed_keys_need_no_certificate_of_the_service() {
    let world = world(&[1, 2]);
    assert_eq!(world.peer(2, 2), Ok(NodeId(2)));
    let other = PeerRejected::OtherSlot { list: NodeId(2), certificate: NodeId(7) };
    assert_eq!(world.peer(7, 2), Err(other));
    let unnamed = actor_certificate(&ActorKey::from_seed(&[2; 32]), "of an older version", Validity::days(NOW, 10));
    assert_eq!(world.nodes.peer(digest(2), unnamed.der(), &[], NOW).unwrap().node, NodeId(2));
    let foreign = issue(&ServiceKey::generate(), 2, 2);
    assert_eq!(world.nodes.peer(digest(2), foreign.der(), &[], NOW).unwrap().node, NodeId(2));
}

#[test]
fn joining_nodes_need_a_certificate_of_the_service() {
    let world = world(&[1, 2, 3]);
    assert_eq!(world.peer(4, 4), Ok(NodeId(4)));
    assert_eq!(world.peer(6, 6), Ok(NodeId(6)), "lists that this node has not seen may name several more");
    let refused = |der: &[u8], at| world.nodes.peer(digest(4), der, &[], at).unwrap_err();
    let foreign = issue(&ServiceKey::generate(), 4, 4);
    let not_issued = |why| PeerRejected::Unknown(SlotRefused::NotIssued(why));
    assert_eq!(refused(foreign.der(), NOW), not_issued(ChainRefused::Signature));
    let late = NOW.after(Duration::from_secs(11 * 86_400));
    let expired = not_issued(ChainRefused::Expired { whose: "the leaf's" });
    assert_eq!(refused(issue(&world.service, 4, 4).der(), late), expired);
    assert_eq!(refused(b"garbage", NOW), not_issued(ChainRefused::Malformed { what: "certificate" }));
}

#[test]
fn certificates_do_not_reassign_used_slots() {
    let world = world(&[1, 2, 4]);
    world.follow(&[1, 4]);
    for slot in [2, 3] {
        assert_eq!(world.peer(slot, 9), Err(PeerRejected::OtherKey { node: NodeId(slot) }));
    }
}

#[test]
fn replaced_keys_are_accepted_unless_listed_before() {
    let world = world(&[1, 2, 3]);
    let with = |key| Peer { node: NodeId(2), key: digest(key) };
    assert_eq!((world.peer(2, 9), world.nodes.begin(with(9), NOW)), (Ok(NodeId(2)), PeerStatus::Joining));
    assert!(world.nodes.slot_has_other_key(with(9)) && !world.nodes.slot_has_other_key(with(2)));
    let other = PeerRejected::OtherSlot { list: NodeId(1), certificate: NodeId(2) };
    assert_eq!(world.peer(2, 1), Err(other));
    let foreign = issue(&ServiceKey::generate(), 2, 9);
    assert!(matches!(world.nodes.peer(digest(9), foreign.der(), &[], NOW), Err(PeerRejected::Unknown(_))));
    world.nodes.set_list([(NodeId(1), digest(1)), (NodeId(2), digest(9)), (NodeId(3), digest(3))]);
    assert_eq!(world.nodes.begin(with(9), NOW), PeerStatus::Listed);
    assert!(!world.nodes.slot_has_other_key(with(9)) && world.nodes.slot_has_other_key(with(2)));
    world.nodes.set_list([(NodeId(1), digest(1)), (NodeId(2), digest(8)), (NodeId(3), digest(3))]);
    assert_eq!((world.peer(2, 9), world.peer(2, 2)), (Err(PeerRejected::Removed), Err(PeerRejected::Removed)));
}

#[test]
fn removed_nodes_may_reconnect_once_per_pause() {
    let world = world(&[1, 2, 3]);
    world.follow(&[2, 3]);
    for slot in [1, 4] {
        assert_eq!(world.peer(slot, 1), Ok(NodeId(1)));
    }
    assert_eq!(
        (world.standing(1), world.standing(2), world.standing(4)),
        (PeerStatus::Removed, PeerStatus::Listed, PeerStatus::Joining)
    );
    for slot in [1, 4] {
        assert_eq!(world.peer(slot, 1), Err(PeerRejected::Removed));
    }
    let at = |after| world.nodes.peer(digest(1), b"any", &[], NOW.after(after));
    assert_eq!(at(REMOVED_PAUSE - Duration::from_secs(1)), Err(PeerRejected::Removed));
    assert_eq!(at(REMOVED_PAUSE), Ok(Peer { node: NodeId(1), key: digest(1) }));
    world.follow(&[2]);
    assert_eq!((world.peer(1, 1), world.peer(3, 3)), (Err(PeerRejected::Removed), Ok(NodeId(3))));
    world.nodes.set_list([(NodeId(2), digest(2)), (NodeId(4), digest(1))]);
    assert_eq!((world.peer(4, 1), world.standing(1)), (Ok(NodeId(4)), PeerStatus::Listed));
}

#[test]
fn the_node_list_follows_the_governance_tables() {
    let (member, now) = (ActorKey::from_seed(&[7; 32]), NOW);
    let certificate = actor_certificate(&member, "member", Validity::days(now, 10));
    let mut genesis = Genesis::new("network", now).unwrap();
    genesis.add_actor(Role::Member, "member", &certificate).unwrap();
    for node in [1, 3] {
        let (id, name, address) = (NodeId(node), format!("node {node}"), format!("10.0.0.{node}:7000"));
        genesis.add_node(id, &name, certificate.actor_id(), key(node).verifying_key(), &address).unwrap();
    }
    let mut state = State::default();
    state.apply(&genesis.constitution.genesis_writes(now).unwrap(), Seqno(1));
    let world = world(&[1, 2]);
    world.nodes.govern(&state);
    assert_eq!([1, 2, 3].map(|node| world.nodes.slot_of(digest(node))), [Some(NodeId(1)), None, Some(NodeId(3))]);
    assert_eq!(world.standing(2), PeerStatus::Removed);
    // The transaction did not change the node list, so it is not read again.
    world.nodes.set_list([(NodeId(2), digest(2))]);
    let mut ballot = synod_kv::WriteSet::default();
    ballot.put(&synod_kv::MapName::from_static("gov.ballots"), b"ballot", b"accept");
    state.apply(&ballot, Seqno(2));
    world.nodes.govern(&state);
    assert_eq!([1, 2, 3].map(|node| world.nodes.slot_of(digest(node))), [None, Some(NodeId(2)), None]);
    state.apply(&genesis.constitution.genesis_writes(now).unwrap(), Seqno(3));
    world.nodes.govern(&state);
    assert_eq!(world.nodes.slot_of(digest(3)), Some(NodeId(3)));
}

#[test]
fn the_old_key_of_a_reassigned_slot_is_rejected() {
    let world = world(&[1, 2]);
    world.nodes.set_list([(NodeId(1), digest(1)), (NodeId(2), digest(5))]);
    assert_eq!((world.peer(2, 5), world.peer(2, 2)), (Ok(NodeId(2)), Err(PeerRejected::Removed)));
}

#[test]
fn nodes_dial_lower_slots_and_joiners_also_unknown_ones() {
    let world = world(&[1, 3]);
    let to_dial = |own| world.nodes.to_dial(NodeId(own)).iter().map(|node| node.0).collect::<Vec<_>>();
    assert!(to_dial(1).is_empty());
    assert_eq!(to_dial(3), [1]);
    assert_eq!(to_dial(4), [1, 3]);
    assert_eq!(to_dial(7), [1, 3, 4, 5, 6]);
    let far = to_dial(1_000_000);
    assert_eq!((far.len(), far.last()), (2 + NODES_MAX, Some(&999_999)));
    world.follow(&[1, 3, 7]);
    assert_eq!(to_dial(7), [1, 3]);
    assert!(to_dial(2).is_empty() && to_dial(5).is_empty(), "removed, or never added");
    assert_eq!(world.nodes.above(NodeId(1)), [3, 7].map(NodeId));
    assert!(world.nodes.above(NodeId(2)).is_empty());
}

#[tokio::test(start_paused = true)]
async fn channels_of_removed_nodes_end_after_the_grace_period() {
    let world = Arc::new(world(&[1, 2]));
    let wait = |peer: Peer| {
        let world = Arc::clone(&world);
        tokio::spawn(async move { world.nodes.removal_grace_elapsed(peer).await })
    };
    let peer = |node| Peer { node: NodeId(node), key: digest(node) };
    let (one, two, joining) = (wait(peer(1)), wait(peer(2)), wait(peer(4)));
    settle().await;
    world.follow(&[2]);
    let removed_at = Instant::now();
    one.await.unwrap();
    assert_eq!(removed_at.elapsed().as_secs(), REMOVED_GRACE.as_secs());
    assert!(!two.is_finished() && !joining.is_finished());
    world.follow(&[2, 4]);
    tokio::time::sleep(2 * REMOVED_GRACE).await;
    assert!(!joining.is_finished(), "it has joined");
    // Slot 6 is assigned, so no later list will contain slot 5.
    let late = wait(peer(5));
    settle().await;
    world.follow(&[2, 4, 6]);
    late.await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn nodes_in_consensus_count_as_listed() {
    let world = Arc::new(world(&[1, 2, 3]));
    let keep = |nodes: &[u64]| world.nodes.keep(nodes.iter().copied().map(NodeId).collect());
    keep(&[1, 2, 3, 4]);
    world.follow(&[2, 4]);
    let dialled = |own| world.nodes.to_dial(NodeId(own)).iter().map(|node| node.0).collect::<Vec<_>>();
    assert_eq!((dialled(3), dialled(4)), (vec![2, 1], vec![2, 1, 3]));
    assert_eq!(world.nodes.above(NodeId(1)), [2, 4, 3].map(NodeId));
    assert_eq!((world.peer(1, 1), world.standing(1)), (Ok(NodeId(1)), PeerStatus::Listed));
    assert!(!world.nodes.has_left(NodeId(3)) && !world.nodes.is_listed(NodeId(3)));

    let channel = {
        let world = Arc::clone(&world);
        tokio::spawn(async move { world.nodes.removal_grace_elapsed(Peer { node: NodeId(1), key: digest(1) }).await })
    };
    tokio::time::sleep(10 * REMOVED_GRACE).await;
    assert!(!channel.is_finished());
    // The configuration change that removed it was not committed.
    keep(&[2, 3, 4]);
    tokio::time::sleep(REMOVED_GRACE / 2).await;
    keep(&[1, 2, 3, 4]);
    tokio::time::sleep(10 * REMOVED_GRACE).await;
    assert!(!channel.is_finished());
    let left_out_at = Instant::now();
    keep(&[2, 4]);
    channel.await.unwrap();
    assert_eq!(left_out_at.elapsed().as_secs(), REMOVED_GRACE.as_secs());
    assert_eq!(world.standing(1), PeerStatus::Removed);
    assert!(dialled(3).is_empty() && world.nodes.has_left(NodeId(3)));

    // A reassigned slot belongs to the new key, even while the old node takes part in consensus.
    world.nodes.set_list([(NodeId(2), digest(7)), (NodeId(4), digest(4))]);
    assert_eq!(world.peer(2, 2), Err(PeerRejected::Removed));
}

#[tokio::test]
async fn subscribers_are_woken_only_by_changes_of_the_list() {
    let world = world(&[1]);
    let mut seen = world.nodes.seen();
    world.follow(&[1]);
    let unchanged = tokio::time::timeout(Duration::from_millis(1), world.nodes.changed(&mut seen));
    assert!(unchanged.await.is_err());
    world.follow(&[1, 2]);
    world.nodes.changed(&mut seen).await;
    assert_eq!(world.nodes.slot_of(digest(2)), Some(NodeId(2)));
}
