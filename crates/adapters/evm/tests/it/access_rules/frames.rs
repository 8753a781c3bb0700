//! Which call frames a table checks, and who their caller is.

use super::*;

#[test]
fn only_the_named_account_and_readers_may_call() {
    let mut world = new_world();
    let desk = world.protected_desk(&owner_rules());
    let holder = world.log_in(HOLDER, HOLDER);
    let rival = world.log_in(RIVAL, RIVAL);
    assert_eq!(world.call(&holder, desk, holders_position()), Ok(POSITION));
    assert_eq!(world.call(&org(READER), desk, holders_position()), Ok(POSITION));
    assert_eq!(world.call(&rival, desk, position_of(address(RIVAL))), Ok(0));
    assert!(!world.is_admitted(&rival, desk, holders_position()));
    assert!(!world.is_admitted(&org(HOLDER), desk, holders_position()), "the account is not proven");
    assert!(!world.is_admitted(&org(ADMIN), desk, holders_position()), "a manager is not a reader");

    // What is not listed is only for readers, in transactions too.
    assert!(!world.succeeds(HOLDER, desk, set_position(address(HOLDER), 1)));
    assert!(world.succeeds(READER, desk, set_position(address(HOLDER), 2)));
    assert_eq!(world.call(&holder, desk, holders_position()), Ok(2));
}

#[test]
fn an_entry_admits_its_accounts_and_organisations() {
    let mut world = new_world();
    let desk = world.protected_desk(&json!({"functions": {SET_POSITION: [address(HOLDER), actor(READER)]}}));
    let admitted = [HOLDER, READER, RIVAL].map(|sender| world.succeeds(sender, desk, set_position(address(4), 1)));
    assert_eq!(admitted, [true, true, false]);
    assert!(!world.is_admitted(&org(READER), desk, holders_position()));
}

#[test]
fn a_refusal_names_the_call_and_uses_no_gas() {
    let mut world = new_world();
    let desk = world.protected_desk(&owner_rules());
    let relay = world.desk();
    let message = world.call(&org(RIVAL), relay, forward(Scheme::Call, desk, &holders_position())).unwrap_err();
    let selector = hex::encode_prefixed(&holders_position()[..4]);
    assert_contains(&message, &format!("access rules: {relay:#x} may not call {selector} of {desk:#x}"));

    // The caller can catch it.
    let hash = world.transact(RIVAL, relay, attempt(desk, &holders_position()));
    let inner = &world.trace(hash)["calls"][0];
    assert_eq!((&inner["error"], &inner["gasUsed"]), (&json!("execution reverted"), &json!("0x0")));
}

#[test]
fn other_reverts_pass_unchanged() {
    let mut world = new_world();
    let token = world.deploy(token::creation_code());
    let call = json!([{"to": token, "data": token::transfer(address(HOLDER), 1)}]);
    let before = world.rpc(&org(RIVAL), "eth_call", call.clone());
    world.protect(token, &json!({"preset": "erc20"}));
    assert!(before["error"]["data"].is_string());
    assert_eq!(world.rpc(&org(RIVAL), "eth_call", call), before);
}

#[test]
fn inner_frames_have_only_the_rights_of_their_caller() {
    let mut world = new_world();
    let desk = world.protected_desk(&owner_rules());
    let relay = world.desk();
    let holder = world.log_in(HOLDER, HOLDER);
    for scheme in [Scheme::Call, Scheme::Static] {
        for client in [&holder, &org(READER), &org(RIVAL), &auditor()] {
            assert!(!world.is_admitted(client, relay, forward(scheme, desk, &holders_position())), "{scheme:?}");
        }
        for sender in [HOLDER, READER] {
            assert!(!world.succeeds(sender, relay, forward(scheme, desk, &holders_position())), "{scheme:?}");
        }
        assert!(world.succeeds(RIVAL, relay, forward(scheme, desk, &position_of(relay))), "{scheme:?}");
    }
}

