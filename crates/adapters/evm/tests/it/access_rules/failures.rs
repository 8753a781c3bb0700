//! The error for a transaction that has failed, and who gets its reason.

use synod_kv::{Lookup, MapName};

use super::*;
use crate::confidential::signed;

/// What the contract of [`with_failing_contract`] reverts with.
const REASON: &str = "0xc0ffee";

fn with_failing_contract(revision: u8) -> (World, Address) {
    let mut settings = with_access(json!({}));
    settings["revision"] = revision.into();
    let mut world = World::with(&settings);
    let contract = world.install("62c0ffee5f526003601dfd");
    world.result(&org(ADMIN), "access_setRules", json!([contract, {"functions": {"fail()": ["everyone"]}}]));
    (world, contract)
}

/// Whether `client` gets the reason when it submits a failing transaction of the holder. The error must name that transaction.
#[track_caller]
fn gets_reason(world: &mut World, client: &Client, contract: Address) -> bool {
    let raw = world.sign(HOLDER, contract, 0, input("fail()", &[]));
    let hash = keccak256(hex::decode(&raw).unwrap());
    let answer = world.rpc(client, "eth_sendRawTransaction", json!([raw]));
    assert_eq!(answer["error"]["code"], 3, "{answer}");
    assert_contains(answer["error"]["message"].as_str().unwrap(), &format!("transaction {hash} has failed"));
    assert_eq!(world.receipt(&org(client.actor.id.0[0]), hash)["status"], "0x0");
    answer["error"]["data"] == REASON
}

#[test]
fn only_an_organisation_with_a_login_gets_the_reason() {
    let (mut world, contract) = with_failing_contract(5);
    assert!(!gets_reason(&mut world, &org(HOLDER), contract));

    let [first, second] = ["first", "second"].map(|id| {
        let message = format!("{}\nRequest ID: {id}", world.message(HOLDER, HOLDER));
        let token = world.result(&org(HOLDER), "synod_login", signed(HOLDER, &message));
        Client { path: format!("main/t/{}", token.as_str().unwrap()), ..org(HOLDER) }
    });
    let relayer = world.log_in(RIVAL, RIVAL);
    assert!(gets_reason(&mut world, &org(HOLDER), contract));
    assert!(!gets_reason(&mut world, &org(RIVAL), contract));
    assert!(!gets_reason(&mut world, &relayer, contract));

    world.result(&second, "synod_revoke", json!([]));
    assert!(gets_reason(&mut world, &org(HOLDER), contract), "the first login still holds");
    world.result(&first, "synod_revoke", json!([]));
    assert!(!gets_reason(&mut world, &org(HOLDER), contract));
}

#[test]
fn an_expired_or_ended_login_gives_no_reason() {
    let (mut world, contract) = with_failing_contract(5);
    world.log_in(HOLDER, HOLDER);
    world.transact(HOLDER, REGISTRY, input("endLogins()", &[]));
    assert!(!gets_reason(&mut world, &org(HOLDER), contract));

    world.log_in(READER, HOLDER);
    assert!(gets_reason(&mut world, &org(READER), contract));
    world.wait(3_600);
    assert!(!gets_reason(&mut world, &org(READER), contract));

    // A later login removes the expired ones.
    let later = world.message(RIVAL, RIVAL).replace("14T23", "15T01");
    world.result(&org(RIVAL), "synod_login", signed(RIVAL, &later));
    let state = &world.network.worker.reader().latest().state;
    assert_eq!(state.range(&MapName::from_static("evm.logins_by_account"), ..).count(), 1);
}

#[test]
fn a_named_reader_gets_the_reason() {
    let (mut world, contract) = with_failing_contract(5);
    let until = world.now() + 60;
    world.transact(HOLDER, REGISTRY, set_reader(org_word(READER), until));
    assert!(gets_reason(&mut world, &org(READER), contract));
    world.wait(60);
    assert!(!gets_reason(&mut world, &org(READER), contract));
}

#[test]
fn earlier_revisions_report_the_failure_too() {
    let (mut world, contract) = with_failing_contract(3);
    let logged_in = world.log_in(HOLDER, HOLDER);
    assert!(gets_reason(&mut world, &logged_in, contract));
    assert!(!gets_reason(&mut world, &org(HOLDER), contract));
}

#[test]
fn a_batch_has_an_answer_for_each_transaction() {
    let (mut world, contract) = with_failing_contract(5);
    let batch = [contract, address(RIVAL)].map(|to| {
        let raw = world.sign(HOLDER, to, 0, input("fail()", &[]));
        json!({"id": 1, "method": "eth_sendRawTransaction", "params": [raw]})
    });
    let answers: Value = serde_json::from_slice(&world.post(&org(HOLDER), &json!(batch)).body).unwrap();
    assert!(answers[0]["error"]["code"] == 3 && answers[1]["result"].is_string(), "{answers}");
}
