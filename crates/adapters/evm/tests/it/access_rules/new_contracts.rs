//! Under revision 5, a new contract is closed until its manager opens it. One without a manager hides its views and events.

use super::*;
use crate::confidential::{allow, note};

fn settings_of_revision_5(policy: &str) -> Value {
    let mut settings = with_access(json!({}));
    settings["revision"] = 5.into();
    settings["policy"] = policy.into();
    settings
}

fn closed_world() -> World {
    World::with(&settings_of_revision_5("confidential"))
}

impl World {
    /// A `Desk` that the organisation `number` has deployed, and has made public.
    fn public_desk_of(&mut self, number: u8) -> Address {
        let desk = address(number).create(self.nonces.get(&number).copied().unwrap_or_default());
        self.transact(number, TxKind::Create, desk_code(""));
        self.result(&org(number), "access_setRules", json!([desk, "none"]));
        desk
    }

    /// Deploys this init code so that no organisation manages the contract.
    fn unmanaged(&mut self, code: &[u8]) -> Address {
        self.transact(ADMIN, CREATE2_PROXY, [&B256::ZERO[..], code].concat().into());
        CREATE2_PROXY.create2_from_code(B256::ZERO, code)
    }

    /// A `Desk` that no organisation manages. The holder has a position there.
    fn unmanaged_desk(&mut self) -> Address {
        let desk = self.wallet();
        self.transact(RIVAL, desk, set_position(address(HOLDER), POSITION));
        desk
    }
}

/// Code that creates a contract with CREATE2, calls it, and ends as that call does. [`create_and_call`] makes its input.
const FACTORY: &str = "365f5f375f5f5f35602001803603905f5f5f3560205ff55af13d5f5f3e6023573d5ffd5b3d5ff3";

/// Code that pushes the selector of `validateUserOp`.
const ACCOUNT_MARK: &str = "6319822f7c";

/// Code that returns the first storage slot.
const VIEW: &str = "5f545f5260205ff3";

fn create_and_call(code: &[u8], input: &[u8]) -> Bytes {
    [&U256::from(code.len()).to_be_bytes::<32>()[..], code, input].concat().into()
}

fn init_code(runtime: &str) -> Vec<u8> {
    hex::decode(format!("60{:02x}8060095f395ff3{runtime}", runtime.len() / 2)).unwrap()
}

#[test]
fn only_its_organisation_uses_a_new_contract() {
    let mut world = closed_world();
    let desk = world.desk();
    world.transact(ADMIN, desk, offer(address(RIVAL), address(HOLDER)));
    assert_eq!(world.call(&org(ADMIN), desk, holders_position()), Ok(POSITION));
    let refusal = world.call(&org(RIVAL), desk, holders_position()).unwrap_err();
    assert_contains(&refusal, &format!("synod contract protect {desk}"));
    assert_contains(&refusal, &format!("synod contract open {desk}"));
    assert!(!world.succeeds(RIVAL, desk, set_position(address(HOLDER), 0)));
    assert_eq!([ADMIN, RIVAL].map(|number| world.count_logs(&org(number), desk)), [1, 0]);

    world.protect(desk, &json!("none"));
    assert_eq!(world.call(&org(RIVAL), desk, holders_position()), Ok(POSITION));
    assert_eq!(world.count_logs(&org(RIVAL), desk), 1);
}

#[test]
fn old_states_open_no_closed_or_unmanaged_contract() {
    let mut world = closed_world();
    let relay = world.public_desk_of(RIVAL);
    // It reverts with its first slot if that is set, and returns it otherwise. A call with input stores the first word.
    let code = init_code("366015575f54805f5260105760205ff35b60205ffd5b5f355f55");
    let contracts = [world.deploy(code.clone().into()), world.unmanaged(&code)];
    let store = |world: &mut World, value: u64| {
        for contract in contracts {
            world.transact(ADMIN, contract, B256::from(U256::from(value)).into());
        }
    };
    store(&mut world, POSITION);
    let date = world.result(&org(RIVAL), "eth_blockNumber", json!([]));
    store(&mut world, 0);
    world.wait(100);
    let secret = json!(B256::from(U256::from(POSITION)));
    let mut revert_data = |number: u8, to: Address, input: Bytes| {
        world.rpc(&org(number), "eth_call", json!([{"to": to, "data": input}, date]))["error"]["data"].take()
    };
    assert_eq!(revert_data(ADMIN, contracts[0], Bytes::new()), secret);
    for contract in contracts {
        for (to, input) in [(contract, Bytes::new()), (relay, forward(Scheme::Static, contract, &[]))] {
            let data = revert_data(RIVAL, to, input);
            assert!(data.is_string() && data != secret, "{data}");
        }
    }
}

