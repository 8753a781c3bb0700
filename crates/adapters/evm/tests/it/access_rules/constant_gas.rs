//! Gas does not show whether a slot is empty or warm.

use super::*;

impl World {
    fn gas_of(&mut self, to: Address, input: Bytes) -> Value {
        let hash = self.transact(ADMIN, to, input);
        self.receipt(&org(ADMIN), hash)["gasUsed"].take()
    }

    /// Whether writes cost the same if they fill a slot, change it, or leave it as it is.
    fn has_constant_writes(&mut self) -> bool {
        let desk = self.deploy(desk_code(""));
        let [filled, changed, same] = [1, 2, 2].map(|position| self.gas_of(desk, set_position(desk, position)));
        filled == changed && changed == same
    }
}

#[test]
fn only_new_confidential_instances_start_with_it() {
    for (policy, access, expected) in [
        ("confidential", json!({}), true),
        ("confidential", json!({"constant_gas": false}), false),
        ("transparent", json!({}), false),
        ("transparent", json!({"constant_gas": true}), true),
    ] {
        let mut settings = with_access(access);
        settings["policy"] = policy.into();
        let mut world = World::with(&settings);
        assert_eq!(world.has_constant_writes(), expected, "{settings}");
        assert_eq!(world.rules(REGISTRY)["constantGas"], expected, "{settings}");
    }
}

#[test]
fn a_cleared_slot_has_no_refund() {
    let mut world = new_world();
    // Stores its first byte plus 255, modulo 256. So the inputs 1 and 2 cost the same.
    let cell = world.install("5f3560f81c60ff0160ff165f55");
    let [filled, cleared] = [2, 1].map(|byte| world.gas_of(cell, vec![byte].into()));
    assert_eq!(filled, cleared);
}

#[test]
fn a_first_access_costs_as_much_as_a_second() {
    let mut world = new_world();
    let other = format!("73{:x}", world.notes);
    let empty = format!("73{:x}", world.install("00"));
    for (name, access, price) in [
        ("SLOAD", "5f54".to_owned(), 802),
        ("SSTORE", "60015f555f".to_owned(), 5_007),
        ("BALANCE", format!("{other}31"), 703),
        ("EXTCODESIZE", format!("{other}3b"), 703),
        ("EXTCODEHASH", format!("{other}3f"), 703),
        ("EXTCODECOPY", format!("5f5f5f{other}3c5f"), 711),
        ("CALL", format!("5f5f5f5f5f{empty}5ff1"), 715),
        ("CALLCODE", format!("5f5f5f5f5f{empty}5ff2"), 715),
        ("DELEGATECALL", format!("5f5f5f5f{empty}5ff4"), 713),
        ("STATICCALL", format!("5f5f5f5f{empty}5ffa"), 713),
    ] {
        // Each access leaves one word. POP and GAS add 4 to its price.
        let measured = format!("5a{access}505a9003");
        let contract = world.install(&format!("{measured}{measured}60201b175f5260205ff3"));
        assert_eq!(world.call(&org(RIVAL), contract, Bytes::new()), Ok((price + 4) << 32 | (price + 4)), "{name}");
    }
}

/// A contract that calls `callee` with this gas, and returns 1 if that succeeds.
fn limited_call(world: &mut World, callee: Address, gas: u16) -> Address {
    world.install(&format!("5f5f5f5f5f73{callee:x}61{gas:04x}f15f5260205ff3"))
}

#[test]
fn the_stipend_pays_for_as_many_reads_as_on_ethereum() {
    // Each reads a slot or an account, and drops the result. That costs 104 gas if it is warm, so the stipend pays for 22.
    for read in ["5f5450", "303150", "303b50", "303f50"] {
        let mut world = world_of_revision_3();
        let callees = [22, 23].map(|count| world.install(&read.repeat(count)));
        let callers = callees.map(|callee| limited_call(&mut world, callee, 2_300));
        assert_eq!(callers.map(|caller| world.call(&org(RIVAL), caller, Bytes::new())), [Ok(0), Ok(0)], "{read}");
        world.vote(json!({}));
        assert_eq!(callers.map(|caller| world.call(&org(RIVAL), caller, Bytes::new())), [Ok(1), Ok(0)], "{read}");
    }
}

#[test]
fn more_gas_never_makes_reads_fail_and_the_stipend_cannot_write() {
    let mut world = new_world();
    let reader = world.install(&"5f5450".repeat(22));
    for gas in (2_300..20_000).step_by(590) {
        let caller = limited_call(&mut world, reader, gas);
        assert_eq!(world.call(&org(RIVAL), caller, Bytes::new()), Ok(1), "{gas}");
    }
    let writer = world.install("5f5f55");
    let caller = limited_call(&mut world, writer, 2_300);
    assert_eq!(world.call(&org(RIVAL), caller, Bytes::new()), Ok(0));
}

#[test]
fn a_run_gets_a_limited_number_of_cheap_reads() {
    let mut world = new_world();
    let reader = world.install(&"5f5450".repeat(20));
    // Calls the reader with the stipend until that fails, and returns the number of calls.
    let counter = world.install(&format!("5f5b6001015f5f5f5f5f73{reader:x}6108fcf16001575f5260205ff3"));
    assert_eq!(world.call(&org(RIVAL), counter, Bytes::new()), Ok(7_000_000 / (20 * 700) + 1));
}

#[test]
fn a_vote_changes_prices_but_not_earlier_traces() {
    let mut world = World::with(&with_access(json!({"constant_gas": false})));
    let desk = world.desk();
    let early = world.transact(ADMIN, desk, set_position(address(RIVAL), 1));
    world.vote(json!({}));
    assert!(!world.has_constant_writes(), "a missing key changes nothing");
    world.vote(json!({"constant_gas": true}));
    assert!(world.has_constant_writes());
    let late = world.transact(ADMIN, desk, set_position(address(READER), 1));
    world.vote(json!({"constant_gas": false}));

    let gas = [early, late].map(|hash| world.receipt(&org(ADMIN), hash)["gasUsed"].take());
    assert_ne!(gas[0], gas[1]);
    assert_eq!([early, late].map(|hash| world.trace(hash)["gasUsed"].take()), gas);
}
