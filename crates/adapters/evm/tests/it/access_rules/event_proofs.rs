//! Proofs of single events.

use synod_evm::EventProof;
use synod_types::Digest;

use super::*;
use crate::common::horizon::LOSSES;
use crate::confidential::{allow, note};

impl World {
    /// Lets the ledger attest all events. Returns the result of the method, and the claims of its transaction.
    fn attest(&mut self, client: &Client) -> (Value, Digest) {
        let count = self.result(client, "synod_attestEvents", json!([]));
        let outcome = &self.network.executed.as_ref().unwrap().outcomes[0];
        assert!(outcome.write_set.is_some() && outcome.claims.is_some(), "the call has no receipt");
        assert!(outcome.reply.is_private);
        (count, outcome.reply.claims.unwrap())
    }

    fn proof(&mut self, client: &Client, params: Value) -> Option<EventProof> {
        serde_json::from_value(self.result(client, "synod_getEventProof", params)).unwrap()
    }
}

/// A desk whose offers are for their takers.
fn offering_desk(world: &mut World) -> Address {
    world.protected_desk(&json!({"functions": {OFFER: ["everyone"]}, "events": {OFFERED: ["taker"]}}))
}

fn offer_to(taker: u8) -> Bytes {
    offer(address(ADMIN), address(taker))
}

#[test]
fn only_an_events_readers_get_its_proof() {
    let mut world = new_world();
    let desk = offering_desk(&mut world);
    let signed = [READER, HOLDER, READER].map(|taker| (ADMIN, world.sign(ADMIN, desk, 0, offer_to(taker))));
    let hash = world.block(signed.into())[1];
    let [holder, reader] = [HOLDER, READER].map(|number| world.log_in(number, number));
    let (count, claims) = world.attest(&holder);

    let log = world.receipt(&holder, hash)["logs"][0].take();
    let proof = world.proof(&holder, json!([hash, log["logIndex"], count])).unwrap();
    assert_eq!(proof.claims(), Ok(claims));
    assert_eq!(world.attest(&reader), (count.clone(), claims), "a repeated attestation has a receipt too");
    let shown = json!([proof.transaction_hash, proof.address, proof.topics, proof.data, proof.timestamp]);
    assert_eq!(shown, json!([hash, desk, log["topics"], log["data"], world.now()]));
    assert_eq!(world.proof(&holder, json!([hash])), Some(proof));

    // The table binds the sender too.
    for client in [reader, org(RIVAL), org(ADMIN)] {
        assert_eq!(world.proof(&client, json!([hash, log["logIndex"], count])), None);
    }
}

#[test]
fn new_events_have_proofs_after_a_deletion() {
    for loss in LOSSES {
        let mut world = new_world();
        let desk = offering_desk(&mut world);
        let old = [(); 3].map(|()| world.transact(HOLDER, desk, offer_to(HOLDER)));
        world.network.move_horizon(loss);

        let new = world.transact(HOLDER, desk, offer_to(HOLDER));
        let (_, claims) = world.attest(&org(HOLDER));
        assert_eq!(world.proof(&org(HOLDER), json!([new])).unwrap().claims(), Ok(claims));
        assert_eq!(world.proof(&org(HOLDER), json!([old[0]])), None);
    }
}

#[test]
fn the_tree_of_events_may_move_to_an_archive() {
    let adapter = (synod_evm::kit().adapter)();
    assert!(!adapter.reads_history("evm.main._events", &b"b"[..]..=&b"o"[..]));
}

#[test]
fn each_altered_field_changes_the_claims() {
    let mut world = new_world();
    let desk = offering_desk(&mut world);
    let hash = world.transact(HOLDER, desk, offer_to(HOLDER));
    let (_, claims) = world.attest(&org(HOLDER));
    let proof = world.result(&org(HOLDER), "synod_getEventProof", json!([hash]));
    let claims_with = |field: &str, value: Value| {
        let mut altered = proof.clone();
        altered[field] = value;
        serde_json::from_value::<EventProof>(altered).unwrap().claims()
    };
    assert_eq!(claims_with("instance", json!("main")), Ok(claims));
    for (field, value) in [
        ("instance", json!("other")),
        ("block_number", json!(1)),
        ("timestamp", json!(1)),
        ("transaction_hash", json!(B256::ZERO)),
        ("address", json!(REGISTRY)),
        ("topics", json!([proof["topics"][0], B256::ZERO])),
        ("data", json!("0x")),
        ("salt", json!(B256::ZERO)),
        ("path", json!(proof["path"].as_array().unwrap()[1..])),
    ] {
        assert_ne!(claims_with(field, value).unwrap(), claims, "{field}");
    }
    for (field, value) in [
        ("address", json!("0x12")),
        ("topics", json!([B256::ZERO; 5].to_vec())),
        ("data", json!("0x1")),
        ("salt", json!("")),
        ("path", json!(["0x"])),
    ] {
        assert_contains(&claims_with(field, value).unwrap_err().to_string(), field);
    }
}