#[test]
fn earlier_and_transparent_contracts_stay_public() {
    for settings in [with_access(json!({})), settings_of_revision_5("transparent")] {
        let mut world = World::with(&settings);
        let contracts = [world.desk(), world.unmanaged_desk()];
        world.network.configure(&settings_of_revision_5("confidential")).unwrap();
        for contract in contracts {
            assert_eq!(world.call(&org(RIVAL), contract, holders_position()), Ok(POSITION));
        }
        let later = world.desk();
        assert!(!world.is_admitted(&org(RIVAL), later, holders_position()));
    }
}

#[test]
fn contracts_of_one_organisation_call_each_other() {
    let mut world = closed_world();
    let [first, second, third] = [(); 3].map(|()| world.desk());
    let through_both = forward(Scheme::Call, second, &forward(Scheme::Static, third, &holders_position()));
    assert_eq!(world.call(&org(ADMIN), first, through_both), Ok(POSITION));
    world.transact(ADMIN, first, forward(Scheme::Call, second, &set_position(address(HOLDER), 5)));
    assert_eq!(world.call(&org(ADMIN), second, holders_position()), Ok(5));

    // This constructor calls the first contract without input, and fails if that call fails.
    let constructor: Bytes = format!("5f5f5f5f5f73{first:x}5af1602057fe5b").parse().unwrap();
    for number in [ADMIN, RIVAL] {
        let at_fixed_address = [&B256::with_last_byte(number)[..], &constructor].concat();
        assert_eq!(world.succeeds(number, TxKind::Create, constructor.clone()), number == ADMIN);
        assert_eq!(world.succeeds(number, CREATE2_PROXY, at_fixed_address.into()), number == ADMIN);
    }
}

#[test]
fn no_rival_borrows_the_rights_of_an_own_contract() {
    let mut world = closed_world();
    let secret = world.desk();
    let read = forward(Scheme::Static, secret, &holders_position());
    let forwarder = world.public_desk_of(ADMIN);
    assert_eq!([ADMIN, RIVAL].map(|number| world.is_admitted(&org(number), forwarder, read.clone())), [true, false]);

    // The bank calls a contract of the rival, which reads directly or through the bank's forwarder.
    let rivals = world.public_desk_of(RIVAL);
    let read_indirectly = forward(Scheme::Call, forwarder, &read);
    for is_handed_over in [false, true] {
        if is_handed_over {
            world.result(&org(RIVAL), "access_setManager", json!([rivals, actor(ADMIN)]));
        }
        for input in [&read, &read_indirectly] {
            assert!(!world.is_admitted(&org(ADMIN), rivals, input.clone()));
            assert!(!world.is_admitted(&org(ADMIN), forwarder, forward(Scheme::Call, rivals, input)));
        }
    }

    // Nor does the rival's contract become the bank's by creating another.
    world.transact(ADMIN, rivals, create(&desk_code("")));
    world.protect(rivals.create(1), &json!("none"));
    assert!(!world.is_admitted(&org(ADMIN), rivals.create(1), read));
}

#[test]
fn foreign_code_gets_no_rights_in_an_own_contract() {
    let mut world = closed_world();
    let [secret, own] = [(); 2].map(|()| world.desk());
    let rivals = world.public_desk_of(RIVAL);
    let read = forward(Scheme::Static, secret, &holders_position());
    for (contract, code, expected) in [(own, secret, true), (own, rivals, false), (rivals, own, false)] {
        assert_eq!(world.is_admitted(&org(ADMIN), contract, forward(Scheme::Delegate, code, &read)), expected);
    }
    let back_into_own_code = forward(Scheme::Delegate, own, &read);
    assert!(!world.is_admitted(&org(ADMIN), own, forward(Scheme::Delegate, rivals, &back_into_own_code)));

    // What an open factory creates may be a customer's.
    let factory = world.install(FACTORY);
    let read_when_new = create_and_call(&desk_code(""), &read);
    assert!(world.is_admitted(&org(ADMIN), factory, read_when_new.clone()));
    world.protect(factory, &json!("none"));
    assert!(!world.is_admitted(&org(ADMIN), factory, read_when_new));
}

