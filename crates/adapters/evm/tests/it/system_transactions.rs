//! The hash of a transaction that the nodes make. The reader of one of its events learns that hash, but may not read the input.

use bytes::Bytes;
use serde_json::json;
use synod_kv::Tx;
use synod_types::{Seqno, View};
use synod_worker::sources::{Answer, Question};
use synod_worker::{BlockEnv, CallContext, Method};

use crate::common::Network;
use crate::common::wallet::CHAIN_ID;

/// The hash of the transaction that delivers the same price, in a block with this seed.
fn hash_of_answer(revision: u8, seed: u8) -> Bytes {
    let instance = json!({"name": "main", "chain_id": CHAIN_ID});
    let network = Network::new(&json!({"policy": "confidential", "revision": revision, "instances": [instance]}));
    let question = Question {
        source: "prices".into(),
        method: Method::Get,
        path: "/".into(),
        body: Bytes::new(),
        pointer: String::new(),
        asker: "main".into(),
        // The instance, the contract that has asked, and the ID of its question.
        token: [&b"\x04\0\0\0main"[..], &[1; 20], &[2; 32]].concat().into(),
    };
    let answer = Answer { time: network.time, status: 200, value: Ok(Bytes::from_static(b"42")) };
    let block = BlockEnv { view: View(1), first_seqno: Seqno(2), time: network.time, seed: [seed; 32] };
    let context = CallContext { block: &block, seqno: Seqno(2), actor: &network.actor, request_gas: 0 };
    let snapshot = network.worker.reader().latest();
    let reply = (synod_evm::kit().adapter)().answer(&mut Tx::new(&snapshot.state), &context, &question, &answer);
    assert_eq!((reply.status, reply.body.len()), (200, 32));
    reply.body
}

#[test]
fn the_hash_confirms_a_guess_only_before_revision_4() {
    assert_eq!(hash_of_answer(3, 1), hash_of_answer(3, 2));
    assert_ne!(hash_of_answer(4, 1), hash_of_answer(4, 2));
    assert_eq!(hash_of_answer(4, 1), hash_of_answer(4, 1), "nodes that execute the block again must agree");
}
