//! Sawtooth's front. It takes the place of Sawtooth's REST API, and of the validator for transaction processors.
//!
//! ```text
//! client ── rest ──▶ queue ──▶ executor ◀── connection, context ──▶ processor
//!                                 │                 │
//!                                 ▼ execution       ▼ reads           events ──▶ subscriber
//!                               ledger: the adapter on the nodes ───────▲
//! ```
//! The queue is in memory. After a restart, the status of a batch that was not committed is `UNKNOWN`, and its client sends it again.

mod connection;
mod context;
mod events;
mod executor;
mod ledger;
mod messages;
mod processors;
mod queue;
pub(crate) mod rest;
mod schedule;
mod zmtp;

use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use synod_client::Client;
use tokio::net::TcpListener;
use tokio::task::JoinSet;

pub(crate) use self::executor::run;
use self::ledger::Ledger;
use self::processors::Processors;
use self::queue::Queue;
use crate::lock;
use crate::quota::ACCEPT_PAUSE;

/// What the two ports share.
pub(crate) struct Sawtooth {
    ledger: Ledger,
    queue: Queue,
    processors: Processors,
    warnings: Warnings,
}

/// Limits the warnings that clients can cause to one a second.
#[derive(Default)]
struct Warnings(Mutex<Option<Instant>>);

impl Warnings {
    fn warn(&self, what: &str, why: &impl ToString) {
        let mut last = lock(&self.0);
        if last.is_none_or(|last| last.elapsed() >= Duration::from_secs(1)) {
            *last = Some(Instant::now());
            eprintln!("warning: {what}: {}", why.to_string().escape_debug());
        }
    }
}

/// The most processors and subscribers of a gateway for Sawtooth. Each subscriber polls the nodes.
const CONNECTIONS_MAX: usize = 64;

impl Sawtooth {
    pub(crate) fn new(client: Client) -> Self {
        Self {
            ledger: Ledger(client),
            queue: Queue::new(),
            processors: Processors::default(),
            warnings: Warnings::default(),
        }
    }
}

/// Serves processors and subscribers, until the task is dropped.
pub(crate) async fn serve(listener: TcpListener, sawtooth: Arc<Sawtooth>) {
    let mut connections = JoinSet::new();
    loop {
        let accepted = listener.accept().await;
        while connections.try_join_next().is_some() {}
        match accepted {
            Ok((stream, peer)) if connections.len() < CONNECTIONS_MAX => {
                connections.spawn(connection::serve(stream, peer, Arc::clone(&sawtooth)));
            }
            // ZeroMQ connects again by itself.
            Ok(_) | Err(_) => tokio::time::sleep(ACCEPT_PAUSE).await,
        }
    }
}
