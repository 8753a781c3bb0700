//! Live instances that continue an import, whose actor may lie.

use alloy_primitives::{Address, B256, U256};
use alloy_trie::TrieAccount;
use alloy_trie::root::state_root_unhashed;
use serde_json::{Value, json};
use synod_worker::Method;

use crate::common::Network;
use crate::common::wallet::{CHAIN_ID, Wallet};

/// Imports two blocks whose headers give 9 wei to wallet 1. Returns the hash of the second one.
fn import(network: &mut Network, balance: u64, parent: impl Fn(Value) -> Value) -> Value {
    begin_import(network, balance);
    let mut hash = Value::Null;
    for number in 0..2 {
        hash = add_block(network, number, number, &parent(hash));
    }
    network.ok(Method::Post, "main/complete", b"");
    hash
}

fn begin_import(network: &mut Network, balance: u64) {
    let owner = Wallet::new(1).address;
    let create = json!({"chain_id": CHAIN_ID, "fork": "paris", "alloc": {owner.to_string(): {"balance": balance}}});
    network.ok(Method::Put, "main", create.to_string().as_bytes());
}

fn add_block(network: &mut Network, number: u64, timestamp: u64, parent: &Value) -> Value {
    let account = TrieAccount { balance: U256::from(9), ..TrieAccount::default() };
    let root = state_root_unhashed([(Wallet::new(1).address, account)]);
    add_block_with_root(network, number, timestamp, parent, root)
}

fn add_block_with_root(network: &mut Network, number: u64, timestamp: u64, parent: &Value, root: B256) -> Value {
    let header = json!({
        "number": number, "timestamp": timestamp, "gasLimit": 1, "miner": Address::ZERO, "stateRoot": root, "parentHash": parent,
    });
    network.ok(Method::Post, "main/blocks", header.to_string().as_bytes());
    network.ok(Method::Post, "main/blocks/close", b"")["hash"].take()
}

fn importing(revision: u8) -> Network {
    Network::new(&json!({"instances": [], "import": true, "revision": revision}))
}

fn revised(head: &Value, revision: u8) -> Value {
    json!({"instances": settings(head)["instances"], "import": true, "revision": revision})
}

const SAME_FORKS: &[u8] = br#"{"forks": [{"fork": "paris", "block": 0}]}"#;

fn settings(head: &Value) -> Value {
    json!({"instances": [{"name": "main", "chain_id": CHAIN_ID, "continues": head}]})
}

#[test]
fn the_next_block_follows_the_imported_ones() {
    let mut network = Network::empty();
    let head = import(&mut network, 9, |parent| parent);
    assert!(network.configure(&settings(&json!(B256::ZERO))).unwrap_err().contains("the import ends with block"));
    network.configure(&settings(&head)).unwrap();
    network.result("eth_sendRawTransaction", json!([Wallet::new(1).send(0, Address::repeat_byte(0xbb), 4, [])]));
    assert_eq!(network.result("eth_getBlockByNumber", json!(["0x2"]))["parentHash"], head);
    let balances = ["0x1", "0x2"].map(|block| network.result("eth_getBalance", json!([Wallet::new(1).address, block])));
    assert_eq!(balances, ["0x9", "0x5"]);
    assert_eq!(network.refused(Method::Post, "main/complete", b"").0, 403);
}

#[test]
fn a_continued_chain_is_protected_like_a_new_one() {
    for (revision, is_protected) in [(4, false), (5, true)] {
        let mut network = importing(revision);
        let head = import(&mut network, 9, |parent| parent);
        let mut settings = revised(&head, revision);
        settings["policy"] = "confidential".into();
        network.configure(&settings).unwrap();
        assert_eq!(network.result("access_getRules", json!([Address::ZERO]))["constantGas"], is_protected);
    }
}

#[test]
fn another_state_or_history_is_refused() {
    let rows = [(1_000, true, "first state does not have the root"), (9, false, "block 1 does not follow block 0")];
    for (balance, is_linked, reason) in rows {
        let mut network = Network::empty();
        let head = import(&mut network, balance, |parent| if is_linked { parent } else { Value::Null });
        assert!(network.configure(&settings(&head)).unwrap_err().contains(reason));
    }

    // Only the last block names another state.
    let mut network = Network::empty();
    begin_import(&mut network, 9);
    let parent = add_block(&mut network, 0, 0, &Value::Null);
    let head = add_block_with_root(&mut network, 1, 1, &parent, B256::repeat_byte(7));
    network.ok(Method::Post, "main/complete", b"");
    assert!(network.configure(&settings(&head)).unwrap_err().contains("last state does not have the root"));
}

