//! Seals the blocks of a chain with the ledger's own code, and gives out receipts as a node does.

use std::collections::BTreeMap;

use bytes::Bytes;
use synod_crypto::{AdminKey, ApplicationKey, NodeKey, ServiceKey, SessionKeys};
use synod_ledger::{
    ActorRecord, AdminRecord, CallRecord, Content, GenesisParts, Moment, Receipt, RequestRecord, Sealer, Tip,
    adapter_claims, open, seal_genesis,
};
use synod_types::{Encode, Epoch, NodeId, RequestId, Seqno, Time};
use synod_worker::Outcome;

use super::chain::{Block, Chain, Party};
use crate::common::EVM;

/// The protocol under which blocks are sealed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    Six,
    Seven,
}

/// The receipts that `reader` can fetch, in COSE: those of its own transactions, and of all that are not private.
///
/// All networks have the same keys. So a salt must not derive from the evidence, which the reader finds in each receipt.
pub fn receipts(chain: &Chain, reader: Party, protocol: Protocol) -> BTreeMap<Seqno, Vec<u8>> {
    let (sealer, mut tip) = found();
    let mut receipts = BTreeMap::new();
    for block in &chain.blocks {
        let env = block.executed.env;
        let transactions: Vec<&Outcome> =
            block.executed.outcomes.iter().filter(|outcome| outcome.write_set.is_some()).collect();
        if transactions.is_empty() {
            continue;
        }
        let moment = Moment { view: tip.open_view, time: env.time, committed: tip.seqno };
        let sealed = sealer.application(&tip, moment, &content(block, protocol)).unwrap();
        assert_eq!(sealed.block.header.first_seqno, env.first_seqno, "the chain has noted all its blocks");
        let opened = open(&sealed.block, sealer.keys()).unwrap();
        for (place, outcome) in (0..).zip(transactions) {
            if block.party == reader || !outcome.reply.is_private {
                let seqno = env.first_seqno.plus(place);
                let receipt = Receipt::build(&sealed.block, &opened, seqno, sealer.keys()).unwrap();
                receipts.insert(seqno, receipt.to_cose(sealer.service_key()));
            }
        }
        tip = sealed.tip;
    }
    receipts
}

/// The only node of a new network, and the tip after its genesis block.
fn found() -> (Sealer, Tip) {
    let service = ServiceKey::from_seed(&[1; 32]);
    let node = NodeKey::from_seed(&[2; 32]);
    let keys = SessionKeys {
        epoch: Epoch(1),
        application: ApplicationKey::new([3; 32]),
        admin: AdminKey::new([4; 32]),
        nodes: None,
    };
    let nodes = [(NodeId(1), node.verifying_key().clone())].into();
    let parts = GenesisParts { content: &Content::default(), admin: &AdminRecord::default(), admin_is_public: false };
    let genesis = seal_genesis(&service, nodes, &keys, [5; 32], Time(1), parts, |_| Bytes::new()).unwrap();
    (Sealer::new(NodeId(1), node, service, keys), genesis.tip)
}

fn content(block: &Block, protocol: Protocol) -> Content {
    let record = |(input, outcome): (&Bytes, &Outcome)| CallRecord {
        input: input.clone(),
        write_set: outcome.write_set.clone(),
        claims: outcome.claims.map(|digest| adapter_claims(synod_evm::NAME, digest)),
        reply: outcome.reply.to_bytes().into(),
    };
    let actor = block.party.actor();
    let request = RequestRecord {
        adapter: EVM,
        actor: ActorRecord { id: actor.id, kind: actor.kind as u8 },
        request_id: RequestId::default(),
        calls: block.inputs.iter().zip(&block.executed.outcomes).map(record).collect(),
    };
    let is_salted = protocol == Protocol::Seven;
    Content { seed: block.executed.env.seed, requests: vec![request], is_salted, ..Content::default() }
}
