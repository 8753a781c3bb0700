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

    /// Logs `wallet` in with the holder's signature.
    fn log_in_contract(&mut self, wallet: Address) -> Client {
        let message = self.contract_message(wallet);
        let token = self.result(&org(HOLDER), "synod_login", signed(HOLDER, &message));
        Client { path: format!("main/t/{}", token.as_str().unwrap()), ..org(HOLDER) }
    }

    /// Whether the login of `client` still proves `account`.
    #[track_caller]
    fn is_logged_in(&mut self, client: &Client, account: Address, desk: Address) -> bool {
        let result = self.call(client, desk, position_of(account));
        if let Err(message) = &result {
            assert_contains(message, "log in again");
        }
        result.is_ok()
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
fn a_login_ends_when_its_signer_leaves_the_wallet() {
    let mut world = new_world();
    let desk = world.protected_desk(&owner_rules());
    let wallet = world.desk();
    let client = world.log_in_contract(wallet);
    assert!(world.is_logged_in(&client, wallet, desk));
    world.transact(ADMIN, wallet, set_position(address(HOLDER), 0));
    assert!(!world.is_logged_in(&client, wallet, desk));
}

/// The contract runs for each request, so even a trivial one must wait for its actor's turn.
#[test]
fn requests_with_the_login_of_a_contract_count_as_long() {
    let mut world = new_world();
    let wallet = world.desk();
    let body = json!({"id": 1, "method": "eth_blockNumber", "params": []}).to_string();
    for (client, expected) in [(org(HOLDER), false), (world.log_in_contract(wallet), true)] {
        let synod_worker::Plan::Read(query) = world.network.plan(Method::Post, &client.path, body.as_bytes()) else {
            panic!("the request is no read")
        };
        let reader = world.network.worker.reader();
        assert_eq!(reader.frontend(crate::common::EVM).unwrap().takes_long(&query), expected);
    }
}

#[test]
fn an_account_ends_its_own_present_logins() {
    let end_logins = input("endLogins()", &[]);
    let mut world = world_of_revision_3();
    let desk = world.protected_desk(&owner_rules());
    let wallet = world.desk();
    let of_wallet = world.log_in_contract(wallet);
    let of_holder = world.log_in(HOLDER, HOLDER);
    assert!(!world.succeeds(HOLDER, REGISTRY, end_logins.clone()), "revision 3 lacks the function");

    world.vote(json!({}));
    world.transact(ADMIN, wallet, forward(Scheme::Call, REGISTRY, &end_logins));
    assert!(!world.is_logged_in(&of_wallet, wallet, desk));
    assert!(world.is_logged_in(&of_holder, address(HOLDER), desk));

    for _ in 0..2 {
        world.wait(1);
        let later = world.log_in(RIVAL, HOLDER);
        assert!(world.is_logged_in(&later, address(HOLDER), desk));
        world.transact(HOLDER, REGISTRY, end_logins.clone());
        assert!(!world.is_logged_in(&later, address(HOLDER), desk));
    }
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
