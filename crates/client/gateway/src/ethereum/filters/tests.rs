//! Filters between JSON-RPC clients and a fake node with one log in each block.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use serde_json::{Value, json};
use tokio::net::TcpStream;

use crate::test_server::{Reaction, Seen, Server, World};
use crate::tests::{ask, start};

/// A gateway in front of a node, and a connection to the gateway.
struct Scene {
    node: Server,
    head: Arc<AtomicU64>,
    stream: TcpStream,
}

impl Scene {
    /// The node returns at most `logs_max` logs, and refuses larger queries.
    async fn new(logs_max: u64) -> Self {
        let world = World::new();
        let head = Arc::new(AtomicU64::new(7));
        let chain = Arc::clone(&head);
        let node = Server::start(&world, move |seen| answer(seen, chain.load(Ordering::Relaxed), logs_max)).await;
        let stream = TcpStream::connect(start(world.network(&[&node])).await).await.unwrap();
        Self { node, head, stream }
    }

    fn grow(&self, blocks: u64) {
        self.head.fetch_add(blocks, Ordering::Relaxed);
    }

    async fn post(&mut self, body: &Value) -> String {
        ask(&mut self.stream, "POST", "", body.to_string().as_bytes()).await.body
    }

    async fn rpc(&mut self, method: &str, params: Value) -> Value {
        serde_json::from_str(&self.post(&request(1, method, params)).await).unwrap()
    }

    async fn result(&mut self, method: &str, params: Value) -> Value {
        let answer = self.rpc(method, params).await;
        assert!(answer.get("error").is_none(), "{method}: {answer}");
        answer["result"].clone()
    }

    async fn error(&mut self, method: &str, params: Value) -> (i64, String) {
        let answer = self.rpc(method, params).await;
        let error = &answer["error"];
        (error["code"].as_i64().unwrap_or_else(|| panic!("{answer}")), error["message"].as_str().unwrap().to_owned())
    }

    /// The blocks of the logs since the last call.
    async fn changes(&mut self, filter: &Value) -> Vec<u64> {
        let result = self.result("eth_getFilterChanges", json!([filter])).await;
        result.as_array().unwrap().iter().map(|log| log["block"].as_u64().unwrap()).collect()
    }
}

fn request(id: u64, method: &str, params: Value) -> Value {
    json!({"jsonrpc": "2.0", "id": id, "method": method, "params": params})
}

/// The node's response when its last block is `head`.
fn answer(seen: &Seen, head: u64, logs_max: u64) -> Reaction {
    let body: Value = serde_json::from_slice(&seen.body).unwrap();
    let one = |request: &Value| {
        let mut answer = json!({"jsonrpc": "2.0", "id": request["id"]});
        match member(request, head, logs_max) {
            Ok(result) => answer["result"] = result,
            Err((code, message)) => answer["error"] = json!({"code": code, "message": message}),
        }
        answer
    };
    let answers = match &body {
        Value::Array(requests) => {
            Value::Array(requests.iter().filter(|one| one.get("id").is_some()).map(one).collect())
        }
        request => one(request),
    };
    Reaction::Answer(200, "", answers.to_string().into_bytes())
}

fn member(request: &Value, head: u64, logs_max: u64) -> Result<Value, (i64, &'static str)> {
    let number = |value: &Value| super::quantity(value.as_str().unwrap()).unwrap_or(head);
    match request["method"].as_str().unwrap() {
        "eth_blockNumber" => Ok(json!(format!("{head:#x}"))),
        "debug_getRawHeader" => Ok(json!(format!("{:#018x}", number(&request["params"][0])))),
        "eth_getLogs" => {
            let filter = &request["params"][0];
            if filter["address"] == "bad" {
                return Err((-32_602, "invalid argument 0"));
            }
            // The tests choose the first available block with the address.
            let earliest = filter["address"].as_u64().unwrap_or_default();
            let from = if filter["fromBlock"] == "earliest" { earliest } else { number(&filter["fromBlock"]) };
            let to = number(&filter["toBlock"]);
            if from < earliest {
                return Err((4_444, "pruned history unavailable"));
            }
            if from > to || to > head {
                return Err((-32_602, "invalid block range params"));
            }
            if to - from + 1 > logs_max {
                return Err((-32_005, "query returned more than can be"));
            }
            let log = |block| json!({"block": block, "address": filter["address"]});
            Ok((from..=to).map(log).collect())
        }
        _ => Err((-32_601, "the method does not exist/is not available")),
    }
}