#[test]
fn a_transaction_has_the_rights_of_its_submitter() {
    let mut world = new_world();
    let desk = world.protected_desk(&owner_rules());
    for (submitter, sender, status) in [(READER, RIVAL, "0x1"), (RIVAL, READER, "0x0")] {
        let raw = world.sign(sender, desk, 0, holders_position());
        let hash = world.block(vec![(submitter, raw)])[0];
        assert_eq!(world.receipt(&org(submitter), hash)["status"], status);
    }
}

#[test]
fn a_constructor_is_not_the_sender() {
    let mut world = new_world();
    let desk = world.protected_desk(&json!({"readers": [actor(READER)]}));
    // Calls the desk without input, and returns whether that has succeeded.
    let code = format!("0x5f5f5f5f5f73{desk:x}5af15f5260205ff3");
    assert_eq!(world.result(&org(READER), "eth_call", json!([{"data": code}])), json!(B256::ZERO));
    assert!(world.is_admitted(&org(READER), desk, Bytes::new()));
}

#[test]
fn a_table_belongs_to_the_address_of_the_storage() {
    let mut world = new_world();
    let implementation = world.protected_desk(&json!({}));
    let proxy = world.proxy_of(implementation);
    world.transact(RIVAL, proxy, set_position(address(HOLDER), 8));
    assert_eq!(world.call(&org(RIVAL), proxy, holders_position()), Ok(8));

    world.protect(proxy, &owner_rules());
    let holder = world.log_in(HOLDER, HOLDER);
    assert_eq!(world.call(&holder, proxy, holders_position()), Ok(8));
    assert!(!world.is_admitted(&org(RIVAL), proxy, holders_position()));
}

#[test]
fn a_delegatecall_to_itself_is_checked_again() {
    let mut world = new_world();
    let rules = json!({"functions": {POSITION_OF: ["owner"], FORWARD: ["everyone"]}});
    let desk = world.protected_desk(&rules);
    let proxy = world.proxy_of(desk);
    world.protect(proxy, &rules);
    let holder = world.log_in(HOLDER, HOLDER);
    for contract in [desk, proxy] {
        let batch = forward(Scheme::Delegate, contract, &holders_position());
        assert!(world.is_admitted(&holder, contract, batch.clone()));
        assert!(!world.is_admitted(&org(RIVAL), contract, batch));
    }
}

#[test]
fn a_contract_is_its_own_reader() {
    let mut world = new_world();
    let desk = world.protected_desk(&json!({"functions": {FORWARD: [address(HOLDER)]}}));
    assert!(!world.succeeds(HOLDER, desk, set_position(desk, 1)));
    assert!(world.succeeds(HOLDER, desk, forward(Scheme::Call, desk, &set_position(desk, 1))));
}

#[test]
fn a_delegated_account_has_its_own_table_or_the_preset() {
    let mut world = new_world();
    let desk = world.protected_desk(&json!({}));
    let account = address(HOLDER);
    world.delegate(HOLDER, desk);
    assert!(world.is_admitted(&org(RIVAL), account, holders_position()), "the delegate's own table does not apply");

    world.vote(json!({"code": {desk_code_hash(): owner_rules()}}));
    assert!(!world.is_admitted(&org(RIVAL), account, holders_position()));
    assert!(world.is_admitted(&org(READER), account, holders_position()));

    world.transact(HOLDER, REGISTRY, set_rules(account, &json!({"readers": [actor(RIVAL)]})));
    assert!(world.is_admitted(&org(RIVAL), account, holders_position()));
    assert!(!world.is_admitted(&org(READER), account, holders_position()));
}

#[test]
fn short_and_dirty_input_gains_no_right() {
    let mut world = new_world();
    // This contract accepts every input, so only the table refuses.
    let contract = world.install("00");
    world.protect(contract, &json!({"functions": {POSITION_OF: ["owner"], "receive": ["everyone"]}}));
    let holder = world.log_in(HOLDER, HOLDER);
    let clean = holders_position().to_vec();
    let mut dirty = clean.clone();
    dirty[4] = 1;
    for (data, expected) in [
        (clean.clone(), true),
        ([&clean[..], b"trailing"].concat(), true),
        (Vec::new(), true),
        (dirty, false),
        (clean[..35].to_vec(), false),
        (clean[..4].to_vec(), false),
        (clean[..3].to_vec(), false),
        (vec![0], false),
        (vec![0; 4], false),
    ] {
        assert_eq!(world.is_admitted(&holder, contract, data.clone().into()), expected, "{data:?}");
    }
    assert!(!world.is_admitted(&org(RIVAL), contract, position_of(Address::ZERO)));
}

