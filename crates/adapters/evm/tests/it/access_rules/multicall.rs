//! A call to Multicall3 keeps its sender.

use super::*;

/// The input of a batch with one call. The last word of its output is that of the call.
pub(super) fn aggregate(target: Address, inner: &[u8]) -> Bytes {
    // The offset of the list, its length, and the offset of its item.
    let head = input("aggregate((address,bytes)[])", &[32, 1, 32].map(U256::from));
    [&head[..], &arguments(&[word(target)], inner)].concat().into()
}

#[test]
fn a_batch_has_the_rights_of_its_sender() {
    let mut world = new_world();
    let batch = aggregate(world.protected_desk(&owner_rules()), &holders_position());
    let [holder, rival] = [HOLDER, RIVAL].map(|number| world.log_in(number, number));
    let results =
        [holder, org(READER), rival, org(RIVAL)].map(|client| world.call(&client, MULTICALL3, batch.clone()).ok());
    assert_eq!(results, [Some(POSITION), Some(POSITION), None, None]);

    let unproven = json!([{"from": address(HOLDER), "to": MULTICALL3, "data": batch}]);
    world.assert_unauthorized(&org(RIVAL), "eth_call", unproven, "is not proven");
}

#[test]
fn transactions_and_deeper_calls_do_not_keep_the_sender() {
    let mut world = new_world();
    let desk = world.protected_desk(&owner_rules());
    let relay = world.desk();
    let holder = world.log_in(HOLDER, HOLDER);
    let batch = aggregate(desk, &holders_position());
    assert!(!world.succeeds(HOLDER, MULTICALL3, batch.clone()));
    assert!(world.call(&holder, relay, forward(Scheme::Call, MULTICALL3, &batch)).is_err());
    let through_relay = aggregate(relay, &forward(Scheme::Call, desk, &holders_position()));
    assert!(world.call(&holder, MULTICALL3, through_relay).is_err());
}
