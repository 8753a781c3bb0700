//! When a client opens connections, and which it keeps.

use std::sync::atomic::Ordering;
use std::time::Duration;

use synod_client::{Client, ClientOptions, LinkError, Request};
use synod_types::NodeId;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

use crate::common::{Reaction, Server, World};
use crate::virtual_time;

#[tokio::test]
async fn concurrent_requests_share_a_dial() {
    let world = World::new();
    let node = Server::start(&world, |_| Reaction::Answer(200, "", Vec::new())).await;
    let options = ClientOptions { connections: 4, ..Default::default() };
    let client = Client::with_options(world.network(&[&node]), options).unwrap();
    let send = |client: Client| async move { client.send(Request::get("/x")).await.unwrap() };
    (0..64).map(|_| send(client.clone())).collect::<JoinSet<_>>().join_all().await;
    assert!(node.connections.load(Ordering::Relaxed) <= 4);
}

/// The node is behind a relay that accepts only the first connection.
#[tokio::test]
async fn a_failed_dial_keeps_open_connections() {
    virtual_time::start();
    let world = World::new();
    let node = Server::start(&world, |_| Reaction::Answer(200, "", Vec::new())).await;
    let relay = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let mut network = world.network(&[&node]);
    network.nodes[0].address = relay.local_addr().unwrap();
    tokio::spawn(async move {
        let (mut near, mut far) = (relay.accept().await?.0, TcpStream::connect(node.address).await?);
        tokio::io::copy_bidirectional(&mut near, &mut far).await
    });
    let options = ClientOptions { connections: 2, response_timeout: Duration::from_secs(2), ..Default::default() };
    let (client, request) = (Client::with_options(network, options).unwrap(), Request::get("/x"));
    let send = || client.send_to(NodeId(1), &request);
    send().await.unwrap();
    assert!(matches!(tokio::join!(send(), send(), send()), (Ok(_), Err(LinkError::TimedOut), Ok(_))));
    assert!(matches!(client.on_lane(0).send_to_all(&request).await[..], [(_, Err(LinkError::TimedOut))]));
    send().await.unwrap();
}
