//! Who may set the rules of a contract.

use super::*;

impl World {
    fn manager(&mut self, contract: Address) -> Value {
        self.rules(contract)["manager"].take()
    }
}

#[test]
fn the_submitter_of_a_creation_is_the_manager() {
    let mut world = new_world();
    let raw = world.sign(RIVAL, TxKind::Create, 0, desk_code(""));
    world.block(vec![(HOLDER, raw)]);
    let desk = address(RIVAL).create(0);
    assert_eq!(world.manager(desk), actor(HOLDER));
    for (method, argument) in [("access_setRules", json!({})), ("access_setManager", json!(actor(RIVAL)))] {
        world.assert_unauthorized(&org(RIVAL), method, json!([desk, argument]), "only the contract's manager");
    }
    assert!(!world.succeeds(RIVAL, REGISTRY, set_rules(desk, &json!({}))));

    world.result(&org(HOLDER), "access_setRules", json!([desk, {}]));
    assert!(!world.is_admitted(&org(RIVAL), desk, holders_position()));
    world.result(&org(HOLDER), "access_setRules", json!([desk, "none"]));
    assert!(world.is_admitted(&org(RIVAL), desk, holders_position()));
}

#[test]
fn only_an_entry_point_begins_a_bundle() {
    let mut world = new_world();
    // For any input, it creates a contract with one byte of code.
    let factory = world.install("6360015ff35f526004601c5ff000");
    let signature = "handleOps((address,uint256,bytes,bytes,bytes32,uint256,bytes32,bytes,bytes)[],address)";
    world.transact(ADMIN, factory, input(signature, &[]));
    assert_eq!(world.manager(factory.create(1)), actor(ADMIN));
}

#[test]
fn a_factorys_manager_inherits_only_its_own_creations() {
    let mut world = new_world();
    let factory = world.desk();
    world.transact(ADMIN, factory, create(&desk_code("")));
    world.transact(RIVAL, factory, create(&desk_code("")));
    let [own, foreign] = [1, 2].map(|nonce| factory.create(nonce));
    assert_eq!(world.manager(own), actor(ADMIN));
    assert_eq!(world.manager(foreign), foreign.to_string());
}

#[test]
fn a_deployment_script_passes_its_manager_on() {
    let mut world = new_world();
    // Creates a contract with the code 0x00, and leaves no code itself.
    world.transact(HOLDER, TxKind::Create, "6360015ff35f526004601c5ff000".parse().unwrap());
    assert_eq!(world.manager(address(HOLDER).create(0).create(1)), actor(HOLDER));
}

#[test]
fn a_reverted_creation_gets_no_manager() {
    let mut world = new_world();
    let factory = world.desk();
    let undone = input_with_bytes("undo(address,bytes)", &[word(factory)], &create(&desk_code("")));
    world.transact(ADMIN, factory, attempt(factory, &undone));
    assert_eq!(world.manager(factory.create(1)), factory.create(1).to_string());
}

#[test]
fn a_public_factory_gives_no_power_over_a_wallet() {
    let mut world = new_world();
    let wallet = world.wallet();
    assert_eq!(world.manager(wallet), wallet.to_string());
    world.assert_unauthorized(&org(ADMIN), "access_setRules", json!([wallet, {}]), "only the contract's manager");
}

#[test]
fn a_manager_hands_over_and_renounces() {
    let mut world = new_world();
    let desk = world.desk();
    world.result(&org(ADMIN), "access_setManager", json!([desk, address(HOLDER)]));
    world.assert_unauthorized(&org(ADMIN), "access_setRules", json!([desk, {}]), "only the contract's manager");

    // An account acts through the registry.
    world.transact(HOLDER, REGISTRY, set_rules(desk, &owner_rules()));
    world.transact(HOLDER, REGISTRY, input("setManager(address,bytes32)", &[word(desk), org_word(READER)]));
    assert!(!world.succeeds(HOLDER, REGISTRY, set_rules(desk, &json!({}))));

    world.result(&org(READER), "access_setManager", json!([desk, "none"]));
    assert_eq!(world.manager(desk), "none");
    world.assert_unauthorized(&org(READER), "access_setRules", json!([desk, "none"]), "has no manager");
    assert!(!world.is_admitted(&org(RIVAL), desk, holders_position()), "the rules stay");
}