/// A factory takes the place of CreateX. The new contract calls the rival's, which asks back.
#[test]
fn a_rival_does_not_own_what_anyone_can_deploy() {
    let createx = address!("0xba5Ed099633D3B313e4D5F7bdc1305d3c28ba5Ed");
    let mut settings = settings_of_revision_5("confidential");
    settings["instances"][0]["alloc"][createx.to_string()] = json!({"balance": "0x0", "code": format!("0x{FACTORY}")});
    let mut world = World::with(&settings);
    let rivals = world.public_desk_of(RIVAL);
    let victim = createx.create2_from_code(B256::ZERO, desk_code(""));
    for (asked, expected) in [(rivals, true), (victim, false)] {
        let callback = forward(Scheme::Call, rivals, &forward(Scheme::Static, asked, &holders_position()));
        assert_eq!(world.is_admitted(&org(RIVAL), createx, create_and_call(&desk_code(""), &callback)), expected);
    }
}

/// Each view passes its input to the rival's contract, and ignores a failure.
#[test]
fn a_write_that_does_not_last_leaves_a_view_hidden() {
    let mut world = closed_world();
    let rivals = world.public_desk_of(RIVAL);
    let [with_static_call, with_call] = [format!("73{rivals:x}5afa"), format!("5f73{rivals:x}5af1")]
        .map(|call| world.unmanaged(&init_code(&format!("365f5f375f5f365f{call}50{VIEW}"))));
    let write = set_position(address(RIVAL), 1);
    let undone = input_with_bytes("undo(address,bytes)", &[word(rivals)], &write);
    assert!(!world.is_admitted(&org(RIVAL), with_static_call, attempt(rivals, &write)));
    assert!(!world.is_admitted(&org(RIVAL), with_call, undone));
    assert!(world.is_admitted(&org(RIVAL), with_call, write));
}

#[test]
fn an_unmanaged_contract_refuses_only_views() {
    let mut world = closed_world();
    let desk = world.unmanaged_desk();
    let rivals = world.public_desk_of(RIVAL);
    let refusal = world.call(&org(ADMIN), desk, holders_position()).unwrap_err();
    assert_contains(&refusal, "No organisation manages the contract");
    for scheme in [Scheme::Call, Scheme::Static] {
        assert!(!world.is_admitted(&org(RIVAL), rivals, forward(scheme, desk, &holders_position())), "{scheme:?}");
        assert!(!world.is_admitted(&org(RIVAL), desk, forward(scheme, desk, &holders_position())), "{scheme:?}");
    }
    // These return data too, but the first writes, and the second uses nothing that is hidden.
    assert!(world.succeeds(RIVAL, desk, attempt(desk, &set_position(address(HOLDER), POSITION))));
    assert_eq!(world.call(&org(RIVAL), desk, forward(Scheme::Static, rivals, &holders_position())), Ok(0));

    // It does not pass on what another contract tells only to it.
    let token = world.protected_desk(&owner_rules());
    assert!(!world.is_admitted(&org(RIVAL), desk, forward(Scheme::Static, token, &position_of(desk))));

    // The contract itself can name a reader.
    world.transact(HOLDER, desk, forward(Scheme::Call, REGISTRY, &set_reader(org_word(READER), u64::MAX)));
    assert_eq!(world.call(&org(READER), desk, holders_position()), Ok(POSITION));
}

#[test]
fn an_unmanaged_proxy_hides_its_views_in_traces_too() {
    let mut world = closed_world();
    let implementation = world.desk();
    let code =
        hex::decode(format!("602d8060095f395ff3363d3d373d3d3d363d73{implementation:x}5af43d82803e903d91602b57fd5bf3"))
            .unwrap();
    world.transact(ADMIN, CREATE2_PROXY, [&B256::ZERO[..], &code].concat().into());
    let proxy = CREATE2_PROXY.create2_from_code(B256::ZERO, code);
    world.transact(RIVAL, proxy, set_position(address(HOLDER), POSITION));
    let hash = world.send(RIVAL, proxy, holders_position());
    let receipt = world.receipt(&org(RIVAL), hash);
    let trace = world.trace(hash);
    assert_eq!((&receipt["status"], &receipt["gasUsed"]), (&json!("0x0"), &trace["gasUsed"]));
    assert_contains(trace["revertReason"].as_str().unwrap(), "access rules: ");
}

