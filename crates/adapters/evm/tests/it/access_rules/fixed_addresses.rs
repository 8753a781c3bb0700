//! Who manages a contract from the CREATE2 proxy. The tests of the Hardhat plugin cover CreateX, whose code is not in this repository.

use alloy_consensus::TxLegacy;

use super::*;
use crate::common::wallet::legacy;

/// Lets `deployer` create a `Desk` whose init code ends with `arguments`, and returns the new contract's manager.
fn manager_after(world: &mut World, deployer: u8, salt: B256, arguments: &[u8], trailer: Address) -> String {
    let code = [&desk_code("")[..], arguments].concat();
    let input = [&salt[..], &code].concat();
    if trailer.is_zero() {
        world.transact(deployer, CREATE2_PROXY, input.into());
    } else {
        // The sender is in the transaction, but not in what decides the address.
        let forwarder = world.desk();
        let forwarded = [&forward(Scheme::Call, CREATE2_PROXY, &input)[..], trailer.as_slice()].concat();
        world.transact(deployer, forwarder, forwarded.into());
    }
    let contract = CREATE2_PROXY.create2_from_code(salt, code);
    let manager = world.rules(contract)["manager"].as_str().unwrap().to_owned();
    if manager == contract.to_string() { "itself".into() } else { manager }
}

#[test]
fn the_address_must_depend_on_the_sender() {
    let mut world = new_world();
    let (holder, none) = (address(HOLDER), Address::ZERO);
    let salt = B256::with_last_byte;
    assert_eq!(manager_after(&mut world, HOLDER, salt(1), &holder.into_word().0, none), actor(HOLDER));
    assert_eq!(manager_after(&mut world, HOLDER, B256::right_padding_from(&holder.0.0), &[], none), actor(HOLDER));

    // A rival deploys the holder's wallet first.
    assert_eq!(manager_after(&mut world, RIVAL, salt(2), &holder.into_word().0, none), "itself");
    assert_eq!(manager_after(&mut world, RIVAL, salt(3), &holder.into_word().0, address(RIVAL)), "itself");
    assert_eq!(manager_after(&mut world, HOLDER, salt(4), &[], none), "itself");
}

#[test]
fn no_party_gains_power_over_a_shared_wallet() {
    let mut world = new_world();
    let naming = |other: Address| [address(ADMIN).into_word(), other.into_word()].concat();
    assert_eq!(manager_after(&mut world, ADMIN, B256::ZERO, &naming(address(HOLDER)), Address::ZERO), "itself");
    let shared = world.wallet();
    assert_eq!(manager_after(&mut world, ADMIN, B256::ZERO, &naming(shared), Address::ZERO), "itself");
    // A contract of the same organisation is no other party.
    let own = world.notes;
    assert_eq!(manager_after(&mut world, ADMIN, B256::ZERO, &naming(own), Address::ZERO), actor(ADMIN));
}

#[test]
fn revision_3_gives_the_submitter_nothing() {
    let arguments = address(HOLDER).into_word().0;
    assert_eq!(manager_after(&mut world_of_revision_3(), HOLDER, B256::ZERO, &arguments, Address::ZERO), "itself");
}

#[test]
fn other_deployments_still_need_a_chain_id() {
    let transaction = TxLegacy { chain_id: None, ..legacy(0, TxKind::Create, 0, desk_code("")) };
    let raw = Wallet::new(RIVAL).signed(transaction);
    assert_contains(&new_world().error(&org(RIVAL), "eth_sendRawTransaction", json!([raw])), "EIP-155");
}
