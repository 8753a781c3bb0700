//! What the requests of one client connection share.

pub mod answers;
pub mod writes;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use synod_node::Arrivals;
use synod_transport::Lock;
use synod_types::Expiry;
use tokio::sync::Semaphore;

use crate::admission::worker_turns::WorkerTurns;
use crate::connection::answers::Answers;
use crate::connection::writes::{Order, Writes};
use crate::identity::AuthenticatedClient;
use crate::pools::{POOL_BRIEF_READS_MAX, POOL_PLANS_MAX, POOL_READS_MAX};
use crate::purpose::Purpose;
use crate::service::Service;

/// One client connection. Its requests run on one thread, one at a time.
pub struct Connection {
    /// Differs from that of every other connection of this process, and from 0.
    pub id: u64,
    /// Shared state of all client sessions.
    pub service: Arc<Service>,
    /// The authenticated client.
    pub client: Arc<AuthenticatedClient>,
    /// Whether the connection serves applications or governance.
    pub purpose: Purpose,
    /// The writes that are not yet submitted.
    pub writes: Writes,
    /// Limits the bytes of unread responses.
    pub answers: Arc<Answers>,
    /// Limits the plans in the thread pool.
    pub plans: Arc<Semaphore>,
    /// Limits the reads in the thread pool.
    pub reads: Arc<Semaphore>,
    /// Limits the brief ones.
    pub brief_reads: Arc<Semaphore>,
    /// Whether the last read in the pool was brief and small. Most connections repeat one kind of read.
    pub was_brief: AtomicBool,
    /// Limits the jobs of all connections of the actor.
    pub actor_turns: WorkerTurns,
    arrivals: Lock<Arrivals>,
}

impl Connection {
    /// Creates the state of a connection with `client`.
    pub fn new(service: Arc<Service>, client: Arc<AuthenticatedClient>, purpose: Purpose, order: Order) -> Arc<Self> {
        static CONNECTIONS: AtomicU64 = AtomicU64::new(1);
        Arc::new(Self {
            id: CONNECTIONS.fetch_add(1, Ordering::Relaxed),
            writes: Writes::new(service.node.manager.clone(), order),
            answers: Answers::new(client.actor(), Arc::clone(service.admission.backlogs(purpose))),
            plans: Arc::new(Semaphore::new(POOL_PLANS_MAX)),
            reads: Arc::new(Semaphore::new(POOL_READS_MAX)),
            brief_reads: Arc::new(Semaphore::new(POOL_BRIEF_READS_MAX)),
            was_brief: AtomicBool::new(false),
            actor_turns: service.admission.worker_turns.of(client.actor()),
            arrivals: Lock::new(service.node.connect()),
            service,
            client,
            purpose,
        })
    }

    /// The expiry for a write that arrives now without one.
    pub fn default_expiry(&self) -> Expiry {
        self.service.node.default_expiry(&mut self.arrivals.lock())
    }
}