#[test]
fn a_proof_leads_to_each_later_attestation() {
    let mut world = new_world();
    let desk = offering_desk(&mut world);
    let attested = [(); 4].map(|()| (world.transact(HOLDER, desk, offer_to(HOLDER)), world.attest(&org(HOLDER))));
    // The tree of a closed block does not change with the table.
    world.protect(desk, &json!("none"));
    for (event, (hash, _)) in attested.iter().enumerate() {
        for (attestation, (_, (count, claims))) in attested.iter().enumerate() {
            let params = json!([hash, null, count]);
            if event <= attestation {
                assert_eq!(world.proof(&org(HOLDER), params).unwrap().claims(), Ok(*claims));
            } else {
                assert_contains(&world.error(&org(HOLDER), "synod_getEventProof", params), "newer than");
            }
        }
    }
}

#[test]
fn a_log_index_selects_among_the_visible_events() {
    let mut world = new_world();
    let notes = world.notes;
    for subject in [1, 3] {
        world.transact(ADMIN, notes, allow(U256::from(subject), org_word(READER), true));
    }
    let hash = world.transact(HOLDER, notes, note(0b1111, B256::ZERO));
    let (_, claims) = world.attest(&org(READER));
    let logs = world.receipt(&org(READER), hash)["logs"].take();
    for log in [&logs[0], &logs[1]] {
        let proof = world.proof(&org(READER), json!([hash, log["logIndex"]])).unwrap();
        assert_eq!((json!(proof.topics), proof.claims()), (log["topics"].clone(), Ok(claims)));
    }
    assert_eq!(world.proof(&org(READER), json!([hash, "0x2"])), None);
}

#[test]
fn public_events_and_bad_parameters_get_no_proof() {
    let mut world = new_world();
    let desk = world.desk();
    let hash = world.transact(HOLDER, desk, offer_to(HOLDER));
    assert_contains(&world.error(&org(HOLDER), "synod_attestEvents", json!([])), "no event with a proof");
    for hash in [hash, B256::ZERO] {
        assert_eq!(world.proof(&org(HOLDER), json!([hash])), None);
    }
    for params in [json!([]), json!(["0x12"]), json!([hash, "first"]), json!([hash, null, "0x1"])] {
        assert_eq!(world.rpc(&org(HOLDER), "synod_getEventProof", params.clone())["error"]["code"], -32602, "{params}");
    }
}

#[test]
fn events_have_proofs_beside_a_flood_of_others() {
    let mut world = new_world();
    let desk = offering_desk(&mut world);
    // It emits 4,700 empty logs, so the second offer is in the block's second tree.
    let flood = world.install("61125c5b5f5fa0600190038060035700");
    world.protect(flood, &json!({"functions": {"receive": ["everyone"]}}));
    let first = (ADMIN, world.sign(ADMIN, desk, 0, offer_to(HOLDER)));
    let rivals = (RIVAL, world.sign(RIVAL, flood, 0, Bytes::new()));
    let last = (ADMIN, world.sign(ADMIN, desk, 0, offer_to(HOLDER)));
    let hashes = world.block(vec![first, rivals, last]);
    let holder = world.log_in(HOLDER, HOLDER);
    let (count, claims) = world.attest(&holder);
    assert_eq!(count, "0x2");
    for hash in [hashes[0], hashes[2]] {
        let proof = world.proof(&holder, json!([hash])).unwrap();
        assert_eq!((proof.claims(), proof.path.len()), (Ok(claims), 13));
    }
}
