//! The life of one client request, from its authentication to its response. Both HTTP versions call [`respond`].
//!
//! A request that has to wait continues as a future, which takes its data along. Others are answered at once: that
//! saves copying the request, which would take as long as a short read.
//!
//! Long plans and reads run in a thread pool. If an adapter's frontend panics, only its request fails.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Instant;

use bytes::Bytes;
use synod_governance::statement::may_propose;
use synod_kv::ReadBudget;
use synod_node::{Answer, ClientRequest, Proof, Query, Refusal};
use synod_payloads::Refusal as PayloadRefusal;
use synod_types::{AdapterId, Digest, RequestId, Seqno, TxId};
use synod_worker::{ActorFacts, ContentType, Method, Plan, Reply, Request, Then};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::client::calls::{Call, Kept, Submitted};
use crate::client::connection::Connection;
use crate::client::governance::query::GovernanceQuery;
use crate::client::governance::route::GovRoute;
use crate::client::governance::settings;
use crate::client::governance::watch::Watch;
use crate::client::http::error::Failure;
use crate::client::http::head::ReadOptions;
use crate::client::http::response::Response;
use crate::client::purpose::Purpose;
use crate::client::quota::Permit;
use crate::client::router::{PayloadRoute, Route, route};
use crate::client::service::Service;
use crate::client::waits::Expired;
use crate::client::{metrics, queries, usage};
use crate::pool::{Pool, PoolTimer};

/// A request as the session received it.
pub struct IncomingRequest<'a> {
    /// Orders the writes of a connection.
    pub number: u64,
    /// The method.
    pub method: Method,
    /// Path and query.
    pub target: &'a str,
    /// Options from the headers.
    pub options: ReadOptions,
    /// The request id to use if the client sent none.
    pub own_id: RequestId,
    /// The body.
    pub body: &'a [u8],
    /// The quota permit of a large body, held until the response.
    pub permit: Option<Arc<Permit>>,
    /// Permits that are held until the node has answered, even if the client cancels the request.
    pub kept: Kept,
}

/// A response, or the request that waits for it.
pub enum Responding {
    /// What to send.
    Now(Outcome),
    /// To be polled with [`poll`].
    Later(Later),
}

/// A request that waits for the node, a snapshot or the thread pool.
pub type Later = Pin<Box<dyn Future<Output = Result<Response, Failed>> + Send>>;

/// What the session sends.
pub enum Outcome {
    /// A response.
    Response(Response),
    /// A stream of events.
    Events(Box<Watch>),
}

/// An error response, and the transaction that it names.
pub struct Failed {
    failure: Failure,
    txid: Option<TxId>,
}

/// Responds to one request.
pub fn respond(connection: &Arc<Connection>, incoming: IncomingRequest<'_>) -> Responding {
    let begun = catch_unwind(AssertUnwindSafe(|| process(connection, incoming)));
    let begun = begun.unwrap_or_else(|_| Err(panicked().into()));
    begun.unwrap_or_else(|failed| Responding::Now(Outcome::Response(failed.respond(&connection.service))))
}

