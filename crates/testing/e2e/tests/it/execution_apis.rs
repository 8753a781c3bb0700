//! The conformance cases of ethereum/execution-apis, and their chain as an import.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};
use synod_e2e::{Sandbox, decide};

use crate::confidential::quoted;
use crate::stock_tools::transparent_sandbox;

/// The cases that fail, by design. The page on compatibility gives the reasons.
const KNOWN_FAILURES: [&str; 3] = ["eth_sendRawTransaction/", "testing_buildBlockV1/", "txpool_content/"];

#[test]
fn only_the_known_cases_fail() {
    let Some(suite) = synod_tools::data("evm/rpc-compat") else { return };
    let script = synod_tools::source("execution-apis/replay.py");
    let run = Sandbox::start().shell(&format!("python3 -B {} {}", quoted(&script), quoted(&suite)));
    let is_known = |case: &&str| KNOWN_FAILURES.iter().any(|known| case.starts_with(known));
    let failed: Vec<_> =
        run.stdout.lines().filter_map(|line| line.strip_prefix("FAIL ")).filter(|case| !is_known(case)).collect();
    assert!(failed.is_empty() && run.stdout.contains(" passed, "), "{failed:#?}\n{}", run.stderr);
}

#[test]
fn an_imported_chain_continues_and_can_be_explored() {
    let Some(files) = synod_tools::data("evm/rpc-compat") else { return };
    let sandbox = transparent_sandbox();
    let import = |genesis: &Path| {
        let files = format!("--genesis {} --chain {}", quoted(genesis), quoted(&files.join("chain.rlp")));
        sandbox.shell(&format!("synod evm import {files} --instance old"))
    };
    let mut other: Value = serde_json::from_slice(&fs::read(files.join("genesis.json")).unwrap()).unwrap();
    other["alloc"]["11".repeat(20)] = json!({"balance": "1"});
    fs::write(sandbox.dir.join("other.json"), other.to_string()).unwrap();
    assert!(import(&sandbox.dir.join("other.json")).stderr.contains("block 1 does not follow block 0"));
    let proposal = sandbox.dir.join("continue.toml");
    fs::write(&proposal, import(&files.join("genesis.json")).succeeded().stdout).unwrap();
    decide(&sandbox.dir, &proposal);

    let cast = synod_tools::npm().join("node_modules/@foundry-rs/cast-linux-amd64/bin/cast");
    let cast =
        |line: &str| sandbox.shell(&format!("{} {line} --rpc-url {}/old", quoted(&cast), sandbox.rpc_url)).succeeded();
    // This contract of the chain counts its calls in slot 0.
    let (counter, key) = ("0x7dcd17433742f4c0ca53122ab541d0ba67fc27df", "11".repeat(32));
    let receipt = cast(&format!("send --json --private-key {key} {counter} 0x01")).json();
    assert_eq!((&receipt["blockNumber"], &receipt["effectiveGasPrice"]), (&json!("0x37"), &json!("0x0")));
    let count = |block| cast(&format!("storage {counter} 0 --block {block}")).stdout.trim()[64..].to_owned();
    assert_eq!([count(54), count(55)], ["38", "39"]);
    assert_ne!(cast("rpc eth_getBlockReceipts 0x36").json()[0]["effectiveGasPrice"], "0x0");

    let script = quoted(&synod_tools::npm().join("blockscout.mjs"));
    let read = sandbox.shell(&format!("node {script} {}/old", sandbox.rpc_url)).succeeded().json();
    assert!(read["blocks"].as_u64() > Some(55) && read["transactions"].as_u64() > Some(100), "{read}");
}
