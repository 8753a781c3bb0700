//! Members restrict who creates contracts.

use super::*;

const NOT_LISTED: &str = "not listed this organisation as a deployer";

fn restricted_world() -> World {
    World::with(&with_access(json!({"deployers": [actor(ADMIN)]})))
}

#[test]
fn the_submitter_of_a_creation_must_be_listed() {
    let mut world = restricted_world();
    let raw = Wallet::new(RIVAL).send(0, TxKind::Create, 0, desk_code(""));
    assert_contains(&world.error(&org(RIVAL), "eth_sendRawTransaction", json!([raw])), NOT_LISTED);
    for method in ["eth_call", "eth_estimateGas"] {
        world.assert_unauthorized(&org(RIVAL), method, json!([{"data": desk_code("")}]), NOT_LISTED);
    }
    let hash = world.block(vec![(ADMIN, raw)])[0];
    assert_eq!(world.receipt(&org(ADMIN), hash)["status"], "0x1");
}

#[test]
fn factories_create_only_for_deployers() {
    let mut world = restricted_world();
    let factory = world.desk();
    assert_contains(&world.call(&org(RIVAL), factory, create(&[0])).unwrap_err(), NOT_LISTED);
    let salted = Bytes::from(vec![0; 33]);
    for (sender, expected) in [(RIVAL, false), (ADMIN, true)] {
        assert_eq!(world.succeeds(sender, factory, create(&[0])), expected);
        assert_eq!(world.succeeds(sender, CREATE2_PROXY, salted.clone()), expected);
    }

    world.vote(json!({}));
    assert!(world.succeeds(RIVAL, factory, create(&[0])));
}

#[test]
fn the_list_does_not_apply_under_the_transparent_policy() {
    let mut settings = with_access(json!({"deployers": [actor(ADMIN)]}));
    settings["policy"] = "transparent".into();
    let mut world = restricted_world();
    world.network.configure(&settings).unwrap();
    assert!(world.succeeds(RIVAL, TxKind::Create, desk_code("")));
}
