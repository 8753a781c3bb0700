//! Records that another node sends again.

use synod_crypto::{NodeKey, ServiceKey};
use synod_ledger::{AdminRecord, BlockRefused, Excerpt, ExcerptRefused, KnownKeys, PublicChange, SealedBlock, Sealer};
use synod_types::boundary::LogRecord;
use synod_types::{Decode, LogIndex, NodeId, Seqno, View};

use crate::common::{Network, content, engine_record, moment, records};

/// A node has the ledger `own` up to the block `start`, and its block `anchor`. It gets the records from `start` on of `sent`.
fn receive(
    own: &[LogRecord],
    sent: &[LogRecord],
    start: usize,
    anchor: usize,
) -> Result<Option<Vec<LogRecord>>, ExcerptRefused> {
    let network = SealedBlock::from_bytes(&own[0].payload).unwrap().header.network;
    let mut keys = KnownKeys::new(network);
    for record in &own[..start - 1] {
        keys.learn(record).unwrap();
    }
    let first = LogIndex(start as u64);
    let mut excerpt = Excerpt::new(keys, first, first..LogIndex(anchor as u64), own[anchor - 1].clone());
    let mut authentic = None;
    for record in &sent[start - 1..anchor.min(sent.len())] {
        authentic = excerpt.push(record.clone())?;
    }
    Ok(authentic)
}

/// The entries 2 and 7 of this ledger belong to the engine.
#[test]
fn records_are_authentic_once_the_anchor_has_arrived() {
    let own = records(&Network::new());
    for (start, anchor) in [(1, 3), (4, 5), (5, 9)] {
        assert_eq!(receive(&own, &own, start, anchor), Ok(Some(own[start - 1..anchor - 1].to_vec())));
        assert_eq!(receive(&own, &own[..anchor - 1], start, anchor), Ok(None));
    }
    assert_eq!(receive(&own, &own, 7, 9), Err(ExcerptRefused::NoFirstBlock));
}

#[test]
fn no_byte_of_a_block_can_change() {
    let own = records(&Network::new());
    for at in 0..own[3].payload.len() {
        let mut payload = own[3].payload.to_vec();
        payload[at] ^= 1;
        let mut sent = own.clone();
        sent[3].payload = payload.into();
        assert!(receive(&own, &sent, 4, 5).is_err(), "byte {at}");
    }
}

#[test]
fn unsigned_entries_cannot_change() {
    let own = records(&Network::new());
    let engine = own[6].clone();
    for changed in [
        LogRecord { view: View(9), ..engine.clone() },
        LogRecord { first_seqno: Seqno(1), ..engine.clone() },
        LogRecord { payload: "content".into(), ..engine },
    ] {
        let mut sent = own.clone();
        sent[6] = changed;
        assert!(receive(&own, &sent, 6, 8).is_err());
    }
}

#[test]
fn signed_blocks_of_another_branch_are_refused() {
    let network = Network::new();
    let (elected, opening) = network.elect(1, &network.genesis.tip);
    let branch = |transactions| {
        let seal = |tip: &_| network.node(1).application(tip, moment(tip, elected.entry_view), &content(transactions));
        let first = seal(&opening.tip).unwrap();
        let second = seal(&first.tip).unwrap();
        let blocks = [&opening, &first, &second].map(|sealed| sealed.block.to_record());
        [&[network.genesis.block.to_record(), engine_record(&elected)][..], &blocks[..]].concat()
    };
    let own = branch(1);
    let mut other = branch(2);
    assert_eq!(receive(&own, &other, 4, 5), Err(ExcerptRefused::OtherAnchor));
    other[4] = own[4].clone();
    assert!(receive(&own, &other, 4, 5).is_err());
}

#[test]
fn keys_are_learned_from_the_excerpt_itself() {
    let network = Network::new();
    let (elected, opening) = network.elect(1, &network.genesis.tip);
    let key = NodeKey::from_seed(&[77; 32]);
    let mut nodes = network.node_keys().nodes;
    nodes.insert(NodeId(4), key.verifying_key().clone());
    let admin = AdminRecord { write_set: "writes".into(), detail: "ballots".into() };
    let change = PublicChange { nodes: Some(nodes), ..PublicChange::default() };
    let added = network.node(1).governance(&opening.tip, moment(&opening.tip, elected.entry_view), &admin, change);
    let added = added.unwrap();
    let next = added.tip.after_engine_entry(added.tip.index.next(), View(9)).unwrap();
    let joined = Sealer::new(NodeId(4), key, network.service.clone(), network.keys.clone());
    let own = [
        network.genesis.block.to_record(),
        engine_record(&elected),
        opening.block.to_record(),
        added.block.to_record(),
        engine_record(&next),
        joined.view_start(&next, moment(&next, View(9)), [9; 32]).block.to_record(),
    ];
    assert_eq!(receive(&own, &own, 4, 6), Ok(Some(own[3..5].to_vec())));
}

#[test]
fn another_network_cannot_supply_the_genesis_block() {
    let own = records(&Network::new());
    let other = records(&Network::seeded(50));
    assert_eq!(receive(&own, &other, 1, 3), Err(BlockRefused::OtherNetwork.into()));
}

/// Entry 4 replaces the keys of node 1 and of the service. Entry 7 opens a view after the next transaction.
#[test]
fn signatures_of_earlier_keys_are_refused() {
    let network = Network::new();
    let (elected, opening) = network.elect(1, &network.genesis.tip);
    let view = elected.entry_view;
    let old_key = network.node(1).node_key().clone();
    let new_key = NodeKey::from_seed(&[77; 32]);
    let new_service = ServiceKey::from_seed(&[78; 32]);
    let sealer = |key: &NodeKey, service: &ServiceKey| {
        Sealer::new(NodeId(1), key.clone(), service.clone(), network.keys.clone())
    };

    let mut nodes = network.node_keys().nodes;
    nodes.insert(NodeId(1), new_key.verifying_key().clone());
    let admin = AdminRecord { write_set: "writes".into(), detail: "ballots".into() };
    let change = PublicChange {
        nodes: Some(nodes),
        service: Some(new_service.verifying_key().clone()),
        ..PublicChange::default()
    };
    let replaced = network.node(1).governance(&opening.tip, moment(&opening.tip, view), &admin, change).unwrap();
    let honest = sealer(&new_key, &new_service);
    let written = honest.application(&replaced.tip, moment(&replaced.tip, view), &content(1)).unwrap();
    let next = written.tip.after_engine_entry(written.tip.index.next(), View(9)).unwrap();
    let open_view = |sealer: &Sealer| sealer.view_start(&next, moment(&next, View(9)), [9; 32]);
    let opened = open_view(&honest);
    let anchor = honest.application(&opened.tip, moment(&opened.tip, View(9)), &content(1)).unwrap();
    let own = [
        network.genesis.block.to_record(),
        engine_record(&elected),
        opening.block.to_record(),
        replaced.block.to_record(),
        written.block.to_record(),
        engine_record(&next),
        opened.block.to_record(),
        anchor.block.to_record(),
    ];

    for (liar, refusal) in [
        (sealer(&old_key, &new_service), BlockRefused::NodeSignatureInvalid { signer: NodeId(1) }),
        (sealer(&new_key, &network.service), BlockRefused::ServiceSignatureInvalid),
    ] {
        let mut sent = own.clone();
        sent[6] = open_view(&liar).block.to_record();
        for start in [3, 5, 7] {
            assert_eq!(receive(&own, &own, start, 8), Ok(Some(own[start - 1..7].to_vec())));
            assert_eq!(receive(&own, &sent, start, 8), Err(refusal.clone().into()));
        }
    }
}
