//! Bonds in a real token: a liar loses its own, and a node that leaves gets it back.

use std::fs;

use serde_json::Value;
use synod_e2e::{Finished, LiarRole, Sandbox, join_node, leader, wait_until, write_until};

use crate::stock_tools::{Account, account, cast};

const FUND: &str = "0x00000000000000000000000000000000000000f0";

/// A network whose nodes need 100 of a token, all of which the first account has.
pub struct Bonded {
    pub sandbox: Sandbox,
    pub depositor: Account,
    pub token: String,
    pub contract: String,
}

impl Bonded {
    pub fn new(sandbox: Sandbox) -> Self {
        let contracts: Value =
            serde_json::from_slice(&fs::read(synod_tools::npm().join("contracts.json")).unwrap()).unwrap();
        let (depositor, code) = (account(&sandbox, 0), contracts["Token"]["bytecode"].as_str().unwrap());
        let deployed = cast(&sandbox, &["send", "--json", "--private-key", &depositor.key, "--create", code]);
        let token = deployed.succeeded().json()["contractAddress"].as_str().unwrap().to_owned();
        let mut bonded = Self { sandbox, depositor, token, contract: String::new() };
        bonded.set_rule(100, 3_600);
        bonded.contract = bonded.listed()["contract"].as_str().unwrap().to_owned();
        bonded.send(&bonded.token, &["approve(address,uint256)", &bonded.contract, "1000"]).succeeded();
        bonded
    }

    pub fn set_rule(&self, amount: u64, notice: u64) {
        let rule = format!(
            "instance = 'main', token = '{}', amount = '{amount}', notice_seconds = {notice}, fund = '{FUND}'",
            self.token
        );
        self.sandbox.decide(&format!("action = 'set_bond'\nvalue = {{ {rule} }}"));
    }

    fn send(&self, to: &str, call: &[&str]) -> Finished {
        cast(&self.sandbox, &[&["send", "--private-key", &self.depositor.key, to], call].concat())
    }

    pub fn balance(&self, owner: &str) -> String {
        let read = cast(&self.sandbox, &["call", &self.token, "balanceOf(address)(uint256)", owner]);
        read.succeeded().stdout.trim().to_owned()
    }

    pub fn listed(&self) -> Value {
        self.sandbox.synod(&["node", "bonds", "--json"]).succeeded().json()
    }

    pub fn await_status(&self, key: &str, status: &str) {
        let has_status = |bond: &Value| bond["key"] == key && bond["status"] == status;
        wait_until(status, || self.listed()["bonds"].as_array()?.iter().any(has_status).then_some(()));
    }

    pub fn lock(&self, key: &str) {
        self.send(&self.contract, &["lock(bytes32)", key]).succeeded();
        self.await_status(key, "locked");
    }

    /// Locks the bond of a founder, and returns its key.
    pub fn lock_for(&self, node: u64) -> String {
        let key = wait_until("the node has a deadline", || {
            let listed = self.listed();
            Some(listed["missing"].as_array()?.iter().find(|it| it["node"] == node)?["key"].as_str()?.to_owned())
        });
        self.lock(&key);
        key
    }

    pub fn assert_not_paid(&self, key: &str, reason: &str) {
        let refused = self.send(&self.contract, &["payOut(bytes32)", key]);
        assert!(refused.status != 0 && refused.stderr.contains(reason), "{}", refused.stderr);
    }

    /// The contract learns of a decision in the block after it.
    pub fn pay_out(&self, key: &str) {
        wait_until("the bond is paid out", || {
            (self.send(&self.contract, &["payOut(bytes32)", key]).status == 0).then_some(())
        });
        self.assert_not_paid(key, "already paid out");
    }
}

#[test]
fn the_bond_of_a_liar_is_frozen_and_forfeited_once() {
    let bonded = Bonded::new(Sandbox::with_lying(&[
        "--nodes",
        "5",
        "--members",
        "5",
        "--cosigned=false",
        "--policy",
        "transparent",
    ]));
    let (sandbox, liar) = (&bonded.sandbox, leader(&bonded.sandbox).id);
    let key = bonded.lock_for(liar);
    let write = |_liar| drop(sandbox.synod(&["log", "put", "--key", "1", "--message", "in two histories"]));
    sandbox.catch_node(liar, LiarRole::Leader, "equivocate", write);
    write_until("the liar is convicted", || {
        write(liar);
        (sandbox.synod(&["node", "proofs", "--json"]).json()["proofs"][0]["consequence"] == "eject").then_some(())
    });
    bonded.await_status(&key, "frozen");
    bonded.assert_not_paid(&key, "neither released nor forfeited");
    let page = sandbox.shell("curl -s $SYNOD_RPC_URL/console/constitution").stdout;
    assert!(page.contains(&key) && page.contains(">frozen<"), "{page}");

    sandbox.decide(&format!("action = 'settle_bond'\nbond = '{key}'\nforfeit = true"));
    leader(sandbox).kill();
    bonded.pay_out(&key);
    assert_eq!([FUND, &bonded.contract].map(|owner| bonded.balance(owner)), ["100", "0"]);
    let honest = sandbox.nodes[leader(sandbox).id as usize - 1].dir.display().to_string();
    sandbox.synod(&["ledger", "replay", &honest]).succeeded();
}

#[test]
fn a_node_needs_a_bond_to_join_and_gets_it_back_after_the_notice() {
    let bonded = Bonded::new(Sandbox::with_arguments(&["--cosigned", "--policy", "transparent"]));
    let sandbox = &bonded.sandbox;
    let (_, proposal) = join_node(sandbox, 5, "127.0.0.1:1");
    let (file, member) = (proposal.display().to_string(), sandbox.dir.join("members/member-1").display().to_string());
    let refused = sandbox.synod(&["proposal", "submit", &file, "--identity", &member]).stderr;
    let (_, rest) =
        refused.split_once("no bond of 100 is locked for the node key ").unwrap_or_else(|| panic!("{refused}"));
    let key = &rest[..64];
    bonded.lock(key);
    synod_e2e::decide(&sandbox.dir, &proposal);
    wait_until("the bond is the node's", || (bonded.listed()["bonds"][0]["node"] == 5).then_some(()));
    bonded.assert_not_paid(key, "neither released nor forfeited");

    for (instance, token, reason) in [("mian", &*bonded.token, "no live instance mian"), ("main", FUND, "has no code")]
    {
        let rule =
            format!("instance = '{instance}', token = '{token}', amount = '1', notice_seconds = 1, fund = '{FUND}'");
        fs::write(&proposal, format!("[[action]]\naction = 'set_bond'\nvalue = {{ {rule} }}")).unwrap();
        let refused = sandbox.synod(&["proposal", "submit", &file, "--identity", &member]).stderr;
        assert!(refused.contains(reason), "{refused}");
    }
    bonded.set_rule(100, 2);
    sandbox.decide("action = 'remove_node'\nnode = 5");
    bonded.await_status(key, "released");
    bonded.pay_out(key);
    assert_eq!([FUND, &bonded.contract].map(|owner| bonded.balance(owner)), ["0", "0"]);
}
