//! A change of code opens no earlier event. Only a change of rules does.

use super::*;
use crate::confidential::note;

/// Returns the selector of `canReadEvent`, and so allows every read.
fn permissive_rule() -> String {
    let selector = hex::encode(input("canReadEvent(address,bytes32,bytes32[],bytes32)", &[]));
    format!("63{selector}60e01b5f5260205ff3")
}

fn rules_for_offers(readers: Value) -> Value {
    json!({"readers": [actor(READER)], "functions": {OFFER: ["everyone"]}, "events": {OFFERED: readers}})
}

#[test]
fn a_new_delegate_opens_no_event_of_the_former_one() {
    for mut world in [world_of_revision_3(), new_world()] {
        let account = address(HOLDER);
        let desk = world.desk();
        world.delegate(HOLDER, desk);
        let hash = world.transact(RIVAL, account, offer(address(ADMIN), address(ADMIN)));
        world.vote(json!({"code": {desk_code_hash(): rules_for_offers(json!([]))}}));
        let counts = |world: &mut World| [READER, RIVAL, ADMIN].map(|number| world.count_logs(&org(number), account));
        assert_eq!(counts(&mut world), [1, 0, 0]);

        let emitter = world.install("5f5fa0");
        world.delegate(HOLDER, emitter);
        assert_eq!(counts(&mut world), [1, 0, 0]);
        world.transact(ADMIN, account, Bytes::new());
        assert_eq!(counts(&mut world), [2, 1, 1], "later events follow the new code");

        world.delegate(HOLDER, Address::ZERO);
        assert_eq!(world.receipt(&org(RIVAL), hash)["logs"], json!([]), "the table still binds the sender");

        world.delegate(HOLDER, emitter);
        world.vote(json!({"code": {desk_code_hash(): rules_for_offers(json!(["everyone"]))}}));
        assert_eq!(counts(&mut world), [2, 2, 2], "a vote opens them");
    }
}

#[test]
fn the_table_of_a_new_delegate_opens_no_earlier_event() {
    let mut world = new_world();
    let account = address(HOLDER);
    let desk = world.desk();
    let open = world.install("00");
    let open_hash = keccak256([0]).to_string();
    let code = json!({desk_code_hash(): rules_for_offers(json!([])), open_hash: rules_for_offers(json!(["everyone"]))});
    world.vote(json!({"code": code}));
    world.delegate(HOLDER, desk);
    world.transact(ADMIN, account, offer(address(ADMIN), address(ADMIN)));
    world.delegate(HOLDER, open);
    assert_eq!(world.count_logs(&org(RIVAL), account), 0);

    world.transact(HOLDER, REGISTRY, set_rules(account, &rules_for_offers(json!(["everyone"]))));
    assert_eq!(world.count_logs(&org(RIVAL), account), 1, "the manager opens them");
}

#[test]
fn the_rule_of_a_new_delegate_opens_no_earlier_event() {
    let mut world = new_world();
    let account = address(HOLDER);
    world.delegate(HOLDER, world.notes);
    world.transact(ADMIN, account, note(1, B256::ZERO));
    let permissive = world.install(&permissive_rule());
    world.delegate(HOLDER, permissive);
    assert_eq!(world.count_logs(&org(RIVAL), account), 0);
}

#[test]
fn a_proxy_that_loses_its_rule_opens_no_earlier_event() {
    let mut world = new_world();
    // Without input, it emits a log. With one word, it stores that as its facet. It passes other calls to the facet.
    let proxy = world.install("366008575f5fa0005b36602014601d57365f5f375f5f365f5f545af4005b5f355f55");
    let set_facet = |world: &mut World, facet: Address| world.transact(ADMIN, proxy, facet.into_word().into());
    world.transact(ADMIN, proxy, Bytes::new());
    let facet = world.notes;
    set_facet(&mut world, facet);
    for _ in 0..2 {
        world.transact(ADMIN, proxy, Bytes::new());
    }
    assert_eq!(world.count_logs(&org(RIVAL), proxy), 0);

    set_facet(&mut world, Address::ZERO);
    world.transact(ADMIN, proxy, Bytes::new());
    assert_eq!(world.count_logs(&org(RIVAL), proxy), 2, "only those from before and after the rule are public");
}

#[test]
fn a_beacon_that_loses_its_rule_opens_no_earlier_event() {
    let mut world = new_world();
    // With one word, it stores that. Otherwise, it returns the stored word.
    let beacon = world.install("36602014600f575f545f5260205ff35b5f355f55");
    // Without input, it emits a log. It passes other calls to the facet that the beacon names.
    let proxy = world.install(&format!("366008575f5fa0005b60205f5f5f73{beacon:x}5afa505f5f365f5f515af4"));
    let facet = world.notes;
    for facet in [Address::ZERO, facet, Address::ZERO] {
        world.transact(ADMIN, beacon, facet.into_word().into());
        world.transact(ADMIN, proxy, Bytes::new());
    }
    assert_eq!(world.count_logs(&org(RIVAL), proxy), 2);
}

#[test]
fn a_new_delegate_opens_no_earlier_transaction() {
    let mut world = new_world();
    let selector = hex::encode(input("canReadTx(address,bytes4,address,bytes32)", &[]));
    let permissive = world.install(&format!("63{selector}60e01b5f5260205ff3"));
    let earlier = world.transact(ADMIN, address(HOLDER), holders_position());
    world.delegate(HOLDER, permissive);
    let later = world.transact(ADMIN, address(HOLDER), holders_position());
    assert_eq!([earlier, later].map(|hash| world.sees_transaction(&org(RIVAL), hash)), [false, true]);
}

#[test]
fn a_new_contract_opens_no_event_of_a_destroyed_one() {
    let mut world = new_world();
    // For an odd block number, the constructor emits a log and destroys itself. Otherwise, it deploys STOP.
    let code: Bytes = "0x43600116600b5760015ff35b5f5fa05fff".parse().unwrap();
    let contract = CREATE2_PROXY.create2_from_code(B256::ZERO, &code);
    world.install("00");
    assert_eq!(world.result(&org(ADMIN), "eth_blockNumber", json!([])), "0x2");
    for expected_code in ["0x", "0x00"] {
        world.transact(ADMIN, CREATE2_PROXY, [&B256::ZERO[..], &code].concat().into());
        assert_eq!(world.result(&org(RIVAL), "eth_getCode", json!([contract])), expected_code);
        assert_eq!([ADMIN, RIVAL].map(|number| world.count_logs(&org(number), contract)), [1, 0]);
    }
}
