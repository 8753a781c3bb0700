//! One request with the tokens of several logins.

use super::*;
use crate::confidential::{allow, note};

/// The organisation whose gateway all these logins use. It has submitted nothing.
const GATEWAY: u8 = 7;

fn logins(world: &mut World, accounts: &[u8]) -> Client {
    let each: Vec<_> = accounts.iter().map(|account| world.log_in(GATEWAY, *account)).collect();
    each.into_iter().reduce(|joined, next| joined.and(&next)).unwrap()
}

#[test]
fn a_call_has_the_rights_of_its_sender_alone() {
    let mut world = new_world();
    let desk = world.protected_desk(&owner_rules());
    let both = logins(&mut world, &[RIVAL, HOLDER]);
    let call = |from: u8| json!([{"from": address(from), "to": desk, "data": holders_position()}]);
    assert_eq!(world.result(&both, "eth_call", call(HOLDER)), json!(B256::from(U256::from(POSITION))));
    assert!(world.result(&both, "eth_estimateGas", call(HOLDER)).is_string());
    assert_contains(&world.error(&both, "eth_call", call(RIVAL)), "access rules: ");
    // Without `from`, the first login counts.
    assert!(!world.is_admitted(&both, desk, holders_position()));
    world.assert_unauthorized(&both, "eth_call", call(READER), "log that account in too");
}

#[test]
fn each_account_has_its_balance() {
    let mut world = new_world();
    let both = logins(&mut world, &[RIVAL, HOLDER]);
    let balances =
        [RIVAL, HOLDER, READER].map(|account| world.result(&both, "eth_getBalance", json!([address(account)])));
    assert_eq!(balances, ["0xffffffffffff", "0xffffffffffff", "0x0"]);

    let payment = |from: u8| json!({"from": address(from), "to": address(ADMIN), "value": "0x5"});
    let simulation = json!([{"blockStateCalls": [{"calls": [payment(RIVAL), payment(HOLDER)]}]}]);
    assert_eq!(world.result(&both, "eth_simulateV1", simulation)[0]["calls"][1]["status"], "0x1");
    assert_eq!(world.result(&both, "eth_estimateGas", json!([payment(HOLDER)])), "0x5208");
}

#[test]
fn records_are_those_that_any_login_may_read() {
    let mut world = new_world();
    let desk = world.protected_desk(&json!({"functions": {OFFER: ["everyone"]}, "events": {OFFERED: ["maker"]}}));
    for maker in [HOLDER, RIVAL, READER] {
        world.transact(ADMIN, desk, offer(address(maker), Address::ZERO));
    }
    let sent = world.transact(HOLDER, desk, offer(address(ADMIN), Address::ZERO));
    let both = logins(&mut world, &[RIVAL, HOLDER]);
    assert_eq!(world.count_logs(&both, desk), 2);
    assert!(world.sees_transaction(&both, sent));
    assert_ne!(world.receipt(&both, sent)["gasUsed"], "0x0");
}

#[test]
fn a_later_login_reads_a_transaction_by_the_contracts_rule() {
    let mut world = new_world();
    let proxy = world.proxy();
    world.transact(ADMIN, proxy, allow(word(address(ADMIN)), word(address(READER)), true));
    let noted = world.transact(ADMIN, proxy, note(0, B256::ZERO));
    let (without, with) = (logins(&mut world, &[RIVAL, HOLDER]), logins(&mut world, &[READER]));
    assert!(!world.sees_transaction(&without, noted) && world.sees_transaction(&without.and(&with), noted));
}

/// The table admits one account, and the contract's own rule the other.
#[test]
fn the_rights_of_two_logins_do_not_combine() {
    let mut world = new_world();
    let notes = world.notes;
    world.transact(ADMIN, notes, allow(U256::ZERO, word(address(RIVAL)), true));
    world.transact(ADMIN, notes, note(1, B256::ZERO));
    let sent_by_rival = world.transact(RIVAL, notes, note(1, B256::ZERO));
    let rules = |readers: &[u8]| json!({"readers": Vec::from_iter(readers.iter().map(|reader| address(*reader)))});
    world.protect(notes, &rules(&[HOLDER]));
    let both = logins(&mut world, &[HOLDER, RIVAL]);
    assert_eq!(world.count_logs(&both, notes), 0);
    assert_eq!(world.receipt(&both, sent_by_rival)["logs"], json!([]));

    world.protect(notes, &rules(&[HOLDER, RIVAL]));
    assert_eq!(world.count_logs(&both, notes), 2);
}

/// A reader counts how many lookups fit into one batch.
#[test]
fn many_logins_do_not_reveal_a_hidden_transaction() {
    let mut world = new_world();
    let notes = world.notes;
    let hidden = world.transact(ADMIN, notes, note(0b111, B256::ZERO));
    let all = logins(&mut world, &Vec::from_iter(100..132));
    let [of_hidden, of_absent] = [hidden, B256::ZERO].map(|hash| {
        let lookup = json!({"id": 1, "method": "eth_getTransactionByHash", "params": [hash]});
        String::from_utf8(world.post(&all, &json!(vec![lookup; 120])).body.to_vec()).unwrap()
    });
    assert!(of_hidden.contains("-32005") && of_hidden == of_absent, "{of_hidden}\n{of_absent}");
}

#[test]
fn one_invalid_token_fails_the_request() {
    let mut world = new_world();
    let [holder, rival] = [HOLDER, RIVAL].map(|account| world.log_in(GATEWAY, account));
    let foreign = world.log_in(READER, READER);
    let logs = json!([{"fromBlock": "0x0"}]);
    world.assert_unauthorized(&holder.and(&foreign), "eth_getLogs", logs.clone(), "log in again");
    world.result(&holder.and(&rival).and(&holder), "eth_getLogs", logs.clone());
    world.result(&rival, "synod_revoke", json!([]));
    world.assert_unauthorized(&holder.and(&rival), "eth_getLogs", logs, "log in again");
}

#[test]
fn a_revocation_ends_all_logins() {
    let mut world = new_world();
    let [holder, rival, reader] = [HOLDER, RIVAL, READER].map(|account| world.log_in(GATEWAY, account));
    world.result(&holder, "synod_revoke", json!([]));
    let all = holder.and(&rival).and(&reader);
    let request = |method: &str| json!({"id": method, "method": method, "params": [address(HOLDER), "pending"]});
    let body = json!([request("synod_revoke"), request("synod_revoke"), request("eth_getTransactionCount")]);
    let answers: Value = serde_json::from_slice(&world.post(&all, &body).body).unwrap();
    assert_eq!(answers[0]["result"], true, "{answers}");
    assert_eq!((&answers[1]["error"]["code"], &answers[2]["result"]), (&json!(UNAUTHORIZED), &json!("0x0")));
    for login in [rival, reader, all] {
        world.assert_unauthorized(&login, "synod_revoke", json!([]), "log in again");
    }
}

#[test]
fn a_path_has_up_to_32_whole_tokens() {
    let mut world = new_world();
    let token = world.log_in(GATEWAY, HOLDER).path.replace("main/t/", "");
    for (tokens, status) in
        [(token.repeat(32), 200), (token.repeat(33), 403), (format!("{token}ab"), 403), (String::new(), 403)]
    {
        let client = Client { path: format!("main/t/{tokens}"), ..org(GATEWAY) };
        assert_eq!(world.post(&client, &json!({"id": 1, "method": "eth_chainId"})).status, status);
    }
}
