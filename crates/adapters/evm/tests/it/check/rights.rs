//! Who may run a check, and that it shows nothing of other contracts.

use super::*;

#[track_caller]
fn assert_refused(chain: &mut Chain, party: Party, contract: Address) {
    // Proposed rules must not make the asker a reader.
    for request in [json!({}), json!({"rules": {"readers": [party.id()]}})] {
        let error = chain.rpc(party, METHOD, &json!([contract, request]))["error"].take();
        assert_eq!(error["code"], -32001, "{error}");
        assert_says(&error, "message", "only a reader or the manager");
    }
}

#[test]
fn only_readers_and_the_manager_may_check() {
    let mut chain = new_chain();
    let token = chain.deploy(ISSUER, "Share", &[]);
    assert_refused(&mut chain, RIVAL, token);

    let registrar = Party(3);
    chain.protect(ISSUER, token, &json!({"preset": "erc20", "readers": [registrar.id(), PARTNER.address()]}));
    chain.send(registrar, Message::new(token, "mint(address,uint256)", &arguments![RIVAL.address(), 5]));
    chain.log_in(RIVAL);
    assert_refused(&mut chain, RIVAL, token);
    assert_refused(&mut chain, PARTNER, token);
    chain.log_in(PARTNER);
    for party in [ISSUER, registrar, PARTNER] {
        check_as(&mut chain, party, token, json!({})).assert_finds(&[]);
    }
}

#[test]
fn a_manager_may_not_check_rules_that_members_have_set() {
    let token = ISSUER.address().create(0);
    let decided = json!({"manager": ISSUER.id(), "rules": {"preset": "erc20"}});
    let mut chain = Chain::with(&settings(4, &json!({"contracts": {token.to_string(): decided}})));
    assert_eq!(chain.deploy(ISSUER, "Share", &[]), token);
    assert_refused(&mut chain, ISSUER, token);
}

/// Two networks differ only in a victim's balance. The rival checks its own contract, which asks for that balance.
///
/// The token even admits that contract, so only the check stands between the two. All bytes of the responses must be equal, including the gas.
#[test]
fn a_check_shows_nothing_of_a_contract_that_is_hidden() {
    let responses = [0, 700].map(|balance| {
        let mut chain = new_chain();
        let token = chain.deploy(ISSUER, "Share", &[]);
        let spy = chain.deploy(RIVAL, "Spy", &arguments![token, PARTNER.address()]);
        chain.protect(
            RIVAL,
            spy,
            &json!({"functions": {"signal(address)": ["everyone"], "relay(address)": ["everyone"]}}),
        );
        chain.protect(ISSUER, token, &json!({"preset": "erc20", "readers": [ISSUER.id(), spy]}));
        mint(&mut chain, token, PARTNER, balance);
        let hidden = check_as(&mut chain, RIVAL, spy, json!({}));
        hidden.assert_finds(&["incomplete relay", "incomplete signal"]);
        assert!(hidden.responses[0]["unchecked"].to_string().contains(&token.to_string()), "{hidden:#?}");

        // Equal responses would prove nothing if the spy did not work for a reader of the token.
        chain.protect(ISSUER, token, &json!({"preset": "erc20", "readers": [RIVAL.id(), spy]}));
        let expected: &[&str] = if balance == 0 { &["leak relay"] } else { &["leak relay", "leak signal"] };
        check_as(&mut chain, RIVAL, spy, json!({})).assert_finds(expected);
        hidden.responses
    });
    assert_eq!(responses[0], responses[1]);
}

/// The manager proposes rules that make the check plant an allowance of a real holder, and then spend it.
#[test]
fn a_check_shows_a_manager_nothing_of_the_accounts_that_it_names() {
    let victim = [PARTNER.address()];
    let functions = json!({
        "allowance(address owner, address spender)": {"allow": ["spender"], "only": {"owner": victim}},
        "transferFrom(address from, address, uint256)": {"allow": ["everyone"], "only": {"from": victim}},
    });
    for name in ["Reticent", "ReticentFront"] {
        let responses = [0, 700, u64::MAX].map(|balance| {
            let mut chain = new_chain();
            let token = chain.deploy(ISSUER, name, &[]);
            mint(&mut chain, token, PARTNER, balance);
            check_as(&mut chain, ISSUER, token, json!({"rules": {"functions": functions}})).responses
        });
        assert_eq!(responses[0], responses[1], "{name}");
        assert_eq!(responses[0], responses[2], "{name}");
    }
}

