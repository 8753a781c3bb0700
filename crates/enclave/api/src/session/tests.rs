mod governance_quotas;
mod governance_routes;
mod governance_settings;

use ::h2::client as h2_client;
use ::http::Request;
use bytes::Bytes;
use h2_client::SendRequest;
use synod_governance::{Pins, Role};
use synod_node::Refusal;
use synod_pki::{Holder, make};
use synod_types::limits;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};
use tokio::task::JoinHandle;

use super::*;
use crate::testing::{Tables, World, error_code, settle};

type Session = JoinHandle<io::Result<()>>;

fn connect(world: &World, presented: &[&Holder], protocol: Protocol) -> (DuplexStream, Session) {
    let (far, near) = duplex(1 << 20);
    let service = Arc::clone(&world.service);
    let presented = presented.iter().map(|holder| holder.der()).collect();
    let identity = Identity::authenticate(&service, presented, [0; 32]);
    (far, tokio::spawn(serve(near, service, Handshake { identity, purpose: Purpose::Applications, protocol })))
}

async fn connect_h2(world: &World, presented: &[&Holder]) -> (SendRequest<Bytes>, Session) {
    let (far, task) = connect(world, presented, Protocol::Http2);
    let (client, connection) = h2_client::handshake(far).await.unwrap();
    tokio::spawn(connection);
    (client.ready().await.unwrap(), task)
}

/// A client with a self-signed certificate.
fn single(label: &str) -> Holder {
    make(label, None, |_| ())
}

fn put(size: usize) -> Request<()> {
    let request = Request::builder().method("PUT").uri("https://a/app/box/a").header("content-length", size);
    request.body(()).unwrap()
}

#[tokio::test]
async fn unauthenticated_clients_get_one_error_and_no_body_is_read() {
    let (world, unknown) = (World::new(), single("unknown"));
    let size = limits::REQUEST_BODY_BYTES_MAX;
    for text in [
        format!("PUT /app/box/a HTTP/1.1\r\nhost: a\r\ncontent-length: {size}\r\n\r\n"),
        "GET /node/status HTTP/1.1\r\nhost: a\r\n\r\nGET /node/status HTTP/1.1\r\nhost: a\r\n\r\n".to_owned(),
    ] {
        let (mut far, task) = connect(&world, &[&unknown], Protocol::Http1);
        far.write_all(text.as_bytes()).await.unwrap();
        let mut answer = String::new();
        far.read_to_string(&mut answer).await.unwrap();
        let (head, body) = answer.split_once("\r\n\r\n").unwrap();
        assert!(head.starts_with("HTTP/1.1 403 ") && head.contains("connection: close"), "{head}");
        assert_eq!(error_code(body), "NotAuthorized");
        task.await.unwrap().unwrap();
    }
    assert!(world.submitted().is_empty());
}

#[tokio::test]
async fn unauthenticated_http_2_clients_get_one_error() {
    let (world, unknown) = (World::new(), single("unknown"));
    let (mut client, task) = connect_h2(&world, &[&unknown]).await;
    let (response, stream) = client.send_request(put(limits::REQUEST_BODY_BYTES_MAX), false).unwrap();
    let (head, mut body) = response.await.unwrap().into_parts();
    assert_eq!(head.status.as_u16(), 403);
    let body = body.data().await.unwrap().unwrap();
    assert_eq!(error_code(str::from_utf8(&body).unwrap()), "NotAuthorized");
    // Either side may close first.
    drop(stream);
    let _ = task.await.unwrap();
    assert!(world.submitted().is_empty());
}

/// The node knows no leader.
#[tokio::test]
async fn probes_need_no_actor_and_get_only_a_status() {
    let (world, unknown) = (World::new(), single("unknown"));
    for (method, path, status) in [("GET", "/liveness", 200), ("HEAD", "/readiness?x=1", 503)] {
        let (mut far, _task) = connect(&world, &[&unknown], Protocol::Http1);
        far.write_all(format!("{method} {path} HTTP/1.0\r\n\r\n").as_bytes()).await.unwrap();
        let mut answer = String::new();
        far.read_to_string(&mut answer).await.unwrap();
        assert!(answer.starts_with(&format!("HTTP/1.1 {status} ")), "{answer}");
        assert!(answer.ends_with("\r\ncontent-length: 0\r\nconnection: close\r\n\r\n"), "{answer}");

        let (mut client, _task) = connect_h2(&world, &[&unknown]).await;
        let request = Request::builder().method(method).uri(format!("https://a{path}")).body(()).unwrap();
        let (response, _stream) = client.send_request(request, true).unwrap();
        assert_eq!(response.await.unwrap().status().as_u16(), status);
    }
    assert_eq!(world.service.telemetry.metrics.failures.get(), 0);
}

