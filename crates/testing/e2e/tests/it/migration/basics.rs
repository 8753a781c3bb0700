//! What the network of every release has: all adapters, every kind of block, and an open proposal.

use std::path::Path;

use synod_e2e::{Sandbox, decide};
use synod_types::Digest;

use super::network::script;
use crate::confidential::quoted;
use crate::protocols;

/// Must run first, because the quickstart's proposal and the open one have fixed numbers.
pub fn record(sandbox: &Sandbox) {
    let node_test = |tools: &Path, pattern: &str, file: &str| {
        sandbox.shell(&format!("cd {} && node --test-name-pattern '{pattern}' {file}", quoted(tools))).succeeded();
    };
    node_test(synod_tools::quorum(), "the quickstart", "clients.test.mjs");
    protocols::configure(sandbox);
    for (transaction, input) in [("AA", None), ("BB", Some("SHA-256:AA:0")), ("CC", Some("SHA-256:AA:0"))] {
        let answer =
            sandbox.client(0).post("/app/corda/uniqueness-checker", uniqueness_check(transaction, input)).unwrap();
        assert_eq!(answer.status, 200);
    }
    node_test(&synod_tools::sawtooth(), "js: a transaction sees", "sdk.test.mjs");
    script(sandbox, WRITE).succeeded();
    for file in ["auditor.toml", "share.toml"] {
        decide(&sandbox.dir, &sandbox.dir.with_file_name(file));
    }
}

/// Only the right actors read private data. The open proposal is decided, and both writes and new keys follow.
pub fn check(sandbox: &Sandbox) {
    let payload = script(sandbox, r#"member 3 payload get "$(cat net/payload)""#);
    assert!(payload.status == 1 && payload.stderr.contains("PayloadNotFound"), "{payload:?}");
    let message = script(sandbox, "member 3 log get --key 3 --author participant-1");
    assert!(message.status == 1 && message.stderr.contains("no message at key 3"), "{message:?}");

    script(sandbox, "member 2 ballot submit 3 accept | grep accepted").succeeded();
    sandbox.decide("action = 'begin_epoch'");
    script(sandbox, WRITE_AGAIN).succeeded();
}

/// The request of a Corda flow worker, in Avro, for a transaction with one output.
fn uniqueness_check(transaction: &str, input: Option<&str>) -> Vec<u8> {
    let size = |size: usize| u8::try_from(2 * size).unwrap();
    let text = |text: &str| [&[size(text.len())], text.as_bytes()].concat();
    let inputs = input.map_or(Vec::new(), |input| [vec![2], text(input)].concat());
    let holder = ["O=Notary, L=London, C=GB", "g", "r", "f"].map(text).concat();
    let rest = b"\0\0\x02\0\x80\x80\x80\x80\x80\x80\x04\0".to_vec();
    let body = [holder, vec![0], text(&format!("SHA-256:{transaction}")), text("O=Alice"), inputs, rest].concat();
    let schema = Digest::from_hex("6ee34fa9f74c29313cd07a3bc2349b5f3e7b6c0f69fd160c9243b11b9fe32cd1").unwrap();
    [&b"corda\x01\0\0"[..], &schema.0, &[0, size(body.len()) | 0x80, size(body.len()) >> 7], &body].concat()
}

const WRITE: &str = r#"
synod log put --key 1 --message public > net/txid
synod receipt get "$(cat net/txid)" --out net/receipt.cose
synod receipt get "$(cat net/txid)" --certified --out net/certified.bin
synod log group banks member-2
synod log put --key 3 --message private --group banks
echo content > file
synod payload put file --holder member-1 --holder member-2 > net/payload
synod bench erc20 --transactions 2 --connections 1 --depth 1
synod identity new --name Eve --out eve
action() { printf "[[action]]\naction = '%s'\n$2\n" "$1"; }
action grant_auditor "name = 'Eve'\ncertificate_file = 'eve.crt'\npart = 'both'" > auditor.toml
synod share new --owner net/members/member-1.crt --out member-1.share > share.toml
action set_state_quota 'bytes = 1000000000' > open.toml
member 1 proposal submit open.toml
member 1 ballot submit 3 accept"#;

const WRITE_AGAIN: &str = r#"
synod bench erc20 --transactions 10
echo later > file
payload=$(synod payload put file --holder member-2 --holder member-3)
test "$(member 3 payload get "$payload")" = later"#;
