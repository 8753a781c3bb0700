//! Privacy groups on an instance with access rules.

use super::public::{GROUP, STATICCALL, group_sender, relay, revised, words};
use super::*;

fn with_access(access: Value) -> Value {
    let mut settings = revised("confidential", 3);
    settings["instances"][0]["access"] = access;
    settings
}

fn actor(party: u8) -> String {
    ActorId([party; 32]).to_hex()
}

#[test]
fn a_group_has_only_the_rights_of_its_own_address() {
    let mut network = Network::new(&with_access(json!({})));
    let cell = network.as_party(1).send_public(0, TxKind::Create, CELL.parse().unwrap());
    network.send_public(1, cell, word(5));
    let (group, _) = network.deploy_cell(1, &GROUP);

    // The first word of a refusal begins with the selector of `Error(string)`.
    let refusal = [&hex!("08c379a0")[..], &[0; 28], &word(0), &word(45)].concat();
    network.result("access_setRules", json!([cell, {"readers": [actor(1), account(1)]}]));
    assert_eq!(network.ask_privately(relay(cell, STATICCALL), Bytes::new()), json!(Bytes::from(refusal)));

    network.result("access_setRules", json!([cell, {"readers": [group_sender(&group)]}]));
    assert_eq!(network.ask_privately(relay(cell, STATICCALL), Bytes::new()), words([5, 1, 45]));
}

#[test]
fn a_public_table_does_not_bind_a_private_contract() {
    let mut network =
        Network::new(&with_access(json!({"contracts": {account(1).create(0).to_string(): {"rules": {}}}})));
    let (group, cell) = network.deploy_cell(1, &GROUP);
    assert_eq!(cell, account(1).create(0));
    assert_eq!(network.send_private(1, &GROUP, cell.into(), word(6))["status"], "0x1");
    assert_eq!(network.read_cell(1, &group, cell), word(6));
}

#[test]
fn only_deployers_create_private_contracts() {
    let mut network = Network::new(&with_access(json!({"deployers": [actor(1)]})));
    let creation = Private::new(2, &GROUP, 0, TxKind::Create, CELL.parse().unwrap());
    let (_, message) = network.as_party(2).error("eea_sendRawTransaction", json!([creation.signed()]));
    assert!(message.contains("as a deployer"), "{message}");

    // Creates an empty contract, and returns its address.
    let factory = "60098060095f395ff35f5f5ff05f52595ff3".parse().unwrap();
    let mut deployed = network.send_private(1, &To::Parties(vec![2]), TxKind::Create, factory);
    let factory: Address = serde_json::from_value(deployed["contractAddress"].take()).unwrap();
    assert_eq!(network.send_private(2, &To::Parties(vec![1]), factory.into(), Bytes::new())["output"], json!(word(0)));
    let created = network.send_private(1, &To::Parties(vec![2]), factory.into(), Bytes::new());
    assert_eq!(created["output"], json!(factory.create(1).into_word()));
}

#[test]
fn a_regulator_writes_to_no_group() {
    let regulators = json!({actor(2): {"contracts": [], "until": "2030-01-01T00:00:00Z"}});
    let mut network = Network::new(&with_access(json!({"regulators": regulators})));
    let transaction = Private::new(2, &GROUP, 0, account(1).into(), Bytes::new());
    for (method, params) in [
        ("eea_sendRawTransaction", json!([transaction.signed()])),
        ("priv_createPrivacyGroup", json!([{"addresses": keys(&[1, 2])}])),
    ] {
        let (_, message) = network.as_party(2).error(method, params);
        assert!(message.contains("may only read"), "{method}: {message}");
    }
}
