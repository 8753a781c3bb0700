//! The life of one client request, from its authentication to its response. Both HTTP versions call [`respond`].
//!
//! A request that has to wait continues as a future, which takes its data along. Others are answered at once: that
//! saves copying the request, which would take as long as a short read.
//!
//! Long plans and reads run in a thread pool. If an adapter's frontend panics, only its request fails.

mod endpoints;
mod reads;
mod writes;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::Bytes;
use synod_node::{Query, Refusal, SessionValidity};
use synod_transport::{Length, Permit};
use synod_types::{AdapterId, RequestId, Seqno, TxId};
use synod_worker::{ActorFacts, Method, Plan, Reply, Request};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::connection::Connection;
use crate::governance::watch::Watch;
use crate::http::error::Failure;
use crate::http::head::ReadOptions;
use crate::http::response::Response;
use crate::node_link::calls::Kept;
use crate::router::governance::GovRoute;
use crate::router::{Route, route};
use crate::service::Service;
use crate::{metrics, queries, readiness, usage};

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
    let actor = service.committed.actors.find(connection.client.actor()).ok_or(Refusal::NotAuthorized)?;
    connection.purpose.check(target)?;
    let route = route(method, target, |name| service.committed.reader.find(name))?;
    if let Some(failure) = service.admission.serving.refusal().filter(|_| !route.is_about_the_node()) {
        return Err(failure.into());
    }
    // Read before the scope. If the scope narrows in between, the older validity makes the leader ask for
    // reauthentication.
    let validity = connection.client.validity();
    // The holder of an expired certificate needs governance access to renew it.
    if !matches!(route, Route::Governance(_) | Route::Status | Route::Probe(_)) {
        connection.client.check_scope()?;
    }

    let request_id = options.request_id.unwrap_or(own_id);
    let (at_least, linearizable) = (options.at_least.map(|txid| txid.seqno), options.linearizable);
    let exchange = Exchange {
        connection: Arc::clone(connection),
        number,
        actor,
        validity,
        at_least,
        linearizable,
        request_id,
        permit,
        kept,
    };
    let now = |reply| Ok(Responding::Now(Outcome::Response(Response { reply, txid: None })));
    match route {
        Route::App { adapter, path, query } => {
            service.admission.serving.application_refusal().map_or(Ok(()), Err)?;
            let request = Request { method, path, query, body, now: service.committed.calendar.now() };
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
            service.admission.serving.application_refusal().map_or(Ok(()), Err)?;
            let body = Bytes::copy_from_slice(body);
            later(async move { exchange.payload(id, route, body).await })
        }
        Route::Commit if linearizable || at_least.is_some() => later(async move {
            exchange.wait_for_snapshot().await?;
            Ok(last_commit(&exchange.connection.service))
        }),
        Route::Commit => Ok(Responding::Now(Outcome::Response(last_commit(service)))),
        Route::Metrics => now(metrics::reply(service, &actor, validity.valid_until)),
        Route::Usage => now(usage::reply(service, &actor)),
        Route::Proofs => now(service.telemetry.proofs.reply()),
        Route::Probe(probe) => later(async move {
            let reply = probe.reply(readiness::is_ready(&exchange.connection.service)).await;
            Ok(Response { reply, txid: None })
        }),
    }
}

fn last_commit(service: &Service) -> Response {
    let txid = service.committed.snapshot().1;
    Response { reply: queries::committed(&txid), txid: Some(txid) }
}

fn later(request: impl Future<Output = Result<Response, Failed>> + Send + 'static) -> Result<Responding, Failed> {
    Ok(Responding::Later(Box::pin(request)))
}

/// An authenticated request.
struct Exchange {
    connection: Arc<Connection>,
    number: u64,
    actor: ActorFacts,
    validity: SessionValidity,
    /// Reads need a snapshot with this transaction.
    at_least: Option<Seqno>,
    /// Reads need a snapshot with everything that was committed when the request arrived.
    linearizable: bool,
    request_id: RequestId,
    permit: Option<Arc<Permit>>,
    kept: Kept,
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
                service.telemetry.metrics.reads.count();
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
                self.connection.service.telemetry.metrics.reads.count();
                self.read(adapter, query).await
            }
            Plan::Execute { calls, then } => {
                let submission = self.submit(adapter, calls);
                self.answer(adapter, submission, then).await
            }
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
        let plan = service
            .pools
            .plans(*purpose)
            .run_with_length(self.actor.id, turn, Length::of_plan(size), move || plan(&shared))
            .await;
        plan.ok_or_else(|| panicked().into())
    }
}

/// Polls a request. If an adapter's frontend panics, only this request fails: the panic drops only state of the
/// request itself.
pub fn poll(request: &mut Later, service: &Service, cx: &mut Context<'_>) -> Poll<Response> {
    let polled = catch_unwind(AssertUnwindSafe(|| request.as_mut().poll(cx)));
    let polled = polled.unwrap_or_else(|_| Poll::Ready(Err(panicked().into())));
    polled.map(|result| result.unwrap_or_else(|failed| failed.respond(service)))
}

/// An error response.
pub fn error(service: &Service, failure: &Failure, txid: Option<TxId>) -> Response {
    service.telemetry.metrics.failures.count();
    Response { reply: failure.reply(), txid }
}

fn plan(service: &Service, adapter: AdapterId, actor: &ActorFacts, request: &Request<'_>) -> Plan {
    match service.committed.reader.frontend(adapter) {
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

fn panicked() -> Failure {
    Failure::internal("internal error while processing the request")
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
    Failed { failure, txid: Some(service.committed.snapshot().1) }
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

/// Requests up to this size are processed on the sessions thread: decoding them takes some microseconds.
pub const INLINE_BYTES_MAX: usize = 4 << 10;