#[test]
fn an_unmanaged_event_is_for_the_accounts_in_its_topics() {
    let mut world = closed_world();
    let desk = world.unmanaged_desk();
    world.transact(ADMIN, desk, offer(address(HOLDER), address(RIVAL)));
    let [holder, rival] = [HOLDER, RIVAL].map(|number| world.log_in(number, number));
    assert_eq!([&holder, &rival].map(|client| world.count_logs(client, desk)), [1, 0]);
    let topics = [keccak256("Offered(address,uint256,address)"), address(HOLDER).into_word()];
    let found = world.result(&holder, "eth_getLogs", json!([{"fromBlock": "0x0", "address": desk, "topics": topics}]));
    assert_eq!(found.as_array().unwrap().len(), 1);
}

#[test]
fn can_read_event_opens_only_events() {
    let mut world = closed_world();
    let notes = world.notes;
    world.transact(ADMIN, notes, note(1, B256::ZERO));
    world.transact(ADMIN, notes, allow(U256::ZERO, org_word(READER), true));
    assert_eq!([READER, RIVAL].map(|number| world.count_logs(&org(number), notes)), [1, 0]);
    assert!(!world.is_admitted(&org(READER), notes, note(1, B256::ZERO)));
}

#[test]
fn can_read_event_shows_the_sender_no_more() {
    let mut world = closed_world();
    let compiled: Value = serde_json::from_str(include_str!("../contracts/Notes.json")).unwrap();
    let notes = world.unmanaged(&hex::decode(compiled["bytecode"].as_str().unwrap()).unwrap());
    world.transact(ADMIN, notes, allow(U256::ZERO, org_word(READER), true));
    let hash = world.transact(RIVAL, notes, note(1, B256::ZERO));
    assert_eq!(world.receipt(&org(RIVAL), hash)["logs"], json!([]));
    assert_eq!([READER, RIVAL].map(|number| world.count_logs(&org(number), notes)), [1, 0]);
}

#[test]
fn a_factory_that_was_open_gives_no_power() {
    let mut world = closed_world();
    let wrapper = world.desk();
    let factory = world.install(FACTORY);
    let is_managed = |world: &mut World, runtime: &str| {
        let code = init_code(runtime);
        world.transact(ADMIN, wrapper, forward(Scheme::Call, factory, &create_and_call(&code, &[])));
        world.rules(factory.create2_from_code(B256::ZERO, code))["manager"] == actor(ADMIN)
    };
    assert!(is_managed(&mut world, "00"));
    world.protect(factory, &json!("none"));
    assert!(!is_managed(&mut world, "0001"));
    world.protect(factory, &json!({"readers": [actor(ADMIN)]}));
    assert!(!is_managed(&mut world, "0002"));
}

#[test]
fn a_public_factory_opens_no_wallet_in_a_simulation() {
    let mut world = closed_world();
    let factory = world.install(FACTORY);
    world.protect(factory, &json!("public factory"));
    for (mark, status) in [("", "0x1"), (ACCOUNT_MARK, "0x0")] {
        let code = init_code(&format!("{mark}{VIEW}"));
        let contract = factory.create2_from_code(B256::ZERO, &code);
        let calls = json!([{"to": factory, "data": create_and_call(&code, &[])}, {"to": contract}]);
        let blocks = world.result(&org(RIVAL), "eth_simulateV1", json!([{"blockStateCalls": [{"calls": calls}]}]));
        assert_eq!([0, 1].map(|index| &blocks[0]["calls"][index]["status"]), ["0x1", status], "{blocks}");
    }
}

#[test]
fn a_factory_that_contains_an_account_is_no_wallet() {
    let mut world = closed_world();
    let factory = world.install(&format!("5f5f5f5ff500fe5b{ACCOUNT_MARK}"));
    let protection = world.rules(factory);
    assert_eq!(protection["manager"], actor(ADMIN));
    assert_eq!(protection["source"], "hidden views");

    world.result(&org(ADMIN), "access_setManager", json!([factory, actor(READER)]));
    assert_eq!(world.rules(factory)["rules"]["readers"], json!([]));
}

#[test]
fn a_closed_contract_goes_to_its_new_manager() {
    let mut world = closed_world();
    let desk = world.desk();
    let admitted = |world: &mut World| {
        [ADMIN, READER, HOLDER].map(|number| world.is_admitted(&org(number), desk, holders_position()))
    };
    world.result(&org(ADMIN), "access_setManager", json!([desk, actor(READER)]));
    assert_eq!(admitted(&mut world), [false, true, false]);

    let mut settings = settings_of_revision_5("confidential");
    settings["instances"][0]["access"] = json!({"contracts": {desk.to_string(): {"manager": actor(HOLDER)}}});
    world.network.configure(&settings).unwrap();
    assert_eq!(admitted(&mut world), [false, false, true]);
    world.result(&org(HOLDER), "access_setManager", json!([desk, "none"]));
    assert_eq!(admitted(&mut world), [false, false, true]);
}

