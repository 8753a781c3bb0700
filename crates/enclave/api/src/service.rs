//! Shared state of all client sessions.

use std::sync::{Arc, OnceLock, Weak};

use synod_governance::renewal::Expiring;
use synod_governance::{Tables, UnchangedTables};
use synod_lsm::Latest;
use synod_node::governance_tables::kind;
use synod_node::{Event as NodeEvent, GovernanceCommitted, Query, QueryAnswer, Refusal};
use synod_types::{ActorId, Seqno, Time, TxId, View, limits};
use synod_worker::{ActorFacts, Committed, Reader};
use tokio::sync::{oneshot, watch};

use crate::client::actors::Actors;
use crate::client::attestation::Attester;
use crate::client::calls::{Kept, Queries, Submissions};
use crate::client::governance::GovernanceApi;
use crate::client::governance::log::Contents;
use crate::client::governance_tables::{GovernanceSnapshot, GovernanceTables};
use crate::client::growth::Growth;
use crate::client::http::error::Failure;
use crate::client::metrics::Metrics;
use crate::client::probes::Readiness;
use crate::client::proofs::Proofs;
use crate::client::purpose::Purpose;
use crate::client::quota::{Permit, Quota};
use crate::client::views::{VIEWS_MAX, Views};
use crate::client::waits::{Expired, Waits};
use crate::clock::Calendar;
use crate::lock::Lock;
use crate::manager_port::ManagerPort;
use crate::payloads::Payloads;
use crate::pool::Pools;
use crate::serving::Serving;

/// Shared state of all client sessions.
pub struct Service {
    /// Committed snapshots and the adapters' frontends.
    pub reader: Reader,
    /// The actors that may send requests.
    pub actors: Actors,
    /// The governance tables.
    pub tables: GovernanceTables,
    /// The time for checking certificates.
    pub calendar: Calendar,
    /// The service certificates for clients, in PEM: the current one, and its endorsements by earlier keys.
    pub certificates: Lock<String>,
    /// Presents this node's evidence.
    pub attester: Attester,
    /// The certificates that expire soon, as of the last check.
    pub expiring: Lock<Arc<[Expiring]>>,
    /// Governance events and the transaction ids of governance transactions.
    pub governance: GovernanceApi,
    /// The node.
    pub manager: ManagerPort,
    /// Writes that the node is processing.
    pub submissions: Submissions,
    /// Queries that the node is processing.
    pub queries: Queries,
    /// Requests that wait for a snapshot.
    pub waits: Waits,
    /// The views of committed transactions, updated for every block before its snapshot is published.
    pub views: Views,
    /// Whether this node serves clients.
    pub serving: Serving,
    /// Whether it is ready, for probes.
    pub readiness: Readiness,
    /// The node's metrics.
    pub metrics: Metrics,
    /// How some of them have changed.
    pub growth: Growth,
    /// The proofs of misbehaviour.
    pub proofs: Proofs,
    /// Quotas of application sessions.
    applications: Quotas,
    /// Quotas of governance sessions.
    governance_sessions: Quotas,
    /// Limits the governance reads that wait for a thread.
    governance_reads: Arc<Quota>,
    /// Thread pools for long plans and reads.
    pub pools: Pools,
    /// The files with history, if this node moves any to disk.
    pub history: OnceLock<Latest>,
    /// Weak, because they refer to this. Their repair task owns them.
    payloads: OnceLock<Weak<Payloads>>,
    read_indexes: Lock<ReadIndexes>,
    leads: watch::Sender<bool>,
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

/// Linearizable reads share read-index queries. One query is in flight at a time. Later reads wait for the next one,
/// because the read index must be newer than the read.
#[derive(Debug, Default)]
struct ReadIndexes {
    /// The reads of the query in flight; empty without one.
    asked: Vec<ReadIndexCall>,
    next: Vec<ReadIndexCall>,
}

type ReadIndexCall = (oneshot::Sender<Result<TxId, Refusal>>, Kept);

impl Service {
    /// Creates the state. It serves no actor until [`Service::govern`].
    pub fn new(
        reader: Reader,
        calendar: Calendar,
        manager: ManagerPort,
        pools: Pools,
        governance: GovernanceApi,
        attester: Attester,
    ) -> Self {
        Self {
            reader,
            attester,
            actors: Actors::default(),
            tables: GovernanceTables::default(),
            calendar,
            certificates: Lock::default(),
            expiring: Lock::default(),
            governance,
            manager,
            submissions: Submissions::default(),
            queries: Queries::default(),
            waits: Waits::default(),
            views: Views::new(VIEWS_MAX),
            serving: Serving::default(),
            readiness: Readiness::default(),
            metrics: Metrics::default(),
            growth: Growth::default(),
            proofs: Proofs::default(),
            applications: Quotas::new(BODIES_BYTES_MAX, BODIES_BYTES_PER_ACTOR_MAX),
            governance_sessions: Quotas::new(GOVERNANCE_BODIES_BYTES_MAX, GOVERNANCE_BODIES_BYTES_PER_ACTOR_MAX),
            governance_reads: Quota::new(GOVERNANCE_READS_MAX, GOVERNANCE_READS_PER_ACTOR_MAX),
            pools,
            history: OnceLock::new(),
            payloads: OnceLock::new(),
            read_indexes: Lock::default(),
            leads: watch::Sender::new(false),
        }
    }

