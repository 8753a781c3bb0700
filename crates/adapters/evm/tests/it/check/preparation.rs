//! What `protect` makes of a new contract, and of one that has rules.

use super::*;

#[track_caller]
fn prepare(chain: &mut Chain, contract: Address, rules: &Value, mode: &str) -> Value {
    chain.result(ISSUER, "access_prepareRules", &json!([contract, rules, mode]))["rules"].take()
}

/// Prepares, checks and stores rules, as `protect` does.
#[track_caller]
fn protect(chain: &mut Chain, contract: Address, rules: &Value, mode: &str) -> Value {
    let rules = prepare(chain, contract, rules, mode);
    check_as(chain, ISSUER, contract, json!({"rules": rules})).assert_finds(&[]);
    chain.result(ISSUER, "access_setRules", &json!([contract, rules]));
    rules
}

#[test]
fn tokens_of_openzeppelin_need_no_option() {
    let mut chain = Chain::new();
    for version in ["", "Old"] {
        for (name, preset) in [("OwnedShare", "erc20"), ("OwnedDeed", "erc721"), ("OwnedFund", "erc1155")] {
            let token = chain.deploy(ISSUER, &format!("{version}{name}"), &[]);
            let rules = protect(&mut chain, token, &json!({}), "add");
            assert_eq!(rules["preset"], preset, "{version}{name}");
            assert_eq!(rules["readers"], json!([ISSUER.id()]));
            mint(&mut chain, token, PARTNER, 1);
            assert_eq!(protect(&mut chain, token, &json!({}), "add"), rules);
        }
    }
}

#[test]
fn a_token_is_recognised_behind_each_proxy() {
    let mut chain = Chain::new();
    let code = chain.deploy(ISSUER, "UupsShare", &arguments![ISSUER.address()]);
    let beacon = chain.deploy(ISSUER, "PlainBeacon", &arguments![code]);
    let proxies = [
        chain.deploy(ISSUER, "PlainProxy", &arguments![code]),
        chain.deploy(ISSUER, "AdminProxy", &arguments![code, ISSUER.address()]),
        chain.deploy(ISSUER, "PlainBeaconProxy", &arguments![beacon]),
    ];
    for proxy in proxies {
        let rules = protect(&mut chain, proxy, &json!({}), "add");
        assert_eq!(rules["functions"]["transferFrom(address from, address, uint256)"], json!(["everyone"]));
    }
}

#[test]
fn a_closed_proxy_does_not_count_as_protected() {
    let mut chain = Chain::new();
    let code = chain.deploy(ISSUER, "FirstVersion", &[]);
    let proxy = chain.deploy(ISSUER, "PlainProxy", &arguments![code]);
    assert_says(check(&mut chain, proxy).about("transfer"), "hint", "still closed");

    let rules = prepare(&mut chain, code, &json!({}), "add");
    let report = check_as(&mut chain, ISSUER, code, json!({"rules": rules}));
    report.assert_finds(&["implementation the contract"]);
    let key = text(report.about("the contract"), "key");
    protect(&mut chain, code, &json!({"accept": {key: "it is also used directly"}}), "add");
}

#[test]
fn a_caller_of_tokens_and_an_own_table_get_no_preset() {
    let mut chain = Chain::new();
    let manager = chain.deploy(ISSUER, "DVDTransferManager", &[]);
    assert_eq!(prepare(&mut chain, manager, &json!({}), "add")["preset"], Value::Null);
    let token = chain.deploy(ISSUER, "Share", &[]);
    let own_table = json!({"functions": {"balanceOf(address holder)": ["holder"]}});
    assert_eq!(prepare(&mut chain, token, &own_table, "replace")["functions"], own_table["functions"]);
}

#[test]
fn a_second_protect_adds_unless_it_replaces() {
    let mut chain = Chain::new();
    let token = chain.deploy(ISSUER, "OwnedShare", &[]);
    let first = json!({"functions": {"burn(uint256)": ["everyone"], "totalSupply()": ["everyone"]}});
    let mut expected = protect(&mut chain, token, &first, "add");

    let second = json!({"readers": [PARTNER.address()], "functions": {"burn(uint amount)": []}});
    expected["readers"] = json!([ISSUER.id(), PARTNER.address().to_string()]);
    let functions = expected["functions"].as_object_mut().unwrap();
    functions.remove("burn(uint256)");
    functions.insert("burn(uint256 amount)".into(), json!([]));
    assert_eq!(protect(&mut chain, token, &second, "add"), expected);

    let other_preset = chain.rpc(ISSUER, "access_prepareRules", &json!([token, {"preset": "erc721"}, "add"]));
    assert_says(&other_preset["error"], "message", "have the preset erc20");

    let replaced = protect(&mut chain, token, &second, "replace");
    assert_eq!(replaced["readers"], json!([PARTNER.address().to_string()]));
    assert_eq!(replaced["preset"], "erc20");
    assert_eq!(replaced["functions"].get("totalSupply()"), None);
}

#[test]
fn a_named_address_takes_the_place_of_the_organisation() {
    let mut chain = Chain::new();
    let token = chain.deploy(ISSUER, "Share", &[]);
    let named = json!({"readers": [ISSUER.address().to_string()]});
    assert_eq!(prepare(&mut chain, token, &named, "add")["readers"], named["readers"]);
}

#[test]
fn an_open_contract_gets_its_manager_if_it_has_no_reader() {
    let mut chain = new_chain();
    let token = chain.deploy(ISSUER, "Share", &[]);
    assert_eq!(prepare(&mut chain, token, &json!({}), "add")["readers"], json!([ISSUER.id()]));
    let named = json!({"readers": [PARTNER.id()]});
    assert_eq!(prepare(&mut chain, token, &named, "add")["readers"], named["readers"]);
}

#[test]
fn entries_for_created_contracts_are_a_finding() {
    let mut chain = Chain::new();
    let token = chain.deploy(ISSUER, "OwnedShare", &[]);
    let mut rules = prepare(&mut chain, token, &json!({"created": {"readers": [PARTNER.id()]}}), "add");
    check_as(&mut chain, ISSUER, token, json!({"rules": rules})).assert_finds(&[]);
    rules["created"]["functions"] = json!({"deadline()": ["everyone"]});
    check_as(&mut chain, ISSUER, token, json!({"rules": rules})).assert_finds(&["incomplete the created contracts"]);
}

/// The closed table refuses the helper's call, behind which the leak lies.
#[test]
fn inner_calls_meet_the_proposed_rules() {
    let mut chain = Chain::new();
    let recaller = chain.deploy(ISSUER, "Recaller", &[]);
    chain.protect(ISSUER, recaller.create(1), &json!({"readers": [recaller]}));
    let mut rules = json!({"functions": {"show(address)": ["everyone"]}});
    check_as(&mut chain, ISSUER, recaller, json!({"rules": rules})).assert_finds(&["blocked show"]);
    rules["functions"]["isReady()"] = json!(["everyone"]);
    check_as(&mut chain, ISSUER, recaller, json!({"rules": rules})).assert_finds(&["leak show"]);
}
