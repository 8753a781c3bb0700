//! A gateway with few places, whose clients keep more connections open.

use std::net::SocketAddr;

use futures_util::{SinkExt as _, StreamExt as _};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::protocol::frame::coding::CloseCode;

use crate::capacity::Capacity;
use crate::test_server::{Reaction, Server, World};
use crate::tests::{ANY_PORT, accept, ask, ask_for};
use crate::{Access, Gateway, Port, Protocol};

const CAPACITY: Capacity = Capacity { active: 4, spare: 2 };

const CALL: &[u8] = br#"{"id":1,"method":"eth_chainId"}"#;

/// Returns the addresses for Ethereum and for Sawtooth's processors.
async fn start(world: &World, node: &Server) -> [SocketAddr; 2] {
    let gateway = Gateway::bind(ANY_PORT, world.network(&[node]), Access::default()).await.unwrap();
    let gateway = gateway.with_port(Protocol::SawtoothComponent, Port::open(ANY_PORT).await.unwrap());
    let addresses = [0, 1].map(|index| gateway.ports[index].1.address);
    tokio::spawn(gateway.serve_within(CAPACITY));
    addresses
}

async fn connect_and_send(address: SocketAddr, bytes: &[u8]) -> TcpStream {
    let mut stream = TcpStream::connect(address).await.unwrap();
    stream.write_all(bytes).await.unwrap();
    stream
}

/// What arrives until the gateway closes the connection.
async fn rest_of(stream: &mut TcpStream) -> Vec<u8> {
    let mut rest = Vec::new();
    // A reset is an end too.
    let _ = stream.read_to_end(&mut rest).await;
    rest
}

#[tokio::test]
async fn idle_connections_do_not_block_others() {
    let world = World::new();
    let node = Server::start(&world, accept()).await;
    let [address, _] = start(&world, &node).await;
    let mut first = TcpStream::connect(address).await.unwrap();
    assert_eq!(ask(&mut first, "POST", "", CALL).await.status, 200);
    let mut idle = Vec::new();
    for _ in 1..CAPACITY.total() {
        idle.push(TcpStream::connect(address).await.unwrap());
    }
    let mut other = TcpStream::connect(address).await.unwrap();
    assert_eq!(ask(&mut other, "POST", "", CALL).await.status, 200);
    assert_eq!(rest_of(&mut first).await, b"", "the connection that was idle longest is closed");
    assert_eq!(ask(&mut idle[0], "POST", "", CALL).await.status, 200);
}

#[tokio::test]
async fn unfinished_requests_do_not_block_others() {
    let world = World::new();
    let node = Server::start(&world, accept()).await;
    for unfinished in ["POST / HT", "POST / HTTP/1.1\r\ncontent-length: 9\r\n\r\n{"] {
        let [address, _] = start(&world, &node).await;
        let mut stalled = Vec::new();
        for _ in 0..2 * CAPACITY.total() {
            stalled.push(connect_and_send(address, unfinished.as_bytes()).await);
        }
        let mut other = TcpStream::connect(address).await.unwrap();
        assert_eq!(ask(&mut other, "POST", "", CALL).await.status, 200);
        assert_eq!(rest_of(&mut stalled[0]).await, b"", "it is evicted, and has not met its deadline");
    }
}

/// The upload is the oldest connection, and a newer one stalls in its body. Then the port overflows.
#[tokio::test]
async fn an_upload_that_progresses_is_not_evicted() {
    let world = World::new();
    let node = Server::start(&world, accept()).await;
    let [address, _] = start(&world, &node).await;
    let mut upload = begin_upload(address).await;
    let mut stalled = Vec::new();
    for _ in 2..CAPACITY.total() {
        stalled.push(begin_upload(address).await);
    }
    // Otherwise the upload would, for a moment, be the only connection that is old enough to be evicted.
    tokio::time::sleep(crate::idle::IDLE_AFTER).await;
    let mut other = TcpStream::connect(address).await.unwrap();
    upload.write_all(&CALL[..1]).await.unwrap();
    // The gateway reads that byte before this call has returned from the node.
    assert_eq!(ask(&mut other, "POST", "", CALL).await.status, 200);

    let mut newcomer = TcpStream::connect(address).await.unwrap();
    assert_eq!(ask(&mut newcomer, "POST", "", CALL).await.status, 200);
    assert_eq!(finish_upload(upload, &CALL[1..]).await, "HTTP/1.1 200");
    assert_eq!(rest_of(&mut stalled[0]).await, b"");
}

