//! The path of a user's request, as in a session of the enclave: plan, then read, or submit and finish.

use bytes::Bytes;
use synod_node::{Answer, ClientRequest, Event, Lie, Query, QueryAnswer, Refusal};
use synod_types::limits::RETRY_TIME_MAX;
use synod_types::{AdapterId, Encode, NodeId, RequestId, Time};
use synod_worker::{Frontend, Method, Plan, Reader, Reply, Request, SpeculationContext, Then};

use super::User;
use crate::check::history::{VALIDITY, is_unavailable};
use crate::check::{Checked, violated};
use crate::machine::{NO_SESSION, Session, caught};
use crate::swarm::Delay;
use crate::world::{Delivery, ScheduledEvent, World};

/// A request to an adapter.
pub struct Http {
    method: Method,
    adapter: &'static str,
    /// What follows `/app/ADAPTER/`, with any query.
    target: String,
    body: Bytes,
}

/// A node that shows all that a user has seen.
struct Connection {
    node: NodeId,
    reader: Reader,
    time: Time,
}

impl Http {
    /// A `GET`.
    pub fn get(adapter: &'static str, target: impl Into<String>) -> Self {
        Self { method: Method::Get, adapter, target: target.into(), body: Bytes::new() }
    }

    /// A `POST`.
    pub fn post(adapter: &'static str, target: impl Into<String>, body: impl Into<Bytes>) -> Self {
        Self { method: Method::Post, adapter, target: target.into(), body: body.into() }
    }

    /// A `PUT`.
    pub fn put(adapter: &'static str, target: impl Into<String>, body: impl Into<Bytes>) -> Self {
        Self { method: Method::Put, ..Self::post(adapter, target, body) }
    }

    /// A `DELETE`.
    pub fn delete(adapter: &'static str, target: impl Into<String>) -> Self {
        Self { method: Method::Delete, ..Self::get(adapter, target) }
    }
}

impl Connection {
    fn adapter(&self, http: &Http) -> AdapterId {
        self.reader.find(http.adapter).expect("applications use the adapters of their network")
    }

    fn frontend(&self, http: &Http) -> &dyn Frontend {
        self.reader.frontend(self.adapter(http)).expect("the reader has named this adapter")
    }
}

