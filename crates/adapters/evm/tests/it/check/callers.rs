//! The check takes the place of the addresses and actors that entries list.

use super::*;

/// Rules that let an account and an actor use both functions of `Claims`.
fn claims_rules() -> Value {
    let insurers = json!([PARTNER.address(), RIVAL.id()]);
    json!({"functions": {"upload(uint256, uint256[])": insurers, "duplicates(uint256, uint256)": insurers}})
}

#[test]
fn a_read_after_a_simulated_write_leaks() {
    let mut chain = new_chain();
    let claims = protected(&mut chain, "Claims", &[], &claims_rules());
    let report = check(&mut chain, claims);
    report.assert_finds(&["leak duplicates"]);
    let finding = report.about("duplicates");
    assert_says(finding, "message", "after a listed caller's simulated write, its result depends on private storage");
    assert_eq!(finding["call"]["text"], "upload(0, [0]), and then duplicates(0, 1)");
    assert_eq!(report.total("functions"), 2);
}

#[test]
fn refusing_reads_in_the_block_of_a_write_passes() {
    let mut chain = new_chain();
    let claims = protected(&mut chain, "CommittedClaims", &[], &claims_rules());
    check(&mut chain, claims).assert_finds(&[]);
}

#[test]
fn a_listed_caller_learns_only_what_its_views_return() {
    let mut chain = new_chain();
    let mut rules = erc20_with_open(&[]);
    rules["functions"] = json!({"votingPower(address)": [PARTNER.address()]});
    let token = protected(&mut chain, "TenLeaks", &[], &rules);
    let report = check(&mut chain, token);
    assert_says(report.about("votingPower"), "message", "for a listed caller, its result depends on what balanceOf");

    rules["functions"]["balanceOf(address owner)"] = json!(["owner", PARTNER.address()]);
    chain.protect(ISSUER, token, &rules);
    let report = check(&mut chain, token);
    report.assert_finds(&[]);
    report.assert_accepts("votingPower", "list these callers for a view");
}

#[test]
fn a_function_that_needs_a_role_is_not_passed() {
    let mut chain = new_chain();
    let mut rules = erc20_with_open(&[]);
    rules["functions"] = json!({"mint(address, uint256)": [PARTNER.address()]});
    let token = protected(&mut chain, "OwnedShare", &[], &rules);
    let report = check(&mut chain, token);
    report.assert_finds(&["incomplete mint"]);
    assert!(report.responses[0]["unchecked"].to_string().contains("mint(address, uint256)"), "{report:#?}");

    // A reader may learn everything.
    rules["readers"] = json!([ISSUER.id(), PARTNER.address()]);
    chain.protect(ISSUER, token, &rules);
    check(&mut chain, token).assert_finds(&[]);
}

#[test]
fn the_owner_of_a_plain_contract_is_no_admin() {
    let mut chain = new_chain();
    let mut rules = erc20_with_open(&[]);
    rules["functions"] = json!({"transferOwnership(address)": [PARTNER.address()]});
    let token = protected(&mut chain, "OwnedShare", &[], &rules);
    check(&mut chain, token).assert_finds(&["incomplete transferOwnership"]);
}

/// The contract's own checks hide the victim's balance from the manager, which lists that account as a caller.
#[test]
fn playing_a_listed_caller_shows_nothing_of_its_data() {
    let victim = [PARTNER.address()];
    let functions = json!({
        "mint(address, uint256)": victim,
        "covers(address, uint256)": [ISSUER.address()],
        "transferFrom(address, address, uint256)": victim,
    });
    let responses = [0, 700].map(|balance| {
        let mut chain = new_chain();
        let token = chain.deploy(ISSUER, "Reticent", &[]);
        mint(&mut chain, token, PARTNER, balance);
        check_as(&mut chain, ISSUER, token, json!({"rules": {"functions": functions}})).responses
    });
    assert_eq!(responses[0], responses[1]);
}