    /// Applies a committed governance transaction. Called before its request is answered.
    pub fn governed(&self, governed: GovernanceCommitted) {
        self.governance.happened(&self.tables.latest().state, &governed);
        let GovernanceCommitted { txid, time, state, .. } = governed;
        self.govern(GovernanceSnapshot::new(txid, time, state));
    }

    /// Continues from a snapshot: after the last transaction of each view and the last governance transaction, and with these
    /// governance events.
    pub fn restored(&self, views: &[TxId], governed: GovernanceCommitted, events: Contents) {
        let GovernanceCommitted { txid, time, state, .. } = governed;
        self.govern(GovernanceSnapshot::new(txid, time, state));
        self.governance.views.restore(views);
        self.governance.log.restore(events);
    }

    /// Replaces the governance tables and the actors.
    ///
    /// # Panics
    /// If the tables are malformed. The node validates them before it applies them.
    pub fn govern(&self, snapshot: GovernanceSnapshot) {
        let before = self.tables.latest();
        let unchanged = UnchangedTables::between(&before.state, &snapshot.state);
        if !unchanged.convictions() {
            self.proofs.add_convictions(Tables::new(&snapshot.state));
        }
        if !unchanged.actors() {
            let actors = Tables::new(&snapshot.state).actors().expect("the node has read these tables");
            self.actors.replace(actors.into_iter().map(|(id, actor)| ActorFacts { id, kind: kind(actor.role) }));
        }
        self.governance.views.committed(snapshot.txid);
        self.calendar.note(snapshot.time);
        self.tables.replace(snapshot);
    }

    /// Records a committed block: its last transaction and its time. Called before the block's snapshot is published.
    pub fn committed(&self, txid: TxId, time: Time) {
        self.views.committed(txid);
        self.calendar.note(time);
    }

    /// The payloads, if this node stores any.
    pub fn payloads(&self) -> Option<Arc<Payloads>> {
        self.payloads.get()?.upgrade()
    }

    /// Sets the payloads. Later calls have no effect.
    pub fn set_payloads(&self, payloads: &Arc<Payloads>) {
        self.payloads.get_or_init(|| Arc::downgrade(payloads));
    }

    /// Watches whether this node believes that it is the leader.
    pub fn watch_leadership(&self) -> watch::Receiver<bool> {
        self.leads.subscribe()
    }

    /// Sets whether this node is the leader.
    pub fn set_leads(&self, leads: bool) {
        self.leads.send_if_modified(|led| std::mem::replace(led, leads) != leads);
    }

