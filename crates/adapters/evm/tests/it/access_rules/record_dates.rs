//! Calls on an old state: today's rights decide, and the old state answers.

use super::multicall::aggregate;
use super::*;
use crate::confidential::{allow, note};

const NOT_ON_LATEST: &str = "must also succeed on the latest state";

impl World {
    /// Returns the number of the latest block, after `change` has replaced its state long ago.
    fn record_date(&mut self, change: impl FnOnce(&mut Self)) -> Value {
        let number = self.result(&org(ADMIN), "eth_blockNumber", json!([]));
        change(self);
        self.wait(100);
        number
    }
}

/// A protected desk, and a block after which the holder's position has changed.
fn with_old_position(world: &mut World) -> (Address, Value) {
    let desk = world.protected_desk(&owner_rules());
    let date = world.record_date(|world| {
        world.transact(READER, desk, set_position(address(HOLDER), 1));
    });
    (desk, date)
}

#[test]
fn the_latest_table_decides_and_the_old_state_answers() {
    let mut world = new_world();
    let (desk, date) = with_old_position(&mut world);
    let holder = world.log_in(HOLDER, HOLDER);
    let read = |world: &mut World| {
        [&holder, &org(READER), &org(RIVAL)].map(|client| world.call_at(client, desk, holders_position(), &date).ok())
    };
    assert_eq!(read(&mut world), [Some(POSITION), Some(POSITION), None]);
    world.protect(desk, &json!({"readers": [actor(RIVAL)]}));
    assert_eq!(read(&mut world), [None, None, Some(POSITION)]);
}

#[test]
fn a_table_also_protects_the_states_before_it() {
    let mut world = new_world();
    let desk = world.desk();
    let number = world.result(&org(ADMIN), "eth_blockNumber", json!([]));
    world.transact(ADMIN, desk, Bytes::new());
    world.protect(desk, &owner_rules());
    for seconds in [0, 100] {
        world.wait(seconds);
        assert!(world.call_at(&org(RIVAL), desk, holders_position(), &number).is_err());
        assert_eq!(world.call_at(&org(READER), desk, holders_position(), &number), Ok(POSITION));
    }
}

#[test]
fn a_contracts_revoked_reader_is_refused() {
    let mut world = new_world();
    let notes = world.notes;
    let relay = world.desk();
    for reader in [address(HOLDER), address(RIVAL), relay] {
        world.transact(ADMIN, notes, allow(U256::ZERO, word(reader), true));
    }
    let date = world.record_date(|world| {
        world.transact(ADMIN, notes, note(1, B256::ZERO));
        for reader in [address(RIVAL), relay] {
            world.transact(ADMIN, notes, allow(U256::ZERO, word(reader), false));
        }
    });
    let read = input("read(uint256)", &[U256::ZERO]);
    let [holder, rival] = [HOLDER, RIVAL].map(|number| world.log_in(number, number));
    assert_eq!(world.call_at(&holder, notes, read.clone(), &date), Ok(0));
    assert_contains(&world.call_at(&rival, notes, read.clone(), &date).unwrap_err(), NOT_ON_LATEST);

    // On the latest state, the relay catches the failure. But each frame must succeed.
    assert!(world.call(&rival, relay, attempt(notes, &read)).is_ok());
    assert_contains(&world.call_at(&rival, relay, attempt(notes, &read), &date).unwrap_err(), NOT_ON_LATEST);
}

#[test]
fn an_inner_frame_keeps_its_caller() {
    let mut world = new_world();
    let relay = world.desk();
    let (desk, date) = with_old_position(&mut world);
    world.protect(desk, &json!({"readers": [relay]}));
    let relayed = forward(Scheme::Static, desk, &holders_position());
    assert_eq!(world.call_at(&org(RIVAL), relay, relayed, &date), Ok(POSITION));
}

#[test]
fn the_input_of_an_inner_frame_needs_no_intrinsic_gas() {
    let mut world = new_world();
    let callee = world.install("00");
    // Passes 2,000 bytes to the callee, and returns whether that has succeeded. As a transaction, they would need 41,000 gas.
    let caller = world.install(&format!("5f5f6107d05f73{callee:x}5afa5f5260205ff3"));
    let (_, date) = with_old_position(&mut world);
    let output = world.result(&org(RIVAL), "eth_call", json!([{"to": caller, "gas": "0x7530"}, date]));
    assert_eq!(output, format!("0x{:064x}", 1));
}

#[test]
fn a_call_on_an_old_state_only_reads() {
    let mut world = new_world();
    let (desk, date) = with_old_position(&mut world);
    let reader = world.log_in(READER, READER);
    for call in [
        json!({"to": desk, "data": set_position(desk, 1)}),
        json!({"to": desk, "data": offer(desk, desk)}),
        json!({"to": desk, "value": "0x1"}),
        json!({"data": "0x00"}),
    ] {
        world.assert_unauthorized(&reader, "eth_call", json!([call, date]), "must only read");
    }
    let call = json!({"to": desk, "data": holders_position()});
    world.assert_unauthorized(&reader, "eth_estimateGas", json!([call, date]), "last 30 seconds");
    let overridden = json!([call, date, {desk.to_string(): {"balance": "0x1"}}]);
    world.assert_unauthorized(&reader, "eth_call", overridden, "last 30 seconds");
}

#[test]
fn a_batch_keeps_its_sender_on_an_old_state() {
    let mut world = new_world();
    let (desk, date) = with_old_position(&mut world);
    let holder = world.log_in(HOLDER, HOLDER);
    let batch = aggregate(desk, &holders_position());
    assert_eq!(world.call_at(&holder, MULTICALL3, batch.clone(), &date), Ok(POSITION));
    assert!(world.call_at(&org(RIVAL), MULTICALL3, batch, &date).is_err());
}
