//! `bench log`: messages by key. The message is a function of the key, so that every read can be verified.

use std::rc::Rc;

use bytes::Bytes;
use synod_client::{Client, Request, Response};

use crate::error::BenchError;
use crate::load::{LoadRequest, Workload};

/// The messages of a run, shared by its connections.
pub(crate) struct Messages {
    bodies: Vec<Bytes>,
}

impl Messages {
    /// One message of `size` bytes per key.
    pub(crate) fn new(keys: u64, size: usize) -> Rc<Self> {
        Rc::new(Self { bodies: (0..keys).map(|key| message(key, size)).collect() })
    }

    /// Stores every message before a benchmark of reads.
    ///
    /// # Errors
    /// If no node accepts them.
    pub(crate) async fn store(&self, client: &Client) -> Result<(), BenchError> {
        let mut stored = tokio::task::JoinSet::new();
        for (key, body) in (0..).zip(&self.bodies) {
            if stored.len() >= STORE_DEPTH {
                let answer = stored.join_next().await.expect("the set is not empty");
                note(client, &answer.expect(NO_PANIC)?)?;
            }
            let (client, request) = (client.clone(), Request::put(path(key), body.clone()));
            stored.spawn(async move { client.send(request).await });
        }
        while let Some(answer) = stored.join_next().await {
            note(client, &answer.expect(NO_PANIC)?)?;
        }
        Ok(())
    }

    /// Reads the messages of some `written` keys from every node, and returns the mismatches.
    pub(crate) async fn verify(&self, client: &Client, written: &[u64]) -> Vec<String> {
        let step = (written.len() / VERIFY_KEYS).max(1);
        let mut problems = Vec::new();
        for node in client.nodes() {
            for &key in written.iter().step_by(step) {
                let request = Request { at_least: client.mark(), ..Request::get(path(key)) };
                match client.send_to(node.id, &request).await {
                    Ok(answer) => problems.extend(self.check_read(key, &answer).err()),
                    // An unreachable node is not a wrong response.
                    Err(_) => break,
                }
            }
        }
        problems
    }

    fn body(&self, key: u64) -> &Bytes {
        &self.bodies[usize::try_from(key).expect("keys are places in memory")]
    }

    fn check_read(&self, key: u64, response: &Response) -> Result<(), String> {
        match response.status {
            200 if response.body == self.body(key) => Ok(()),
            200 => Err(format!("key {key} holds a different message than the written one")),
            _ => Err(format!("reading key {key}: {}", response.summary())),
        }
    }
}

fn note(client: &Client, answer: &Response) -> Result<(), BenchError> {
    if !answer.is_success() {
        return Err(BenchError::MessageRefused(answer.summary()));
    }
    answer.txid.into_iter().for_each(|txid| client.raise_mark(txid));
    Ok(())
}

/// The reads and writes of one connection.
pub(crate) struct LogLoad {
    messages: Rc<Messages>,
    reads_percent: u64,
    /// The first key.
    first: u64,
    next: u64,
    stride: u64,
    /// The accumulated share of reads in percent, which spreads them evenly.
    due: u64,
    /// The number of acknowledged writes.
    pub written: u64,
}

impl LogLoad {
    /// The share of connection `lane` of `lanes`: every `lanes`-th key from `lane` on.
    pub(crate) fn new(messages: Rc<Messages>, reads_percent: u64, lane: u64, lanes: u64) -> Self {
        Self { messages, reads_percent, first: lane, next: lane, stride: lanes, due: 0, written: 0 }
    }

    /// The keys that this connection has written, if it sent no reads.
    pub(crate) fn written_keys(&self) -> impl Iterator<Item = u64> {
        let keys = (0..self.written).map(|number| self.first + number * self.stride);
        keys.take_while(|key| *key < self.messages.bodies.len() as u64)
    }
}

