//! Settings and requests, and who reads what.

use serde_json::json;
use synod_regtest::{ACTOR, World, council_key, recipient, settings};
use synod_types::ActorId;

use crate::world;

#[test]
fn wrong_settings_are_refused_with_their_cause() {
    let key = settings("")["council"]["keys"][0].as_str().unwrap().to_owned();
    let council = |threshold: u8, keys: &[&str]| json!({"council": {"threshold": threshold, "keys": keys}});
    let private = council_key(1).to_string();
    let mut world = world();
    let header = bitcoin::consensus::encode::serialize_hex(&world.chain.blocks[1].header);
    for (change, words) in [
        (json!({"network": "main"}), "accept_unaudited_code"),
        (json!({"network": "main", "accept_unaudited_code": true}), "for another network"),
        (json!({"network": "testnet"}), "`signet`, `testnet4`"),
        (json!({"checkpoint": {"height": 1, "header": header}}), "multiple of 2016"),
        (json!({"checkpoint": {"height": 2016, "header": header}}), "cannot change"),
        (json!({"checkpoint": {"height": 0, "header": "00"}}), "160 hexadecimal digits"),
        (json!({"token": {"instance": "main", "address": "0x1"}}), "40 hexadecimal digits"),
        (json!({"token": {"instance": "main", "address": format!("0x{}", "11".repeat(20))}}), "after its first mint"),
        (json!({"fee_rate_min": 0}), "1 <= fee_rate_min"),
        (json!({"fee_rate_max": 1_000}), "deposit_min must exceed 169000"),
        (json!({"vault_max": u64::MAX}), "in satoshis"),
        (json!({"new_vault": "x"}), "TXID:INDEX"),
        (json!({"pause": true}), "unknown field `pause`"),
        (council(2, &[&key]), "a threshold from 1"),
        (council(1, &[&key, &format!("{key}/1/*")]), "key 2 of the council is listed twice"),
        (council(1, &[&format!("{key}/0h/*")]), "unhardened"),
        (council(1, &[&format!("{key}/<2;3>/*")]), "one path"),
        (council(1, &[&format!("{key}/7/<0;1>/*")]), "only /<0;1>/*"),
        (council(1, &[&format!("{key}/*),pk({key}")]), "not an extended public key"),
        (council(1, &[&private]), "is a private key"),
        (json!({"vault_max": 10}), "below deposit_min"),
    ] {
        let reason = world.configure(&change).unwrap_err();
        assert!(reason.contains(words) && !reason.contains(&private), "{change}: {reason}");
    }
    world.configure(&council(1, &[&format!("[d34db33f/48h/1h/0h/3h]{key}/0/*")])).unwrap();
    world.mine(7);
    let status = world.status();
    assert_eq!(status.vault.unwrap().address, status.keys[1].vault_address, "another council gets another key");
}

#[test]
fn wrong_requests_are_refused() {
    assert_eq!(World::unconfigured(1).request(ACTOR, "status", None), Err("CustodyNotConfigured".into()));
    let mut world = world();
    let zero = json!({"account": format!("0x{}", "0".repeat(40))}).to_string();
    assert_eq!(world.request(ACTOR, "addresses", Some(zero.as_bytes())), Err("AccountNotValid".into()));
    let bodies =
        [("headers", &[0; 81][..]), ("proofs", &[0xff; 99]), ("relay", b"{}"), ("addresses", b""), ("status", b"")];
    let gets = ["duties", "deposits?before=-1", "watched?from=4294967296", "status?x"].map(|target| (target, None));
    for (target, body) in bodies.map(|(target, body)| (target, Some(body))).into_iter().chain(gets) {
        assert_eq!(world.request(ACTOR, target, body), Err("RequestNotValid".into()), "{target}");
    }
}

#[test]
fn an_actor_reads_only_its_own_deposits_and_withdrawals() {
    let (mut world, other) = (world(), ActorId([7; 32]));
    world.withdraw(1, recipient(1), 10_000, 1_000);
    world.run();
    let deposits = world.request(other, "deposits", None).unwrap();
    assert_eq!((deposits.as_array().unwrap().len(), &deposits[0]["status"]), (1, &json!("reserve")));
    assert_eq!(world.request(other, "withdrawals", None), Ok(json!([])));
    let body = json!({"account": format!("0x{}", "01".repeat(20))}).to_string();
    let mut number = |actor| world.request(actor, "addresses", Some(body.as_bytes())).unwrap()["number"].clone();
    assert_eq!([number(ACTOR), number(other), number(other)], [1, 2, 2]);
    let before = world.state.digest();
    world.address(1);
    assert_ne!(world.state.digest(), before, "a repeated request has a receipt too");
}

#[test]
fn only_the_owners_of_nodes_estimate_fees() {
    let mut world = world();
    let mut estimate = |actor: u8, rate: u64| {
        world
            .request(
                ActorId([actor; 32]),
                "relay",
                Some(json!({"fee_rate": rate, "scanned": u32::MAX}).to_string().as_bytes()),
            )
            .unwrap();
        world.status().fee_rate
    };
    assert_eq!([estimate(9, 50), estimate(1, 999), estimate(2, 7), estimate(3, 9)], [2, 200, 7, 9]);
    let scanned = world.request(ActorId([9; 32]), "status", None).unwrap()["scanned"].as_u64().unwrap();
    assert!(scanned < u64::from(world.status().tip.height - 6), "no report lets a relay skip the vault");
}

/// Nodes and auditors of later releases execute these calls again. Encryption to holders is seeded, and their signatures are not stored.
#[test]
fn the_stored_state_is_unchanged() {
    let mut world = World::released(1, 4);
    world.deposit(1, 50_000_000);
    world.mine(8);
    world.withdraw(1, recipient(1), 1_000_000, 1_000);
    world.replace_node(1, 5);
    world.set_voters(2..=5);
    world.mine(7);
    world.withdraw(1, recipient(2), 1_000_000, 1_000);
    world.withdraw(1, recipient(3), 1_000_000, 1);
    world.replace_node(2, 6);
    world.set_voters(3..=6);
    world.advance();
    world.sign();
    assert_eq!(world.state.digest().to_hex(), "be81f8870a6c3c1a07357ff366f0e09dede9b3b5e549a766277ceddba9e2143a");
}