#[test]
fn an_import_grows_until_members_continue_it() {
    let mut network = importing(3);
    let early = import(&mut network, 9, |parent| parent);
    network.ok(Method::Post, "main/reopen", SAME_FORKS);
    let head = add_block(&mut network, 2, 2, &early);
    assert!(network.configure(&revised(&head, 3)).unwrap_err().contains("no complete import"));
    network.ok(Method::Post, "main/complete", b"");
    assert!(network.configure(&revised(&early, 3)).unwrap_err().contains("the import ends with block"));
    network.configure(&revised(&head, 3)).unwrap();
    assert_eq!(network.refused(Method::Post, "main/reopen", SAME_FORKS).1, "InstanceIsLive");
}

#[test]
fn a_reopened_import_is_verified_again() {
    let mut network = importing(3);
    import(&mut network, 9, |parent| parent);
    network.ok(Method::Post, "main/reopen", SAME_FORKS);
    assert_eq!(network.refused(Method::Post, "main/alloc", b"{}").1, "ImportHasBegun");
    let head = add_block(&mut network, 2, 2, &Value::Null);
    network.ok(Method::Post, "main/complete", b"");
    assert!(network.configure(&revised(&head, 3)).unwrap_err().contains("block 2 does not follow block 1"));
}

#[test]
fn reopening_needs_revision_3_and_the_importer() {
    for (revision, code) in [(2, "RevisionTooOld"), (3, "NotTheImporter")] {
        let mut network = importing(revision);
        import(&mut network, 9, |parent| parent);
        network.actor.id = synod_types::ActorId([0x77; 32]);
        assert_eq!(network.refused(Method::Post, "main/reopen", SAME_FORKS).1, code);
    }
}

#[test]
fn reopening_changes_only_the_forks_of_later_blocks() {
    let mut network = importing(3);
    let early = import(&mut network, 9, |parent| parent);
    let shanghai_at = |time: u64| {
        json!({"forks": [{"fork": "paris", "block": 0}, {"fork": "shanghai", "timestamp": time}]}).to_string()
    };
    assert_eq!(network.refused(Method::Post, "main/reopen", shanghai_at(1).as_bytes()).1, "BlockDiffers");
    network.ok(Method::Post, "main/reopen", shanghai_at(2).as_bytes());
    add_block(&mut network, 2, 2, &early);
    let has_push0 = |block| network.rpc("eth_call", json!([{"data": "0x5f"}, block])).get("result").is_some();
    assert_eq!(["0x1", "0x2"].map(has_push0), [false, true]);
}

#[test]
fn the_importer_schedules_no_fork_of_live_blocks() {
    let mut network = importing(3);
    let head = import(&mut network, 9, |parent| parent);
    let forks = br#"{"forks": [{"fork": "paris", "block": 0}, {"fork": "osaka", "block": 2}]}"#;
    network.ok(Method::Post, "main/reopen", forks);
    network.ok(Method::Post, "main/complete", b"");
    for (fork, has_clz) in [("cancun", false), ("osaka", true)] {
        let mut settings = revised(&head, 3);
        settings["instances"][0]["fork"] = fork.into();
        network.configure(&settings).unwrap();
        let response = network.rpc("eth_call", json!([{"data": "0x5f1e"}, "latest"]));
        assert_eq!(response.get("result").is_some(), has_clz, "{fork}: {response}");
    }
}

#[test]
fn seconds_follow_nanoseconds_from_revision_3_on() {
    const NANOSECONDS: u64 = 1_600_000_000_123_456_789;
    let mut network = importing(2);
    let wallet = Wallet::new(1);
    let create = json!({"chain_id": CHAIN_ID, "fork": "paris", "alloc": {wallet.address.to_string(): {"balance": 9}}});
    network.ok(Method::Put, "main", create.to_string().as_bytes());
    let head = add_block(&mut network, 0, NANOSECONDS, &Value::Null);
    network.ok(Method::Post, "main/complete", b"");
    let now = network.time.seconds();
    for (nonce, revision, expected) in [(0, 2, NANOSECONDS..=NANOSECONDS), (1, 3, now..=now + 60)] {
        network.configure(&revised(&head, revision)).unwrap();
        // This code returns TIMESTAMP.
        let in_call = network.result("eth_call", json!([{"data": "0x425f5260205ff3"}, "latest"]));
        network.result("eth_sendRawTransaction", json!([wallet.send(nonce, Address::ZERO, 0, [])]));
        let in_block = network.result("eth_getBlockByNumber", json!(["latest"]))["timestamp"].take();
        for time in [in_call, in_block] {
            let time: U256 = serde_json::from_value(time).unwrap();
            assert!(expected.contains(&time.to()), "revision {revision}: {time}");
        }
    }
}
