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

use std::sync::Arc;

use synod_client::Client;
use tokio::task::JoinSet;

pub(crate) use self::executor::run;
use self::ledger::Ledger;
use self::processors::Processors;
use self::queue::Queue;
use crate::access_log::AccessLog;
use crate::capacity::Capacity;
use crate::listener::{Accept, Listener};
use crate::log::Warnings;

/// What the two ports share.
pub(crate) struct Sawtooth {
    ledger: Ledger,
    queue: Queue,
    processors: Processors,
    warnings: Warnings,
}

/// The most processors and subscribers of a gateway for Sawtooth. Each subscriber polls the nodes.
const CONNECTIONS_MAX: usize = 64;

/// The further connections to a gateway's port for Sawtooth's processors, which have neither registered nor subscribed. New ones take the place of the oldest.
const UNREGISTERED_MAX: usize = 16;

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
pub(crate) async fn serve(listener: impl Accept, sawtooth: Arc<Sawtooth>, access_log: Option<Arc<AccessLog>>) {
    let listener = Listener::new(listener, Capacity { active: CONNECTIONS_MAX, spare: UNREGISTERED_MAX });
    let mut connections = JoinSet::new();
    loop {
        let (stream, place) = listener.accept().await;
        while connections.try_join_next().is_some() {}
        connections.spawn(connection::serve(stream, place, Arc::clone(&sawtooth), access_log.clone()));
    }
}