#[tokio::test]
async fn each_log_is_returned_once() {
    let mut scene = Scene::new(100).await;
    let filter = scene.result("eth_newFilter", json!([{"address": "a", "fromBlock": "0x0"}])).await;
    assert!(scene.changes(&filter).await.is_empty(), "blocks from before the filter are not reported");
    scene.grow(2);
    assert_eq!(scene.changes(&filter).await, [8, 9]);
    assert!(scene.changes(&filter).await.is_empty());
    scene.grow(1);
    let changes = scene.result("eth_getFilterChanges", json!([filter])).await;
    assert_eq!(changes, json!([{"block": 10, "address": "a"}]), "the criteria are forwarded");
    let all = scene.result("eth_getFilterLogs", json!([filter])).await;
    assert_eq!(all.as_array().unwrap().len(), 11, "from block 0 to the last");
    assert!(scene.changes(&filter).await.is_empty());
}

#[tokio::test]
async fn a_filter_keeps_to_its_range() {
    let mut scene = Scene::new(100).await;
    let filter = scene.result("eth_newFilter", json!([{"fromBlock": "0x9", "toBlock": "0xa"}])).await;
    assert_eq!(scene.result("eth_getFilterLogs", json!([filter])).await, json!([]), "the range has no blocks yet");
    scene.grow(1);
    assert!(scene.changes(&filter).await.is_empty());
    scene.grow(8);
    assert_eq!(scene.changes(&filter).await, [9, 10]);
    assert!(scene.changes(&filter).await.is_empty());
    assert_eq!(scene.result("eth_getFilterLogs", json!([filter])).await.as_array().unwrap().len(), 2);
}

#[tokio::test]
async fn filters_work_after_a_deletion() {
    let mut scene = Scene::new(100).await;
    // Even the latest block, 7, is deleted.
    let from_earliest = scene.result("eth_newFilter", json!([{"address": 8, "fromBlock": "earliest"}])).await;
    let from_zero = scene.result("eth_newFilter", json!([{"address": 8, "fromBlock": "0x0"}])).await;
    scene.grow(2);
    assert_eq!(scene.changes(&from_earliest).await, [8, 9]);
    assert_eq!(scene.result("eth_getFilterLogs", json!([from_earliest])).await.as_array().unwrap().len(), 2);
    assert_eq!(scene.error("eth_getFilterLogs", json!([from_zero])).await.0, 4_444);
}

#[tokio::test]
async fn many_logs_are_split_across_responses() {
    let mut scene = Scene::new(3).await;
    let filter = scene.result("eth_newFilter", json!([{}])).await;
    scene.grow(10);
    let mut told = Vec::new();
    for _ in 0..10 {
        told.extend(scene.changes(&filter).await);
    }
    assert_eq!(told, (8..=17).collect::<Vec<_>>());
}

#[tokio::test]
async fn an_oversized_block_fails_once_and_is_skipped() {
    let mut scene = Scene::new(0).await;
    let filter = scene.result("eth_newFilter", json!([{}])).await;
    scene.grow(1);
    let (code, message) = scene.error("eth_getFilterChanges", json!([filter])).await;
    assert_eq!((code, message.split(" than").next().unwrap()), (-32_005, "block 8 has more logs"));
    assert!(scene.changes(&filter).await.is_empty());
}

#[tokio::test]
async fn block_filters_return_the_hash_of_each_new_block() {
    let mut scene = Scene::new(100).await;
    let filter = scene.result("eth_newBlockFilter", json!([])).await;
    let changes = async |scene: &mut Scene| scene.result("eth_getFilterChanges", json!([filter])).await;
    assert_eq!(changes(&mut scene).await, json!([]));
    scene.grow(2);
    assert_eq!(changes(&mut scene).await, json!([block_hash(8), block_hash(9)]));
    scene.grow(10_500);
    assert_eq!(changes(&mut scene).await.as_array().unwrap().len(), 10_000);
    let rest = changes(&mut scene).await;
    assert_eq!((rest.as_array().unwrap().len(), &rest[0]), (500, &block_hash(10_010)));
    assert_eq!(scene.error("eth_getFilterLogs", json!([filter])).await, (-32_000, "filter not found".into()));
}

