//! JSON-RPC bodies: batches, notifications and invalid requests.

use alloy_primitives::{Address, Bytes};
use serde_json::{Value, json};
use synod_worker::Method;

use super::request;
use crate::common::token;
use crate::common::wallet::Wallet;

#[test]
fn a_batch_is_answered_in_order_reads_after_writes() {
    let alice = Wallet::new(1);
    let mut network = token::network(&[]);
    let to = Address::ZERO;
    let body = json!([
        request(json!(1), "eth_getTransactionCount", json!([alice.address, "pending"])),
        request(json!("b"), "eth_sendRawTransaction", json!([alice.send(0, to, 0, Bytes::new())])),
        request(json!(3), "eth_getTransactionCount", json!([alice.address, "pending"])),
        request(json!(4), "eth_blockNumber", json!([])),
        request(json!(5), "eth_nothing", json!([])),
        request(json!(null), "eth_sendRawTransaction", json!(["0x00"])),
        request(json!(1), "eth_chainId", json!([])),
    ]);
    let answers = network.post(&body.to_string());
    let seen: Vec<Value> = answers
        .as_array()
        .unwrap()
        .iter()
        .map(|answer| json!([answer["id"], answer.get("result").unwrap_or(&answer["error"]["code"])]))
        .collect();
    let hash = network.result("eth_getBlockByNumber", json!(["0x1", false]))["transactions"][0].clone();
    let expected = json!([[1, "0x0"], ["b", hash], [3, "0x1"], [4, "0x1"], [5, -32601], [null, -32003], [1, "0x539"]]);
    assert_eq!(json!(seen), expected);
}

#[test]
fn batches_are_limited_to_a_thousand_calls() {
    let mut network = token::network(&[]);
    let body = |count: usize| json!(vec![request(json!(1), "eth_chainId", json!([])); count]).to_string();
    assert_eq!(network.post(&body(1_000)).as_array().unwrap().len(), 1_000);
    let refused = network.post(&body(1_001));
    assert_eq!(refused["error"]["code"], -32600);
    assert_eq!(refused["id"], Value::Null);
}

#[test]
fn invalid_json_rpc_is_refused_with_http_200() {
    let mut network = token::network(&[]);
    let rows: [(&[u8], i64); 12] = [
        (b"", -32700),
        (b"{", -32700),
        (b"nothing", -32700),
        (b"[1,", -32700),
        (b"{} {}", -32700),
        (b"\xff", -32600),
        (b"[]", -32600),
        (b"{}", -32600),
        (b"7", -32600),
        (br#"{"id":1}"#, -32600),
        (br#"{"id":{},"method":"eth_chainId"}"#, -32600),
        (br#"{"id":1,"method":7}"#, -32600),
    ];
    for (body, code) in rows {
        let answer = network.ok(Method::Post, "main", body);
        assert_eq!(answer["error"]["code"], code, "{answer}");
        assert_eq!(answer["jsonrpc"], "2.0");
    }
    let answers = network.post(r#"[1, {"jsonrpc":"2.0","id":2,"method":"eth_chainId"}, []]"#);
    let codes: Vec<_> = answers.as_array().unwrap().iter().map(|answer| answer["error"]["code"].clone()).collect();
    assert_eq!(codes, [json!(-32600), Value::Null, json!(-32600)]);
    let deep = format!(
        r#"{{"jsonrpc":"2.0","id":1,"method":"eth_call","params":[{}{}]}}"#,
        "[".repeat(5_000),
        "]".repeat(5_000)
    );
    assert_eq!(network.post(&deep)["error"]["code"], -32602);
}

#[test]
fn notifications_execute_without_a_response() {
    let alice = Wallet::new(1);
    let mut network = token::network(&[]);
    let mut send = request(json!(1), "eth_sendRawTransaction", json!([alice.send(0, Address::ZERO, 0, Bytes::new())]));
    send.as_object_mut().unwrap().remove("id");
    let reply = network.request(Method::Post, "main", json!([send]).to_string().as_bytes());
    assert_eq!((reply.status, reply.body.len()), (200, 0));
    assert_eq!(network.result("eth_blockNumber", json!([])), "0x1");
}
