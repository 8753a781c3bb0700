//! Members raise the protocol number only as far as all nodes know it.

use synod_governance::bounded::List;
use synod_governance::entries::SourceEntry;
use synod_governance::protocol::{LATEST, PROTOCOL_5, PROTOCOL_6};
use synod_governance::{Action, SetProtocol, Tables};
use synod_node::{Event, Protocols};
use synod_types::NodeId;

use crate::harness::{Cluster, put};
use crate::membership::{decided, others};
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

/// The approval of a source that allows this method.
fn approve_source(cluster: &Cluster, leader: NodeId, method: &str) -> Action {
    let source = serde_json::json!({
        "name": method, "origin": "https://bank.example", "paths": ["/"], "askers": ["log"], "roots": [], "methods": [method],
    });
    let source: SourceEntry = serde_json::from_str(&source.to_string()).unwrap();
    let founder = Tables::new(&cluster.tables(leader)).actor(&founder_of(cluster).id()).unwrap().unwrap();
    Action::ApproveSource(SourceEntry { roots: List::new(vec![founder.certificate]).unwrap(), ..source })
}

#[test]
fn a_source_with_writes_keeps_members_from_skipping_protocol_6() {
    let mut cluster = Cluster::with_constitution(1, |constitution| constitution.protocol = Some(PROTOCOL_5));
    let leader = cluster.run_until_leader();
    let assert_skipped =
        |(status, text): (u16, String)| assert!(status == 422 && text.contains("ProtocolSkipped"), "{text}");
    let only_reads = approve_source(&cluster, leader, "GET");
    decided(&mut cluster, leader, 0, vec![only_reads]);
    assert_eq!(propose(&mut cluster, leader, 1, LATEST).0, 200);
    let founder = founder_of(&cluster);
    let ballot = founder.accept_last(&cluster, leader);

    let writes = approve_source(&cluster, leader, "POST");
    decided(&mut cluster, leader, 1, vec![writes]);
    assert_skipped(body(&cluster.govern(leader, founder.id(), 2, ballot)));
    assert_skipped(propose(&mut cluster, leader, 3, LATEST));

    let steps = [PROTOCOL_6, LATEST].map(|number| Action::SetProtocol(SetProtocol { number }));
    decided(&mut cluster, leader, 2, steps.into());
    assert_eq!(cluster.status(leader).protocol.in_force, LATEST);
}
