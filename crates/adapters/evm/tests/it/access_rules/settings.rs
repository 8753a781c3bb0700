//! The setting `access`, and the upgrade to revision 3.

use super::*;
use crate::confidential::signed;

fn of_revision_2() -> Value {
    let mut settings = with_access(Value::Null);
    settings["revision"] = 2.into();
    settings
}

#[test]
fn revision_2_has_no_access_rules() {
    let mut world = World::with(&of_revision_2());
    let desk = world.desk();
    for (method, params) in [
        ("access_getRules", json!([desk])),
        ("access_prepareRules", json!([desk, {}])),
        ("access_setRules", json!([desk, {}])),
        ("access_setManager", json!([desk, "none"])),
    ] {
        assert_contains(&world.error(&org(ADMIN), method, params), "\"revision\": 3");
    }
    assert_eq!(world.result(&org(ADMIN), "eth_getCode", json!([REGISTRY])), "0x");
    let message = world.message(HOLDER, HOLDER).replace(&address(HOLDER).to_string(), &desk.to_string());
    assert_contains(&world.error(&org(HOLDER), "synod_login", signed(HOLDER, &message)), "has not signed it");

    let mut early = of_revision_2();
    early["instances"][0]["access"] = json!({});
    assert_contains(&world.network.configure(&early).unwrap_err(), "needs \"revision\": 3");
}

#[test]
fn an_upgrade_changes_no_contract_and_no_price() {
    let mut world = World::with(&of_revision_2());
    let [voted, own] = [(); 2].map(|()| world.desk());
    let early = world.transact(RIVAL, voted, set_position(address(RIVAL), 1));
    world.vote(Value::Null);
    let shown = world.rules(voted);
    assert_eq!(
        json!([shown["constantGas"], shown["rules"], shown["manager"]]),
        json!([false, null, voted.to_string()])
    );
    world.assert_unauthorized(&org(ADMIN), "access_setRules", json!([voted, {}]), "only the contract's manager");

    // An old contract gets rules only by its own call, or by a vote.
    world.transact(ADMIN, own, forward(Scheme::Call, REGISTRY, &set_rules(own, &owner_rules())));
    world.vote(json!({"constant_gas": true, "contracts": {voted.to_string(): {"rules": owner_rules()}}}));
    assert_eq!([voted, own].map(|desk| world.is_admitted(&org(RIVAL), desk, holders_position())), [false; 2]);
    assert_eq!(world.trace(early)["gasUsed"], world.receipt(&org(RIVAL), early)["gasUsed"]);
    assert_contains(&world.network.configure(&of_revision_2()).unwrap_err(), "cannot be lowered");
}

/// Nodes of release 0.2.0 refuse these too, and must agree with newer ones until the vote.
#[test]
fn revision_3_refuses_what_revision_4_adds() {
    let mut world = world_of_revision_3();
    let desk = world.desk();
    for rules in [json!({"accept": {}}), json!({"preset": "entry_point"})] {
        for method in ["access_setRules", "access_prepareRules"] {
            assert_eq!(world.rpc(&org(ADMIN), method, json!([desk, rules]))["error"]["code"], -32602, "{rules}");
        }
    }
    for access in [
        json!({"protect_entry_points": false}),
        json!({"protect_entry_points": null}),
        json!({"code": {desk_code_hash(): {"accept": {}}}}),
        json!({"contracts": {desk.to_string(): {"rules": {"preset": "entry_point"}}}}),
    ] {
        let mut settings = with_access(access);
        settings["revision"] = 3.into();
        assert!(world.network.configure(&settings).is_err(), "{settings}");
    }
}

#[test]
fn a_preset_is_cautious_from_revision_4_on() {
    let mut world = world_of_revision_3();
    let desk = world.desk();
    let preset = json!({"preset": "erc721"});
    let callers_of_approve = |answer: Value| answer["rules"]["functions"]["approve(address, uint256)"].clone();
    let prepared = world.result(&org(ADMIN), "access_prepareRules", json!([desk, preset]));
    assert_eq!(callers_of_approve(prepared), json!([]), "prepared rules need no vote");
    world.protect(desk, &preset);
    assert_eq!(callers_of_approve(world.rules(desk)), json!(["everyone"]));
    world.vote(json!({}));
    world.protect(desk, &preset);
    assert_eq!(callers_of_approve(world.rules(desk)), json!([]));
}

#[test]
fn the_vote_for_revision_4_renews_the_presets_that_members_have_set() {
    let contract = address(HOLDER);
    let access = json!({"contracts": {contract.to_string(): {"rules": {"preset": "erc721"}}}});
    let mut settings = with_access(access.clone());
    settings["revision"] = 3.into();
    let mut world = World::with(&settings);
    let callers_of_approve =
        |world: &mut World| world.rules(contract)["rules"]["functions"]["approve(address, uint256)"].take();
    assert_eq!(callers_of_approve(&mut world), json!(["everyone"]));
    world.vote(access);
    assert_eq!(callers_of_approve(&mut world), json!([]));
}

#[test]
fn bad_settings_are_refused_and_change_nothing() {
    let mut world = new_world();
    let desk = world.protected_desk(&owner_rules());
    let before = world.rules(desk);
    let contract = |decision: Value| json!({"constant_gas": false, "contracts": {desk.to_string(): decision}});
    let regulator = |scope: Value| json!({"regulators": {actor(5): scope}});
    let until = "2030-01-01T00:00:00Z";
    let many_codes: serde_json::Map<_, _> =
        (0..257).map(|number| (B256::from(U256::from(number)).to_string(), json!({}))).collect();
    for (access, reason) in [
        (Value::Null, "invalid type: null"),
        (json!({"constantGas": true}), "unknown field"),
        (json!({"protect_safes": "yes"}), "expected a boolean"),
        (json!({"deployers": ["north"]}), "the ID of an actor"),
        (json!({"deployers": vec![actor(1); 257]}), "at most 256 actors"),
        (json!({"regulators": {"north": {"contracts": [], "until": until}}}), "the ID of an actor"),
        (regulator(json!({"contracts": []})), "missing field `until`"),
        (regulator(json!({"contracts": [], "until": "tomorrow"})), "a time in UTC"),
        (regulator(json!({"contracts": [actor(1)], "until": until})), "the address of a contract"),
        (regulator(json!({"contracts": vec![desk; 1_025], "until": until})), "at most 1024 contracts"),
        (json!({"code": {"0x12": {}}}), "a code hash"),
        (json!({"code": {desk_code_hash(): {"preset": "erc-20"}}}), "there is no preset"),
        (json!({"code": {desk_code_hash(): []}}), "a JSON object"),
        (json!({"code": many_codes}), "at most 256 entries"),
        (contract(json!({"owner": "none"})), "unknown field"),
        (contract(json!({"manager": "north"})), "neither an address nor"),
        (contract(json!({"rules": "open"})), "a JSON object"),
        (contract(json!({"rules": {"functions": {"f(adress)": []}}})), "is not a type"),
    ] {
        let mut settings = with_access(Value::Null);
        settings["instances"][0]["access"] = access;
        assert_contains(&world.network.configure(&settings).unwrap_err(), reason);
    }
    assert_eq!(world.rules(desk), before);
}
