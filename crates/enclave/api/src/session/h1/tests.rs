//! Tests of HTTP/1.1 sessions. This file has the client that they share.

mod closing;
mod consistency;
mod protocol;
mod quotas;
mod reauthentication;
mod scheduling;

use std::time::Duration;

use bytes::Bytes;
use synod_governance::{Pins, Role};
use synod_node::{Availability, ClientRequest, Event as NodeEvent, Query, QueryAnswer, Refusal, TxStatus};
use synod_pki::make;
use synod_types::{ActorId, Seqno, limits};
use synod_worker::{ActorFacts, ActorKind};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};
use tokio::task::JoinHandle;

use super::in_flight::{SLOT_BYTES, SLOTS_KEPT};
use super::*;
use crate::connection::writes::BURST_WRITES;
use crate::pools::POOL_READS_MAX;
use crate::testing::{ACTOR, Tables, World, error_code, settle};

struct Client {
    far: DuplexStream,
    session: JoinHandle<io::Result<()>>,
    received: Vec<u8>,
}

fn connect(world: &World, actor: ActorId, pipe: usize) -> Client {
    let (far, near) = duplex(pipe);
    let session =
        Session::new(near, Arc::clone(&world.service), AuthenticatedClient::known(actor), Purpose::Applications);
    Client { far, session: tokio::spawn(session.run()), received: Vec::new() }
}

fn client(world: &World) -> Client {
    connect(world, ACTOR, 1 << 20)
}

impl Client {
    async fn send(&mut self, text: &str) {
        self.far.write_all(text.as_bytes()).await.unwrap();
        settle().await;
    }

    /// All that has come by now, as (status, body); heads are checked for what every answer has.
    async fn answers(&mut self) -> Vec<(u16, String)> {
        settle().await;
        let mut part = vec![0; 1 << 20];
        while let Ok(Ok(size @ 1..)) = tokio::time::timeout(Duration::ZERO, self.far.read(&mut part)).await {
            self.received.extend_from_slice(&part[..size]);
            settle().await;
        }
        let mut answers = Vec::new();
        loop {
            let mut headers = [httparse::EMPTY_HEADER; 8];
            let mut head = httparse::Response::new(&mut headers);
            let Ok(httparse::Status::Complete(size)) = head.parse(&self.received) else { return answers };
            let status = head.code.unwrap();
            let length = head.headers.iter().find(|header| header.name == "content-length");
            let length = length.map_or(0, |header| str::from_utf8(header.value).unwrap().parse().unwrap());
            let body = String::from_utf8(self.received[size..size + length].to_vec()).unwrap();
            answers.push((status, body));
            self.received.drain(..size + length);
        }
    }

    async fn statuses(&mut self) -> Vec<u16> {
        self.answers().await.into_iter().map(|(status, _)| status).collect()
    }

    /// Whether the session has said goodbye.
    async fn is_closed(&mut self) -> bool {
        settle().await;
        self.session.is_finished()
    }
}

fn put(key: &str, body: &str) -> String {
    format!("PUT /app/box/{key} HTTP/1.1\r\nhost: a\r\ncontent-length: {}\r\n\r\n{body}", body.len())
}

/// Planned by the pool, as all that is posted.
fn post(path: &str) -> String {
    format!("POST /app/box/{path} HTTP/1.1\r\nhost: a\r\n\r\n")
}

fn get(key: &str) -> String {
    get_with(key, "")
}

fn get_with(key: &str, headers: &str) -> String {
    format!("GET /app/box/{key} HTTP/1.1\r\nhost: a\r\n{headers}\r\n")
}

fn ok(body: &str) -> (u16, String) {
    (200, body.to_owned())
}

async fn wait_for<T>(mut look: impl FnMut() -> Option<T>) -> T {
    loop {
        match look() {
            Some(found) => return found,
            None => tokio::time::sleep(Duration::from_millis(1)).await,
        }
    }
}

async fn wait_for_answer(client: &mut Client) -> (u16, String) {
    loop {
        if let Some(answer) = client.answers().await.pop() {
            return answer;
        }
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
}
