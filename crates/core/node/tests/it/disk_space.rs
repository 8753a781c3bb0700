//! Low disk space: applications wait, members can decide.

use std::time::Duration;

use synod_governance::bounded::{Name, TextBlob};
use synod_governance::limits::ADAPTER_SETTINGS_BYTES_MAX;
use synod_governance::{Action, RemoveActor, SetAdapter};
use synod_node::{Event, RESERVE_BYTES_PER_ACTOR_MAX, Refusal};
use synod_types::NodeId;
use synod_types::boundary::FreeSpace;

use crate::harness::{Cluster, put};
use crate::organisation::{Organisation, body, decide, founder_of, network};

/// Three nodes, the leader first.
fn three() -> (Cluster, [NodeId; 3]) {
    let mut cluster = Cluster::new(3);
    let leader = cluster.run_until_leader();
    let others: Vec<_> = cluster.nodes().filter(|node| *node != leader).collect();
    (cluster, [leader, others[0], others[1]])
}

/// Reports the disk space of `node`, and waits until its peers know it.
fn report(cluster: &mut Cluster, node: NodeId, is_low: bool) {
    cluster.event(node, Event::FreeSpace(FreeSpace { disk_low: is_low, ..FreeSpace::default() }));
    cluster.run_for(Duration::from_millis(200));
    assert_eq!(cluster.status(node).disk_low, is_low);
}

#[test]
fn members_can_remove_an_actor_while_disks_are_low() {
    let (mut cluster, [leader, second, third]) = three();
    let line = Organisation::new("Shipping Line", 7);
    decide(&mut cluster, leader, (1, 2), vec![Action::AddParticipant(line.add("Shipping Line"))]).unwrap();
    report(&mut cluster, second, true);
    let written = cluster.write_by(line.id(), leader, 1, put(1, "one is low")).unwrap();

    report(&mut cluster, third, true);
    for node in [leader, second, third] {
        assert_eq!(cluster.write_by(line.id(), node, 2, put(1, "two are low")), Err(Refusal::DiskSpaceLow));
        assert_eq!(cluster.write_by(line.id(), node, 1, put(1, "one is low")).as_ref(), Ok(&written), "a retry");
    }
    let removal = Action::RemoveParticipant(RemoveActor { id: line.id() });
    let (_, text) = body(&decide(&mut cluster, second, (3, 4), vec![removal]));
    assert!(text.contains("Accepted"), "{text}");
    assert_eq!(cluster.write_by(line.id(), leader, 3, put(1, "out")), Err(Refusal::NotAuthorized));

    report(&mut cluster, second, false);
    assert!(cluster.write(leader, 5, put(1, "space again")).is_ok());
}

#[test]
fn writes_stop_while_a_majority_needs_a_low_node() {
    let (mut cluster, [leader, second, third]) = three();
    report(&mut cluster, second, true);
    cluster.stop(third);
    // Until the leader notices that the third node is unreachable.
    cluster.run_for(Duration::from_secs(3));
    assert_eq!(cluster.write(leader, 1, put(1, "two of three")), Err(Refusal::DiskSpaceLow));
    cluster.start(third);
    cluster.run_idle();
    assert!(cluster.write(leader, 1, put(1, "all")).is_ok());
}

#[test]
fn the_next_leader_knows_which_disks_are_low() {
    let (mut cluster, [leader, second, third]) = three();
    report(&mut cluster, second, true);
    report(&mut cluster, leader, true);
    cluster.restart(third);
    cluster.run_idle();
    cluster.shut_down(leader);
    let next = cluster.run_until_leader();
    cluster.run_idle();
    assert_eq!(cluster.write(next, 1, put(1, "low")), Err(Refusal::DiskSpaceLow), "{next} leads");
}

#[test]
fn no_member_uses_up_the_reserve_of_all() {
    let mut cluster = Cluster::new(1);
    let node = cluster.run_until_leader();
    let (founder, network) = (founder_of(&cluster), network(&cluster, node));
    let other = Organisation::new("Shipping Line", 7);
    decide(&mut cluster, node, (1, 2), vec![Action::AddMember(other.add("Shipping Line"))]).unwrap();
    report(&mut cluster, node, true);
    let settings = TextBlob::new(vec![b' '; ADAPTER_SETTINGS_BYTES_MAX]).unwrap();
    let large = vec![Action::SetAdapter(SetAdapter { name: Name::new("log").unwrap(), settings })];
    let count = RESERVE_BYTES_PER_ACTOR_MAX / ADAPTER_SETTINGS_BYTES_MAX;
    let propose = |id| founder.propose(network, id, large.clone());
    let answers: Vec<_> =
        (10..=10 + count as u8).map(|id| cluster.govern(node, founder.id(), id, propose(id))).collect();
    assert!(answers[0].is_ok() && answers.last() == Some(&Err(Refusal::DiskSpaceLow)), "{answers:?}");

    let third = Organisation::new("Customs", 8).add("Customs");
    let proposal = other.propose(network, 1, vec![Action::AddParticipant(third)]);
    assert_eq!(body(&cluster.govern(node, other.id(), 1, proposal)).0, 200, "others have their quota");
}