fn process(connection: &Arc<Connection>, incoming: IncomingRequest<'_>) -> Result<Responding, Failed> {
    let IncomingRequest { number, method, target, options, own_id, body, permit, kept } = incoming;
    let service = &connection.service;

    // The TLS handshake has authenticated the client. The members may have removed its actor since.
    let actor = service.actors.find(connection.client.actor()).ok_or(Refusal::NotAuthorized)?;
    connection.purpose.check(target)?;
    let route = route(method, target, |name| service.reader.find(name))?;
    if let Some(failure) = service.serving.refusal().filter(|_| !route.is_about_the_node()) {
        return Err(failure.into());
    }
    // Read before the scope. If the scope narrows in between, the older proof makes the leader ask for
    // reauthentication.
    let proof = connection.client.proof();
    // The holder of an expired certificate needs governance access to renew it.
    if !matches!(route, Route::Governance(_) | Route::Status) {
        connection.client.check_scope()?;
    }

    let request_id = options.request_id.unwrap_or(own_id);
    let (at_least, linearizable) = (options.at_least.map(|txid| txid.seqno), options.linearizable);
    let exchange = Exchange {
        connection: Arc::clone(connection),
        number,
        actor,
        proof,
        at_least,
        linearizable,
        request_id,
        permit,
        kept,
    };
    let now = |reply, txid| Ok(Responding::Now(Outcome::Response(Response { reply, txid })));
    match route {
        Route::App { adapter, path, query } => {
            service.serving.application_refusal().map_or(Ok(()), Err)?;
            let request = Request { method, path, query, body, now: service.calendar.now() };
            exchange.call_adapter(service, adapter, &request)
        }
        Route::Governance(GovRoute::Events(after)) => {
            let watch = Watch::begin(service, actor.id, options.last_event.or(after))?;
            Ok(Responding::Now(Outcome::Events(Box::new(watch))))
        }
        Route::Governance(route) => {
            let body = Bytes::copy_from_slice(body);
            later(async move { exchange.govern(route, body).await })
        }
        Route::Status => later(async move { exchange.query(Query::Status).await }),
        Route::Transaction(txid) => later(async move { exchange.query(Query::Transaction(txid)).await }),
        Route::TransactionAt(seqno) => later(async move { exchange.query(Query::TransactionAt(seqno)).await }),
        Route::Receipt(txid) => later(async move { exchange.query(Query::Receipt(txid, actor.id)).await }),
        Route::Service => later(async move { exchange.read_certificates().await }),
        Route::Attestation(nonce) => later(async move { exchange.attest(nonce).await }),
        Route::Payload(id, route) => {
            service.serving.application_refusal().map_or(Ok(()), Err)?;
            let body = Bytes::copy_from_slice(body);
            later(async move { exchange.payload(id, route, body).await })
        }
        Route::Commit => {
            let txid = service.snapshot().1;
            now(queries::committed(&txid), Some(txid))
        }
        Route::Metrics => now(metrics::reply(service, &actor, proof.valid_until), None),
        Route::Usage => now(usage::reply(service, &actor), None),
        Route::Proofs => now(service.proofs.reply(), None),
    }
}

fn later(request: impl Future<Output = Result<Response, Failed>> + Send + 'static) -> Result<Responding, Failed> {
    Ok(Responding::Later(Box::pin(request)))
}

/// An authenticated request.
struct Exchange {
    connection: Arc<Connection>,
    number: u64,
    actor: ActorFacts,
    proof: Proof,
    /// Reads need a snapshot with this transaction.
    at_least: Option<Seqno>,
    /// Reads need a snapshot with everything that was committed when the request arrived.
    linearizable: bool,
    request_id: RequestId,
    permit: Option<Arc<Permit>>,
    kept: Kept,
}

/// A write that the node is processing.
struct Submission {
    result: Call<Submitted>,
    at: Instant,
}

impl Exchange {
    /// Lets the adapter's frontend plan the request, then reads or writes as planned.
    fn call_adapter(self, service: &Service, adapter: AdapterId, request: &Request<'_>) -> Result<Responding, Failed> {
        // POST bodies may contain signatures, and verifying one takes as long as a hundred reads.
        if request.method == Method::Post || request.body.len() > INLINE_BYTES_MAX {
            let Request { method, now, .. } = *request;
            let (path, query) = (request.path.to_owned(), request.query.to_owned());
            let (body, actor) = (Bytes::copy_from_slice(request.body), self.actor);
            return later(async move {
                let size = body.len();
                let job = move |service: &Service| {
                    plan(service, adapter, &actor, &Request { method, path: &path, query: &query, body: &body, now })
                };
                let plan = self.plan_in_pool(size, job).await?;
                self.execute(adapter, plan).await
            });
        }
        match plan(service, adapter, &self.actor, request) {
            Plan::Answer(reply) => Ok(Responding::Now(Outcome::Response(Response { reply, txid: None }))),
            Plan::Read(query) => {
                service.metrics.reads.count();
                let is_waiting = self.linearizable || self.at_least.is_some() || !self.may_read();
                match if is_waiting { None } else { self.read_now(adapter, &query)? } {
                    Some(response) => Ok(Responding::Now(Outcome::Response(response))),
                    None => later(async move { self.read(adapter, query).await }),
                }
            }
            Plan::Execute { calls, then } => {
                let submission = self.submit(adapter, calls);
                later(self.answer(adapter, submission, then))
            }
        }
    }

