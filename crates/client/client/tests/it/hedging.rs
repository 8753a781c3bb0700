//! Nodes that hang, and nodes that refuse the client.

use std::time::Duration;

use synod_client::{Client, ClientOptions, Connection, Link, LinkError, Request};
use tokio::io::AsyncReadExt;
use tokio::time::{Instant, timeout};

use crate::common::{Reaction, Seen, Server, World};
use crate::virtual_time;

/// What a silent node may cost, in virtual time. The response timeout is five times as long.
const DELAY_MAX: Duration = Duration::from_secs(2);

fn echo(seen: &Seen) -> Reaction {
    Reaction::Answer(200, "synod-txid: 2.7\r\n", seen.body.clone())
}

#[tokio::test]
async fn silent_nodes_are_avoided() {
    virtual_time::start();
    let world = World::new();
    let silent = Server::start(&world, |_| Reaction::Ignore).await;
    let live = Server::start(&world, echo).await;
    let client = Client::new(world.network(&[&silent, &live])).unwrap();
    let begun = Instant::now();
    let answer = client.send(Request::put("/app/log/1", "once")).await.unwrap();
    assert_eq!((answer.status, &answer.body[..]), (200, &b"once"[..]));
    assert!(begun.elapsed() < DELAY_MAX, "{:?}", begun.elapsed());
    let id = |server: &Server| server.seen()[0].header("synod-request-id").unwrap().to_owned();
    assert_eq!(id(&silent), id(&live), "retries keep the request id");
    for _ in 0..10 {
        client.send(Request::get("/app/log/1")).await.unwrap();
    }
    assert_eq!((silent.seen().len(), live.seen().len()), (1, 11));
}

#[tokio::test]
async fn requests_move_away_from_hanging_nodes() {
    virtual_time::start();
    let world = World::new();
    let silent = Server::start(&world, |_| Reaction::Ignore).await;
    let live = Server::start(&world, echo).await;
    let client = Client::new(world.network(&[&silent, &live])).unwrap();
    let send = |number: u32| {
        let client = client.clone();
        tokio::spawn(async move { client.send(Request::put("/app/log/1", number.to_string())).await.unwrap().body })
    };
    let begun = Instant::now();
    for (number, answer) in (0..300).map(|number| (number, send(number))).collect::<Vec<_>>() {
        assert_eq!(answer.await.unwrap(), number.to_string());
    }
    assert!(begun.elapsed() < DELAY_MAX, "{:?}", begun.elapsed());
}

#[tokio::test]
async fn a_name_is_looked_up_when_its_address_fails() {
    let world = World::new();
    let live = Server::start(&world, echo).await;
    let mut network = world.network(&[&live]);
    network.nodes[0].url = format!("https://localhost:{}", live.address.port());
    network.nodes[0].address.set_port(0);
    let answer = Client::new(network).unwrap().send(Request::put("/app/log/1", "found")).await.unwrap();
    assert_eq!(answer.body, "found");
}

#[tokio::test]
async fn a_slow_request_delays_no_other_lane() {
    let world = World::new();
    let node = Server::start(&world, |seen| if seen.body == b"slow" { Reaction::Ignore } else { echo(seen) }).await;
    let client = Client::new(world.network(&[&node])).unwrap();
    let slow = client.on_lane(0);
    let slow = tokio::spawn(async move { slow.send(Request::put("/app/log/1", "slow")).await });
    while node.seen().is_empty() {
        tokio::task::yield_now().await;
    }
    assert_eq!(client.on_lane(1).send(Request::put("/app/log/2", "quick")).await.unwrap().body, "quick");
    assert!(!slow.is_finished());
    assert_eq!(client.mark(), "2.7".parse().ok());
}

#[tokio::test]
async fn refusing_nodes_are_not_avoided() {
    virtual_time::start();
    let world = World::new();
    let refusal = br#"{"error":{"code":"CertificateExpired","message":"it has expired","hint":"renew it"}}"#;
    let refuses = Server::start(&world, |_| Reaction::Answer(403, "", refusal.to_vec())).await;
    let silent = Server::start(&world, |_| Reaction::Ignore).await;
    let client = Client::new(world.network(&[&refuses, &silent])).unwrap();
    let begun = Instant::now();
    let statuses = client.statuses().await;
    assert!(begun.elapsed() < DELAY_MAX, "a silent node costs a second: {:?}", begun.elapsed());
    let Err(LinkError::Refused { message, hint }) = &statuses[0].1 else { panic!("{statuses:?}") };
    assert_eq!(message, "it has expired (CertificateExpired, status 403)");
    assert_eq!(hint.as_deref(), Some("renew it"));
    assert!(matches!(statuses[1].1, Err(LinkError::TimedOut)));
}

#[tokio::test(start_paused = true)]
async fn the_program_is_notified_of_waiting_requests() {
    static HEARD: std::sync::Mutex<Vec<Duration>> = std::sync::Mutex::new(Vec::new());
    let world = World::new();
    let silent = Server::start(&world, |_| Reaction::Ignore).await;
    let retry_for = Duration::from_secs(3);
    let still_waiting = Some((|within| HEARD.lock().unwrap().push(within)) as fn(Duration));
    let options = ClientOptions { response_timeout: retry_for, retry_for, still_waiting, ..Default::default() };
    let client = Client::with_options(world.network(&[&silent]), options).unwrap();
    assert!(client.send(Request::get("/x")).await.is_err());
    assert_eq!(*HEARD.lock().unwrap(), [retry_for]);
}

#[tokio::test]
async fn the_program_hears_once_why_a_node_keeps_refusing() {
    static HEARD: std::sync::Mutex<Vec<String>> = std::sync::Mutex::new(Vec::new());
    virtual_time::start();
    let world = World::new();
    let body = br#"{"error":{"code":"LossNotAccepted","message":"no","hint":"add accept_loss"}}"#;
    let server = Server::start(&world, |_| Reaction::Answer(503, "", body.to_vec())).await;
    let client = Client::new(world.network(&[&server])).unwrap();
    let client = client.reporting_refusals(|_, reason| HEARD.lock().unwrap().push(reason.to_owned()));
    assert!(client.send(Request::post("/x", "ballot")).await.is_err());
    assert_eq!(*HEARD.lock().unwrap(), ["no; add accept_loss (LossNotAccepted, status 503)"]);
}

#[tokio::test(start_paused = true)]
async fn connections_close_after_the_last_caller_cancels() {
    let (near, mut far) = tokio::io::duplex(1 << 16);
    let connection = Connection::drive(Link::new(near));
    let answer = timeout(Duration::from_millis(50), connection.send(Request::get("/x")));
    assert!(answer.await.is_err(), "nothing answers");
    drop(connection);
    let mut seen = Vec::new();
    let end = timeout(Duration::from_secs(5), far.read_to_end(&mut seen)).await;
    assert!(end.is_ok() && seen.starts_with(b"GET /x "), "the connection stays open");
}
