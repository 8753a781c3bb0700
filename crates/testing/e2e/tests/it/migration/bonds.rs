//! A locked bond for each node. A node without one would have a deadline, which would pass.

use serde_json::json;
use synod_e2e::Sandbox;

use super::network::{read_notes, write_notes};
use crate::bonds::Bonded;
use crate::stock_tools::account;

pub fn record(sandbox: Sandbox) -> Sandbox {
    let bonded = Bonded::new(sandbox);
    let keys: Vec<_> = bonded.sandbox.nodes.iter().map(|node| bonded.lock_for(node.id)).collect();
    write_notes(&bonded.sandbox, "bonds", &json!({"token": bonded.token, "contract": bonded.contract, "keys": keys}));
    bonded.sandbox
}

/// The old bonds are locked, and voters report a new one. When members end bonds, the depositor gets the old ones back.
pub fn check(sandbox: Sandbox) -> Sandbox {
    let notes = read_notes(&sandbox, "bonds");
    let keys: Vec<String> = serde_json::from_value(notes["keys"].clone()).unwrap();
    let bonded = Bonded {
        depositor: account(&sandbox, 0),
        token: notes["token"].as_str().unwrap().into(),
        contract: notes["contract"].as_str().unwrap().into(),
        sandbox,
    };
    assert_eq!(bonded.balance(&bonded.contract), "400");
    for key in &keys {
        bonded.assert_not_paid(key, "neither released nor forfeited");
    }
    bonded.lock(&"ab".repeat(32));

    let before = depositor_balance(&bonded);
    bonded.set_rule(0, 1);
    for key in &keys {
        bonded.await_status(key, "released");
        bonded.pay_out(key);
    }
    assert_eq!(depositor_balance(&bonded), before + 400);
    assert_eq!(bonded.balance(&bonded.contract), "100", "the new bond remains");
    bonded.sandbox
}

/// `cast` appends an approximation to a large number.
fn depositor_balance(bonded: &Bonded) -> u128 {
    bonded.balance(&bonded.depositor.address).split(' ').next().unwrap().parse().unwrap()
}