#[tokio::test]
async fn pending_transaction_filters_are_empty() {
    let mut scene = Scene::new(100).await;
    let filter = scene.result("eth_newPendingTransactionFilter", json!([])).await;
    scene.grow(2);
    assert_eq!(scene.result("eth_getFilterChanges", json!([filter])).await, json!([]));
}

#[tokio::test]
async fn filters_are_independent_and_can_be_uninstalled() {
    let mut scene = Scene::new(100).await;
    let one = scene.result("eth_newFilter", json!([{}])).await;
    let two = scene.result("eth_newFilter", json!([{}])).await;
    assert_ne!(one, two);
    scene.grow(1);
    assert_eq!(scene.changes(&one).await, [8]);
    assert_eq!(scene.result("eth_uninstallFilter", json!([one])).await, json!(true));
    assert_eq!(scene.result("eth_uninstallFilter", json!([one])).await, json!(false));
    assert_eq!(scene.error("eth_getFilterChanges", json!([one])).await, (-32_000, "filter not found".into()));
    assert_eq!(scene.changes(&two).await, [8]);
}

#[tokio::test]
async fn invalid_filters_are_refused_on_install() {
    let mut scene = Scene::new(100).await;
    let hash = format!("0x{}", "0".repeat(64));
    for (method, params, message) in [
        ("eth_newFilter", json!([]), "missing value for required argument 0"),
        ("eth_newFilter", json!({}), "non-array args"),
        ("eth_newFilter", json!(["x"]), "invalid argument 0: "),
        ("eth_newFilter", json!([{"fromBlock": "x"}]), "invalid argument 0: \"x\" is not a block"),
        ("eth_newFilter", json!([{"fromBlock": [1]}]), "invalid argument 0: a block is a tag or a number"),
        ("eth_newFilter", json!([{"fromBlock": 2, "toBlock": 1}]), "invalid block range params"),
        ("eth_newFilter", json!([{"fromBlock": "0x2", "toBlock": "0x1"}]), "invalid block range params"),
        ("eth_newFilter", json!([{"blockHash": hash}]), "filters report new blocks"),
        ("eth_newFilter", json!([{"address": "bad"}]), "invalid argument 0"),
        ("eth_getFilterChanges", json!([]), "missing value for required argument 0"),
        ("eth_getFilterChanges", json!([1]), "invalid argument 0: "),
        ("eth_uninstallFilter", json!([null]), "missing value for required argument 0"),
    ] {
        let (code, found) = scene.error(method, params).await;
        assert!(code == -32_602 && found.starts_with(message), "{method}: {code} {found:?}");
    }
}

#[tokio::test]
async fn mixed_batches_keep_their_order() {
    let mut scene = Scene::new(100).await;
    let filter = scene.result("eth_newFilter", json!([{}])).await;
    scene.grow(1);
    let before = scene.node.seen().len();
    let body = json!([
        request(1, "eth_getFilterChanges", json!([filter])),
        request(2, "eth_blockNumber", json!([])),
        {"jsonrpc": "2.0", "method": "eth_blockNumber"},
        {"jsonrpc": "2.0", "method": "eth_newBlockFilter"},
        request(3, "eth_getFilterChanges", json!(["0x1"])),
        request(4, "eth_unknown", json!([])),
    ]);
    let answer: Value = serde_json::from_str(&scene.post(&body).await).unwrap();
    let ids: Vec<_> = answer.as_array().unwrap().iter().map(|one| one["id"].as_u64().unwrap()).collect();
    assert_eq!(ids, [1, 2, 3, 4]);
    assert_eq!((&answer[0]["result"][0]["block"], &answer[1]["result"]), (&json!(8), &json!("0x8")));
    assert_eq!((&answer[2]["error"]["code"], &answer[3]["error"]["code"]), (&json!(-32_000), &json!(-32_601)));
    let first: Value = serde_json::from_slice(&scene.node.seen()[before].body).unwrap();
    assert_eq!(first.as_array().unwrap().len(), 3, "requests for nodes are sent first, in one batch: {first}");

    let silent = json!([{"jsonrpc": "2.0", "method": "eth_getFilterChanges", "params": [filter]}]);
    assert_eq!(scene.post(&silent).await, "", "a batch of notifications has no response");
    let single = json!([request(9, "eth_uninstallFilter", json!([filter]))]);
    assert!(scene.post(&single).await.starts_with('['), "a batch of one is answered as a batch");
}

