//! The likely mistakes of an engineer. The check names each, and passes the corrected rules.

use super::*;

const DEPOSIT_EVENT: &str = "Deposit(address indexed sender, address indexed owner, uint256, uint256)";

fn vault_rules() -> Value {
    let mut rules = erc20_with_open(&["deposit(uint256, address)"]);
    rules["functions"]["redeem(uint256, address, address owner)"] = json!(["owner"]);
    rules["functions"]["withdraw(uint256, address, address owner)"] = json!(["owner"]);
    rules["events"] = json!({DEPOSIT_EVENT: ["owner"]});
    rules
}

/// A vault without rules, for a protected token.
fn vault(chain: &mut Chain) -> Address {
    let cash = protected(chain, "Share", &[], &erc20_with_open(&[]));
    chain.deploy(ISSUER, "ShareVault", &arguments![cash])
}

/// Checks rules without setting them.
#[track_caller]
fn check_proposed(chain: &mut Chain, contract: Address, rules: &Value) -> Report {
    let rules = chain.prepare_rules(ISSUER, contract, rules)["rules"].take();
    check_as(chain, ISSUER, contract, json!({"rules": rules}))
}

#[test]
fn a_vault_needs_redeem_for_its_owner_only() {
    let mut chain = new_chain();
    let vault = vault(&mut chain);
    check(&mut chain, vault).assert_finds(&["unprotected the contract"]);
    check_proposed(&mut chain, vault, &erc20_with_open(&[])).assert_finds(&[
        "blocked deposit",
        "blocked redeem",
        "blocked withdraw",
    ]);

    let report = check_proposed(&mut chain, vault, &erc20_with_open(&["redeem(uint256, address, address)"]));
    report.assert_finds(&["blocked deposit", "blocked withdraw", "leak redeem"]);
    assert_says(report.about("redeem"), "message", "its error depends on what balanceOf(address owner) returns");

    chain.protect(ISSUER, vault, &vault_rules());
    let report = check(&mut chain, vault);
    report.assert_finds(&[]);
    report.assert_accepts("deposit", "the price of a vault's shares");
}

#[test]
fn the_call_of_a_finding_runs_as_it_is_shown() {
    let mut chain = new_chain();
    let vault = vault(&mut chain);
    chain.protect(ISSUER, vault, &erc20_with_open(&["redeem(uint256, address, address)"]));
    let call = check(&mut chain, vault).about("redeem")["call"].clone();
    assert_eq!(call["text"], "redeem(1, holder, holder)");
    let answer = chain.rpc(RIVAL, "eth_call", &json!([{"to": vault, "data": call["data"]}]));
    let error = Message::new(vault, "ERC4626ExceededMaxRedeem(address,uint256,uint256)", &[]).input.to_string();
    assert!(text(&answer["error"], "data").starts_with(&error), "{answer}");
}

#[test]
fn a_missing_indexed_is_found_in_the_code() {
    let mut chain = new_chain();
    let vault = vault(&mut chain);
    let mut rules = vault_rules();
    // No call of the check emits the second event.
    rules["events"] = json!({
        "Deposit(address sender, address owner, uint256, uint256)": ["owner"],
        "Withdraw(address indexed, address, address indexed owner, uint256, uint256)": ["owner"],
    });
    let report = check_proposed(&mut chain, vault, &rules);
    report.assert_finds(&["indexed Deposit", "indexed Withdraw"]);
    assert_says(report.about("Deposit"), "message", "indexes 2 of its parameters, but the entry marks 0");
}

#[test]
fn a_misplaced_indexed_is_found_with_the_abi() {
    let mut chain = new_chain();
    let mut rules = erc20_with_open(&[]);
    rules["events"] = json!({"Credited(address recipient, uint256 indexed)": ["recipient"]});
    let cash = protected(&mut chain, "Cash", &[], &rules);
    let inputs =
        json!([{"type": "address", "name": "recipient", "indexed": true}, {"type": "uint256", "name": "total"}]);
    let abi = json!([{"type": "constructor"}, {"type": "event", "name": "Credited", "inputs": inputs}]);
    let report = check_as(&mut chain, ISSUER, cash, json!({"abi": abi}));
    assert_says(report.about("Credited"), "message", "declares Credited(address indexed recipient, uint256 total)");
}

#[test]
fn weth_needs_withdraw_and_a_closed_transfer_from() {
    let mut chain = new_chain();
    let weth = chain.deploy(ISSUER, "WETH9", &[]);
    let report = check_proposed(&mut chain, weth, &erc20_with_open(&["transferFrom(address, address, uint256)"]));
    report.assert_finds(&["blocked withdraw", "leak transferFrom"]);

    let report = check_proposed(&mut chain, weth, &erc20_with_open(&["deposit()", "withdraw(uint256)"]));
    report.assert_finds(&[]);
    report.assert_accepts("transferFrom", "only the holder on purpose");
}

#[test]
fn rules_belong_on_the_proxy_and_an_upgrade_can_leak() {
    let mut chain = new_chain();
    let rules = erc20_with_open(&[]);
    let first = chain.deploy(ISSUER, "FirstVersion", &[]);
    let proxy = chain.deploy(ISSUER, "PlainProxy", &arguments![first]);
    chain.protect(ISSUER, first, &rules);
    let report = check(&mut chain, first);
    report.assert_finds(&["implementation the contract"]);
    assert_says(report.about("the contract"), "hint", &proxy.to_string());

    chain.protect(ISSUER, proxy, &rules);
    let report = check(&mut chain, proxy);
    report.assert_finds(&[]);
    assert_eq!(report.responses[0]["implementations"], json!([first.to_string()]));

    let second = chain.deploy(ISSUER, "SecondVersion", &[]);
    check_proposed(&mut chain, second, &rules).assert_finds(&["implementation the contract"]);
    chain.send(ISSUER, Message::new(proxy, "upgrade(address)", &arguments![second]));
    check(&mut chain, proxy).assert_finds(&["leak transferFrom"]);
}

#[test]
fn a_rivals_proxy_cannot_make_a_check_fail() {
    let mut chain = new_chain();
    let token = protected(&mut chain, "Share", &[], &erc20_with_open(&[]));
    chain.deploy(RIVAL, "PlainProxy", &arguments![token]);
    check(&mut chain, token).assert_finds(&[]);
}

#[test]
fn a_beacon_of_another_organisation_is_followed() {
    let mut chain = new_chain();
    let code = chain.deploy(PARTNER, "SecondVersion", &[]);
    let beacon = chain.deploy(PARTNER, "PlainBeacon", &arguments![code]);
    let rules = erc20_with_open(&["transferFrom(address, address, uint256)"]);
    let proxy = protected(&mut chain, "PlainBeaconProxy", &arguments![beacon], &rules);
    check(&mut chain, proxy).assert_finds(&["leak transferFrom"]);
}

#[test]
fn an_inner_call_that_rules_refuse_blocks_holders() {
    let mut chain = new_chain();
    let mut closed = erc20_with_open(&[]);
    closed["functions"]["transferFrom(address from, address, uint256)"] = json!(["from"]);
    let cash = protected(&mut chain, "Share", &[], &closed);
    let vault = protected(&mut chain, "ShareVault", &arguments![cash], &vault_rules());
    let report = check(&mut chain, vault);
    report.assert_finds(&["blocked deposit"]);
    assert_says(report.about("deposit"), "hint", &format!("protect {cash} --reader {vault}"));
}
