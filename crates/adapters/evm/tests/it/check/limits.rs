//! The work of a check is bounded, and bad input is refused.

use super::*;

/// The gas that all calls of one batch may use.
const BATCH_GAS: u64 = 300_000_000;

#[test]
fn a_greedy_contract_gets_bounded_requests() {
    let mut chain = new_chain();
    let names = ["first", "second", "third"];
    let functions = names.map(|name| (format!("{name}(address, address, address, uint256)"), json!(["everyone"])));
    let greedy = chain.deploy(ISSUER, "Greedy", &[]);
    chain.result(ISSUER, "access_setRules", &json!([greedy, {"functions": serde_json::Map::from_iter(functions)}]));
    let report = check(&mut chain, greedy);
    report.assert_finds(&["incomplete first", "incomplete second", "incomplete third"]);
    assert!(report.responses.len() > 1, "one request has done all the work");
    assert_eq!(report.total("functions"), 3);
    for response in &report.responses {
        assert!(response["gas"].as_u64().unwrap() < BATCH_GAS, "{response}");
    }
}

#[test]
fn a_function_that_always_runs_out_of_gas_does_not_pass() {
    let mut chain = new_chain();
    // The contract's code expands its memory beyond all gas.
    let creation = "0x6663ffffffff51005f5260076019f3".parse().unwrap();
    let hash = chain.submit(ISSUER, alloy_primitives::TxKind::Create, creation);
    let contract = chain.result(ISSUER, "eth_getTransactionReceipt", &json!([hash]))["contractAddress"].take();
    let contract = serde_json::from_value(contract).unwrap();
    let report = check_as(&mut chain, ISSUER, contract, json!({"rules": {"functions": {"burn()": ["everyone"]}}}));
    report.assert_finds(&["incomplete burn", "incomplete the contract's views"]);
    assert!(report.responses[0]["unchecked"].to_string().contains("no list of functions"), "{report:#?}");
}

#[test]
fn the_checks_of_a_batch_share_its_gas() {
    let mut chain = new_chain();
    let token = protected(&mut chain, "Share", &[], &erc20_with_open(&[]));
    let answers = chain.repeat(ISSUER, METHOD, &json!([token]), 50);
    let answers = answers.as_array().unwrap();
    let gas: u64 = answers.iter().filter_map(|answer| answer["result"]["gas"].as_u64()).sum();
    assert!(gas > 0 && gas < BATCH_GAS, "{gas}");
    assert_says(&answers[49]["error"], "message", "send it alone");
}

#[test]
fn a_huge_signature_is_not_encoded() {
    let mut chain = new_chain();
    let token = chain.deploy(ISSUER, "Share", &[]);
    let rules =
        erc20_with_open(&["wide(string[4000000000][4000000000])", "deep(uint256[60000][])", "empty(()[256][256])"]);
    check_as(&mut chain, ISSUER, token, json!({"rules": rules})).assert_finds(&[
        "incomplete deep",
        "incomplete empty",
        "incomplete wide",
    ]);
}

#[test]
fn bad_parameters_are_refused_with_their_cause() {
    let mut chain = new_chain();
    let token = protected(&mut chain, "Share", &[], &erc20_with_open(&[]));
    for (params, cause) in [
        (json!([]), "missing"),
        (json!([PARTNER.address()]), "is not a contract"),
        (json!([token, {"step": 1000}]), "no such step"),
        (json!([token, {"stage": 1}]), "unknown field"),
        (json!([token, {"abi": {"abi": []}}]), "an ABI is a list"),
        (json!([token, {"abi": [{"name": "x".repeat(300_000)}]}]), "an ABI has at most"),
        (json!([token, {"rules": {"preset": "erc-20"}}]), "there is no preset"),
    ] {
        let error = chain.rpc(ISSUER, METHOD, &params)["error"].take();
        assert_eq!(error["code"], -32602, "{error}");
        assert_says(&error, "message", cause);
    }
}

#[test]
fn a_check_runs_after_a_deletion() {
    let mut chain = new_chain();
    let token = protected(&mut chain, "OwnedShare", &[], &erc20_with_open(&[]));
    let before = check(&mut chain, token).summary();
    chain.delete_all_blocks();
    assert_eq!(check(&mut chain, token).summary(), before, "even the latest block is deleted");
    chain.deploy(ISSUER, "OwnedShare", &[]);
    assert_eq!(check(&mut chain, token).summary(), before);
}