#[test]
fn a_vote_pins_rules_until_members_release_them() {
    let mut world = new_world();
    let desk = world.protected_desk(&json!({}));
    world.vote(json!({"contracts": {desk.to_string(): {"rules": owner_rules()}}}));
    assert!(world.is_admitted(&org(READER), desk, holders_position()));
    assert_eq!(world.rules(desk)["pinned"], true);
    world.assert_unauthorized(&org(ADMIN), "access_setRules", json!([desk, "none"]), "members have set");

    world.vote(json!({}));
    assert!(!world.is_admitted(&org(RIVAL), desk, holders_position()), "the rules stay");
    world.protect(desk, &json!({}));

    world.vote(json!({"contracts": {desk.to_string(): {"rules": "none"}}}));
    assert!(world.is_admitted(&org(RIVAL), desk, holders_position()));
}

#[test]
fn a_vote_sets_a_manager_once() {
    let mut world = new_world();
    let desk = world.desk();
    let decided = json!({"contracts": {desk.to_string(): {"manager": actor(HOLDER)}}});
    world.vote(decided.clone());
    world.result(&org(HOLDER), "access_setManager", json!([desk, actor(READER)]));
    let mut later = decided;
    later["start_closed"] = true.into();
    world.vote(later);
    assert_eq!(world.manager(desk), actor(READER));
}

#[test]
fn a_vote_can_precede_the_creation() {
    let desk = address(HOLDER).create(0);
    let mut world = World::with(&with_access(json!({"contracts": {desk.to_string(): {"manager": actor(READER)}}})));
    world.transact(HOLDER, TxKind::Create, desk_code(""));
    assert_eq!(world.manager(desk), actor(READER));
}

#[test]
fn a_rival_cannot_freeze_multicall3() {
    let mut world = new_world();
    let freeze = super::multicall::aggregate(REGISTRY, &set_rules(MULTICALL3, &json!({})));
    assert!(!world.succeeds(RIVAL, MULTICALL3, freeze));
    let become_reader = super::multicall::aggregate(REGISTRY, &set_reader(org_word(RIVAL), u64::MAX));
    assert!(!world.succeeds(RIVAL, MULTICALL3, become_reader));
    let remove_reader = super::multicall::aggregate(REGISTRY, &set_reader(org_word(RIVAL), 0));
    assert!(world.succeeds(RIVAL, MULTICALL3, remove_reader));
    for contract in [MULTICALL3, CREATE2_PROXY, REGISTRY] {
        assert_eq!(world.manager(contract), "none");
    }
}

#[test]
fn a_preset_by_code_applies_from_the_creation_on() {
    let mut world = new_world();
    let factory = world.protected_desk(&json!({"readers": [actor(ADMIN)]}));
    let create_and_read = input_with_bytes("createAndRead(bytes)", &[], &desk_code(""));
    assert!(world.is_admitted(&org(ADMIN), factory, create_and_read.clone()));

    world.vote(json!({"code": {desk_code_hash(): {"readers": [actor(READER)]}}}));
    assert!(!world.is_admitted(&org(ADMIN), factory, create_and_read));
    assert!(world.is_admitted(&org(ADMIN), factory, holders_position()), "a contract's own table comes first");
    let desk = world.deploy(desk_code(""));
    let shown = world.rules(desk);
    assert_eq!((&shown["source"], &shown["manager"]), (&json!("code"), &json!(desk.to_string())));

    world.vote(json!({}));
    assert!(world.is_admitted(&org(RIVAL), desk, holders_position()));
}

#[test]
fn only_contracts_of_organisations_start_closed() {
    let mut world = World::with(&with_access(json!({"start_closed": true})));
    let desk = world.desk();
    assert_eq!([ADMIN, RIVAL].map(|number| world.is_admitted(&org(number), desk, holders_position())), [true, false]);

    // A factory can initialise its contract, because the table applies from the next transaction.
    world.transact(ADMIN, desk, input_with_bytes("createAndRead(bytes)", &[], &desk_code("")));
    assert!(!world.is_admitted(&org(RIVAL), desk.create(1), holders_position()));

    let wallet = world.wallet();
    assert!(world.is_admitted(&org(RIVAL), wallet, holders_position()));
}
