//! The short form of writes. `Network` checks in every test that it stands for the same writes.

use alloy_primitives::{Address, hex};
use serde_json::json;
use synod_kv::{Lookup, MapName, State, WriteSet};
use synod_types::{Decode, Encode};
use synod_worker::{Apply, Call, Execute, Executed, Method, Plan, Then, ToWorker, Worker, WorkerSnapshot};

use crate::common::wallet::{CHAIN_ID, Wallet};
use crate::common::{EVM, Network, applied, execute_packed, token};

const NOTES: MapName = MapName::from_static("worker.abridged.evm");

/// A network after a block of token transfers, the state before it, and the same block packed.
fn transfers(policy: &str, transfers: &[(Address, u64)]) -> (Network, WorkerSnapshot, Executed) {
    let mut network = Network::new(&json!({"policy": policy, "instances": [{"name": "main", "chain_id": CHAIN_ID}]}));
    let owner = Wallet::new(1);
    let token = token::deploy(&mut network, &owner);
    let raw =
        (1..).zip(transfers).map(|(nonce, (to, value))| owner.send(nonce, token, 0, token::transfer(*to, *value)));
    let body: Vec<_> = raw
        .map(|raw| json!({"jsonrpc": "2.0", "id": 1, "method": "eth_sendRawTransaction", "params": [raw]}))
        .collect();
    let Plan::Execute { calls, then: Then::Finish(finishing) } =
        network.plan(Method::Post, "main", json!(body).to_string().as_bytes())
    else {
        panic!("transactions are executed")
    };
    let (before, actor) = (network.worker.snapshot(), network.actor);
    let replies = network.execute(calls.clone());
    let calls = calls.into_iter().map(|input| Call { adapter: EVM, actor, input }).collect();
    let execute = Execute::one(network.executed.as_ref().unwrap().env, calls);
    let (packed, _) = execute_packed(before.clone(), &execute, Vec::new());
    let short = packed.outcomes.iter().map(|outcome| outcome.reply.clone()).collect();
    assert_eq!(network.finish(&finishing, short).body, network.finish(&finishing, replies).body);
    (network, before, packed)
}

fn stored(packed: &Executed, place: usize) -> WriteSet {
    WriteSet::from_bytes(packed.outcomes[place].write_set.as_ref().unwrap()).unwrap()
}

fn note(packed: &Executed, place: usize, key: u8) -> Vec<u8> {
    stored(packed, place).get(&NOTES, &[key]).unwrap().unwrap().as_slice().to_vec()
}

fn follow(before: WorkerSnapshot, apply: Apply) -> State {
    let mut follower = Worker::new(&[synod_evm::kit()]);
    follower.handle(ToWorker::Restore(before));
    follower.handle(ToWorker::Apply(apply));
    follower.layers().tip().clone()
}

const TWO: [(Address, u64); 2] = [(Address::repeat_byte(0xaa), 5), (Address::repeat_byte(0xbb), 300)];

#[test]
fn a_follower_gets_the_state_and_the_history_of_its_leader() {
    for policy in ["transparent", "confidential"] {
        let (network, before, packed) = transfers(policy, &TWO);
        let follower = follow(before, applied(&packed, |_| network.actor.id));
        let entries = |state: &State| -> Vec<_> {
            state
                .entries()
                .map(|it| (it.map.to_owned(), it.key.to_vec(), it.version, it.payer, it.value.to_vec()))
                .collect()
        };
        assert_eq!(entries(&follower), entries(network.worker.layers().tip()));
    }
}

/// Later releases must expand the notes in today's ledgers.
#[test]
fn notes_are_stable() {
    let (_, _, packed) = transfers("transparent", &TWO);
    assert_eq!(stored(&packed, 0).maps().collect::<Vec<_>>(), [&NOTES]);
    let expected = [
        "010200ce9003ce900300",
        "010103222114aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa0105",
        "010004010002",
        // The opening of the block has stored the hash of its parent (EIP-2935).
        "02020000f90827f1c53a10cb7a02335b17532000293501",
        "0000000000000000000000000000000000000000000000000000000000000001",
        "2103f888742734ecf68309018dec330f6b841ad89c8a4b177b6d19a9a8b9037aaa",
        "0102",
        "0c4855ebda36082e385446187b5e33940ccf3aba99702c8b7ca7be173705f7fa040f423b",
        "f043793b38eda5c51d465f1125f49da5bc0aa0c6d8a90f40e1d84f43afd33c7f0205",
    ];
    assert_eq!(hex::encode(note(&packed, 0, 1)), expected.concat());
    assert_eq!(note(&packed, 1, 2), b"\x08evm.main\x02\x02");
}

#[test]
fn on_a_confidential_instance_the_size_of_a_note_shows_no_amount() {
    let size = |value| note(&transfers("confidential", &[(TWO[0].0, value)]).2, 0, 1).len();
    assert_eq!(size(1), size(70_000));
}

/// An older block is in the memory of some nodes only, and each repetition would index a whole block again.
#[test]
fn a_closing_note_names_only_its_own_block_and_only_once() {
    let (network, before, packed) = transfers("transparent", &TWO);
    let own = note(&packed, 1, 2);
    for (first, last) in [(None, b"\x08evm.main\x01\x01".to_vec()), (None, own.repeat(2)), (Some(Vec::new()), own)] {
        let mut forged = packed.clone();
        for (place, note) in first.into_iter().map(|note| (0, note)).chain([(1, last)]) {
            let mut writes = stored(&packed, place);
            writes.put(&NOTES, [2], note);
            forged.outcomes[place].write_set = Some(writes.to_bytes().into());
        }
        assert!(follow(before.clone(), applied(&forged, |_| network.actor.id)).has(&NOTES, &[2]));
    }
}

#[test]
fn a_malformed_note_is_stored_as_it_is() {
    let (network, before, packed) = transfers("transparent", &TWO[..1]);
    for key in [0, 1, 2] {
        let whole = note(&packed, 0, key);
        for end in 1..whole.len() {
            let mut writes = stored(&packed, 0);
            writes.put(&NOTES, [key], &whole[..end]);
            let encoded = writes.to_bytes().into();
            let apply = Apply::from_encoded(packed.env.first_seqno, [(network.actor.id, &encoded)]).unwrap();
            assert!(follow(before.clone(), apply).has(&NOTES, &[key]), "key {key}, cut at {end}");
        }
    }
}