    /// Reads or writes as planned.
    async fn execute(self, adapter: AdapterId, plan: Plan) -> Result<Response, Failed> {
        match plan {
            Plan::Answer(reply) => Ok(Response { reply, txid: None }),
            Plan::Read(query) => {
                self.connection.service.metrics.reads.count();
                self.read(adapter, query).await
            }
            Plan::Execute { calls, then } => {
                let submission = self.submit(adapter, calls);
                self.answer(adapter, submission, then).await
            }
        }
    }

    /// Submits a write to the node, which executes it when its turn comes.
    fn submit(&self, adapter: AdapterId, calls: Vec<Bytes>) -> Submission {
        self.connection.service.metrics.writes.count();
        let (actor, proof, request_id) = (self.actor.id, self.proof, self.request_id);
        let request = ClientRequest { token: 0, actor, proof, request_id, adapter, calls };
        Submission { result: self.send(request), at: Instant::now() }
    }

    fn send(&self, request: ClientRequest) -> Call<Submitted> {
        let Connection { service, writes, .. } = &*self.connection;
        let result = service.submissions.open(self.kept.clone());
        writes.submit(self.number, ClientRequest { token: result.token, ..request });
        result
    }

    /// Waits for the commit of a write, and combines the replies.
    #[expect(
        clippy::manual_async_fn,
        reason = "an async fn would hold its arguments twice, and a thousand writes wait at once"
    )]
    fn answer(
        self,
        adapter: AdapterId,
        mut submission: Submission,
        then: Then,
    ) -> impl Future<Output = Result<Response, Failed>> + Send {
        async move {
            let service = &self.connection.service;
            let mut reauthentications = 0;
            let Answer { txid, mut replies } = loop {
                match (&mut submission.result).await {
                    Submitted::Answered(answer) => break answer?,
                    Submitted::Reauthenticate(request) if reauthentications < REAUTHENTICATIONS_MAX => {
                        reauthentications += 1;
                        let proof = Box::pin(self.reauthenticate(adapter)).await?;
                        submission.result = self.send(ClientRequest { proof, ..*request });
                    }
                    Submitted::Reauthenticate(_) => return Err(Refusal::Reauthenticate.into()),
                }
            };
            service.metrics.commit.observe(submission.at.elapsed());
            // Clients may read their own writes: the response waits until reads can see the write.
            let is_readable =
                service.latest_seqno() >= txid.seqno || Box::pin(service.reached(txid.seqno)).await.is_ok();
            match then {
                Then::Reply => {
                    let reply = replies.pop().ok_or_else(|| internal("the node returned no reply"))?;
                    Ok(Response { reply, txid: Some(txid) })
                }
                Then::Finish(_) if !is_readable => Err(not_yet_applied(service)),
                Then::Finish(token) => Box::pin(self.finish(adapter, token, replies, txid)).await,
            }
        }
    }

    /// Authenticates the client again, with tables that contain all committed transactions. Later writes of the
    /// connection wait.
    async fn reauthenticate(&self, adapter: AdapterId) -> Result<Proof, Failed> {
        let Connection { service, client, writes, .. } = &*self.connection;
        let _place = writes.reserve(self.number, false);
        let committed = service.read_index(self.kept.clone()).await.map_err(|_| Refusal::Reauthenticate)?;
        service.reached(committed.seqno).await.map_err(|Expired| Refusal::Reauthenticate)?;
        let proof = client.reauthenticate(service)?;
        // The actor's certificate may have expired in the meantime.
        if adapter != AdapterId::GOVERNANCE {
            client.check_scope()?;
        }
        Ok(proof)
    }

    /// Combines the replies of committed calls into one response.
    async fn finish(
        &self,
        adapter: AdapterId,
        token: Bytes,
        replies: Vec<Reply>,
        txid: TxId,
    ) -> Result<Response, Failed> {
        let (service, actor) = (&self.connection.service, self.actor);
        let size = token.len() + replies.iter().map(|reply| reply.body.len()).sum::<usize>();
        let takes_long = service.reader.frontend(adapter).is_some_and(|frontend| frontend.takes_long(&token));
        let is_quick = replies.len() <= FINISH_INLINE_REPLIES_MAX && size <= INLINE_BYTES_MAX && !takes_long;
        let shared_token = token.clone();
        let finish = move |service: &Service, budget: &Arc<ReadBudget>| match service.reader.frontend(adapter) {
            Some(frontend) => {
                let state = service.reader.latest().state.with_budget(Arc::clone(budget));
                frontend.finish(&state, &actor, &token, replies.clone())
            }
            None => no_such_adapter(),
        };
        if is_quick && let Some(reply) = without_disk(|budget| finish(service, budget)) {
            return Ok(Response { reply, txid: Some(txid) });
        }
        let read = move |service: &Service| (finish(service, &budget()), txid);
        if !service.reader.frontend(adapter).is_some_and(|frontend| frontend.only_reports(&shared_token)) {
            return self.read_in_pool(Some(txid), read).await;
        }
        // The response to writes is a part of them. It must not wait for the turns of slow reads.
        let turn = self.turn(&self.connection.plans).await;
        self.read_in(service.pools.reads(self.connection.purpose), turn, Some(txid), read).await
    }

    /// Reads the adapter's state.
    async fn read(&self, adapter: AdapterId, query: Bytes) -> Result<Response, Failed> {
        self.wait_for_snapshot().await?;
        if let Some(response) = self.read_now(adapter, &query)? {
            return Ok(response);
        }
        let actor = self.actor;
        // A waiting job holds no snapshot; it reads the latest one when it runs.
        let read = move |service: &Service| {
            let (latest, txid) = service.snapshot();
            let frontend = service.reader.frontend(adapter);
            let state = latest.state.with_budget(budget());
            (frontend.map_or_else(no_such_adapter, |it| it.read(&state, &actor, &query)), txid)
        };
        self.read_in_pool(None, read).await
    }

    /// Reads the adapter's state on this thread, unless that may take long or needs the disk.
    fn read_now(&self, adapter: AdapterId, query: &Bytes) -> Result<Option<Response>, Failed> {
        let service = &self.connection.service;
        let frontend = service.reader.frontend(adapter).ok_or(Refusal::NoSuchAdapter)?;
        if query.len() > INLINE_BYTES_MAX || frontend.takes_long(query) {
            return Ok(None);
        }
        let (latest, txid) = service.snapshot();
        let read = |budget: &_| frontend.read(&latest.state.with_budget(Arc::clone(budget)), &self.actor, query);
        Ok(without_disk(read).map(|reply| Response { reply, txid: Some(txid) }))
    }

    /// Waits until this node's latest snapshot is recent enough for the client, and the connection may read.
    async fn wait_for_snapshot(&self) -> Result<(), Failed> {
        let Connection { service, answers, .. } = &*self.connection;
        let mut at_least = self.at_least;
        if self.linearizable {
            at_least = at_least.max(Some(service.read_index(self.kept.clone()).await?.seqno));
        }
        if let Some(seqno) = at_least {
            service.reached(seqno).await.map_err(|Expired| not_yet_applied(service))?;
        }
        answers.has_capacity(self.number).await;
        Ok(())
    }

    /// Whether the connection may start another read.
    fn may_read(&self) -> bool {
        self.connection.answers.may_read(self.number)
    }

    /// Reads in the thread pool, or in the background if the actor has used up its allowance.
    async fn read_in_pool(
        &self,
        committed: Option<TxId>,
        read: impl FnOnce(&Service) -> (Reply, TxId) + Send + 'static,
    ) -> Result<Response, Failed> {
        let (pools, purpose) = (&self.connection.service.pools, self.connection.purpose);
        let turn = self.turn(&self.connection.reads).await;
        if purpose == Purpose::Governance {
            return self.read_in(pools.reads(purpose), turn, committed, read).await;
        }
        let Some(permit) = pools.read_time.foreground(Instant::now(), self.actor.id) else {
            return self.read_in(&pools.background, turn, committed, read).await;
        };
        let charged = move |service: &Service| {
            let began = Instant::now();
            let response = read(service);
            permit.charge(Instant::now(), began.elapsed());
            response
        };
        self.read_in(pools.reads(purpose), turn, committed, charged).await
    }

    /// Waits for one of the connection's `turns` in a pool, at a time when this request may read.
    async fn turn(&self, turns: &Arc<Semaphore>) -> OwnedSemaphorePermit {
        loop {
            self.connection.answers.has_capacity(self.number).await;
            let turn = permit(turns).await;
            // Requests that may not read release their turn: the client may be waiting for the response to an earlier
            // one, which needs it.
            if self.may_read() {
                return turn;
            }
        }
    }

    /// Reads in `pool`, unless the actor's unread responses use up its quota by then. `committed` is the
    /// transaction that committed the request, if it was a write.
    async fn read_in(
        &self,
        pool: &Pool,
        turn: OwnedSemaphorePermit,
        committed: Option<TxId>,
        read: impl FnOnce(&Service) -> (Reply, TxId) + Send + 'static,
    ) -> Result<Response, Failed> {
        let (Connection { service, purpose, .. }, turn) = (&*self.connection, Arc::new(turn));
        let (shared, purpose, actor) = (Arc::clone(service), *purpose, self.actor.id);
        let job = move || (!shared.backlogs(purpose).is_used_up(actor)).then(|| read(&shared));
        // The turn is held here too until the response is there. The session counts it before other requests run.
        match pool.run(actor, Arc::clone(&turn), job).await {
            Some(Some((reply, txid))) => Ok(Response { reply, txid: Some(txid) }),
            Some(None) => Err(unread(committed)),
            None => Err(panicked().into()),
        }
    }

    /// Plans in the thread pool. Later writes of the connection wait for the plan.
    async fn plan_in_pool(
        &self,
        size: usize,
        plan: impl FnOnce(&Service) -> Plan + Send + 'static,
    ) -> Result<Plan, Failed> {
        let Connection { service, writes, plans, purpose, .. } = &*self.connection;
        // Dropped when the plan is there. The request submits its write before any other runs, so it keeps its place.
        let _place = writes.reserve(self.number, size <= INLINE_BYTES_MAX);
        let turn = permit(plans).await;
        let shared = Arc::clone(service);
        let plan = service.pools.plans(*purpose).run(self.actor.id, turn, move || plan(&shared)).await;
        plan.ok_or_else(|| panicked().into())
    }

    /// Presents evidence of the code that this node runs.
    async fn attest(&self, nonce: Digest) -> Result<Response, Failed> {
        let exporter = self.connection.client.exporter();
        let read = move |service: &Service| (service.attester.respond(nonce.0, exporter), service.snapshot().1);
        self.read_in(&self.connection.service.pools.reports, self.turn(&self.connection.reads).await, None, read).await
    }

    /// Reads or stores the content of a payload.
    async fn payload(&self, id: u64, route: PayloadRoute, body: Bytes) -> Result<Response, Failed> {
        let (service, actor) = (&self.connection.service, self.actor.id);
        let _body = self.charge_waiting(&body)?;
        self.wait_for_snapshot().await?;
        let respond = |reply| Ok(Response { reply, txid: Some(service.snapshot().1) });
        let payloads = service.payloads().ok_or(PayloadRefusal::PayloadsNotSupported);
        let (record, payloads) = match payloads.and_then(|payloads| Ok((payloads.held(actor, id)?, payloads))) {
            Ok(held) => held,
            Err(refusal) => return respond(refusal.reply()),
        };
        let with = |content| Reply::new(200, ContentType::Binary, content);
        match route {
            PayloadRoute::Read => {
                let read = move |service: &Service| {
                    let content = payloads.read(id, &record);
                    (content.map_or_else(|| PayloadRefusal::ContentMissing.reply(), with), service.snapshot().1)
                };
                self.read_in(&service.pools.payloads, self.turn(&self.connection.reads).await, None, read).await
            }
            PayloadRoute::Write => {
                let written = payloads.write(actor, id, record, body).await;
                respond(written.map_or_else(PayloadRefusal::reply, |()| with(Bytes::new())))
            }
        }
    }

    /// Reads the service certificates.
    async fn read_certificates(&self) -> Result<Response, Failed> {
        let service = &self.connection.service;
        self.wait_for_snapshot().await?;
        // The certificates are replaced before the snapshot, so they are at least as new as the snapshot.
        let txid = service.snapshot().1;
        Ok(Response { reply: Reply::text(200, service.certificates.text()), txid: Some(txid) })
    }

    /// Queries the node.
    async fn query(&self, query: Query) -> Result<Response, Failed> {
        let service = &self.connection.service;
        let mut answer = service.query(query, self.kept.clone()).await;
        if queries::is_denial(&answer) {
            // The node may lag behind: repeat the query when it has applied everything that is committed. A node that
            // is not part of the network cannot get a read index.
            if let Some(failure) = service.serving.refusal() {
                return Err(failure.into());
            }
            let committed = service.read_index(self.kept.clone()).await?;
            service.reached(committed.seqno).await.map_err(|Expired| not_yet_applied(service))?;
            answer = service.query(query, self.kept.clone()).await;
        }
        Ok(queries::response(service, query, answer?))
    }

    /// Answers a governance request.
    async fn govern(self, route: GovRoute, body: Bytes) -> Result<Response, Failed> {
        let (service, actor) = (&self.connection.service, self.actor);
        let query = match route {
            GovRoute::Requests => return self.submit_to_governance(body).await,
            GovRoute::DryRun => GovernanceQuery::DryRun { _permit: self.charge_waiting(&body)?, body },
            GovRoute::Constitution => GovernanceQuery::Constitution,
            GovRoute::Proposals(listed) => GovernanceQuery::Proposals(listed),
            GovRoute::Proposal(id) => GovernanceQuery::Proposal(id),
            GovRoute::Rules(member) => GovernanceQuery::Rules(member),
            GovRoute::Events(_) => unreachable!("event streams begin at once"),
        };
        service.metrics.reads.count();
        self.wait_for_snapshot().await?;
        let permit = service.charge_waiting_read(actor.id)?;
        let read = move |service: &Service| {
            let _permit = permit;
            query.answer(service, &actor.id)
        };
        self.read_in_pool(None, read).await
    }

    /// Submits a request to governance. Adapters check a proposal first.
    async fn submit_to_governance(self, request: Bytes) -> Result<Response, Failed> {
        let plan = if may_propose(&request) {
            let (size, permit) = (request.len(), self.charge_waiting(&request)?);
            let plan = move |service: &Service| {
                let _permit = permit;
                settings::plan(service, request)
            };
            self.plan_in_pool(size, plan).await?
        } else {
            Plan::Execute { calls: vec![request], then: Then::Reply }
        };
        self.execute(AdapterId::GOVERNANCE, plan).await
    }

    /// Charges the body to the actor's quota while it waits for a thread.
    fn charge_waiting(&self, body: &[u8]) -> Result<Arc<Permit>, Failure> {
        let Connection { service, purpose, .. } = &*self.connection;
        let charge = || service.charge_waiting_body(*purpose, self.actor.id, body.len());
        self.permit.as_ref().map_or_else(charge, |permit| Ok(Arc::clone(permit)))
    }
}

