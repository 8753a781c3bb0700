//! The session keys that a node accepts from its peers.

use bytes::Bytes;
use synod_crypto::x509::{Validity, actor_certificate};
use synod_crypto::{ActorKey, AdminKey, ApplicationKey, LedgerKeys, NodeKey, ServiceKey, SessionKeys};
use synod_governance::Role;
use synod_types::{Epoch, NodeId, Time, Untrusted};

use crate::governance::genesis::Genesis;
use crate::node::Node;
use crate::node::start::{Config, Start};

const NOW: Time = Time(1);

fn session_keys(epoch: u32, seed: u8) -> SessionKeys {
    SessionKeys { epoch: Epoch(epoch), application: ApplicationKey::new([seed; 32]), admin: AdminKey::new([seed; 32]) }
}

fn founder(first: &SessionKeys) -> Node {
    let service = ServiceKey::from_seed(&[1; 32]);
    let node_key = NodeKey::from_seed(&[2; 32]);
    let member = actor_certificate(&ActorKey::from_seed(&[3; 32]), "north", Validity::endless(NOW));
    let mut genesis = Genesis::new("network", NOW).unwrap();
    genesis.add_actor(Role::Member, "north", &member).unwrap();
    genesis.add_node(NodeId(1), "node 1", member.actor_id(), node_key.verifying_key(), "127.0.0.1:7001").unwrap();
    let record = genesis.seal(&[], &service, first, [4; 32]).unwrap();
    let keys = LedgerKeys { service, session: vec![first.clone()] };
    let config = Config { id: NodeId(1), node_key, keys, seed: [5; 32], times: None };
    Start::new(config, Untrusted::new(record)).unwrap().finish(NOW, None).unwrap()
}

#[test]
fn false_session_keys_do_not_accumulate() {
    let first = session_keys(1, 201);
    let mut node = founder(&first);
    let is_known = |node: &Node, keys: &SessionKeys| node.cx.log().seals.ring.find(keys.check_value()).is_some();
    let false_keys: Vec<_> = (1..=200).map(|seed| session_keys(u32::MAX, seed)).collect();
    for keys in &false_keys {
        node.keys.request_keys(NOW, &mut node.cx, NodeId(2), keys.check_value(), Bytes::new());
        assert!(node.keys.on_keys(NOW, &mut node.cx, NodeId(2), keys.clone()).is_some());
        assert!(is_known(&node, keys), "the check of the waiting block needs them");
    }
    assert!(false_keys.iter().filter(|keys| is_known(&node, keys)).count() <= 64);
    assert!(is_known(&node, &first));
}
