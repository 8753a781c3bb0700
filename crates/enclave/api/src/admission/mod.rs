//! Which requests a node takes: whether it serves clients at all, and the quotas of each actor.

pub mod backoff;
pub mod burst;
pub mod serving;
pub mod worker_turns;

use std::sync::Arc;

use synod_node::Refusal;
use synod_transport::{Permit, Quota};
use synod_types::{ActorId, limits};

use crate::admission::serving::Serving;
use crate::admission::worker_turns::TurnsByActor;
use crate::http::error::Failure;
use crate::purpose::Purpose;

/// The availability of the node, and the quotas of all sessions. Shared between threads.
pub struct Admission {
    /// Whether this node serves clients.
    pub serving: Serving,
    /// Limits the long jobs at the worker.
    pub worker_turns: TurnsByActor,
    /// Quotas of application sessions.
    applications: Quotas,
    /// Quotas of governance sessions.
    governance_sessions: Quotas,
    /// Limits the governance reads that wait for a thread.
    governance_reads: Arc<Quota>,
}

impl Default for Admission {
    fn default() -> Self {
        Self {
            serving: Serving::default(),
            worker_turns: TurnsByActor::default(),
            applications: Quotas::new(BODIES_BYTES_MAX, BODIES_BYTES_PER_ACTOR_MAX),
            governance_sessions: Quotas::new(GOVERNANCE_BODIES_BYTES_MAX, GOVERNANCE_BODIES_BYTES_PER_ACTOR_MAX),
            governance_reads: Quota::new(GOVERNANCE_READS_MAX, GOVERNANCE_READS_PER_ACTOR_MAX),
        }
    }
}

impl Admission {
    /// Charges a request body of `size` bytes to the actor's quota. Small bodies are free.
    ///
    /// # Errors
    /// If the quota is used up: respond, then close.
    pub(crate) fn charge_body(
        &self,
        purpose: Purpose,
        actor: ActorId,
        permit: &mut Option<Permit>,
        size: usize,
    ) -> Result<(), Failure> {
        let is_small = size <= BODY_BYTES_SMALL;
        let mut grow = || permit.get_or_insert_with(|| self.quotas(purpose).bodies.permit(actor)).grow_to(size);
        if is_small || grow() { Ok(()) } else { Err(Refusal::TooManyPending.into()) }
    }

    /// Charges a body that waits for a thread, whatever its size.
    ///
    /// # Errors
    /// If the quota is used up.
    pub(crate) fn charge_waiting_body(
        &self,
        purpose: Purpose,
        actor: ActorId,
        size: usize,
    ) -> Result<Arc<Permit>, Failure> {
        let permit = self.quotas(purpose).bodies.take(actor, size);
        permit.map(Arc::new).ok_or_else(|| Refusal::TooManyPending.into())
    }

    /// Charges a governance read that waits for a thread.
    ///
    /// # Errors
    /// If the quota is used up.
    pub(crate) fn charge_waiting_read(&self, actor: ActorId) -> Result<Permit, Failure> {
        self.governance_reads.take(actor, 1).ok_or_else(|| Refusal::TooManyPending.into())
    }

    /// The quota for requests in flight and unread responses, in bytes.
    pub(crate) const fn backlogs(&self, purpose: Purpose) -> &Arc<Quota> {
        &self.quotas(purpose).backlogs
    }

    /// The quota for the number of requests in flight.
    pub(crate) const fn requests(&self, purpose: Purpose) -> &Arc<Quota> {
        &self.quotas(purpose).requests
    }

    const fn quotas(&self, purpose: Purpose) -> &Quotas {
        match purpose {
            Purpose::Applications => &self.applications,
            Purpose::Governance => &self.governance_sessions,
        }
    }
}

/// The quotas of all sessions with one purpose.
struct Quotas {
    /// Bytes of large request bodies, from the first byte to the response.
    bodies: Arc<Quota>,
    /// Bytes of the connections' backlogs: requests in flight and unread responses.
    backlogs: Arc<Quota>,
    /// Requests in flight.
    requests: Arc<Quota>,
}

impl Quotas {
    fn new(bodies_max: usize, bodies_per_actor_max: usize) -> Self {
        let backlogs = Quota::new(BACKLOGS_BYTES_MAX, BACKLOGS_BYTES_PER_ACTOR_MAX);
        let requests = Quota::new(usize::MAX, REQUESTS_PER_ACTOR_MAX);
        Self { bodies: Quota::new(bodies_max, bodies_per_actor_max), backlogs, requests }
    }
}

/// Bytes of large bodies on all application connections: the shares of eight actors.
const BODIES_BYTES_MAX: usize = 8 * BODIES_BYTES_PER_ACTOR_MAX;

/// The share of one actor: eight of the largest bodies.
const BODIES_BYTES_PER_ACTOR_MAX: usize = 8 * limits::REQUEST_BODY_BYTES_MAX;

/// Bytes of the backlogs of all connections with one purpose, above which only small backlogs grow: the shares of
/// eight actors.
const BACKLOGS_BYTES_MAX: usize = 8 * BACKLOGS_BYTES_PER_ACTOR_MAX;

/// The share of one actor: five of the largest responses of adapters.
const BACKLOGS_BYTES_PER_ACTOR_MAX: usize = 128 << 20;

/// Backlogs up to this size are not counted, and are allowed even if the actor's quota is used up.
pub const BACKLOG_BYTES_SMALL: usize = 64 << 10;

/// Requests in flight of one actor, on all connections: a tenth of a second of work. Further requests wait in network
/// buffers, where they delay no other actor.
const REQUESTS_PER_ACTOR_MAX: usize = 4_096;

/// Requests in flight that each connection may have even if the actor's quotas are used up.
pub const REQUESTS_SMALL: usize = 16;

/// Bytes of large bodies on all governance connections: the shares of sixteen actors. Ballots are too small to count.
const GOVERNANCE_BODIES_BYTES_MAX: usize = 16 * GOVERNANCE_BODIES_BYTES_PER_ACTOR_MAX;

/// The share of one actor: two of the largest bodies.
const GOVERNANCE_BODIES_BYTES_PER_ACTOR_MAX: usize = 2 * limits::REQUEST_BODY_BYTES_MAX;

/// Governance reads that wait for the thread, over all connections: the shares of 64 actors.
const GOVERNANCE_READS_MAX: usize = 64 * GOVERNANCE_READS_PER_ACTOR_MAX;

/// The share of one actor: the reads of sixteen connections. Each may take some tens of milliseconds.
const GOVERNANCE_READS_PER_ACTOR_MAX: usize = 64;

/// Bodies up to this size are not counted: every connection may buffer that much.
const BODY_BYTES_SMALL: usize = 64 << 10;
