//! WebSockets between a client and a fake node.

use std::sync::atomic::{AtomicU64, Ordering};

use futures_util::SinkExt as _;
use serde_json::{Value, json};
use tokio::net::TcpStream;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;

use super::*;
use crate::test_server::{Reaction, Seen, Server, World};
use crate::tests::start;

/// The node has no block with this number.
const MISSING: u64 = 10;

/// The node never answers this method.
const IGNORED: &str = "eth_call";

/// A gateway in front of a node, and a WebSocket to the gateway.
struct Scene {
    node: Server,
    head: Arc<AtomicU64>,
    socket: WebSocketStream<TcpStream>,
}

impl Scene {
    async fn new() -> Self {
        let (world, head) = (World::new(), Arc::new(AtomicU64::new(7)));
        let chain = Arc::clone(&head);
        let node = Server::start(&world, move |seen| answer(seen, chain.load(Ordering::Relaxed))).await;
        let stream = TcpStream::connect(start(world.network(&[&node])).await).await.unwrap();
        let (socket, _) = tokio_tungstenite::client_async("ws://127.0.0.1/", stream).await.unwrap();
        Self { node, head, socket }
    }

    async fn send(&mut self, id: usize, method: &str, params: Value) {
        let request = json!({"jsonrpc": "2.0", "id": id, "method": method, "params": params});
        self.socket.send(request.to_string().into()).await.unwrap();
    }

    /// The next message, or the reason for closing.
    async fn receive(&mut self) -> Result<Value, String> {
        match self.socket.next().await.unwrap().unwrap() {
            Message::Close(frame) => Err(frame.unwrap().reason.to_string()),
            message => Ok(serde_json::from_slice(&message.into_data()).unwrap()),
        }
    }
}

fn answer(seen: &Seen, head: u64) -> Reaction {
    let one = |request: &Value| {
        let result = match request["method"].as_str() {
            Some("eth_getHeaderByNumber") if request["id"] == MISSING => Value::Null,
            Some("eth_getHeaderByNumber") => json!({"number": request["id"]}),
            _ => json!(format!("{head:#x}")),
        };
        json!({"jsonrpc": "2.0", "id": request["id"], "result": result})
    };
    let body: Value = serde_json::from_slice(&seen.body).unwrap();
    if body["method"] == IGNORED {
        return Reaction::Ignore;
    }
    let answers = body.as_array().map_or_else(|| one(&body), |requests| requests.iter().map(one).collect());
    Reaction::Answer(200, "", answers.to_string().into_bytes())
}

#[tokio::test]
async fn a_missing_block_closes_the_connection() {
    let mut scene = Scene::new().await;
    scene.send(1, SUBSCRIBE, json!(["newHeads"])).await;
    assert!(scene.receive().await.unwrap()["result"].is_string());
    scene.head.store(MISSING + 1, Ordering::Relaxed);
    for number in 8..MISSING {
        assert_eq!(scene.receive().await.unwrap()["params"]["result"]["number"], number);
    }
    assert_eq!(scene.receive().await, Err(Ended::Missing.to_string()));
}

#[tokio::test]
async fn silent_subscriptions_do_not_query_the_nodes() {
    let mut scene = Scene::new().await;
    scene.send(1, SUBSCRIBE, json!(["syncing"])).await;
    assert!(scene.receive().await.unwrap()["result"].is_string());
    assert!(scene.node.seen().is_empty());
}

#[tokio::test]
async fn requests_beyond_the_limit_wait() {
    let mut scene = Scene::new().await;
    for id in 1..WEBSOCKET_REQUESTS_MAX {
        scene.send(id, IGNORED, json!([])).await;
    }
    // The gateway answers this method itself.
    scene.send(0, UNSUBSCRIBE, json!(["0x0"])).await;
    assert_eq!(scene.receive().await.unwrap()["result"], false);
    scene.send(WEBSOCKET_REQUESTS_MAX, IGNORED, json!([])).await;
    scene.send(0, UNSUBSCRIBE, json!(["0x0"])).await;
    assert!(timeout(Duration::from_millis(200), scene.receive()).await.is_err());
}

#[tokio::test]
async fn pongs_are_paced() {
    let (mut scene, began, count) = (Scene::new().await, std::time::Instant::now(), 20);
    for _ in 0..=count {
        scene.socket.send(Message::Ping(Bytes::new())).await.unwrap();
    }
    for _ in 0..=count {
        assert!(scene.socket.next().await.unwrap().unwrap().is_pong());
    }
    assert!(began.elapsed() >= CONTROL_PAUSE * count);
}
