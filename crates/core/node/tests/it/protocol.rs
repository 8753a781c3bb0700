//! Members raise the protocol number only as far as all nodes know it.

use synod_governance::protocol::LATEST;
use synod_governance::{Action, SetProtocol};
use synod_node::{Event, Protocols};
use synod_types::NodeId;

use crate::harness::{Cluster, put};
use crate::membership::others;
use crate::organisation::{body, founder_of, network};

/// The status and the text of the response to a proposal of this number.
fn propose(cluster: &mut Cluster, leader: NodeId, id: u8, number: u32) -> (u16, String) {
    let founder = founder_of(cluster);
    let proposal = founder.propose(network(cluster, leader), id, vec![Action::SetProtocol(SetProtocol { number })]);
    body(&cluster.govern(leader, founder.id(), id, proposal))
}

fn assert_unknown((status, text): (u16, String)) {
    assert!(status == 422 && text.contains("ProtocolUnknown"), "{text}");
}

#[test]
fn one_earlier_node_keeps_proposal_and_decision_out() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.run_until_leader();
    let [upgraded, last] = others(&cluster, &[leader])[..] else { panic!("three nodes") };
    let report = |cluster: &mut Cluster, peer, protocol| {
        cluster.event(leader, Event::PeerProtocol { peer, protocol });
        cluster.run_idle();
    };
    report(&mut cluster, upgraded, LATEST);
    let entries = cluster.entries(leader);
    assert_unknown(propose(&mut cluster, leader, 1, LATEST));
    assert_eq!(cluster.entries(leader), entries, "the last node could not decode the proposal");

    report(&mut cluster, last, LATEST);
    assert_eq!(cluster.status(leader).protocol, Protocols { in_force: 1, known_by_all: LATEST });
    assert_unknown(propose(&mut cluster, leader, 2, LATEST + 1));
    assert_eq!(propose(&mut cluster, leader, 3, LATEST).0, 200);

    report(&mut cluster, last, 1);
    let founder = founder_of(&cluster);
    let ballot = founder.accept_last(&cluster, leader);
    assert_unknown(body(&cluster.govern(leader, founder.id(), 4, ballot.clone())));
    report(&mut cluster, last, LATEST);
    assert_eq!(body(&cluster.govern(leader, founder.id(), 5, ballot)).0, 200);
    cluster.write(leader, 6, put(1, "afterwards")).unwrap();
    cluster.run_idle();
    assert!(cluster.nodes().all(|node| cluster.status(node).protocol.in_force == LATEST));
}