    /// The latest committed snapshot, and the id of its last transaction.
    pub fn snapshot(&self) -> (Arc<Committed>, TxId) {
        let latest = self.reader.latest();
        let txid = self.views.txid(latest.seqno).unwrap_or(TxId::new(View(0), latest.seqno));
        (latest, txid)
    }

    /// The last transaction in the latest committed snapshot.
    pub fn latest_seqno(&self) -> Seqno {
        self.reader.latest().seqno
    }

    /// Completes when `seqno` is published.
    ///
    /// # Errors
    /// If that takes too long.
    pub async fn reached(&self, seqno: Seqno) -> Result<(), Expired> {
        self.waits.reached(seqno, || self.latest_seqno()).await
    }

    /// Queries the node.
    ///
    /// # Errors
    /// If the node refuses.
    pub async fn query(&self, query: Query, kept: Kept) -> Result<QueryAnswer, Refusal> {
        let answer = self.queries.open(kept);
        self.manager.event(NodeEvent::Query { token: answer.token, query });
        answer.await
    }

    /// Charges a request body of `size` bytes to the actor's quota. Small bodies are free.
    ///
    /// # Errors
    /// If the quota is used up: respond, then close.
    pub fn charge_body(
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
    pub fn charge_waiting_body(&self, purpose: Purpose, actor: ActorId, size: usize) -> Result<Arc<Permit>, Failure> {
        let permit = self.quotas(purpose).bodies.take(actor, size);
        permit.map(Arc::new).ok_or_else(|| Refusal::TooManyPending.into())
    }

    /// Charges a governance read that waits for a thread.
    ///
    /// # Errors
    /// If the quota is used up.
    pub fn charge_waiting_read(&self, actor: ActorId) -> Result<Permit, Failure> {
        self.governance_reads.take(actor, 1).ok_or_else(|| Refusal::TooManyPending.into())
    }

    /// The quota for requests in flight and unread responses, in bytes.
    pub const fn backlogs(&self, purpose: Purpose) -> &Arc<Quota> {
        &self.quotas(purpose).backlogs
    }

    /// The quota for the number of requests in flight.
    pub const fn requests(&self, purpose: Purpose) -> &Arc<Quota> {
        &self.quotas(purpose).requests
    }

    const fn quotas(&self, purpose: Purpose) -> &Quotas {
        match purpose {
            Purpose::Applications => &self.applications,
            Purpose::Governance => &self.governance_sessions,
        }
    }

    /// Returns the transaction that a linearizable read must include (Raft dissertation, section 6.4).
    ///
    /// # Errors
    /// If no leader can be reached.
    pub async fn read_index(&self, kept: Kept) -> Result<TxId, Refusal> {
        let (sender, index) = oneshot::channel();
        {
            let mut reads = self.read_indexes.lock();
            reads.next.push((sender, kept));
            self.send_read_index(&mut reads);
        }
        index.await.unwrap_or(Err(Refusal::Stopping))
    }

    /// Delivers the node's answer to a query.
    pub fn answer(&self, token: u64, result: Result<QueryAnswer, Refusal>) {
        if token != READ_INDEX_TOKEN {
            return self.queries.finish([(token, result)]);
        }
        let index = result.map(|answer| match answer {
            QueryAnswer::ReadIndex(txid) => txid,
            other => unreachable!("the answer to a read-index query: {other:?}"),
        });
        let mut reads = self.read_indexes.lock();
        for (sender, _kept) in std::mem::take(&mut reads.asked) {
            // The request may have been cancelled.
            let _ = sender.send(index);
        }
        self.send_read_index(&mut reads);
    }

    fn send_read_index(&self, reads: &mut ReadIndexes) {
        if reads.asked.is_empty() && !reads.next.is_empty() {
            reads.asked = std::mem::take(&mut reads.next);
            self.manager.event(NodeEvent::Query { token: READ_INDEX_TOKEN, query: Query::ReadIndex });
        }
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

/// The token of read-index queries.
const READ_INDEX_TOKEN: u64 = 1;
