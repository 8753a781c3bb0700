//! The methods `access_*`: what they show, their advice, and bad input.

use super::*;

const TRANSFER_FROM: &str = "transferFrom(address from, address, uint256)";

impl World {
    fn prepare(&mut self, number: u8, contract: Address, rules: Value) -> Value {
        self.result(&org(number), "access_prepareRules", json!([contract, rules]))
    }
}

#[test]
fn every_actor_reads_the_rules_of_a_contract() {
    let mut world = new_world();
    let desk = world.desk();
    let mut expected = json!({
        "codeHash": desk_code_hash(), "enforced": true, "constantGas": true, "manager": actor(ADMIN), "pinned": false,
        "hasEventRule": false, "warnings": [], "source": null, "rules": null,
    });
    assert_eq!(world.rules(desk), expected);

    world.protect(desk, &owner_rules());
    expected["source"] = "contract".into();
    expected["rules"] = owner_rules();
    expected["rules"]["events"] = json!({});
    assert_eq!(world.rules(desk), expected);
    assert_eq!(world.rules(world.notes)["hasEventRule"], true);
    assert_eq!(world.rules(address(HOLDER))["codeHash"], Value::Null);
}

#[test]
fn misspelt_entries_are_found_behind_a_proxy_too() {
    let mut world = new_world();
    let desk = world.desk();
    let proxy = world.proxy_of(desk);
    let rules = json!({
        "functions": {POSITION_OF: ["owner"], "positonOf(address)": [], "receive": []},
        "events": {OFFERED: [], "Offered(address)": []},
    });
    for contract in [desk, proxy] {
        let missing = json!(["positonOf(address)", "Offered(address)"]);
        assert_eq!(world.prepare(ADMIN, contract, rules.clone())["missing"], missing);
        assert!(world.rules(contract)["rules"].is_null(), "preparing changes nothing");

        // A manager gets this advice even if it is not a reader.
        world.protect(contract, &json!({}));
        assert_eq!(world.prepare(ADMIN, contract, rules.clone())["missing"], missing);
    }
}

#[test]
fn transfer_from_opens_by_behaviour_and_not_by_its_error() {
    let mut world = new_world();
    let selector = hex::encode(input("ERC20InsufficientAllowance(address,uint256,uint256)", &[]));
    // It always reverts as OpenZeppelin's token does without an allowance.
    let imitation = world.install(&format!("63{selector}60e01b5f5260645ffda9059cbb"));
    // It checks the allowance first, and has errors of its own.
    let safe = world.deploy(token::creation_code());
    let preset = json!({"preset": "erc20", "readers": [actor(READER)]});
    for (token, callers, warnings) in [(imitation, "from", 1), (safe, "everyone", 0)] {
        let prepared = world.prepare(ADMIN, token, preset.clone());
        assert_eq!(prepared["rules"]["functions"][TRANSFER_FROM], json!([callers]));
        assert_eq!(prepared["warnings"].as_array().unwrap().len(), warnings, "{prepared}");
        world.protect(token, &prepared["rules"]);
        assert_eq!(world.rules(token)["rules"], prepared["rules"]);
    }
    let decided = json!({"preset": "erc20", "functions": {TRANSFER_FROM: []}});
    assert_eq!(world.prepare(ADMIN, safe, decided)["rules"]["functions"][TRANSFER_FROM], json!([]));
}

#[test]
fn warnings_name_readers_that_lend_their_rights() {
    let mut world = new_world();
    let desk = world.desk();
    let relay = world.desk();
    let warnings = |world: &mut World| world.prepare(ADMIN, desk, json!({"readers": [relay]}))["warnings"].to_string();
    assert_contains(&warnings(&mut world), "is a contract without access rules");
    world.protect(relay, &json!({"functions": {FORWARD: ["everyone"]}}));
    assert_contains(&warnings(&mut world), "lends its rights to all callers of forward");
    world.protect(relay, &json!({"functions": {FORWARD: {"allow": ["everyone"], "only": {"target": [desk]}}}}));
    assert_eq!(warnings(&mut world), "[]");

    world.vote(json!({"constant_gas": false}));
    assert_contains(&warnings(&mut world), "constant_gas");
    assert_contains(&world.prepare(ADMIN, desk, json!({}))["warnings"].to_string(), "has no reader");
}

#[test]
fn bad_parameters_are_refused_and_change_nothing() {
    let mut world = new_world();
    let desk = world.protected_desk(&owner_rules());
    let before = world.rules(desk);
    let mut requests = vec![
        ("access_getRules", json!([]), ""),
        ("access_getRules", json!(["0x12"]), ""),
        ("access_setRules", json!([desk]), ""),
        ("access_setManager", json!([desk]), ""),
        ("access_setManager", json!([desk, "north"]), "neither an address nor"),
        ("access_setManager", json!([desk, Address::ZERO]), "the zero address"),
        ("access_prepareRules", json!([address(HOLDER), {}]), "is not a contract"),
        ("access_prepareRules", json!([desk, {}, "merge"]), "the mode is"),
    ];
    for (rules, reason) in [
        (Value::Null, ""),
        (json!([]), "a JSON object"),
        (json!(""), "a JSON object"),
        (json!({"reader": []}), "unknown field"),
        (json!({"preset": "erc-20"}), "there is no preset"),
        (json!({"readers": ["north"]}), "readers: \"north\""),
        (json!({"functions": {POSITION_OF: ["holder"]}}), "no parameter is named \"holder\""),
        (json!({"preset": "x".repeat(40_000)}), "at most 32768 bytes"),
    ] {
        requests
            .extend(["access_setRules", "access_prepareRules"].map(|method| (method, json!([desk, rules]), reason)));
    }
    for (method, params, reason) in requests {
        let error = world.rpc(&org(ADMIN), method, params)["error"].take();
        assert_eq!(error["code"], -32602, "{method}: {error}");
        assert_contains(error["message"].as_str().unwrap(), reason);
    }
    assert_eq!(world.rpc(&org(RIVAL), "access_setRules", json!([desk, "none"]))["error"]["code"], UNAUTHORIZED);
    assert_eq!(world.rules(desk), before);
}
