//! `protect` keeps OpenZeppelin's proxies upgradeable, and makes no further reader. The SDK of Safe reads what it needs.

use alloy_primitives::{Address, B256, Bytes, keccak256};
use serde_json::{Value, json};

use super::abi::{Message, arguments, artifact, encode};
use super::chain::{Chain, Party};
use super::entry_point::CREATE2_PROXY;
use super::market::{BUYER, ISSUER, RIVAL};
use super::safe::{Operation, SafeFactory};
use super::twins::call_object;

const UPGRADE: &str = "upgradeToAndCall(address,bytes)";

/// It may upgrade, and is no reader.
const UPGRADER: Party = BUYER;

fn protect(chain: &mut Chain, contract: Address) -> Value {
    chain.protect(ISSUER, contract, &json!({"preset": "erc20", "readers": [ISSUER.id()]}));
    let rules = chain.result(RIVAL, "access_getRules", &json!([contract]))["rules"].take();
    assert_eq!(rules["readers"], json!([ISSUER.id()]));
    // A second `protect` sends the added entries back, and none of them may count as missing.
    assert_eq!(chain.prepare_rules(ISSUER, contract, &rules)["rules"], rules);
    rules
}

fn call(chain: &mut Chain, party: Party, message: &Message) -> Value {
    chain.rpc(party, "eth_call", &json!([call_object(Address::ZERO, message)]))
}

fn assert_checked_and_closed(chain: &mut Chain, proxy: Address) {
    let report = chain.result(ISSUER, "access_checkRules", &json!([proxy]));
    assert_eq!(report["findings"], json!([]));
    assert_eq!(chain.result(RIVAL, "eth_getLogs", &json!([{"address": proxy, "fromBlock": "0x0"}])), json!([]));
    chain.log_in(UPGRADER);
    let supply = call(chain, UPGRADER, &Message::new(proxy, "totalSupply()", &[]));
    assert!(supply.to_string().contains("access rules: "), "{supply}");
}

#[test]
fn the_admin_upgrades_a_transparent_proxy() {
    let mut chain = Chain::new();
    let [first, second] = [(); 2].map(|()| chain.deploy(ISSUER, "FirstVersion", &[]));
    let proxy = chain.deploy(ISSUER, "AdminProxy", &arguments![first, UPGRADER.address()]);
    let (rules, admin) = (protect(&mut chain, proxy), proxy.create(1));
    assert_eq!(rules["functions"]["upgradeToAndCall(address, bytes)"], json!([admin.to_string()]));
    // The upgrader belongs to another organisation.
    chain.open(ISSUER, admin);
    chain.send(UPGRADER, Message::new(admin, "upgradeAndCall(address,address,bytes)", &arguments![proxy, second, ""]));
    assert_checked_and_closed(&mut chain, proxy);
}

#[test]
fn the_owner_upgrades_a_proxy_of_uups() {
    let mut chain = Chain::new();
    let [first, second] = [(); 2].map(|()| chain.deploy(ISSUER, "UupsShare", &arguments![UPGRADER.address()]));
    let proxy = chain.deploy(ISSUER, "PlainProxy", &arguments![first]);
    protect(&mut chain, proxy);
    assert!(call(&mut chain, RIVAL, &Message::new(proxy, "UPGRADE_INTERFACE_VERSION()", &[]))["result"].is_string());
    chain.send(UPGRADER, Message::new(proxy, UPGRADE, &arguments![second, ""]));
    assert_checked_and_closed(&mut chain, proxy);
}

#[test]
fn an_upgrade_stays_closed_unless_it_refuses_the_caller() {
    let mut chain = Chain::new();
    // The first looks at its caller and accepts it. The second fails for another reason.
    for name in ["CarelessShare", "FrozenShare"] {
        let implementation = chain.deploy(ISSUER, name, &[]);
        let proxy = chain.deploy(ISSUER, "PlainProxy", &arguments![implementation]);
        protect(&mut chain, proxy);
        let answer = call(&mut chain, RIVAL, &Message::new(proxy, UPGRADE, &arguments![implementation, ""]));
        assert!(answer.to_string().contains("access rules: "), "{name}: {answer}");
    }
}

