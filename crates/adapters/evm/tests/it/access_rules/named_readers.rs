//! Accounts name readers that stand in for them.

use synod_types::Time;
use synod_worker::{Call, Execute, Method, Plan};

use super::*;
use crate::common::{EVM, completed_with};

const CUSTODIAN: u8 = 4;

fn party_rules() -> Value {
    json!({"functions": {POSITION_OF: ["owner"], OFFER: ["everyone"]}, "events": {OFFERED: ["taker"]}})
}

#[test]
fn a_named_organisation_reads_until_its_expiry() {
    let mut world = new_world();
    let desk = world.protected_desk(&party_rules());
    world.transact(ADMIN, desk, offer(address(ADMIN), address(HOLDER)));
    world.transact(HOLDER, REGISTRY, set_reader(org_word(CUSTODIAN), world.now() + 60));
    let reads = |world: &mut World, number| {
        (world.is_admitted(&org(number), desk, holders_position()), world.count_logs(&org(number), desk))
    };
    world.wait(59);
    assert_eq!([reads(&mut world, CUSTODIAN), reads(&mut world, RIVAL)], [(true, 1), (false, 0)]);
    assert!(!world.is_admitted(&org(CUSTODIAN), desk, position_of(address(RIVAL))));
    world.wait(1);
    assert_eq!(reads(&mut world, CUSTODIAN), (false, 0));
}

#[test]
fn a_named_account_reads_until_it_is_removed() {
    let mut world = new_world();
    let desk = world.protected_desk(&party_rules());
    let reader = word(address(CUSTODIAN));
    world.transact(HOLDER, REGISTRY, set_reader(reader, u64::MAX));
    assert!(world.succeeds(CUSTODIAN, desk, holders_position()));
    world.transact(HOLDER, REGISTRY, set_reader(reader, 0));
    assert!(!world.succeeds(CUSTODIAN, desk, holders_position()));
}

#[test]
fn names_are_not_transitive() {
    let mut world = new_world();
    let mut rules = party_rules();
    rules["readers"] = json!([address(READER)]);
    let desk = world.protected_desk(&rules);
    world.transact(HOLDER, REGISTRY, set_reader(word(address(CUSTODIAN)), u64::MAX));
    for number in [CUSTODIAN, READER] {
        world.transact(number, REGISTRY, set_reader(org_word(RIVAL), u64::MAX));
    }
    assert!(world.is_admitted(&org(RIVAL), desk, position_of(address(CUSTODIAN))));
    assert!(!world.is_admitted(&org(RIVAL), desk, holders_position()));
}

#[test]
fn a_contracts_reader_counts_only_while_it_manages_itself() {
    let mut world = new_world();
    let desk = world.desk();
    world.transact(ADMIN, desk, forward(Scheme::Call, REGISTRY, &set_reader(org_word(CUSTODIAN), u64::MAX)));
    world.protect(desk, &json!({}));
    let admitted =
        |world: &mut World| [CUSTODIAN, RIVAL].map(|number| world.is_admitted(&org(number), desk, holders_position()));
    assert_eq!(admitted(&mut world), [false, false]);

    world.result(&org(ADMIN), "access_setManager", json!([desk, desk]));
    assert_eq!(admitted(&mut world), [true, false]);

    world.vote(json!({"contracts": {desk.to_string(): {"rules": {}}}}));
    assert_eq!(admitted(&mut world), [false, false]);
}

#[test]
fn a_contracts_own_rule_admits_the_readers_of_a_topic() {
    // The topic of a note is its subject, a small number. So the genesis puts an account there.
    let subject = Address::with_last_byte(0x40);
    let mut settings = with_access(json!({}));
    settings["instances"][0]["alloc"][subject.to_string()] = json!({"balance": "0", "code": compiled_desk("runtime")});
    let mut world = World::with(&settings);
    let notes = world.notes;
    world.transact(ADMIN, notes, input("note(uint256,bytes32)", &[U256::ONE << 0x40, U256::ZERO]));
    world.transact(ADMIN, notes, crate::confidential::allow(word(subject), word(subject), true));
    assert_eq!(world.count_logs(&org(CUSTODIAN), notes), 0);
    world.transact(ADMIN, subject, forward(Scheme::Call, REGISTRY, &set_reader(org_word(CUSTODIAN), u64::MAX)));
    assert_eq!([CUSTODIAN, RIVAL].map(|number| world.count_logs(&org(number), notes)), [1, 0]);
}

#[test]
fn rivals_do_not_learn_an_accounts_readers() {
    let mut world = new_world();
    world.transact(HOLDER, REGISTRY, set_reader(org_word(CUSTODIAN), u64::MAX));
    assert_eq!([HOLDER, CUSTODIAN, RIVAL].map(|number| world.count_logs(&org(number), REGISTRY)), [1, 1, 0]);
    let question = input("mayReadFor(address)", &[word(address(HOLDER))]);
    assert_eq!([CUSTODIAN, RIVAL].map(|number| world.call(&org(number), REGISTRY, question.clone())), [Ok(1), Ok(0)]);
}

#[test]
fn a_speculation_with_an_expiry_needs_the_blocks_time() {
    let mut world = new_world();
    let desk = world.protected_desk(&party_rules());
    world.transact(HOLDER, REGISTRY, set_reader(org_word(CUSTODIAN), world.now() + 60));
    let early = world.network.time;
    world.wait(60);

    let calls = [CUSTODIAN, HOLDER].map(|number| {
        let raw = world.sign(number, desk, 0, holders_position());
        let body = json!({"id": 1, "method": "eth_sendRawTransaction", "params": [raw]}).to_string();
        let Plan::Execute { mut calls, .. } = world.network.plan(Method::Post, "main", body.as_bytes()) else {
            panic!("the transaction is malformed")
        };
        Call { adapter: EVM, actor: org(number).actor, input: calls.remove(0) }
    });
    let before = world.network.worker.snapshot();
    world.network.execute_calls(calls.to_vec());
    let executed = world.network.executed.as_ref().unwrap();
    let block = Execute::one(executed.env, calls.to_vec());
    let completed = |time: Time| completed_with(before.clone(), (&before.state, time), &block, executed);
    assert_eq!(completed(world.network.time), [0, 1]);
    assert_eq!(completed(early), [1]);
}