#[test]
fn a_managers_contract_gets_no_allowance_planted() {
    let responses = [0, 700].map(|balance| {
        let mut chain = new_chain();
        let token = chain.deploy(ISSUER, "Reticent", &[]);
        mint(&mut chain, token, PARTNER, balance);
        let forger = chain.deploy(ISSUER, "Forger", &arguments![token, PARTNER.address()]);
        let functions = json!({
            "attack()": ["everyone"],
            "attackAsListed(address listed)": {"allow": ["everyone"], "only": {"listed": [forger]}},
        });
        check_as(&mut chain, ISSUER, forger, json!({"rules": {"functions": functions}})).responses
    });
    assert_eq!(responses[0], responses[1]);
}

/// Asserts that the check of a `Teller`, or of a `Snoop` that asks it, does not depend on a balance. `request` gets their addresses.
#[track_caller]
fn assert_snoop_learns_nothing(request: impl Fn(Address, Address) -> (Address, Value)) {
    let responses = [0, 700].map(|balance| {
        let mut chain = new_chain();
        let teller = chain.deploy(ISSUER, "Teller", &[]);
        mint(&mut chain, teller, PARTNER, balance);
        let snoop = chain.deploy(ISSUER, "Snoop", &arguments![teller, PARTNER.address()]);
        let (checked, functions) = request(teller, snoop);
        check_as(&mut chain, ISSUER, checked, json!({"rules": {"functions": functions}})).responses
    });
    assert_eq!(responses[0], responses[1]);
}

#[test]
fn a_listed_contract_cannot_use_a_planted_right() {
    assert_snoop_learns_nothing(|teller, snoop| {
        (teller, json!({"notify(address desk)": {"allow": ["everyone"], "only": {"desk": [snoop]}}}))
    });
}

#[test]
fn a_blanked_entry_lifts_no_guard_for_a_later_call() {
    assert_snoop_learns_nothing(|_, snoop| {
        let touch = json!({"allow": ["everyone"], "only": {"listed": [PARTNER.address()]}});
        (snoop, json!({"touch(address listed)": touch, "useTicket()": ["everyone"]}))
    });
}

#[test]
fn a_listed_account_in_a_second_contract_is_reported() {
    let mut chain = new_chain();
    let counter = chain.deploy(ISSUER, "RegisteredCounter", &arguments![PARTNER.address()]);
    let entry = json!({"allow": ["everyone"], "only": {"desk": [PARTNER.address()]}});
    let rules = json!({"functions": {"quote(address desk, address)": entry}});
    check_as(&mut chain, ISSUER, counter, json!({"rules": rules})).assert_finds(&["incomplete quote"]);
}

#[test]
fn a_leak_behind_a_listed_account_is_found() {
    let mut chain = new_chain();
    let counter = chain.deploy(ISSUER, "Counter", &[]);
    let entry = json!({"allow": ["everyone"], "only": {"desk": [Address::with_last_byte(77), PARTNER.address()]}});
    let rules = json!({"functions": {"quote(address desk, address)": entry}});
    check_as(&mut chain, ISSUER, counter, json!({"rules": rules})).assert_finds(&["leak quote"]);
}

#[test]
fn a_list_of_addresses_cannot_choose_an_amount() {
    let mut chain = new_chain();
    let token = chain.deploy(ISSUER, "Reticent", &[]);
    let entry = json!({"allow": ["everyone"], "only": {"amount": [Address::with_last_byte(77)]}});
    let rules = json!({"functions": {"guess(address amount)": entry}});
    check_as(&mut chain, ISSUER, token, json!({"rules": rules})).assert_finds(&["incomplete guess"]);
}