/// Every actor could use the preview of an upgrader that is a Safe.
#[test]
fn upgrades_stay_with_readers_while_safes_are_open() {
    for (protects_safes, warning) in [(true, "can read all its data"), (false, "only readers can upgrade")] {
        let mut chain = Chain::with_access(&json!({"protect_safes": protects_safes}));
        let implementation = chain.deploy(ISSUER, "UupsShare", &arguments![UPGRADER.address()]);
        let proxy = chain.deploy(ISSUER, "PlainProxy", &arguments![implementation]);
        let prepared = chain.prepare_rules(ISSUER, proxy, &json!({"preset": "erc20"}));
        assert_eq!(prepared["rules"]["functions"].get("upgradeToAndCall(address, bytes)").is_some(), protects_safes);
        assert!(prepared["warnings"].to_string().contains(warning), "{prepared}");
        let allowed = chain.prepare_rules(ISSUER, proxy, &json!({"functions": {UPGRADE: [UPGRADER.address()]}}));
        assert!(allowed["warnings"].to_string().contains("can read all its data"), "{allowed}");
    }
}

#[test]
fn the_deployer_manages_its_proxy_at_a_fixed_address() {
    let mut chain = Chain::new();
    let implementation = chain.deploy(RIVAL, "FirstVersion", &[]);
    let code = [&artifact("AdminProxy").bytecode[..], &encode(&arguments![implementation, ISSUER.address()])].concat();
    chain.send(ISSUER, Message { to: CREATE2_PROXY, input: [&B256::ZERO[..], &code].concat().into() });
    protect(&mut chain, CREATE2_PROXY.create2_from_code(B256::ZERO, code));
}

#[test]
fn a_protected_beacon_serves_its_proxies_and_its_owner() {
    let mut chain = Chain::new();
    let [first, second] = [(); 2].map(|()| chain.deploy(ISSUER, "FirstVersion", &[]));
    let beacon = chain.deploy(ISSUER, "PlainBeacon", &arguments![first]);
    chain.send(ISSUER, Message::new(beacon, "transferOwnership(address)", &arguments![UPGRADER.address()]));
    chain.protect(ISSUER, beacon, &json!({"readers": [ISSUER.id()]}));
    let proxy = chain.deploy(ISSUER, "PlainBeaconProxy", &arguments![beacon]);
    protect(&mut chain, proxy);
    chain.send(UPGRADER, Message::new(beacon, "upgradeTo(address)", &arguments![second]));
    assert_checked_and_closed(&mut chain, proxy);
}

#[test]
fn the_managers_own_entry_prevails() {
    let mut chain = Chain::new();
    let implementation = chain.deploy(ISSUER, "UupsShare", &arguments![UPGRADER.address()]);
    let proxy = chain.deploy(ISSUER, "PlainProxy", &arguments![implementation]);
    let prepared = chain.prepare_rules(ISSUER, proxy, &json!({"functions": {UPGRADE: []}}));
    assert_eq!(prepared["rules"]["functions"]["upgradeToAndCall(address, bytes)"], json!([]));
}

#[test]
fn only_readers_of_a_safe_read_its_handler() {
    let mut chain = Chain::new();
    let safe = SafeFactory::deploy(&mut chain, ISSUER).create(&mut chain, BUYER);
    let approval = Message::new(safe.address, "approvedHashes(address,bytes32)", &arguments![BUYER.address(), 0]);
    assert_eq!(call(&mut chain, RIVAL, &approval)["result"], json!(B256::ZERO));

    let registry = Address::left_padding_from(&[0x50, 0x52]);
    let naming = Message::new(registry, "setReader(bytes32,uint64)", &arguments![BUYER.address(), u64::MAX]);
    chain.send(BUYER, safe.execute(Operation::Call, naming));
    chain.log_in(RIVAL);
    let handler = json!([safe.address, keccak256("fallback_manager.handler.address"), "latest"]);
    assert_eq!(chain.rpc(RIVAL, "eth_getStorageAt", &handler)["error"]["code"], -32_001);
    chain.add_login(RIVAL, BUYER);
    let word: Bytes = serde_json::from_value(chain.result(RIVAL, "eth_getStorageAt", &handler)).unwrap();
    assert_ne!(word[..], B256::ZERO[..]);
    assert_eq!(chain.rpc(RIVAL, "eth_getStorageAt", &json!([safe.address, "0x4", "latest"]))["error"]["code"], -32_001);
}