#[test]
fn a_limit_binds_readers_too() {
    let mut world = new_world();
    let listed = address(4);
    let entry = json!({"allow": ["everyone"], "only": {"owner": [listed]}});
    let desk = world.protected_desk(&json!({"readers": [actor(READER)], "functions": {SET_POSITION: entry}}));
    for sender in [RIVAL, READER] {
        assert!(world.succeeds(sender, desk, set_position(listed, 1)));
        let message = world.call(&org(sender), desk, set_position(address(5), 1)).unwrap_err();
        assert_contains(&message, "an address that is not listed");
    }
}

#[test]
fn a_refused_call_returns_its_value() {
    let mut world = new_world();
    let desk = world.protected_desk(&owner_rules());
    let relay = world.desk();
    let outermost = world.sign(RIVAL, desk, 5, Bytes::new());
    let inner = world.sign(RIVAL, relay, 7, attempt(desk, &[]));
    world.block(vec![(RIVAL, outermost), (RIVAL, inner)]);
    let balances =
        [desk, relay, address(RIVAL)].map(|account| world.result(&auditor(), "eth_getBalance", json!([account])));
    assert_eq!(balances, ["0x0", "0x7", "0xfffffffffff8"]);
}

#[test]
fn an_unproven_sender_is_told_to_log_in() {
    let mut world = new_world();
    let rules = json!({"readers": [actor(READER)], "functions": {POSITION_OF: ["owner"], "receive": ["everyone"]}});
    let desk = world.protected_desk(&rules);
    let call = json!([{"from": address(HOLDER), "to": desk, "data": holders_position()}]);
    world.assert_unauthorized(&org(RIVAL), "eth_call", call.clone(), "is not proven");

    // Neither an organisation's own rights nor an open function depend on the account.
    assert_eq!(world.result(&org(READER), "eth_call", call), json!(B256::from(U256::from(POSITION))));
    assert_eq!(world.result(&org(RIVAL), "eth_call", json!([{"from": address(HOLDER), "to": desk}])), "0x");
}

#[test]
fn estimates_simulations_and_traces_are_checked() {
    let mut world = new_world();
    let desk = world.protected_desk(&owner_rules());
    let call = json!({"to": desk, "data": holders_position()});
    for (method, params) in [
        ("eth_estimateGas", json!([call])),
        ("eth_simulateV1", json!([{"blockStateCalls": [{"calls": [call]}]}])),
        ("debug_traceCall", json!([call, "latest", {"tracer": "callTracer"}])),
    ] {
        assert_contains(&world.rpc(&org(RIVAL), method, params.clone()).to_string(), "may not call");
        assert!(!world.result(&org(READER), method, params).to_string().contains("may not call"), "{method}");
    }
    let overridden = json!([call, "latest", {desk.to_string(): {"balance": "0x1"}}]);
    world.assert_unauthorized(&org(READER), "eth_call", overridden, "cannot read the storage");
    assert_eq!(world.call(&auditor(), desk, holders_position()), Ok(POSITION));
}

#[test]
fn a_trace_uses_the_table_and_submitter_of_its_time() {
    let mut world = new_world();
    let desk = world.protected_desk(&owner_rules());
    let admitted = world.send(READER, desk, holders_position());
    let refused = world.send(RIVAL, desk, holders_position());
    world.protect(desk, &json!({"readers": [actor(RIVAL)]}));
    assert_eq!(world.trace(admitted)["output"], json!(B256::from(U256::from(POSITION))));
    assert_contains(world.trace(refused)["revertReason"].as_str().unwrap(), "may not call");
}

