//! An organisation's rights end with the direct call, also if the sender has code (EIP-7702) and so makes inner calls itself.

use super::multicall::aggregate;
use super::*;

/// A desk that the organisation `READER` reads, and a rival's contract. The reader's account runs the code of a desk.
fn delegated_reader(world: &mut World) -> (Address, Address) {
    let desk = world.protected_desk(&owner_rules());
    let bait = world.desk();
    world.delegate(READER, bait);
    (desk, bait)
}

/// The input with which a rival's contract asks the reader's wallet to make a call.
fn through_wallet(target: Address, inner: &[u8]) -> Bytes {
    forward(Scheme::Static, address(READER), &forward(Scheme::Static, target, inner))
}

#[test]
fn a_wallet_does_not_lend_the_rights_of_its_organisation() {
    let mut world = new_world();
    let (desk, bait) = delegated_reader(&mut world);
    assert!(world.succeeds(READER, desk, holders_position()));
    assert!(!world.succeeds(READER, bait, through_wallet(desk, &holders_position())));
    assert!(!world.succeeds(READER, address(READER), forward(Scheme::Call, desk, &holders_position())));
    assert!(world.succeeds(READER, bait, through_wallet(desk, &position_of(address(READER)))), "its own rights stay");

    let reader = world.log_in(READER, READER);
    assert!(!world.is_admitted(&reader, bait, through_wallet(desk, &holders_position())));
    let batch = aggregate(address(READER), &forward(Scheme::Call, desk, &holders_position()));
    assert!(world.call(&reader, MULTICALL3, batch).is_err());
    assert_eq!(world.call(&reader, MULTICALL3, aggregate(desk, &holders_position())), Ok(POSITION));
}

#[test]
fn a_delegatecall_continues_only_a_direct_frame() {
    let mut world = new_world();
    let rules = json!({"readers": [actor(READER)], "functions": {FORWARD: ["everyone"]}});
    let desk = world.protected_desk(&rules);
    let (_, bait) = delegated_reader(&mut world);
    let own_batch = forward(Scheme::Delegate, desk, &holders_position());
    assert!(world.succeeds(READER, desk, own_batch.clone()));
    assert!(!world.succeeds(READER, bait, through_wallet(desk, &own_batch)));
}

#[test]
fn the_registry_counts_the_organisation_only_for_a_direct_frame() {
    let mut world = new_world();
    let (_, bait) = delegated_reader(&mut world);
    let asker = world.desk();
    world.transact(HOLDER, REGISTRY, set_reader(org_word(READER), u64::MAX));
    let question = forward(Scheme::Static, REGISTRY, &input("mayReadFor(address)", &[word(address(HOLDER))]));
    let reader = world.log_in(READER, READER);
    assert_eq!(world.call(&reader, asker, question.clone()), Ok(1));
    let proxy = world.proxy_of(asker);
    assert_eq!(world.call(&reader, proxy, question.clone()), Ok(1));
    assert_eq!(world.call(&reader, MULTICALL3, aggregate(asker, &question)), Ok(1));
    assert_eq!(world.call(&reader, bait, through_wallet(asker, &question)), Ok(0));
}

/// Validators and audits execute old transactions again.
#[test]
fn revision_3_and_its_traces_keep_their_results() {
    let mut world = world_of_revision_3();
    let (desk, bait) = delegated_reader(&mut world);
    let early = world.transact(READER, bait, through_wallet(desk, &holders_position()));
    world.vote(json!({}));
    assert!(!world.succeeds(READER, bait, through_wallet(desk, &holders_position())));
    assert!(world.trace(early)["error"].is_null());
}
