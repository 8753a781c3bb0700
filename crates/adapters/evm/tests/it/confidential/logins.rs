//! Logins and their tokens.

use std::time::Duration;

use synod_kv::{Lookup, MapName};

use super::*;

fn is_valid(world: &mut World, client: &Client) -> bool {
    let answer = world.rpc(client, "eth_getBalance", json!([address(1)]));
    assert!(answer["result"] == "0xffffffffffff" || answer["error"]["code"] == UNAUTHORIZED, "{answer}");
    answer["error"].is_null()
}

#[test]
fn wrong_messages_are_refused() {
    let mut world = World::new();
    let message = world.message(1, 1);
    let rows = [
        (message.replace("Chain ID: 1337", "Chain ID: 1"), "is for chain 1,"),
        (message.replace(LOGIN_STATEMENT, "Welcome to our shop."), "the statement must be"),
        (message.replace("14T23", "14T22"), "has expired"),
        (message.replace("14T23", "15T23"), "within 24 hours"),
        (message.replace("Expiration Time", "Not Before"), "`Expiration Time` is missing"),
        (message.replace("Version: 1", "Version: 2"), "`Version`"),
        (format!("{message}\nNot Before: 2023-11-14T23:00:00Z"), "not valid yet"),
        (format!("{message}\nResources:\n- https://dapp.example/only-this"), "resources"),
        (format!("{}{message}", "a".repeat(2_000)), "longer than"),
        (world.message(2, 1), "does not belong to this organisation"),
        (world.message(1, 2), "has not signed it"),
    ];
    for (wrong, words) in rows {
        world.assert_unauthorized(&org(1), "synod_login", signed(1, &wrong), words);
    }
    for end in 0..message.len() {
        world.assert_unauthorized(&org(1), "synod_login", signed(1, &message[..end]), "login refused");
    }
    world.result(&org(1), "synod_login", signed(1, &format!("{message}\nRequest ID: 7")));
}

#[test]
fn tokens_work_only_for_their_organisation() {
    let mut world = World::new();
    let client = world.log_in(1, 1);
    assert!(is_valid(&mut world, &client));
    let thief = Client { actor: org(2).actor, ..client.clone() };
    assert!(!is_valid(&mut world, &thief));
    world.assert_unauthorized(&thief, "synod_revoke", json!([]), "another organisation");
    for place in "main/t/".len()..client.path.len() {
        let mut forged = client.clone();
        forged.path.replace_range(place..=place, if &client.path[place..=place] == "0" { "1" } else { "0" });
        assert!(!is_valid(&mut world, &forged), "digit {place}");
    }
}

#[test]
fn revoked_logins_cannot_be_repeated() {
    let mut world = World::new();
    let client = world.log_in(1, 1);
    assert_eq!(world.result(&client, "synod_revoke", json!([])), true);
    assert!(!is_valid(&mut world, &client));
    let again = signed(1, &world.message(1, 1));
    world.assert_unauthorized(&org(1), "synod_login", again, "used already");
}

#[test]
fn logins_expire_and_leave_the_state() {
    let mut world = World::new();
    let [client, ..] = [1, 2, 3].map(|account| world.log_in(1, account));
    world.network.time = world.network.time.after(Duration::from_secs(3_599));
    assert!(is_valid(&mut world, &client));
    world.network.time = world.network.time.after(Duration::from_secs(1));
    assert!(!is_valid(&mut world, &client));

    let later = world.message(1, 1).replace("14T23", "15T01");
    world.result(&client, "synod_login", signed(1, &later));
    let state = &world.network.worker.reader().latest().state;
    assert_eq!(state.range(&MapName::from_static("evm.logins"), ..).count(), 1);
}

#[test]
fn tokens_work_only_on_their_instance() {
    let mut two = settings("confidential");
    two["instances"].as_array_mut().unwrap().push(json!({"name": "second", "chain_id": 2}));
    let mut world = World::with(&two);
    let client = world.log_in(1, 1);
    assert!(!is_valid(&mut world, &Client { path: client.path.replace("main", "second"), ..client }));
}
