//! Chains of Besu and GoQuorum move in.

use std::fs;

use serde_json::json;
use synod_e2e::{Finished, Sandbox, decide};

use crate::confidential::quoted;

/// Runs `line` in the sandbox's directory.
fn run(sandbox: &Sandbox, line: &str) -> Finished {
    sandbox.shell(&format!("cd {} && {line}", quoted(&sandbox.dir)))
}

fn generate(sandbox: &Sandbox, engine: &str, accounts: u64, blocks: u64) -> serde_json::Value {
    let script = quoted(&synod_tools::npm().join("old-chain.mjs"));
    run(sandbox, &format!("node {script} {engine} {accounts} {blocks}")).succeeded().json()
}

fn import(instance: &str) -> String {
    format!("synod evm import --genesis genesis.json --chain chain.rlp --instance {instance}")
}

fn cast(sandbox: &Sandbox, instance: &str, line: &str) -> Finished {
    let cast = synod_tools::npm().join("node_modules/@foundry-rs/cast-linux-amd64/bin/cast");
    sandbox.shell(&format!("{} {line} --rpc-url {}/{instance}", quoted(&cast), sandbox.rpc_url)).succeeded()
}

#[test]
fn each_engine_keeps_its_hashes_fees_and_rewards() {
    let sandbox = Sandbox::alone();
    for engine in ["clique", "ibft2", "qbft", "quorum"] {
        let facts = generate(&sandbox, engine, 20, 10);
        let imported = run(&sandbox, &format!("{} --json", import(engine))).succeeded().json();
        assert_eq!((&imported["head"], &imported["blocks"]), (&facts["head"], &json!(11)), "{engine}");
        let balance = cast(&sandbox, engine, &format!("balance {}", facts["beneficiary"]));
        assert_eq!(balance.stdout.trim(), facts["earned"], "{engine}");
        assert_eq!(cast(&sandbox, engine, "rpc eth_getBlockByNumber latest false").json()["hash"], facts["head"]);
    }
    let receipts = cast(&sandbox, "quorum", "rpc eth_getBlockReceipts 0x1").json();
    assert_eq!((&receipts[1]["from"], &receipts[1]["gasUsed"]), (&receipts[0]["from"], &json!("0x0")));
    assert!(run(&sandbox, &import("clique")).stderr.contains("an import of other blocks has this name"));
    assert!(run(&sandbox, &import("main")).stderr.contains("a live instance has this name"));

    let without_reward = fs::read_to_string(sandbox.dir.join("genesis.json")).unwrap().replace("blockReward", "other");
    fs::write(sandbox.dir.join("genesis.json"), without_reward).unwrap();
    assert!(run(&sandbox, &import("poor")).stderr.contains("its last state does not have the root in its block"));
}

#[test]
fn a_killed_import_resumes_and_continues() {
    let sandbox = Sandbox::alone();
    let facts = generate(&sandbox, "qbft", 16_000, 4_000);
    let block = json!({"jsonrpc": "2.0", "id": 1, "method": "eth_getBlockByNumber", "params": ["0x1", false]});
    let has_begun = format!("curl -s --json '{block}' {}/old | grep -q stateRoot", sandbox.rpc_url);
    let kill = format!(
        "{} > /dev/null & pid=$!; until {has_begun}; do kill -0 $pid || exit; sleep 0.02; done; kill -9 $pid",
        import("old")
    );
    run(&sandbox, &format!("({kill})")).succeeded();

    let resumed = run(&sandbox, &import("old")).succeeded();
    assert!(resumed.stderr.contains("resuming after block"), "{}", resumed.stderr);
    assert_eq!(run(&sandbox, &import("old")).succeeded().stdout, resumed.stdout);
    assert!(resumed.stdout.contains(r#""code_size_max": 524288"#), "{}", resumed.stdout);
    fs::write(sandbox.dir.join("continue.toml"), resumed.stdout).unwrap();
    decide(&sandbox.dir, &sandbox.dir.join("continue.toml"));

    cast(&sandbox, "old", &format!("send --legacy --private-key {} --value 1 {}", facts["key"], facts["beneficiary"]));
    assert_eq!(cast(&sandbox, "old", "rpc eth_getBlockByNumber 0xfa1 false").json()["parentHash"], facts["head"]);
}
