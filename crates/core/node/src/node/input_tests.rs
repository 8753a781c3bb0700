//! What a peer can leave in a node, or make it verify: session keys, checked entries and proofs.

use std::time::Duration;

use bytes::Bytes;
use synod_consensus::Append;
use synod_crypto::x509::{Validity, actor_certificate};
use synod_crypto::{ActorKey, AdminKey, ApplicationKey, LedgerKeys, NodeKey, ServiceKey, SessionKeys};
use synod_governance::Role;
use synod_misbehaviour::{Acknowledgement, EntryRef, Evidence, Signed, VoteStatement};
use synod_types::boundary::{EntryKind, LogRecord};
use synod_types::{Epoch, LogIndex, NodeId, Time, Untrusted, View};

use crate::event::{Action, Report};
use crate::governance::genesis::Genesis;
use crate::log::chain::Position;
use crate::node::Node;
use crate::node::start::{Config, Start};

const NOW: Time = Time(1);

fn session_keys(epoch: u32, seed: u8) -> SessionKeys {
    SessionKeys {
        epoch: Epoch(epoch),
        application: ApplicationKey::new([seed; 32]),
        admin: AdminKey::new([seed; 32]),
        nodes: None,
    }
}

const PEER: NodeId = NodeId(2);

fn peer_key() -> NodeKey {
    NodeKey::from_seed(&[6; 32])
}

/// A node that waits for its only peer, so that its log has nothing but the genesis block.
fn founder(first: &SessionKeys) -> Node {
    let service = ServiceKey::from_seed(&[1; 32]);
    let node_key = NodeKey::from_seed(&[2; 32]);
    let member = actor_certificate(&ActorKey::from_seed(&[3; 32]), "north", Validity::endless(NOW));
    let mut genesis = Genesis::new("network", NOW).unwrap();
    genesis.add_actor(Role::Member, "north", &member).unwrap();
    genesis.add_node(NodeId(1), "node 1", member.actor_id(), node_key.verifying_key(), "127.0.0.1:7001").unwrap();
    genesis.add_node(PEER, "node 2", member.actor_id(), peer_key().verifying_key(), "127.0.0.1:7002").unwrap();
    let record = genesis.seal(&[], &service, first, [4; 32]).unwrap();
    let keys = LedgerKeys { service, session: vec![first.clone()] };
    let config = Config { id: NodeId(1), node_key, keys, seed: [5; 32], times: None };
    Start::new(config, Untrusted::new(record)).unwrap().finish(NOW, None).unwrap()
}

/// Appends `records` as the engine would.
fn append(node: &mut Node, records: Vec<LogRecord>) {
    node.cx.append(Append { number: 1, truncate_from: None, records, vote: None });
}

/// Checks the first block of the epoch with these `keys`, and returns it.
fn check_epoch_start(node: &mut Node, keys: &SessionKeys) -> LogRecord {
    node.cx.add_session_keys(keys.clone());
    let log = node.cx.log();
    let last = log.chain.last();
    let position = log.seals.seal_epoch_start(last, log.moment(last.tip.open_view, NOW), keys.clone());
    node.cx.note_checked(position.clone());
    position.record
}

#[test]
fn false_session_keys_do_not_accumulate() {
    let first = session_keys(1, 201);
    let mut node = founder(&first);
    let uncommitted = session_keys(2, 202);
    let record = check_epoch_start(&mut node, &uncommitted);
    append(&mut node, vec![record]);
    let only_checked = session_keys(3, 203);
    check_epoch_start(&mut node, &only_checked);

    let is_known = |node: &Node, keys: &SessionKeys| node.cx.log().seals.ring.find(keys.check_value()).is_some();
    let false_keys: Vec<_> = (1..=200).map(|seed| session_keys(u32::MAX, seed)).collect();
    for keys in &false_keys {
        node.keys.request_keys(NOW, &mut node.cx, PEER, keys.check_value(), Bytes::new());
        assert!(node.keys.on_keys(NOW, &mut node.cx, PEER, keys.clone()).is_some());
        assert!(is_known(&node, keys), "the check of the waiting block needs them");
    }
    assert!(false_keys.iter().filter(|keys| is_known(&node, keys)).count() <= 64);
    assert!([first, uncommitted, only_checked].iter().all(|keys| is_known(&node, keys)));
}

#[test]
fn an_entry_checked_after_another_parent_is_checked_again() {
    let mut node = founder(&session_keys(1, 201));
    let engine_entry = |parent: &Position, view| {
        let record = LogRecord {
            index: parent.tip.index.next(),
            view: View(view),
            kind: EntryKind::Engine,
            first_seqno: parent.tip.seqno.next(),
            count: 0,
            payload: Bytes::new(),
        };
        node.cx.log().seals.check(&record, parent).unwrap()
    };
    let genesis = node.cx.log().chain.last();
    let stale = engine_entry(&engine_entry(genesis, 2), 4);
    let first = engine_entry(genesis, 3);
    let second = engine_entry(&first, 4);
    assert_eq!(stale.record, second.record);

    node.cx.note_checked(stale);
    append(&mut node, vec![first.record, second.record]);
    assert_eq!(node.cx.log().chain.last().tip.chain, second.tip.chain);
}

#[test]
fn a_flood_of_proofs_is_verified_at_a_bounded_rate() {
    let mut node = founder(&session_keys(1, 201));
    let network = node.cx.log().seals.network();
    let entry = EntryRef { view: View(2), index: LogIndex(2), ..EntryRef::default() };
    let acknowledged = Signed::new(Acknowledgement { view: View(2), entry }, network, &peer_key());
    // Each of these proofs is new, so the node reports it if it has verified it.
    let mut is_verified = |now, view| {
        let vote = VoteStatement { view: View(view), last: EntryRef::default(), dropped: None };
        let evidence = Evidence::Denial(Box::new((acknowledged, Signed::new(vote, network, &peer_key()))));
        let proof = node.cx.log().seals.accuse(PEER, peer_key().verifying_key().clone(), evidence);
        node.accountability.on_proof(now, &mut node.cx, &mut node.validation, PEER, proof);
        std::iter::from_fn(|| node.cx.next_action()).any(|action| matches!(action, Action::Report(Report::Proof(_))))
    };
    assert_eq!((10..410).filter(|view| is_verified(NOW, *view)).count(), 334);
    let next_review = NOW.after(Duration::from_millis(250));
    assert!((410..490).all(|view| is_verified(next_review, view)));
}
