//! Leaks that are planted in a token. The token is empty, as it is when its issuer protects it.

use super::*;

/// Each function of `TenLeaks`, and the words of its finding.
const TEN_LEAKS: [(&str, &str); 10] = [
    ("votingPower(address)", "its result depends on what balanceOf(address owner) returns for the holder"),
    ("requireStake(address, uint256)", "its error depends on what balanceOf"),
    ("collect(address, uint256)", "its error depends on what balanceOf"),
    ("refresh(address)", "its gas depends on what balanceOf"),
    ("pay(address, uint256)", "the event Paid(address indexed payer, uint256) depends on what balanceOf"),
    ("report(address, address)", "its call of the rival's contract depends on what balanceOf"),
    ("matches(address, bytes32)", "its result depends on what balanceOf"),
    ("fee(address, uint256)", "its result depends on private storage of the holder"),
    ("mayBorrow(address, uint256)", "its result depends on the holder's storage in 0x"),
    ("remember(address)", "what it stores for the rival depends on what balanceOf"),
];

fn ten_leaks_rules() -> Value {
    let mut rules = erc20_with_open(&TEN_LEAKS.map(|(signature, _)| signature));
    rules["events"] = json!({"Paid(address indexed payer, uint256)": ["payer"]});
    rules
}

#[test]
fn ten_forms_of_leak_are_found_in_an_empty_token() {
    let mut chain = new_chain();
    let token = protected(&mut chain, "TenLeaks", &[], &ten_leaks_rules());
    let report = check(&mut chain, token);
    assert_eq!(report.summary().len(), 10, "{:#?}", report.findings);
    for (signature, words) in TEN_LEAKS {
        let finding = report.about(signature.split('(').next().unwrap());
        assert_says(finding, "message", words);
        assert_eq!(finding["key"], signature);
    }
    assert_eq!(report.about("votingPower")["call"]["text"], "votingPower(holder)");

    chain.protect(ISSUER, token, &erc20_with_open(&["remembered()"]));
    check(&mut chain, token).assert_finds(&[]);
}

/// The manual names these limits: a particular argument, and a variable without a view.
#[test]
fn two_of_six_harder_leaks_are_missed() {
    let found = ["supplyInThousands()", "isRicher(address, address)", "sumOf(address[])", "watchedBalance()"];
    let missed = ["withPassword(address, uint256)", "meetsReserve(uint256)"];
    let mut chain = new_chain();
    let rules = erc20_with_open(&[&found[..], &missed, &["watch(address)"]].concat());
    let token = protected(&mut chain, "HardLeaks", &[], &rules);
    check(&mut chain, token).assert_finds(&[
        "leak isRicher",
        "leak sumOf",
        "leak supplyInThousands",
        "leak watchedBalance",
    ]);
}

#[test]
fn the_rules_accept_a_function_or_an_event_by_name() {
    let mut rules = erc20_with_open(&["votingPower(address)", "pay(address, uint256)", "refresh(address)"]);
    rules["events"] = ten_leaks_rules()["events"].take();
    rules["accept"] =
        json!({"votingPower(address)": "votes are public", "Paid(address indexed, uint256)": "payees agree"});
    let mut chain = new_chain();
    let token = protected(&mut chain, "TenLeaks", &[], &rules);
    let report = check(&mut chain, token);
    report.assert_finds(&["leak refresh"]);
    report.assert_accepts("votingPower", "votes are public");
    report.assert_accepts("pay", "payees agree");
}

#[test]
fn a_view_that_is_opened_on_purpose_is_no_leak() {
    let mut chain = new_chain();
    let token = protected(&mut chain, "HardLeaks", &[], &erc20_with_open(&["totalSupply()", "supplyInThousands()"]));
    check(&mut chain, token).assert_finds(&[]);
}

#[test]
fn a_table_of_selectors_needs_the_abi() {
    let mut chain = new_chain();
    let auction = chain.deploy(ISSUER, "Tabled", &[]);
    chain.result(ISSUER, "access_setRules", &json!([auction, {"functions": {"wouldWin(uint256)": ["everyone"]}}]));
    let foreign = json!([{"type": "function", "name": "name"}]);
    for abi in [Value::Null, foreign] {
        check_as(&mut chain, ISSUER, auction, json!({"abi": abi})).assert_finds(&["incomplete the contract's views"]);
    }
    let abi = json!([
        {"type": "function", "name": "reservePrice"},
        {"type": "function", "name": "wouldWin", "inputs": [{"type": "uint256"}]},
    ]);
    let report = check_as(&mut chain, ISSUER, auction, json!({"abi": abi}));
    report.assert_finds(&["leak wouldWin"]);
    assert_says(report.about("wouldWin"), "message", "what reservePrice() returns");
}

#[test]
fn opening_an_event_of_the_preset_is_a_leak() {
    let mut chain = new_chain();
    let mut rules = erc20_with_open(&[]);
    rules["events"] = json!({"Transfer(address indexed, address indexed, uint256)": ["everyone"]});
    let token = protected(&mut chain, "Share", &[], &rules);
    check(&mut chain, token).assert_finds(&["leak Transfer"]);
}

#[test]
fn running_the_rivals_code_is_a_leak() {
    let mut chain = new_chain();
    let contract = protected(&mut chain, "Greedy", &[], &json!({"functions": {"run(address)": ["everyone"]}}));
    assert_says(check(&mut chain, contract).about("run"), "message", "DELEGATECALL");
}

#[test]
fn the_prices_of_ethereum_show_empty_balances() {
    let mut chain = Chain::with(&settings(4, &json!({"constant_gas": false})));
    let token = protected(&mut chain, "Share", &[], &erc20_with_open(&[]));
    assert_says(check(&mut chain, token).about("transfer"), "hint", "constant_gas");
}