impl User<'_> {
    /// Sends a request to random nodes until one responds.
    ///
    /// Retries have the same ID for as long as nodes remember it. After that, the request may be executed a second time.
    ///
    /// # Errors
    /// If a node refuses it without a reason, or another violation.
    pub async fn send(&self, http: &Http) -> Checked<Reply> {
        let mut request_id = RequestId(self.task.prng().bytes());
        let mut first_sent_at = self.task.world().now;
        loop {
            let connection = self.connect().await;
            // Members have just added the adapter, and this node does not serve it yet.
            if connection.reader.find(http.adapter).is_none() {
                self.task.sleep(RETRY_PAUSE).await;
                continue;
            }
            let (path, query) = http.target.split_once('?').unwrap_or((&http.target, ""));
            let request = Request { method: http.method, path, query, body: &http.body, now: connection.time };
            let (calls, then) = match caught(connection.node, || connection.frontend(http).plan(&self.actor, &request))?
            {
                Plan::Answer(reply) => return Ok(reply),
                Plan::Read(query) => {
                    let state = &connection.reader.latest().state;
                    return caught(connection.node, || connection.frontend(http).read(state, &self.actor, &query));
                }
                Plan::Execute { calls, then } => (calls, then),
            };
            let mut request = self.request(connection.adapter(http), request_id, calls);
            self.task.world().sign_and_speculate(&connection, http, &mut request);
            if let Some(answer) = self.submit(connection.node, request).await? {
                return self.finish(http, answer, then).await;
            }
            self.task.sleep(RETRY_PAUSE).await;
            let now = self.task.world().now;
            if now >= first_sent_at.after(RETRY_TIME_MAX) {
                self.task.world().probes.given_up += 1;
                request_id = RequestId(self.task.prng().bytes());
                first_sent_at = now;
            }
        }
    }

    /// Sends a request of governance to random nodes until one responds.
    ///
    /// # Errors
    /// If a node refuses it without a reason, or another violation.
    pub async fn govern(&self, request: &synod_governance::Request) -> Checked<Reply> {
        let request_id = self.task.world().governor.note(self.actor.id, request);
        loop {
            let node = self.connect().await.node;
            let request = self.request(AdapterId::GOVERNANCE, request_id, vec![request.to_bytes().into()]);
            if let Some(mut answer) = self.submit(node, request).await? {
                self.task.high_water.set(self.task.high_water.get().max(answer.txid.seqno));
                return Ok(answer.replies.pop().expect("a request has a call"));
            }
            self.task.sleep(RETRY_PAUSE).await;
        }
    }

    /// Sends a query to one random node.
    ///
    /// # Errors
    /// The first violation. The inner error is the node's refusal, or `NoLeader` without a response.
    pub async fn query(&self, query: Query) -> Checked<Result<QueryAnswer, Refusal>> {
        let node = self.connect().await.node;
        let token = self.task.world().session(node, Session::UserQuery { task: self.task.number });
        self.task.world().event(node, Event::Query { token, query })?;
        Ok(match self.response(token).await {
            Delivery::Found(answer) => Ok(*answer),
            Delivery::Refused(refusal) => Err(refusal),
            Delivery::Written(_) => unreachable!("the token is that of a query"),
        })
    }

    /// Picks a running node that has committed all that this user has seen.
    async fn connect(&self) -> Connection {
        loop {
            if let Some(connection) = self.try_connect() {
                return connection;
            }
            self.task.awaits.set("a node that has its last transaction");
            self.task.sleep(RETRY_PAUSE).await;
        }
    }

    fn try_connect(&self) -> Option<Connection> {
        let mut world = self.task.world();
        let mut nodes = world.running();
        nodes.retain(|node| world.is_serving(*node) && world.shown_seqno(*node) >= self.task.high_water.get());
        if nodes.is_empty() {
            return None;
        }
        let node = *self.task.prng().pick(&nodes);
        self.task.high_water.set(world.shown_seqno(node));
        let now = world.now;
        let time = world.machine(node).date(now);
        let reader = world.process(node).expect("it is running").reader.clone();
        Some(Connection { node, reader, time })
    }

    fn request(&self, adapter: AdapterId, request_id: RequestId, calls: Vec<Bytes>) -> ClientRequest {
        ClientRequest {
            token: NO_SESSION,
            connection: self.task.number as u64,
            actor: self.actor.id,
            validity: VALIDITY,
            request_id,
            adapter,
            calls,
            speculations: Vec::new(),
            signed: None,
            expiry: None,
        }
    }

    /// `None` if the node has failed, or has refused the request for a reason that will pass.
    async fn submit(&self, node: NodeId, request: ClientRequest) -> Checked<Option<Answer>> {
        let request_id = request.request_id;
        let token = self.task.world().user_request_arrives(node, self.task.number, request)?;
        match self.response(token).await {
            Delivery::Written(answer) => {
                let mut world = self.task.world();
                world.truth.must_be_committed(node, answer.txid)?;
                if answer.replies.iter().any(|reply| reply.writes) {
                    let may_be_repeated = world.liars.get(&node) == Some(&Some(Lie::RepeatRequest));
                    let submitted = world.history.submitted.get_mut(&request_id).expect("it was noted");
                    submitted.txid = Some(answer.txid);
                    submitted.may_be_repeated = may_be_repeated;
                    self.task.last_write.set(answer.txid);
                }
                Ok(Some(answer))
            }
            Delivery::Refused(refusal) if is_unavailable(refusal) => Ok(None),
            // Members may have switched signed requests on since the request was made.
            Delivery::Refused(Refusal::DiskSpaceLow | Refusal::SignatureNotCurrent | Refusal::SignatureRequired) => {
                Ok(None)
            }
            // A liar may have used the ID for a request of its own.
            Delivery::Refused(Refusal::RequestIdReused) if !self.task.world().liars.is_empty() => Ok(None),
            // No node can check the refusal of a leader.
            Delivery::Refused(_) if self.task.world().has_recent_tampering() => Ok(None),
            other => {
                let seen = format!("node {node} answers request {request_id} of {}: {other:?}", self.task.name);
                violated("a refusal has a reason", seen)
            }
        }
    }

    async fn response(&self, token: u64) -> Delivery {
        self.task.awaits.set("a response");
        let patience = self.task.world().swarm.workload.patience.draw(&mut self.task.prng());
        let delivered = self.task.wait(patience, |world| world.responses.remove(&token)).await;
        delivered.unwrap_or(Delivery::Refused(Refusal::NoLeader))
    }

    /// Makes the response from the replies of committed calls.
    async fn finish(&self, http: &Http, Answer { txid, mut replies }: Answer, then: Then) -> Checked<Reply> {
        self.task.high_water.set(self.task.high_water.get().max(txid.seqno));
        let Then::Finish(token) = then else { return Ok(replies.pop().expect("a request has a call")) };
        let connection = self.connect().await;
        let state = &connection.reader.latest().state;
        caught(connection.node, || connection.frontend(http).finish(state, &self.actor, &token, replies))
    }
}

impl World {
    fn sign_and_speculate(&mut self, connection: &Connection, http: &Http, request: &mut ClientRequest) {
        let Connection { node, reader, time } = connection;
        let target = format!("/app/{}/{}", http.adapter, http.target);
        self.sign_request(*node, request, http.method, target, |_| http.body.clone());
        if let Some(gas_min) = self.process(*node).and_then(|process| process.node.speculation_gas_min()) {
            let context = SpeculationContext::new(request.actor, *time, gas_min);
            request.speculations = context.speculate(connection.frontend(http), &reader.latest().state, &request.calls);
        }
    }

    /// Returns the token of the response.
    fn user_request_arrives(&mut self, node: NodeId, task: usize, request: ClientRequest) -> Checked<u64> {
        self.trace.note(self.now, node, "is asked by a user", &[("adapter", request.adapter.0.into())]);
        self.history.note_submitted(&request);
        let token = self.session(node, Session::User { task });
        self.event(node, Event::Requests(vec![ClientRequest { token, ..request }]))?;
        Ok(token)
    }

    /// Sends a response to the task of a user.
    pub(crate) fn respond_to_user(&mut self, task: usize, token: u64, delivery: Delivery) {
        let after = Delay::QUICK.draw(&mut self.chance);
        self.queue.push(self.now.plus(after), ScheduledEvent::Resume { task, response: Some((token, delivery)) });
    }
}

/// The pause before a request goes to another node.
const RETRY_PAUSE: Delay = Delay { min: 5_000, max: 200_000 };