#[test]
fn the_calls_of_a_contracts_rule_are_checked() {
    let mut world = new_world();
    let desk = world.protected_desk(&json!({"readers": [actor(READER)]}));
    let selector = hex::encode(input("canReadEvent(address,bytes32,bytes32[],bytes32)", &[]));
    // Emits a log for an empty input. For any other, it returns the selector of `canReadEvent` if it may call the desk.
    let emitter = world.install(&format!("366008575f5fa0005b5f5f5f5f73{desk:x}5afa63{selector}0260e01b5f5260205ff3"));
    world.transact(HOLDER, emitter, Bytes::new());
    assert_eq!(world.count_logs(&org(READER), emitter), 0);
    world.protect(desk, &json!({"readers": [emitter]}));
    assert_eq!(world.count_logs(&org(READER), emitter), 1);
}

#[test]
fn a_run_makes_a_bounded_number_of_checks() {
    let mut world = new_world();
    let callee = world.install("00");
    world.protect(callee, &json!({"functions": {"receive": ["everyone"]}}));
    // Calls the callee with little gas until a call fails, and returns the number of all calls.
    let counter = world.install(&format!("5f5b6001015f5f5f5f73{callee:x}6001fa6001575f5260205ff3"));
    assert_eq!(world.call(&org(RIVAL), counter, Bytes::new()), Ok(25_001));

    // With 129 listed principals, each check counts three times.
    let readers: Vec<_> = (1..=128).map(actor).collect();
    world.protect(callee, &json!({"readers": readers, "functions": {"receive": [counter]}}));
    assert_eq!(world.call(&org(RIVAL), counter, Bytes::new()), Ok(8_335));

    // The principals of the rule add to the readers.
    let allowed: Vec<_> = (101..164).map(actor).chain([counter.to_string()]).collect();
    world.protect(callee, &json!({"readers": readers[..64], "functions": {"receive": allowed}}));
    assert_eq!(world.call(&org(RIVAL), counter, Bytes::new()), Ok(8_335));
}

#[test]
fn a_direct_frame_stays_direct_after_a_creation() {
    let mut world = new_world();
    // Without input, it creates a contract, calls its own address by DELEGATECALL with one byte, and returns whether that has succeeded.
    let implementation = world.install("366017575f5f5ff0505f5f60015f305af45f5260205ff35b00");
    let proxy = world.proxy_of(implementation);
    world.protect(proxy, &json!({"readers": [actor(READER)], "functions": {"receive": ["everyone"]}}));
    assert_eq!(world.call(&org(READER), proxy, Bytes::new()), Ok(1));
    assert_eq!(world.call(&org(RIVAL), proxy, Bytes::new()), Ok(0));
}

#[test]
fn both_kinds_of_refusal_count_alike() {
    let mut world = new_world();
    let callee = world.install("00");
    let readers: Vec<_> = (101..=228).map(actor).collect();
    let rule = json!({"allow": [], "only": {"account": [callee]}});
    world.protect(callee, &json!({"readers": readers, "functions": {"f(address account)": rule}}));
    // Passes its input to the callee until a call returns no data, and returns the number of all calls.
    let counter = world.install(&format!("365f5f375f5b6001015f5f365f73{callee:x}6001fa503d6005575f5260205ff3"));
    for argument in [callee, counter] {
        assert_eq!(world.call(&org(RIVAL), counter, input("f(address)", &[word(argument)])), Ok(8_335));
    }
}

#[test]
fn a_transparent_instance_checks_nothing() {
    let mut world = new_world();
    let desk = world.protected_desk(&owner_rules());
    let mut transparent = with_access(json!({}));
    transparent["policy"] = "transparent".into();
    world.network.configure(&transparent).unwrap();
    assert!(world.succeeds(RIVAL, desk, set_position(address(HOLDER), 1)));
    assert_eq!(world.rules(desk)["enforced"], false);

    world.vote(json!({}));
    assert!(!world.succeeds(RIVAL, desk, set_position(address(HOLDER), 1)));
}
