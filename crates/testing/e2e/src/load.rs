//! Writers that retry through faults, and record acknowledged writes.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use synod_types::TxId;

use crate::client::request_id_after;
use crate::sandbox::{Node, Sandbox};
use crate::{Client, Identity};

/// Background writers. Each writes one message after the other, with its own key and request id, and retries at the
/// next node under the same id until the write is acknowledged.
pub struct Load {
    shared: Arc<Shared>,
    writers: Vec<JoinHandle<Vec<Acknowledged>>>,
}

/// A write that a node answered with 200.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Acknowledged {
    /// The key of the log.
    pub key: u64,
    /// What was written.
    pub message: String,
    /// The id under which it was sent, each time.
    pub request_id: String,
    /// What the answer said.
    pub txid: TxId,
    /// How many times it was sent.
    pub attempts: u32,
    /// When it was first sent.
    pub sent: Instant,
    /// How long it took, with all attempts.
    pub latency: Duration,
}

struct Shared {
    nodes: Vec<Node>,
    identity: Identity,
    interval: Duration,
    stop: AtomicBool,
    view: AtomicU64,
    count: AtomicU64,
    refusals: Mutex<HashMap<String, u64>>,
}

impl Load {
    /// Begins to write as fast as the nodes respond.
    pub fn start(sandbox: &Sandbox, writers: u64) -> Self {
        Self::at(&sandbox.nodes, &sandbox.identity, writers, Duration::ZERO)
    }

    /// Begins to write at a rate that leaves processor time to other tests.
    pub fn paced(sandbox: &Sandbox, writers: u64) -> Self {
        Self::at(&sandbox.nodes, &sandbox.identity, writers, PACED_INTERVAL)
    }

    /// Begins to write to nodes that no sandbox runs. Each writer begins at most one write in each `interval`.
    pub fn at(nodes: &[Node], identity: &Identity, writers: u64, interval: Duration) -> Self {
        let shared = Arc::new(Shared {
            nodes: nodes.to_vec(),
            identity: identity.clone(),
            interval,
            stop: AtomicBool::new(false),
            view: AtomicU64::new(0),
            count: AtomicU64::new(0),
            refusals: Mutex::default(),
        });
        let write = |writer| {
            let shared = Arc::clone(&shared);
            thread::spawn(move || {
                Writer { number: writer, node: writer, connection: None, request_id: None, shared }.run()
            })
        };
        Self { writers: (0..writers).map(write).collect(), shared }
    }

    /// The highest view in which a write was acknowledged.
    pub fn view(&self) -> u64 {
        self.shared.view.load(Ordering::SeqCst)
    }

    /// How many writes were acknowledged.
    pub fn count(&self) -> u64 {
        self.shared.count.load(Ordering::SeqCst)
    }

    /// Stops after the acknowledgement of all started writes, and returns the results.
    ///
    /// # Panics
    /// If a writer received an invalid response.
    pub fn stop(self) -> Vec<Acknowledged> {
        self.shared.stop.store(true, Ordering::SeqCst);
        let all: Vec<_> = self
            .writers
            .into_iter()
            .flat_map(|writer| writer.join().expect("no writer received an invalid response"))
            .collect();
        let refusals = self.shared.refusals.lock().unwrap_or_else(PoisonError::into_inner);
        eprintln!("{} writes acknowledged; refused or broken and sent again: {refusals:?}", all.len());
        all
    }
}

struct Writer {
    number: u64,
    node: u64,
    connection: Option<Client>,
    /// The ID of the current write. Only the first write has to ask a node for it.
    request_id: Option<String>,
    shared: Arc<Shared>,
}

impl Writer {
    fn run(mut self) -> Vec<Acknowledged> {
        let mut acknowledged = Vec::new();
        for number in 0.. {
            if self.shared.stop.load(Ordering::SeqCst) {
                break;
            }
            let write = self.write(number);
            thread::sleep(self.shared.interval.saturating_sub(write.latency));
            acknowledged.push(write);
        }
        acknowledged
    }

    /// Writes one message, however often it takes.
    fn write(&mut self, number: u64) -> Acknowledged {
        let key = self.number * KEYS_PER_WRITER + number;
        let message = format!("message {number} of writer {}", self.number);
        let sent = Instant::now();
        for attempts in 1.. {
            match self.attempt(key, &message) {
                Ok(txid) => {
                    let request_id = self.request_id.replace(request_id_after(txid)).expect("the attempt had an ID");
                    self.shared.view.fetch_max(txid.view.0, Ordering::SeqCst);
                    self.shared.count.fetch_add(1, Ordering::SeqCst);
                    return Acknowledged { key, message, request_id, txid, attempts, sent, latency: sent.elapsed() };
                }
                Err(reason) => {
                    let mut refusals = self.shared.refusals.lock().unwrap_or_else(PoisonError::into_inner);
                    *refusals.entry(reason).or_default() += 1;
                }
            }
            assert!(sent.elapsed() < PATIENCE, "key {key} could not be written within {PATIENCE:?}");
            self.connection = None;
            self.node += 1;
            thread::sleep(PAUSE);
        }
        unreachable!("attempts end with a return or a panic")
    }

    fn attempt(&mut self, key: u64, message: &str) -> Result<TxId, String> {
        let connection = match &mut self.connection {
            Some(connection) => connection,
            none => {
                let place = usize::try_from(self.node).expect("small") % self.shared.nodes.len();
                let node = &self.shared.nodes[place];
                let made = Client::connect(&node.address, &self.shared.identity);
                none.insert(made.map_err(|error| format!("connect: {}", error.kind()))?)
            }
        };
        let id = match &mut self.request_id {
            Some(id) => id,
            none => none.insert(connection.new_request_id().map_err(|error| format!("ID: {}", error.kind()))?),
        };
        let path = format!("/app/log/{key}");
        let response = connection
            .send("PUT", &path, &[("synod-request-id", id.as_str())], message.as_bytes())
            .map_err(|error| format!("send: {}", error.kind()))?;
        match response.status {
            200 => {
                let txid = response.header("synod-txid").expect("a write's answer names its transaction");
                Ok(txid.parse().expect("a transaction id"))
            }
            503 | 504 | 429 => Err(format!("{} {}", response.status, response.error_code())),
            other => panic!("a valid write was answered with {other}: {}", response.text()),
        }
    }
}

/// So that no two writers share a key.
const KEYS_PER_WRITER: u64 = 1_000_000;

/// How long one write may take, restarts of all nodes included.
const PATIENCE: Duration = Duration::from_secs(60);

/// Between two writes of a paced writer: a few times as long as a commit takes.
const PACED_INTERVAL: Duration = Duration::from_millis(10);

/// Between two attempts of one write.
const PAUSE: Duration = Duration::from_millis(20);