impl Workload for LogLoad {
    fn next(&mut self) -> Option<LoadRequest> {
        let key = self.next % self.messages.bodies.len() as u64;
        self.next += self.stride;
        self.due += self.reads_percent;
        let is_read = self.due >= 100;
        self.due %= 100;
        let request =
            if is_read { Request::get(path(key)) } else { Request::put(path(key), self.messages.body(key).clone()) };
        Some(LoadRequest { request, tag: key << 1 | u64::from(is_read), transactions: 1 })
    }

    fn check_response(&mut self, tag: u64, response: &Response) -> Result<(), String> {
        if tag & 1 == 1 {
            return self.messages.check_read(tag >> 1, response);
        }
        if response.status != 200 {
            return Err(format!("writing key {}: {}", tag >> 1, response.summary()));
        }
        if response.txid.is_none() {
            return Err(format!("writing key {}: the response contains no transaction id", tag >> 1));
        }
        self.written += 1;
        Ok(())
    }
}

fn path(key: u64) -> String {
    format!("/app/log/{}", FIRST_KEY + key)
}

pub(super) fn message(key: u64, size: usize) -> Bytes {
    let mut text = format!("synod bench message {key} ").into_bytes();
    text.extend((0..size.saturating_sub(text.len())).map(|at| b'a' + u8::try_from(at % 26).expect("below 26")));
    text.truncate(size);
    text.into()
}

const NO_PANIC: &str = "sending does not panic, and no task is aborted";

/// Far above the keys of usual examples.
const FIRST_KEY: u64 = 1 << 40;

/// The number of concurrent writes while the messages are stored.
const STORE_DEPTH: usize = 512;

/// The number of keys to read from every node at the end.
const VERIFY_KEYS: usize = 100;

#[cfg(test)]
mod tests {
    use super::*;

    fn load(percent: u64) -> LogLoad {
        LogLoad::new(Messages::new(10, 40), percent, 1, 3)
    }

    #[test]
    fn reads_have_the_requested_share() {
        for percent in [0, 1, 50, 99, 100] {
            let mut load = load(percent);
            let reads = (0..1_000).filter(|_| load.next().unwrap().tag & 1 == 1).count() as u64;
            assert_eq!(reads, percent * 10);
        }
    }

    #[test]
    fn messages_have_the_size_asked_for_and_differ_by_key() {
        for size in [32, 100, 65_536] {
            assert_eq!(message(123_456, size).len(), size);
        }
        assert_ne!(message(1, 32), message(2, 32));
    }

    #[test]
    fn only_written_keys_are_read_back() {
        for (written, keys) in [(0, &[][..]), (2, &[1, 4]), (1_000, &[1, 4, 7])] {
            assert_eq!(LogLoad { written, ..load(0) }.written_keys().collect::<Vec<_>>(), keys);
        }
    }

    #[test]
    fn wrong_responses_are_detected() {
        let mut load = load(0);
        let answer = |status, body: &Bytes, txid| Response { status, txid, body: body.clone() };
        let txid = Some("2.3".parse().unwrap());
        let own = load.messages.bodies[4].clone();
        assert_eq!(load.check_response(4 << 1, &answer(200, &Bytes::new(), txid)), Ok(()));
        assert_eq!(load.written, 1);
        assert!(
            load.check_response(4 << 1, &answer(200, &Bytes::new(), None)).unwrap_err().contains("no transaction id")
        );
        assert!(load.check_response(4 << 1, &answer(500, &Bytes::new(), txid)).unwrap_err().contains("status 500"));
        assert_eq!(load.check_response(4 << 1 | 1, &answer(200, &own, txid)), Ok(()));
        assert!(load.check_response(5 << 1 | 1, &answer(200, &own, txid)).unwrap_err().contains("a different message"));
        assert!(load.check_response(5 << 1 | 1, &answer(404, &own, txid)).unwrap_err().contains("status 404"));
        assert_eq!(load.written, 1);
    }
}