/// The budget of a request that may read older entries from disk.
fn budget() -> Arc<ReadBudget> {
    Arc::new(ReadBudget::new(READ_STEPS_MAX).with_timer(PoolTimer::start()))
}

/// Runs `read`. Returns `None` if it needs entries on disk, or padding.
fn without_disk(read: impl FnOnce(&Arc<ReadBudget>) -> Reply) -> Option<Reply> {
    let budget = Arc::new(ReadBudget::new(INLINE_STEPS_MAX));
    Some(read(&budget)).filter(|_| !budget.is_spent())
}

/// What a request may read of history: some 3,000 pages from disk, or a million tables in memory. This takes about 0.3 s, for which
/// other actors may have to wait.
const READ_STEPS_MAX: u64 = 1_000_000;

/// What a request may read of history on the thread of the sessions: some pages in memory, but none from disk.
const INLINE_STEPS_MAX: u64 = 300;

const _: () = assert!(INLINE_STEPS_MAX < ReadBudget::PADDING_STEPS, "padded lookups run only in the pool");

/// Polls a request. If an adapter's frontend panics, only this request fails: the panic drops only state of the
/// request itself.
pub fn poll(request: &mut Later, service: &Service, cx: &mut Context<'_>) -> Poll<Response> {
    let polled = catch_unwind(AssertUnwindSafe(|| request.as_mut().poll(cx)));
    let polled = polled.unwrap_or_else(|_| Poll::Ready(Err(panicked().into())));
    polled.map(|result| result.unwrap_or_else(|failed| failed.respond(service)))
}

