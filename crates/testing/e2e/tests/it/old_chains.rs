//! Chains of Besu and GoQuorum move in.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::process::{Command, Stdio};
use std::{fs, io, thread};

use serde_json::json;
use synod_e2e::{Client, Finished, Sandbox, decide, synod, write_until};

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
    let sandbox = Sandbox::start();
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
fn a_finished_import_is_topped_up() {
    let sandbox = Sandbox::start();
    let script = quoted(&synod_tools::npm().join("old-chain.mjs"));
    let export =
        |first: u64, last: u64| run(&sandbox, &format!("node {script} qbft 20 {last} {first}")).succeeded().json();
    export(1, 4);
    run(&sandbox, &import("old")).succeeded();
    export(6, 8);
    assert!(run(&sandbox, &import("old")).stderr.contains("the import needs block 5 next"));
    assert!(run(&sandbox, &import("new")).stderr.contains("the import needs block 0 next"));

    // The whole chain again, only the missing blocks, and an overlap.
    for (first, last) in [(1, 8), (9, 12), (10, 16)] {
        let facts = export(first, last);
        let proposal = run(&sandbox, &import("old")).succeeded().stdout;
        assert_eq!(cast(&sandbox, "old", "rpc eth_getBlockByNumber latest false").json()["hash"], facts["head"]);
        fs::write(sandbox.dir.join("continue.toml"), proposal).unwrap();
    }
    decide(&sandbox.dir, &sandbox.dir.join("continue.toml"));
    export(17, 20);
    assert!(run(&sandbox, &import("old")).stderr.contains("a live instance has this name"));
}

#[test]
fn a_killed_import_resumes_and_continues() {
    let sandbox = Sandbox::start();
    let facts = generate(&sandbox, "qbft", 16_000, 4_000);
    kill_import_after_first_block(&sandbox);

    let resumed = run(&sandbox, &import("old")).succeeded();
    assert!(resumed.stderr.contains("resuming after block"), "{}", resumed.stderr);
    assert_eq!(run(&sandbox, &import("old")).succeeded().stdout, resumed.stdout);
    assert!(resumed.stdout.contains(r#""code_size_max": 524288"#), "{}", resumed.stdout);
    fs::write(sandbox.dir.join("continue.toml"), resumed.stdout).unwrap();
    decide(&sandbox.dir, &sandbox.dir.join("continue.toml"));

    cast(&sandbox, "old", &format!("send --legacy --private-key {} --value 1 {}", facts["key"], facts["beneficiary"]));
    assert_eq!(cast(&sandbox, "old", "rpc eth_getBlockByNumber 0xfa1 false").json()["parentHash"], facts["head"]);
}

/// Imports the chain as `old` through a relay, so that the import cannot finish before the kill.
fn kill_import_after_first_block(sandbox: &Sandbox) {
    let mut network: serde_json::Value = serde_json::from_slice(&fs::read(&sandbox.network_file).unwrap()).unwrap();
    network["nodes"] = json!([{"id": 1, "url": format!("https://{}", start_relay(sandbox))}]);
    fs::write(sandbox.dir.join("relayed.json"), network.to_string()).unwrap();

    let mut command = Command::new(synod());
    command.args(import("old").split(' ').skip(1)).args(["--nodes", "relayed.json"]);
    let mut importer = command.current_dir(&sandbox.dir).stdout(Stdio::null()).spawn().unwrap();
    let mut client = sandbox.client(0);
    write_until("the node has the first block", || {
        assert_eq!(importer.try_wait().unwrap(), None, "the import has ended");
        has_first_block(&mut client).then_some(())
    });
    importer.kill().unwrap();
    importer.wait().unwrap();
}

/// Starts a relay to the first node, and returns its address. It passes on no more requests once that node has block 1 of `old`.
fn start_relay(sandbox: &Sandbox) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let relay_address = listener.local_addr().unwrap().to_string();
    let node_address = sandbox.nodes[0].address.clone();
    let identity = sandbox.identity.clone();
    let relay = move |mut importer: TcpStream| -> io::Result<()> {
        let mut node = TcpStream::connect(&node_address)?;
        let mut responses = node.try_clone()?;
        let mut recipient = importer.try_clone()?;
        thread::spawn(move || io::copy(&mut responses, &mut recipient));
        let mut observer = Client::connect(&node_address, &identity)?;
        let mut part = vec![0; 16 << 10];
        loop {
            let size = importer.read(&mut part)?;
            if size == 0 || has_first_block(&mut observer) {
                return Ok(());
            }
            node.write_all(&part[..size])?;
        }
    };
    thread::spawn(move || {
        while let Ok((importer, _)) = listener.accept() {
            let relay = relay.clone();
            thread::spawn(move || relay(importer));
        }
    });
    relay_address
}

fn has_first_block(client: &mut Client) -> bool {
    let request = json!({"jsonrpc": "2.0", "id": 1, "method": "eth_getBlockByNumber", "params": ["0x1", false]});
    client.post("/app/evm/old", request.to_string()).unwrap().text().contains("stateRoot")
}
