//! A gateway whose budgets have only their reserves, so that one large body makes all others wait.

use std::net::SocketAddr;
use std::time::Duration;

use futures_util::{SinkExt as _, StreamExt as _};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpSocket, TcpStream};

use crate::budget::{Budget, Holder, SMALL_BYTES_MAX};
use crate::test_server::{Reaction, Server, World};
use crate::tests::{ANY_PORT, Answer, ask, ask_for};
use crate::{Access, ApiPart, Gateway};

/// More than the buffers of a socket take.
const LARGE: usize = 6 << 20;

struct Scene {
    address: SocketAddr,
    node: Server,
    requests: std::sync::Arc<Budget>,
    responses: std::sync::Arc<Budget>,
}

impl Scene {
    /// The result of each request has as many bytes as its ID says.
    async fn new() -> Self {
        let world = World::new();
        let node = Server::start(&world, |seen| {
            let id = serde_json::from_slice::<Value>(&seen.body).map_or(0, |call| call["id"].as_u64().unwrap());
            let answer = format!(r#"{{"id":{id},"result":"{}"}}"#, "a".repeat(id as usize));
            Reaction::Answer(200, "", answer.into_bytes())
        })
        .await;
        let gateway = Gateway::bind(ANY_PORT, world.network(&[&node]), Access::default()).await.unwrap();
        let mut gateway = gateway.with_api(&[ApiPart::Log]);
        let (requests, responses) = (Budget::new(0), Budget::new(0));
        gateway.state.request_budget = requests.clone();
        gateway.state.response_budget = responses.clone();
        let address = gateway.ports[0].1.address;
        tokio::spawn(gateway.serve());
        Self { address, node, requests, responses }
    }

    /// A connection whose socket takes little of a response.
    async fn connect(&self) -> TcpStream {
        let socket = TcpSocket::new_v4().unwrap();
        socket.set_recv_buffer_size(64 << 10).unwrap();
        socket.connect(self.address).await.unwrap()
    }

    async fn post(&self, body: &str) -> Answer {
        ask(&mut TcpStream::connect(self.address).await.unwrap(), "POST", "", body.as_bytes()).await
    }

    /// Sends the head of a request with this length, and `start` of its body.
    async fn begin(&self, path: &str, length: u64, start: &str) -> TcpStream {
        let mut stream = self.connect().await;
        let request = format!("POST {path} HTTP/1.1\r\ncontent-length: {length}\r\n\r\n{start}");
        stream.write_all(request.as_bytes()).await.unwrap();
        stream
    }
}

fn call(method: &str, response_bytes: usize, padding: usize) -> String {
    json!({"id": response_bytes, "method": method}).to_string() + &" ".repeat(padding)
}

async fn status_of(stream: &mut TcpStream) -> String {
    let mut start = [0; 12];
    stream.read_exact(&mut start).await.unwrap();
    String::from_utf8_lossy(&start[9..]).into()
}

async fn until_full(budget: &std::sync::Arc<Budget>) {
    while budget.lease(Holder::User("probe".into())).try_grow(LARGE) {
        tokio::task::yield_now().await;
    }
}

#[tokio::test]
async fn a_length_beyond_the_limit_is_refused_without_its_body() {
    let scene = Scene::new().await;
    for path in ["/", "/v1/payloads"] {
        assert_eq!(status_of(&mut scene.begin(path, 1 << 40, "").await).await, "413", "{path}");
    }
}

#[tokio::test]
async fn a_stalled_upload_gives_way() {
    let scene = Scene::new().await;
    let mut stalled = scene.begin("/", LARGE as u64, &" ".repeat(2 * SMALL_BYTES_MAX)).await;
    until_full(&scene.requests).await;
    assert_eq!(scene.post(&call("eth_call", 1, 0)).await.json()["result"], "a");
    assert_eq!(scene.post(&call("eth_call", 1, 2 * SMALL_BYTES_MAX)).await.json()["result"], "a");
    assert_eq!(status_of(&mut stalled).await, "408");
}

#[tokio::test]
async fn an_unread_response_gives_way() {
    let scene = Scene::new().await;
    let large = call("eth_getLogs", LARGE, 0);
    let _unread = scene.begin("/", large.len() as u64, &large).await;
    until_full(&scene.responses).await;
    let answer = scene.post(&call("eth_getLogs", 2 * SMALL_BYTES_MAX, 0)).await.json();
    assert_eq!(answer["result"].as_str().map(str::len), Some(2 * SMALL_BYTES_MAX), "{answer}");
}

#[tokio::test]
async fn an_unread_websocket_gives_way() {
    let scene = Scene::new().await;
    let open = async |stream| tokio_tungstenite::client_async("ws://127.0.0.1/", stream).await.unwrap().0;
    let mut unread = open(scene.connect().await).await;
    unread.send(call("eth_getLogs", LARGE, 0).into()).await.unwrap();
    until_full(&scene.responses).await;
    let mut other = open(TcpStream::connect(scene.address).await.unwrap()).await;
    other.send(call("eth_getLogs", 1 << 17, 1 << 17).into()).await.unwrap();
    assert!(other.next().await.unwrap().unwrap().len() > 1 << 17);
}

#[tokio::test]
async fn a_write_is_not_repeated_for_lack_of_room() {
    let scene = Scene::new().await;
    let other = scene.responses.lease(Holder::User("ann".into()));
    assert!(other.try_grow(LARGE));
    let answer = scene.post(&call("eth_sendRawTransactionSync", 2 * SMALL_BYTES_MAX, 0)).await;
    assert!(answer.json()["error"]["message"].as_str().unwrap().contains("may have run"), "{}", answer.body);
    assert_eq!(scene.node.seen().iter().filter(|seen| seen.head.starts_with("POST")).count(), 1);
}

#[tokio::test]
async fn an_auditors_read_is_not_repeated() {
    let scene = Scene::new().await;
    let other = scene.responses.lease(Holder::User("ann".into()));
    assert!(other.try_grow(LARGE));
    let read = call("eth_getLogs", 2 * SMALL_BYTES_MAX, 0);
    let mut stream = scene.begin("/main/audit", read.len() as u64, &read).await;
    while !scene.responses.was_wanted_within(Duration::MAX) {
        tokio::task::yield_now().await;
    }
    drop(other);
    assert_eq!(status_of(&mut stream).await, "200");
    assert_eq!(scene.node.seen().iter().filter(|seen| seen.head.starts_with("POST")).count(), 1);
}

#[tokio::test]
async fn errors_do_not_repeat_long_input() {
    let scene = Scene::new().await;
    let long = "x".repeat(300_000);
    for (request, body) in [
        ("POST /", json!({"id": 1, "method": "eth_newFilter", "params": [{"fromBlock": long}]})),
        ("POST /", json!({"id": long, "method": "eth_newFilter", "params": []})),
        ("PUT /v1/log/1", json!({"message": "m", long.clone(): 0})),
    ] {
        let mut stream = TcpStream::connect(scene.address).await.unwrap();
        let answer = ask_for(&mut stream, request, "", body.to_string().as_bytes()).await;
        assert!(answer.json()["error"].is_object() && answer.body.len() < 5_000, "{} bytes", answer.body.len());
    }
}