#[tokio::test]
async fn refusing_nodes_cause_errors_but_no_loss() {
    let world = World::new();
    let head = Arc::new(AtomicU64::new(1));
    let chain = Arc::clone(&head);
    let refuses = Arc::new(std::sync::atomic::AtomicBool::new(false));
    let now = Arc::clone(&refuses);
    let node = Server::start(&world, move |seen| {
        if now.load(Ordering::Relaxed) {
            return Reaction::Answer(403, "", br#"{"error":{"code":"NotAuthorized","message":"unknown"}}"#.to_vec());
        }
        answer(seen, chain.load(Ordering::Relaxed), 100)
    })
    .await;
    let stream = TcpStream::connect(start(world.network(&[&node])).await).await.unwrap();
    let mut scene = Scene { node, head, stream };
    let logs = scene.result("eth_newFilter", json!([{}])).await;
    let blocks = scene.result("eth_newBlockFilter", json!([])).await;
    scene.grow(1);
    refuses.store(true, Ordering::Relaxed);
    for filter in [&logs, &blocks] {
        assert_eq!(scene.error("eth_getFilterChanges", json!([filter])).await.0, -32_001);
    }
    assert_eq!(scene.error("eth_newFilter", json!([{}])).await.0, -32_001);
    let body = json!([request(1, "eth_getFilterChanges", json!([logs])), request(2, "eth_chainId", json!([]))]);
    let answer: Value = serde_json::from_str(&scene.post(&body).await).unwrap();
    for (place, id) in [(0, 1), (1, 2)] {
        assert_eq!((&answer[place]["id"], &answer[place]["error"]["code"]), (&json!(id), &json!(-32_001)), "{answer}");
    }
    refuses.store(false, Ordering::Relaxed);
    assert_eq!(scene.changes(&logs).await, [2]);
    assert_eq!(scene.result("eth_getFilterChanges", json!([blocks])).await, json!([block_hash(2)]));
}

#[tokio::test]
async fn filters_end_only_if_a_transaction_is_lost() {
    const HEADERS: [&str; 3] = ["synod-txid: 2.9\r\n", "synod-txid: 3.10\r\n", "synod-txid: 1500.8\r\n"];
    let world = World::new();
    let head = Arc::new(AtomicU64::new(7));
    let stage = Arc::new(AtomicU64::new(0));
    let chain = Arc::clone(&head);
    let current_stage = Arc::clone(&stage);
    let node = Server::start(&world, move |seen| {
        if seen.head.starts_with("GET /node/tx/") {
            let status = if seen.head.starts_with("GET /node/tx/2.9 ") { "Committed" } else { "Invalid" };
            return Reaction::Answer(200, "", json!({"status": status}).to_string().into_bytes());
        }
        let Reaction::Answer(status, _, body) = answer(seen, chain.load(Ordering::Relaxed), 100) else {
            unreachable!()
        };
        Reaction::Answer(status, HEADERS[current_stage.load(Ordering::Relaxed) as usize], body)
    })
    .await;
    let stream = TcpStream::connect(start(world.network(&[&node])).await).await.unwrap();
    let mut scene = Scene { node, head, stream };
    let logs = scene.result("eth_newFilter", json!([{}])).await;
    let blocks = scene.result("eth_newBlockFilter", json!([])).await;

    stage.store(1, Ordering::Relaxed);
    scene.grow(1);
    assert_eq!(scene.changes(&logs).await, [8], "a new leader loses nothing");

    // The new chain is already longer than the lost one.
    stage.store(2, Ordering::Relaxed);
    scene.grow(5);
    for filter in [&logs, &blocks, &logs] {
        assert_eq!(scene.error("eth_getFilterChanges", json!([filter])).await, (-32_000, super::FILTER_LOST.into()));
    }
    let again = scene.result("eth_newFilter", json!([{}])).await;
    scene.grow(1);
    assert_eq!(scene.changes(&again).await, [14]);
}

/// The fake node's raw header is the block's number.
fn block_hash(number: u64) -> Value {
    json!(alloy_primitives::keccak256(number.to_be_bytes()))
}