#[test]
fn the_present_manager_stays_a_reader() {
    let mut world = closed_world();
    let [handed_over, opened] = [(); 2].map(|()| world.desk());
    world.result(&org(ADMIN), "access_setManager", json!([handed_over, actor(READER)]));
    world.protect(opened, &json!("none"));
    for (contract, manager) in [(handed_over, READER), (opened, ADMIN)] {
        let params = json!([contract, {"readers": [actor(HOLDER)]}, "add"]);
        let prepared = world.result(&org(manager), "access_prepareRules", params);
        let mut readers: Vec<String> = serde_json::from_value(prepared["rules"]["readers"].clone()).unwrap();
        readers.sort();
        assert_eq!(readers, [actor(HOLDER), actor(manager)]);
    }
}

#[test]
fn the_rules_of_a_factory_only_admit() {
    let mut world = closed_world();
    let created = json!({"readers": [actor(READER)], "functions": {SET_POSITION: []}});
    let factory = world.protected_desk(&json!({"functions": {"create(bytes)": ["everyone"]}, "created": created}));
    world.transact(RIVAL, factory, create(&desk_code("")));
    let desk = factory.create(1);
    world.transact(HOLDER, desk, set_position(address(HOLDER), POSITION));
    assert_eq!([READER, ADMIN].map(|number| world.is_admitted(&org(number), desk, holders_position())), [true, false]);

    world.protect(factory, &json!("public factory"));
    world.transact(RIVAL, factory, create(&desk_code("")));
    assert!(world.is_admitted(&org(HOLDER), factory.create(2), holders_position()));
    assert!(!world.is_admitted(&org(HOLDER), desk, holders_position()), "earlier contracts keep their rules");
}

#[test]
fn revision_4_knows_no_rules_for_created_contracts() {
    let mut world = new_world();
    let desk = world.desk();
    for rules in [json!({"created": "public"}), json!({"created": null}), json!("public factory")] {
        assert!(world.rpc(&org(ADMIN), "access_setRules", json!([desk, rules]))["error"].is_object(), "{rules}");
    }
}

#[test]
fn a_simulation_uses_its_own_new_contracts() {
    let mut world = closed_world();
    let secret = world.desk();
    let admin = world.log_in(ADMIN, ADMIN);
    let desk = address(ADMIN).create(world.nonces[&ADMIN]);
    let calls = json!([
        {"data": desk_code("")},
        {"to": desk, "data": forward(Scheme::Static, secret, &holders_position())},
        {"to": desk, "data": holders_position()},
    ]);
    let blocks = world.result(&admin, "eth_simulateV1", json!([{"blockStateCalls": [{"calls": calls}]}]));
    assert!(blocks[0]["calls"].as_array().unwrap().iter().all(|call| call["status"] == "0x1"), "{blocks}");
}

#[test]
fn a_concealed_party_costs_the_deployer_its_claim() {
    let mut world = closed_world();
    let (deployer, other) = (address(ADMIN).into_word(), address(HOLDER));
    let packed = B256::right_padding_from(other.as_slice());
    // Each returns 32 bytes of code, and takes what follows as its arguments. The others have another party as a constant.
    let plain = format!("60208060095f395ff3{}", "5b".repeat(32));
    let with_constant = format!("60208060095f395ff373{other:x}{}", "5b".repeat(11));
    let with_leading_zero = format!("60208060095f395ff372{}{}", hex::encode(&other[1..]), "5b".repeat(12));
    for (code, arguments, is_managed) in [
        (&plain, &[deployer][..], true),
        (&plain, &[deployer, packed], false),
        (&with_constant, &[deployer], false),
        (&with_leading_zero, &[deployer], false),
    ] {
        let code = [hex::decode(code).unwrap(), arguments.concat()].concat();
        world.transact(ADMIN, CREATE2_PROXY, [&B256::ZERO[..], &code].concat().into());
        let manager = world.rules(CREATE2_PROXY.create2_from_code(B256::ZERO, code))["manager"].take();
        assert_eq!(manager == actor(ADMIN), is_managed, "{arguments:?}");
    }
}