#[tokio::test]
async fn bare_connections_do_not_evict_an_upload() {
    let world = World::new();
    let node = Server::start(&world, accept()).await;
    let [address, _] = start(&world, &node).await;
    let upload = begin_upload(address).await;
    let mut bare = Vec::new();
    for _ in 0..2 * CAPACITY.total() {
        bare.push(TcpStream::connect(address).await.unwrap());
    }
    let mut last = TcpStream::connect(address).await.unwrap();
    assert_eq!(ask_for(&mut last, "GET /liveness", "", b"").await.status, 200);
    assert_eq!(finish_upload(upload, CALL).await, "HTTP/1.1 200");
}

/// Sends the head of a request with [`CALL`], and returns once the gateway waits for the body.
async fn begin_upload(address: SocketAddr) -> TcpStream {
    let size = CALL.len();
    let head = format!("POST / HTTP/1.1\r\nhost: 127.0.0.1\r\ncontent-length: {size}\r\nexpect: 100-continue\r\n\r\n");
    let mut stream = connect_and_send(address, head.as_bytes()).await;
    let mut interim = [0; 25];
    stream.read_exact(&mut interim).await.unwrap();
    assert_eq!(&interim, b"HTTP/1.1 100 Continue\r\n\r\n");
    stream
}

/// Sends the `rest` of a body, and returns the start of the response.
async fn finish_upload(mut stream: TcpStream, rest: &[u8]) -> String {
    stream.write_all(rest).await.unwrap();
    let mut start = [0; 12];
    stream.read_exact(&mut start).await.expect("the connection is still open");
    String::from_utf8_lossy(&start).into()
}

#[tokio::test]
async fn a_silent_connection_ends_without_a_crowd() {
    let world = World::new();
    let node = Server::start(&world, accept()).await;
    let [address, _] = start(&world, &node).await;
    let mut silent = connect_and_send(address, b"POST / HT").await;
    let mut used = TcpStream::connect(address).await.unwrap();
    assert_eq!(ask_for(&mut used, "GET /liveness", "", b"").await.status, 200);
    tokio::time::pause();
    tokio::time::advance(std::time::Duration::from_secs(31)).await;
    tokio::time::resume();
    assert_eq!(rest_of(&mut silent).await, b"");
    assert_eq!(ask_for(&mut used, "GET /liveness", "", b"").await.status, 200, "a used one may pause for longer");
}

#[tokio::test]
async fn liveness_is_answered_while_the_nodes_are_silent() {
    let world = World::new();
    let node = Server::start(&world, |_| Reaction::Ignore).await;
    let [address, _] = start(&world, &node).await;
    let mut requests = tokio::task::JoinSet::new();
    for _ in 0..CAPACITY.total() {
        requests.spawn(async move { ask(&mut TcpStream::connect(address).await.unwrap(), "POST", "", CALL).await });
    }
    for _ in 0..CAPACITY.spare {
        let refused = requests.join_next().await.unwrap().unwrap();
        assert_eq!((refused.status, refused.json()["error"]["code"].as_i64()), (503, Some(-32_005)));
    }
    let mut probe = TcpStream::connect(address).await.unwrap();
    assert_eq!(ask_for(&mut probe, "GET /liveness", "", b"").await.status, 200);
}

#[tokio::test]
async fn an_idle_websocket_gives_way_but_no_subscriber() {
    let world = World::new();
    let node = Server::start(&world, accept()).await;
    let [address, _] = start(&world, &node).await;
    let open = async || {
        let stream = TcpStream::connect(address).await.unwrap();
        tokio_tungstenite::client_async("ws://127.0.0.1/", stream).await.map(|(socket, _)| socket)
    };
    let subscribe = r#"{"id":1,"method":"eth_subscribe","params":["newPendingTransactions"]}"#;
    let mut subscriber = open().await.unwrap();
    subscriber.send(subscribe.into()).await.unwrap();
    assert!(subscriber.next().await.unwrap().unwrap().to_text().unwrap().contains("result"));
    let mut idle = open().await.unwrap();

    let mut third = open().await.unwrap();
    let closed = idle.next().await.unwrap().unwrap();
    assert!(matches!(&closed, Message::Close(Some(frame)) if frame.code == CloseCode::Again), "{closed:?}");
    third.send(subscribe.into()).await.unwrap();
    third.next().await.unwrap().unwrap();
    assert!(open().await.unwrap_err().to_string().contains("429"));
}

#[tokio::test]
async fn silent_connections_do_not_keep_processors_out() {
    let world = World::new();
    let node = Server::start(&world, accept()).await;
    let [_, address] = start(&world, &node).await;
    let mut greeting = [0; 64];
    greeting[..16].copy_from_slice(b"\xff\0\0\0\0\0\0\0\0\x7f\x03\0NULL");
    let mut silent = Vec::new();
    for _ in 0..100 {
        let mut stream = connect_and_send(address, &greeting).await;
        stream.read_exact(&mut [0; 64]).await.expect("the gateway greets each one");
        silent.push(stream);
    }
    rest_of(&mut silent[0]).await;
}
