//! A regulator only reads, within a scope, and until an expiry.

use super::*;
use crate::confidential::note;

const REGULATOR: u8 = 5;

/// 100 seconds after the start of each network.
const UNTIL: &str = "2023-11-14T22:15:00Z";

fn regulating(contracts: &[Address]) -> Value {
    json!({"regulators": {actor(REGULATOR): {"contracts": contracts, "until": UNTIL}}})
}

/// Whether the regulator may call `desk`, and how many of its events it reads.
fn reads(world: &mut World, desk: Address) -> (bool, usize) {
    (world.is_admitted(&org(REGULATOR), desk, holders_position()), world.count_logs(&org(REGULATOR), desk))
}

#[test]
fn a_regulator_reads_its_scope_until_the_expiry() {
    let mut world = new_world();
    let [inside, outside] = [(); 2].map(|()| world.protected_desk(&owner_rules()));
    for desk in [inside, outside] {
        world.transact(READER, desk, offer(address(HOLDER), address(READER)));
    }
    world.vote(regulating(&[inside]));
    world.wait(99);
    assert_eq!([inside, outside].map(|desk| reads(&mut world, desk)), [(true, 1), (false, 0)]);
    world.wait(1);
    assert_eq!(reads(&mut world, inside), (false, 0));
}

#[test]
fn the_contracts_of_a_scope_count_towards_the_checks_of_a_run() {
    let mut world = new_world();
    // Without input, it calls itself by DELEGATECALL with one byte until a call fails, and returns the number of these calls.
    let counter = world.install("36601b575f5b6001015f5f60015f306064f46005575f5260205ff35b00");
    world.protect(counter, &json!({}));
    world.vote(regulating(&[counter]));
    assert_eq!(world.call(&org(REGULATOR), counter, Bytes::new()), Ok(25_000));

    // With 128 contracts, each check counts three times.
    let scope: Vec<_> = (1..128).map(Address::repeat_byte).chain([counter]).collect();
    world.vote(regulating(&scope));
    assert_eq!(world.call(&org(REGULATOR), counter, Bytes::new()), Ok(8_334));
}

#[test]
fn a_vote_removes_a_regulator() {
    let mut world = new_world();
    let desk = world.protected_desk(&owner_rules());
    world.vote(regulating(&[desk]));
    assert!(reads(&mut world, desk).0);
    world.vote(json!({}));
    assert!(!reads(&mut world, desk).0);
    assert!(world.succeeds(REGULATOR, address(HOLDER), Bytes::new()));
}

#[test]
fn a_scope_covers_contracts_with_their_own_rules() {
    let mut world = new_world();
    let notes = world.notes;
    let hash = world.transact(HOLDER, notes, note(1, B256::ZERO));
    let [inside, outside] = [(); 2].map(|()| world.desk());
    world.vote(regulating(&[notes, inside]));
    assert_eq!(world.count_logs(&org(REGULATOR), notes), 1);
    assert!(!world.sees_transaction(&org(REGULATOR), hash));

    let question = forward(Scheme::Static, REGISTRY, &input("mayReadFor(address)", &[word(address(HOLDER))]));
    assert_eq!([inside, outside].map(|desk| world.call(&org(REGULATOR), desk, question.clone())), [Ok(1), Ok(0)]);
}

#[test]
fn a_regulator_cannot_write_even_after_the_expiry() {
    let mut world = new_world();
    let desk = world.desk();
    world.result(&org(ADMIN), "access_setManager", json!([desk, actor(REGULATOR)]));
    world.vote(regulating(&[desk]));
    let raw = Wallet::new(REGULATOR).send(0, desk, 0, set_position(desk, 1));
    for _ in 0..2 {
        assert_contains(&world.error(&org(REGULATOR), "eth_sendRawTransaction", json!([raw])), "may only read");
        world.assert_unauthorized(&org(REGULATOR), "access_setRules", json!([desk, {}]), "may only read");
        world.wait(100);
    }
}
