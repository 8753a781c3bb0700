//! Verification of receipts outside the network.

use std::fs::File;
use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};
use synod_e2e::{Finished, Sandbox, run};

use crate::rotation::rotate;

#[test]
fn receipts_verify_offline_with_synod_and_ccf() {
    let sandbox = Sandbox::start();
    let txid = sandbox.synod(&["log", "put", "--key", "7", "--message", "hello"]).succeeded();
    let txid = txid.stdout.trim().to_owned();
    let file = sandbox.dir.join("receipt.cose");
    let path = file.to_str().expect("a plain path");
    sandbox.synod(&["receipt", "get", &txid, "--out", path]).succeeded();
    let service = sandbox.dir.join("service.crt");
    let service = service.to_str().expect("a plain path").to_owned();

    let identity = sandbox.dir.join("participants/participant-1.crt");
    let shown =
        sandbox.synod(&["identity", "show", identity.to_str().expect("a plain path"), "--json"]).succeeded().json();
    let author = shown["certificates"][0]["id"].as_str();

    // One file verifies the receipts of both keys.
    rotate(&sandbox);
    sandbox.synod(&["node", "service", "--out", &service]).succeeded();
    let later = sandbox.dir.join("later.cose").display().to_string();
    sandbox.synod(&["receipt", "get", &sandbox.put(7, "later"), "--out", &later]).succeeded();
    independent(&later, &service, author, "later").succeeded();

    let stopped = sandbox.stop();
    let verify = |file: &str| run(["receipt", "verify", file, "--service", &service]);
    let verified = verify(path).succeeded();
    assert!(verified.stdout.contains(&txid), "the receipt names its transaction: {}", verified.stdout);
    independent(path, &service, author, "hello").succeeded();
    assert_ne!(independent(path, &service, author, "hallo").status, 0, "the receipt is of this message and no other");

    let bytes = std::fs::read(&file).expect("the receipt is readable");
    for place in (0..bytes.len()).step_by(bytes.len() / 24) {
        let mut flipped = bytes.clone();
        flipped[place] ^= 1;
        std::fs::write(&file, flipped).expect("the file is writable");
        assert_eq!(verify(path).status, 1, "a receipt with byte {place} flipped is refused");
    }
    drop(stopped);
}

#[test]
fn receipts_prove_only_their_content() {
    let sandbox = Sandbox::start();
    let verify = |txid: &str, content: &str| {
        let get = format!("synod receipt get {txid} --out receipt.cose");
        sandbox.shell(&format!(
            r#"{get} && synod receipt verify receipt.cose --service "$SYNOD_DIR/service.crt" {content}"#
        ))
    };
    let refused = |txid: &str, content: &str| {
        let refused = verify(txid, content);
        assert_eq!(refused.status, 1, "{content}: {}", refused.stdout);
        assert!(refused.stderr.contains("does not prove") && refused.stderr.contains("hint: "), "{}", refused.stderr);
    };

    let message = sandbox.synod(&["log", "put", "--key", "70", "--message", "hello"]).succeeded();
    let message = message.stdout.trim();
    let proven = verify(message, "--key 70 --message hello").succeeded().stdout;
    let words = format!("proves that this message was written at key 70 in transaction {message}\nauthor ");
    assert!(proven.starts_with(&words), "{proven}");
    refused(message, "--key 70 --message hallo");
    refused(message, r#"--key 70 --message hello --identity "$SYNOD_DIR/members/member-1""#);

    // A transfer of nothing, whose signature is of no known key: r and s are 1.
    let raw = format!("0xe1808082520894{}8080820a950101", "11".repeat(20));
    let request = json!({"jsonrpc": "2.0", "id": 1, "method": "eth_sendRawTransaction", "params": [raw]});
    let answer = sandbox.client(0).post("/app/evm/main", request.to_string()).expect("the node answers");
    let hash = answer.json()["result"].as_str().unwrap_or_else(|| panic!("{}", answer.text())).to_owned();
    let transfer = answer.header("synod-txid").expect("the transfer is a transaction");
    let facts = verify(transfer, &format!("--transaction {hash} --json")).succeeded().json();
    let expected = json!({"instance": "main", "transaction": hash, "succeeded": true, "imported": false});
    assert_eq!(facts["proves"], expected);
    refused(transfer, &format!("--transaction {hash} --instance other"));
    refused(message, &format!("--transaction {hash}"));
}

/// A ledger that was cut off is consistent in itself, so the verifier accepts it.
#[test]
fn receipts_expose_missing_transactions() {
    let sandbox = Sandbox::start();
    let txid = sandbox.synod(&["log", "put", "--key", "7", "--message", "hello"]).succeeded().stdout;
    let get = format!("synod receipt get {} --out receipt.cose", txid.trim());
    let verify = r#"synod receipt verify receipt.cose --service "$SYNOD_DIR/service.crt" --json"#;
    let receipt = sandbox.shell(&format!("{get} >&2; {verify}")).succeeded().json();
    let stopped = sandbox.stop();

    // A majority has it, not necessarily all.
    let found = stopped.nodes.iter().find_map(|node| Some((&node.dir, entry(&node.dir, &receipt["root"])?)));
    let (dir, last) = found.expect("the receipt's root is that of a block");
    let chunk = dir.join("ledger").join(last["file"].as_str().expect("an entry has a file"));
    let end = last["offset"].as_u64().expect("an entry has an offset");
    File::options().write(true).open(chunk).and_then(|file| file.set_len(end)).expect("a chunk is writable");
    run(["ledger".as_ref(), "verify".as_ref(), dir.as_os_str()]).succeeded();
    assert_eq!(entry(dir, &receipt["root"]), None);
}

/// The entry of a node's ledger that has this root, as `synod ledger show` prints it.
fn entry(dir: &Path, root: &Value) -> Option<Value> {
    let shown = run(["ledger".as_ref(), "show".as_ref(), "--json".as_ref(), dir.as_os_str()]).succeeded().stdout;
    let mut entries = shown.lines().map(|line| serde_json::from_str::<Value>(line).expect("a line is JSON"));
    entries.find(|entry| entry["block"]["root"] == *root)
}

/// Verifies with the Python package `ccf` that `message` was written at key 7. A shared message has no `author`.
pub fn independent(file: &str, service: &str, author: Option<&str>, message: &str) -> Finished {
    let python = synod_tools::python();
    let folder = python.ancestors().nth(3).expect("venv/bin/python lies in the tools' folder");
    let mut command = Command::new(python);
    command.arg(folder.join("verify-receipt.py")).args([file, service, "7", message]).args(author);
    command.output().expect("python runs").into()
}
