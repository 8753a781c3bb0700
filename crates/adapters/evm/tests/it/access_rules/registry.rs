//! The contract through which accounts change rules.

use super::*;

/// The input with which `wallet` closes itself.
fn closing(scheme: Scheme, wallet: Address) -> Bytes {
    forward(scheme, REGISTRY, &set_rules(wallet, &json!({})))
}

#[test]
fn a_change_applies_from_the_next_transaction() {
    let mut world = new_world();
    let wallet = world.wallet();
    let transactions = [holders_position(), closing(Scheme::Call, wallet), holders_position()];
    let signed = transactions.map(|input| (RIVAL, world.sign(RIVAL, wallet, 0, input)));
    let hashes = world.block(signed.into());
    let statuses: Vec<_> = hashes.iter().map(|hash| world.receipt(&org(RIVAL), *hash)["status"].take()).collect();
    assert_eq!(statuses, ["0x1", "0x1", "0x0"]);
    assert_eq!(world.network.completed, [0, 1], "the last speculation has read the old table");
    assert_eq!(world.count_logs(&org(HOLDER), REGISTRY), 1, "rules are public");
}

#[test]
fn a_simulated_change_grants_nothing() {
    let mut world = new_world();
    let desk = world.protected_desk(&json!({}));
    world.result(&org(ADMIN), "access_setManager", json!([desk, address(HOLDER)]));
    let open = json!({"to": REGISTRY, "data": set_rules(desk, &owner_rules())});
    let read = json!({"to": desk, "data": holders_position()});
    let holder = world.log_in(HOLDER, HOLDER);
    let simulated = world.result(&holder, "eth_simulateV1", json!([{"blockStateCalls": [{"calls": [open, read]}]}]));
    assert_eq!([0, 1].map(|place| &simulated[0]["calls"][place]["status"]), ["0x1", "0x0"]);
}

#[test]
fn only_a_plain_call_changes_anything() {
    let mut world = new_world();
    let wallet = world.wallet();
    // With DELEGATECALL, the registry's caller is the holder.
    let in_holders_name = forward(Scheme::Delegate, REGISTRY, &set_reader(org_word(RIVAL), u64::MAX));
    for (input, reason) in [(in_holders_name, "with CALL"), (closing(Scheme::Static, wallet), "a static call")] {
        assert_contains(&world.call(&org(HOLDER), wallet, input.clone()).unwrap_err(), reason);
        assert!(!world.succeeds(HOLDER, wallet, input));
    }
    let with_value = world.sign(HOLDER, REGISTRY, 1, set_reader(org_word(RIVAL), u64::MAX));
    let hash = world.block(vec![(HOLDER, with_value)])[0];
    assert_eq!(world.receipt(&org(HOLDER), hash)["status"], "0x0");
}

#[test]
fn a_reverted_frame_changes_nothing() {
    let mut world = new_world();
    let wallet = world.wallet();
    let undone = input_with_bytes("undo(address,bytes)", &[word(REGISTRY)], &set_rules(wallet, &json!({})));
    assert_contains(&world.call(&org(RIVAL), wallet, undone.clone()).unwrap_err(), "undone");
    world.send(RIVAL, wallet, undone.clone());
    world.transact(RIVAL, wallet, attempt(wallet, &undone));
    assert!(world.rules(wallet)["rules"].is_null());
}

#[test]
fn a_managed_contract_sets_rules_only_in_its_constructor() {
    let mut world = World::with(&with_access(json!({"start_closed": true})));
    let rules = json!({"functions": {FORWARD: ["everyone"]}});
    let desk = world.deploy(desk_code(&rules.to_string()));
    let shown = world.rules(desk);
    assert_eq!((&shown["rules"]["functions"], &shown["manager"]), (&rules["functions"], &json!(actor(ADMIN))));
    let message = world.call(&org(RIVAL), desk, closing(Scheme::Call, desk)).unwrap_err();
    assert_contains(&message, "only the contract's manager");
}

#[test]
fn an_empty_text_removes_the_table() {
    let mut world = new_world();
    let account = address(HOLDER);
    world.transact(HOLDER, REGISTRY, set_rules(account, &json!({})));
    assert!(world.rules(account)["rules"].is_object());
    assert!(world.succeeds(RIVAL, account, Bytes::new()), "an account without code has no functions to refuse");
    world.transact(HOLDER, REGISTRY, input_with_bytes("setRules(address,string)", &[word(account)], b""));
    assert!(world.rules(account)["rules"].is_null());
}

#[test]
fn malformed_input_reverts() {
    let mut world = new_world();
    let holder = world.log_in(HOLDER, HOLDER);
    let own = word(address(HOLDER));
    let with_text = |text: &[u8]| input_with_bytes("setRules(address,string)", &[own], text);
    // Contracts can store revert data, so these texts are part of the revision.
    let malformed = "access rules: the registry has no such function, or the arguments are malformed";
    let invalid = "access rules: the rules are invalid; access_prepareRules names the cause";
    for (data, reason) in [
        (Bytes::new(), malformed),
        (input("setOwner(address)", &[own]), malformed),
        (input("setManager(address,bytes32)", &[own]), malformed),
        (input("mayReadFor(address)", &[U256::MAX]), malformed),
        (input("setReader(bytes32,uint64)", &[own, U256::MAX]), malformed),
        (input("setRules(address,string)", &[own, U256::MAX]), malformed),
        (input("setRules(address,string)", &[own, U256::from(64), U256::from(u64::MAX)]), malformed),
        (with_text(b"\xff"), malformed),
        (with_text(b"{"), invalid),
        (with_text(b"[]"), invalid),
        (with_text(br#"{"preset": "erc-20"}"#), invalid),
    ] {
        assert_eq!(world.call(&holder, REGISTRY, data.clone()), Err(format!("execution reverted: {reason}")), "{data}");
    }
    let without_gas = json!([{"to": REGISTRY, "data": with_text(b"{}"), "gas": "0x20000"}]);
    assert_contains(&world.error(&holder, "eth_call", without_gas), "out of gas");
}
