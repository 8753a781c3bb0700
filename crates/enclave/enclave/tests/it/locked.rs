//! Nodes without keys restore them together.

use synod_crypto::x509::{Validity, applicant_certificate, organisation_certificate};
use synod_crypto::{ActorKey, Certificate, NodeKey, ServiceKey, SessionKeys};
use synod_enclave::{Answer, LockedError, LockedNode, ProvisionError};
use synod_governance::Role;
use synod_governance::protocol::{PROTOCOL_7, PROTOCOL_8};
use synod_ledger::{AdminRecord, Moment, PublicChange, SealedBlock, Sealer, check_genesis};
use synod_node::Genesis;
use synod_types::boundary::LogRecord;
use synod_types::{Decode, Digest, Epoch, NodeId, Time, View};
use tokio::io::duplex;

use crate::world::{platform, stored};

const VALIDITY: Validity = Validity { from: Time(0), until: Time(4_000_000_000_000_000) };

/// A network of three actors with a node each.
struct Network {
    genesis: LogRecord,
    id: Digest,
    nodes: [NodeKey; 3],
    service: ServiceKey,
}

impl Network {
    fn new() -> Self {
        Self::under(None)
    }

    fn under(protocol: Option<u32>) -> Self {
        let mut genesis = Genesis::new("network", Time(1)).unwrap();
        genesis.constitution.protocol = protocol;
        let nodes = [(); 3].map(|()| NodeKey::generate());
        for (slot, node) in (1..).zip(&nodes) {
            let owner = organisation_certificate(&ActorKey::generate(), &format!("actor {slot}"), VALIDITY);
            genesis.add_actor(Role::Member, &format!("actor {slot}"), &owner).unwrap();
            let (name, address) = (format!("node {slot}"), format!("127.0.0.1:{}", 7_000 + slot));
            genesis.add_node(NodeId(slot), &name, owner.actor_id(), node.verifying_key(), &address).unwrap();
        }
        genesis.add_adapter("log", "").unwrap();
        let (service, session) = (ServiceKey::generate(), SessionKeys::generate(Epoch(1)));
        let genesis = genesis.seal(&[synod_log::kit()], &service, &session, [7; 32]).unwrap();
        let (_, tip) = check_genesis(&SealedBlock::from_bytes(&genesis.payload).unwrap()).unwrap();
        Self { genesis, id: tip.network, nodes, service }
    }

    fn locked(&self, node: usize) -> LockedNode {
        self.with_key(&self.nodes[node], Some(&self.genesis))
    }

    fn with_key(&self, key: &NodeKey, ledger: Option<&LogRecord>) -> LockedNode {
        let ledger = stored(ledger.cloned().into_iter().collect());
        LockedNode::new(self.id, certificate(key), key.clone(), &[], platform().into(), &ledger).unwrap()
    }
}

fn certificate(key: &NodeKey) -> Certificate {
    applicant_certificate(key, &["localhost".into()], VALIDITY).unwrap()
}

async fn ask(one: &LockedNode, other: &LockedNode) -> Result<Option<Answer>, ProvisionError> {
    let (near, far) = duplex(1 << 20);
    tokio::join!(one.ask(near), other.serve(far)).0
}

#[tokio::test]
async fn nodes_of_two_of_three_actors_restore_the_keys() {
    let network = Network::new();
    let nodes = [0, 1, 2].map(|node| network.locked(node));
    assert!(nodes.iter().all(|node| node.restored().is_none()), "one actor has no key");
    for (one, other) in [(0, 1), (1, 2), (2, 0)] {
        assert!(ask(&nodes[one], &nodes[other]).await.unwrap().is_none());
        let restored = nodes[one].restored().unwrap();
        assert_eq!(restored.keys.service.verifying_key(), network.service.verifying_key());
        assert_eq!(restored.slot, NodeId(one as u64 + 1));
    }
}

#[tokio::test]
async fn only_listed_nodes_get_shares() {
    let network = Network::new();
    let (node, other) = (network.locked(0), NodeKey::generate());
    let refused = ask(&network.with_key(&other, Some(&network.genesis)), &node).await.unwrap_err();
    assert!(matches!(refused, ProvisionError::NotListed), "{refused:?}");
    // A founder gets the genesis block first.
    let founder = network.with_key(&network.nodes[1], None);
    let answer = ask(&founder, &node).await.unwrap();
    assert!(matches!(answer, Some(Answer::Genesis(genesis)) if genesis == network.genesis));
    assert!(founder.restored().is_none());
}

#[test]
fn ledgers_of_other_networks_are_refused() {
    let (network, other) = (Network::new(), Network::new());
    let key = &network.nodes[0];
    let ledger = stored(vec![other.genesis.clone()]);
    let refused = LockedNode::new(network.id, certificate(key), key.clone(), &[], platform().into(), &ledger).err();
    assert!(matches!(refused, Some(LockedError::Ledger)), "{refused:?}");
}

/// The host signs the header with a key of its own. It could copy the signature of the root from any block.
#[test]
fn a_self_signed_recovery_is_refused_under_protocol_8() {
    for (protocol, is_refused) in [(PROTOCOL_7, false), (PROTOCOL_8, true)] {
        let network = Network::under(Some(protocol));
        let (_, tip) = check_genesis(&SealedBlock::from_bytes(&network.genesis.payload).unwrap()).unwrap();
        let elected = tip.after_engine_entry(tip.index.next(), View(2)).unwrap();
        let forger = NodeKey::generate();
        let change =
            PublicChange { nodes: Some([(NodeId(4), forger.verifying_key().clone())].into()), ..Default::default() };
        let sealer = Sealer::new(NodeId(4), forger, network.service.clone(), SessionKeys::generate(Epoch(1)));
        let moment = Moment { view: View(2), time: Time(2), committed: tip.seqno };
        let recovery = sealer.recovery(&elected, moment, [3; 32], &AdminRecord::default(), change).unwrap();

        let ledger = stored(vec![network.genesis.clone(), sealer.self_signed(recovery).block.to_record()]);
        let key = &network.nodes[0];
        let locked = LockedNode::new(network.id, certificate(key), key.clone(), &[], platform().into(), &ledger);
        assert_eq!(matches!(locked, Err(LockedError::Ledger)), is_refused, "protocol {protocol}");
    }
}