#[tokio::test(start_paused = true)]
async fn silent_unauthenticated_clients_are_closed() {
    let (world, unknown) = (World::new(), single("unknown"));
    for protocol in [Protocol::Http1, Protocol::Http2] {
        let (_far, task) = connect(&world, &[&unknown], protocol);
        assert_eq!(task.await.unwrap().unwrap_err().kind(), io::ErrorKind::TimedOut);
    }
}

#[tokio::test]
async fn removing_an_actor_ends_its_sessions_and_requests() {
    let (world, actor, other) = (World::new(), single("actor"), single("other"));
    let tables = Tables::default().with(Role::Participant, &actor.certificate, Pins::default());
    world.govern(&tables);
    let (mut far, h1) = connect(&world, &[&actor], Protocol::Http1);
    far.write_all(b"PUT /app/box/a HTTP/1.1\r\nhost: a\r\ncontent-length: 1\r\n\r\nx").await.unwrap();
    let (mut client, h2) = connect_h2(&world, &[&actor]).await;
    let (response, mut stream) = client.send_request(put(1), false).unwrap();
    stream.send_data(Bytes::from_static(b"x"), true).unwrap();
    settle().await;
    let submitted = world.submitted().concat();
    assert_eq!((submitted.len(), world.service.node.submissions.count()), (2, 2));
    assert!(!h1.is_finished() && !h2.is_finished());

    let tables = tables.with(Role::Participant, &other.certificate, Pins::default());
    world.govern(&tables);
    settle().await;
    assert!(!h1.is_finished() && !h2.is_finished(), "changes of other actors have no effect");
    world.govern(&tables.without(&actor.certificate));
    for task in [h1, h2] {
        assert!(task.await.unwrap().is_err());
    }
    let mut rest = Vec::new();
    far.read_to_end(&mut rest).await.unwrap();
    assert_eq!(rest, b"");
    assert!(response.await.is_err());
    settle().await;
    submitted.iter().for_each(|request| world.commit(request));
    assert_eq!(world.service.node.submissions.count(), 0);
}

/// Pending and later requests get the error. The node's own status stays available.
#[tokio::test(start_paused = true)]
async fn removing_the_node_answers_pending_requests_and_ends_sessions() {
    let (world, actor) = (World::new(), single("actor"));
    world.govern(&Tables::default().with(Role::Participant, &actor.certificate, Pins::default()));
    let (mut far, h1) = connect(&world, &[&actor], Protocol::Http1);
    far.write_all(b"PUT /app/box/a HTTP/1.1\r\nhost: a\r\ncontent-length: 1\r\n\r\nx").await.unwrap();
    let (_client, h2) = connect_h2(&world, &[&actor]).await;
    settle().await;
    world.service.admission.serving.set(synod_node::Availability::Removed);
    world.respond(world.submitted().concat()[0].token, Err(Refusal::NodeRemoved));
    settle().await;
    assert!(!h1.is_finished() && !h2.is_finished(), "a slow line takes its time");
    for task in [h1, h2] {
        assert!(task.await.unwrap().is_err());
    }
    let mut text = String::new();
    far.read_to_string(&mut text).await.unwrap();
    assert_eq!(error_code(text.split_once("\r\n\r\n").unwrap().1), "NodeRemoved");

    let (mut far, late) = connect(&world, &[&actor], Protocol::Http1);
    for (path, status) in [("/app/box/a", "503"), ("/node/commit", "200"), ("/gov/constitution", "421")] {
        far.write_all(format!("GET {path} HTTP/1.1\r\nhost: a\r\n\r\n").as_bytes()).await.unwrap();
        tokio::time::sleep(10 * PARTING_TIME).await;
        let mut part = vec![0; 1 << 10];
        let size = far.read(&mut part).await.unwrap();
        assert_eq!(str::from_utf8(&part[9..12]).unwrap(), status, "{}", String::from_utf8_lossy(&part[..size]));
    }
    assert!(!late.is_finished());
}