/// An error response.
pub fn error(service: &Service, failure: &Failure, txid: Option<TxId>) -> Response {
    service.metrics.failures.count();
    Response { reply: failure.reply(), txid }
}

fn plan(service: &Service, adapter: AdapterId, actor: &ActorFacts, request: &Request<'_>) -> Plan {
    match service.reader.frontend(adapter) {
        Some(frontend) => frontend.plan(actor, request),
        None => Plan::Answer(no_such_adapter()),
    }
}

fn no_such_adapter() -> Reply {
    Failure::from(Refusal::NoSuchAdapter).reply()
}

/// Waits for a permit.
pub async fn permit(semaphore: &Arc<Semaphore>) -> OwnedSemaphorePermit {
    Arc::clone(semaphore).acquire_owned().await.expect("these semaphores are never closed")
}

fn internal(message: &str) -> Failure {
    Failure::new(500, "InternalError", message, "report this to the operator")
}

fn panicked() -> Failure {
    internal("internal error while processing the request")
}

/// The response if the actor has too many unread responses. It names the transaction that committed a write.
fn unread(committed: Option<TxId>) -> Failed {
    let outcome = if committed.is_some() { "the request is committed, but " } else { "" };
    let message = format!("{outcome}this actor's unread responses use up its memory quota");
    let failure =
        Failure::new(429, "AnswersUnread", message, "read the pending responses, then retry with the same request id");
    Failed { failure, txid: committed }
}

/// The response if this node lags behind. It names the last transaction that the node has applied.
fn not_yet_applied(service: &Service) -> Failed {
    let message = "this node has not yet applied the requested transaction";
    let failure = Failure::new(503, "NotYetApplied", message, "retry, or send the request to another node");
    Failed { failure, txid: Some(service.snapshot().1) }
}

impl Failed {
    fn respond(&self, service: &Service) -> Response {
        error(service, &self.failure, self.txid)
    }
}

impl<F: Into<Failure>> From<F> for Failed {
    fn from(failure: F) -> Self {
        Self { failure: failure.into(), txid: None }
    }
}

/// How often a write is reauthenticated before the client has to send it again. Each time, the actors' authorization
/// changed, or a clock was ahead.
const REAUTHENTICATIONS_MAX: u8 = 3;

/// Requests up to this size are processed on the sessions thread: decoding them takes some microseconds.
pub const INLINE_BYTES_MAX: usize = 4 << 10;

/// Up to this many replies are combined on the sessions thread.
const FINISH_INLINE_REPLIES_MAX: usize = 16;
