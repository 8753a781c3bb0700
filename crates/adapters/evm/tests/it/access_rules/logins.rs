//! Contract accounts log in by ERC-1271.

use synod_worker::Method;

use super::*;
use crate::confidential::signed;

const INVALID: &str = "has not signed it";

impl World {
    /// The holder's message for a login of `contract`.
    fn contract_message(&mut self, contract: Address) -> String {
        self.message(HOLDER, HOLDER).replace(&address(HOLDER).to_string(), &contract.to_string())
    }
}

#[test]
fn a_contract_judges_the_signature_of_its_login() {
    let mut world = new_world();
    let desk = world.protected_desk(&owner_rules());
    // Its table does not open `isValidSignature`, but the nodes' own call is exempt.
    let wallet = world.protected_desk(&json!({}));
    let message = world.contract_message(wallet);
    assert_contains(&world.error(&org(HOLDER), "synod_login", signed(RIVAL, &message)), INVALID);

    let token = world.result(&org(HOLDER), "synod_login", signed(HOLDER, &message));
    let client = Client { path: format!("main/t/{}", token.as_str().unwrap()), ..org(HOLDER) };
    assert!(world.is_admitted(&client, desk, position_of(wallet)));
    assert!(!world.is_admitted(&client, desk, holders_position()), "the login is not that of the signer");
    assert_contains(&world.error(&org(HOLDER), "synod_login", signed(HOLDER, &message)), "used already");
}

#[test]
fn only_the_exact_answer_of_a_contract_counts() {
    let mut world = new_world();
    let accepts = "631626ba7e60e01b5f5260205ff3";
    for (code, is_accepted) in [
        (accepts, true),
        ("00", false),
        ("fe", false),
        // Returns true; echoes its input; reverts with the right word.
        ("60015f5260205ff3", false),
        ("365f5f37365ff3", false),
        ("631626ba7e60e01b5f5260205ffd", false),
    ] {
        let contract = world.install(code);
        let params = json!([world.contract_message(contract), "0x"]);
        assert_eq!(world.rpc(&org(HOLDER), "synod_login", params)["result"].is_string(), is_accepted, "{code}");
    }
    let contract = world.install(accepts);
    let too_long = json!([world.contract_message(contract), Bytes::from(vec![0; (8 << 10) + 1])]);
    assert_contains(&world.error(&org(HOLDER), "synod_login", too_long), INVALID);

    // The identity contract echoes its input too, and has no code.
    let precompile = json!([world.contract_message(Address::with_last_byte(4)), "0x"]);
    assert_contains(&world.error(&org(HOLDER), "synod_login", precompile), INVALID);
}

#[test]
fn the_logins_of_one_request_have_bounded_work() {
    let mut world = new_world();
    let burner = world.install("fe");
    let login = json!({"id": 1, "method": "synod_login", "params": [world.contract_message(burner), "0x"]});
    world.network.actor = org(HOLDER).actor;
    let body = json!(vec![login; 30]).to_string();
    let synod_worker::Plan::Execute { calls, .. } = world.network.plan(Method::Post, "main", body.as_bytes()) else {
        panic!("the logins are not ordered")
    };
    let replies = world.network.execute(calls);
    assert!(replies.iter().map(|reply| reply.gas).sum::<u64>() < 70_000_000);
    assert_eq!((replies[0].status, replies[29].status), (200, 503));
}
