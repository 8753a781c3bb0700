//! Transactions that the nodes make. The reader of one of their events learns the hash, but may not read the input.

use alloy_primitives::Address;
use bytes::Bytes;
use serde_json::json;
use synod_kv::{Lookup as _, MapName, Tx};
use synod_types::View;
use synod_worker::sources::{Answer, Question};
use synod_worker::{BlockEnv, CallContext, Method};

use crate::common::Network;
use crate::common::wallet::CHAIN_ID;
use crate::confidential::{World, settings};

/// The hash of the transaction that delivers the same price, in a block with this seed.
fn hash_of_answer(revision: u8, seed: u8) -> Bytes {
    let instance = json!({"name": "main", "chain_id": CHAIN_ID});
    let mut network = Network::new(&json!({"policy": "confidential", "revision": revision, "instances": [instance]}));
    network.seed = [seed; 32];
    let snapshot = network.worker.reader().latest();
    deliver_answer(&network, &mut Tx::new(&snapshot.state), Address::repeat_byte(1))
}

/// Calls `contract` back with a price, and returns the hash of that transaction.
fn deliver_answer(network: &Network, tx: &mut Tx<'_>, contract: Address) -> Bytes {
    let question = Question {
        source: "prices".into(),
        method: Method::Get,
        path: "/".into(),
        body: Bytes::new(),
        pointer: String::new(),
        asker: "main".into(),
        // The instance, the contract that has asked, and the ID of its question.
        token: [&b"\x04\0\0\0main"[..], contract.as_slice(), &[2; 32]].concat().into(),
    };
    let answer = Answer { time: network.time, status: 200, value: Ok(Bytes::from_static(b"42")) };
    let seqno = network.worker.tip().next();
    let block = BlockEnv { view: View(1), first_seqno: seqno, time: network.time, seed: network.seed };
    let context = CallContext { block: &block, seqno, actor: &network.actor, request_gas: 0 };
    let reply = (synod_evm::kit().adapter)().answer(tx, &context, &question, &answer);
    assert_eq!((reply.status, reply.body.len()), (200, 32));
    reply.body
}

#[test]
fn the_hash_confirms_a_guess_only_before_revision_4() {
    assert_eq!(hash_of_answer(3, 1), hash_of_answer(3, 2));
    assert_ne!(hash_of_answer(4, 1), hash_of_answer(4, 2));
    assert_eq!(hash_of_answer(4, 1), hash_of_answer(4, 1), "nodes that execute the block again must agree");
}

#[test]
fn what_a_callback_creates_gets_a_table_in_revision_5() {
    for (revision, has_table) in [(4, false), (5, true)] {
        let mut settings = settings("confidential");
        settings["revision"] = revision.into();
        let mut world = World::with(&settings);
        // Each call creates a contract with one byte of code.
        let asker = world.install("6360015ff35f526004601c5ff000");
        let snapshot = world.network.worker.reader().latest();
        let mut tx = Tx::new(&snapshot.state);
        deliver_answer(&world.network, &mut tx, asker);

        let created = asker.create(1);
        let has = |map: &str, key: &[u8]| tx.has(&MapName::new(map).unwrap(), key);
        assert!(has("evm.main.accounts_", created.as_slice()));
        assert_eq!(has("evm.main.access_", &[b"a", created.as_slice()].concat()), has_table);
    }
}
