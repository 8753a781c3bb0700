//! Creating, finding and deleting groups, and the assignment of party keys.

use super::*;

fn find(network: &mut Network, party: u8, members: &[u8]) -> Vec<Value> {
    serde_json::from_value(network.as_party(party).result("priv_findPrivacyGroup", json!([keys(members)]))).unwrap()
}

#[test]
fn only_members_find_a_group() {
    let mut network = Network::of_parties();
    let group = json!({"addresses": keys(&[2]), "name": "a \"deal\"", "description": "coffee"});
    let id = network.as_party(1).result("priv_createPrivacyGroup", json!([group]));
    let expected = json!({"privacyGroupId": id, "type": "PANTHEON", "name": "a \"deal\"", "description": "coffee", "members": keys(&[1, 2])});
    assert_eq!(find(&mut network, 2, &[2, 1]), [expected]);
    assert!(find(&mut network, 3, &[1, 2]).is_empty() && find(&mut network, 2, &[2]).is_empty());

    assert_ne!(network.create_group(1, &[1, 2]), id);
    network.deploy_cell(2, &To::Parties(vec![1]));
    let mut types: Vec<_> = find(&mut network, 1, &[1, 2]).iter().map(|group| group["type"].to_string()).collect();
    types.sort();
    assert_eq!(types.concat(), r#""LEGACY""PANTHEON""PANTHEON""#);
}

/// The ID is what `generatePrivacyGroup` of web3js-quorum returns for these keys.
#[test]
fn clients_compute_the_same_id_from_the_parties() {
    let (id, _) = Network::of_parties().deploy_cell(1, &To::Parties(vec![4, 3, 1, 2, 3]));
    assert_eq!(id, "GcrKvHKh8kGG7fdcQ6u5VcUIPGETsi3O1n0V6laU9Q0=");
}

#[test]
fn a_deleted_group_keeps_its_history_and_takes_no_transactions() {
    let mut network = Network::of_parties();
    let group = To::Group(network.create_group(1, &[2]));
    let (id, cell) = network.deploy_cell(2, &group);
    network.send_private(2, &group, cell.into(), word(7));

    assert!(network.as_party(2).error("priv_deletePrivacyGroup", json!([id])).1.contains("has created"));
    assert_eq!(network.as_party(3).error("priv_deletePrivacyGroup", json!([id])), (PRIVACY, NO_SUCH_GROUP.into()));
    assert_eq!(network.as_party(1).result("priv_deletePrivacyGroup", json!([id])), id);

    assert!(find(&mut network, 1, &[1, 2]).is_empty());
    let late = Private::new(1, &group, 0, cell.into(), word(8)).signed();
    assert_eq!(network.error("eea_sendRawTransaction", json!([late])), (PRIVACY, NO_SUCH_GROUP.into()));
    assert_eq!(network.read_cell(2, &id, cell), word(7));

    let (legacy, _) = network.deploy_cell(1, &To::Parties(vec![2]));
    assert!(network.error("priv_deletePrivacyGroup", json!([legacy])).1.contains("has created"));
}

#[test]
fn invalid_groups_are_refused() {
    let mut network = Network::of_parties();
    let many: Vec<_> = (0..=128).collect();
    for (party, group, reason) in [
        (5, json!({"addresses": keys(&[1])}), "has no party key"),
        (1, json!({"addresses": keys(&[9])}), "is not the party key of any organisation"),
        (1, json!({"addresses": keys(&many)}), "at most 128 members"),
        (1, json!({"addresses": ["AQID"]}), "Invalid params: invalid argument 0: expected a party key"),
        (1, json!({"addresses": [], "name": "x".repeat(1025)}), "at most 1024 bytes"),
    ] {
        let (_, message) = network.as_party(party).error("priv_createPrivacyGroup", json!([group]));
        assert!(message.contains(reason), "{message}");
    }
}

#[test]
fn access_follows_the_assignment_of_a_key() {
    let mut network = Network::of_parties();
    let (id, cell) = network.deploy_cell(1, &To::Parties(vec![2]));
    let mut settings = settings("transparent");
    settings["parties"][key(2)] = ActorId([3; 32]).to_hex().into();
    network.configure(&settings).unwrap();
    assert_eq!([2, 3].map(|party| network.read_cell(party, &id, cell)), [Bytes::new(), word(0)]);

    for party in 10..25 {
        settings["parties"][key(party)] = ActorId([3; 32]).to_hex().into();
    }
    assert!(network.configure(&settings).unwrap_err().contains("more than 16 party keys"));
}

#[test]
fn each_instance_has_its_own_groups() {
    let mut settings = settings("transparent");
    settings["instances"].as_array_mut().unwrap().push(json!({"name": "other", "chain_id": 5}));
    let mut network = Network::new(&settings);
    let (id, cell) = network.deploy_cell(1, &To::Parties(vec![2]));
    let mut other = |method: &str, params: Value| {
        let body = json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": params}).to_string();
        network.ok(synod_worker::Method::Post, "other", body.as_bytes())
    };
    let first = Private::new(1, &To::Parties(vec![2]), 0, Address::ZERO.into(), Bytes::new());
    assert!(other("eea_sendRawTransaction", json!([first.signed()])).to_string().contains("invalid chain id"));
    assert!(other("eea_sendRawTransaction", json!([Private { chain_id: 5, ..first }.signed()]))["result"].is_string());
    assert_eq!(other("priv_getCode", json!([id, cell]))["result"], "0x");
}

#[test]
fn one_party_cannot_flood_the_groups_of_another() {
    let mut network = Network::of_parties();
    let group = json!([{"addresses": keys(&[1, 2])}]);
    let request = json!({"jsonrpc": "2.0", "id": 1, "method": "priv_createPrivacyGroup", "params": group});
    for _ in 0..10 {
        network.as_party(1).post(&json!(vec![&request; 100]).to_string());
    }
    assert!(network.error("priv_createPrivacyGroup", group).1.contains("delete one first"));
    network.create_group(2, &[1]);
    assert_eq!(find(&mut network, 2, &[1, 2]).len(), 1_001);
}

/// Each map takes memory and a place in every history file, which no quota counts.
#[test]
fn further_groups_need_no_further_maps() {
    let mut network = Network::of_parties();
    let counts = [2, 3].map(|other| {
        network.deploy_cell(1, &To::Parties(vec![other]));
        network.worker.reader().latest().state.maps().count()
    });
    assert_eq!(counts[0], counts[1]);
}
