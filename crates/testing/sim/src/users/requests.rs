//! The path of a user's request, as in a session of the enclave: plan, then read, or submit and finish.

use bytes::Bytes;
use synod_node::{Answer, ClientRequest, Event, Refusal, Response};
use synod_types::limits::RETRY_TIME_MAX;
use synod_types::{AdapterId, NodeId, RequestId, Time};
use synod_worker::{Frontend, Method, Plan, Reader, Reply, Request, SpeculationContext, Then};

use super::User;
use crate::check::history::{VALIDITY, is_unavailable};
use crate::check::{Checked, violated};
use crate::machine::{Session, caught};
use crate::swarm::Delay;
use crate::world::{ScheduledEvent, World};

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
    adapter: AdapterId,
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

    /// A `DELETE`.
    pub fn delete(adapter: &'static str, target: impl Into<String>) -> Self {
        Self { method: Method::Delete, ..Self::get(adapter, target) }
    }
}

impl Connection {
    fn frontend(&self) -> &dyn Frontend {
        self.reader.frontend(self.adapter).expect("the reader has named this adapter")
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
            let connection = self.connect(http).await;
            let (path, query) = http.target.split_once('?').unwrap_or((&http.target, ""));
            let request = Request { method: http.method, path, query, body: &http.body, now: connection.time };
            let (calls, then) = match caught(connection.node, || connection.frontend().plan(&self.actor, &request))? {
                Plan::Answer(reply) => return Ok(reply),
                Plan::Read(query) => {
                    let state = &connection.reader.latest().state;
                    return caught(connection.node, || connection.frontend().read(state, &self.actor, &query));
                }
                Plan::Execute { calls, then } => (calls, then),
            };
            if let Some(answer) = self.submit(&connection, http, request_id, calls).await? {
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

    /// Picks a running node that has committed all that this user has seen.
    async fn connect(&self, http: &Http) -> Connection {
        loop {
            if let Some(connection) = self.try_connect(http) {
                return connection;
            }
            self.task.awaits.set("a node that has its last transaction");
            self.task.sleep(RETRY_PAUSE).await;
        }
    }

    fn try_connect(&self, http: &Http) -> Option<Connection> {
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
        let adapter = reader.find(http.adapter).expect("applications use the adapters of their network");
        Some(Connection { node, reader, adapter, time })
    }

    /// `None` if the node has failed, or has refused the request for a reason that will pass.
    async fn submit(
        &self,
        connection: &Connection,
        http: &Http,
        request_id: RequestId,
        calls: Vec<Bytes>,
    ) -> Checked<Option<Answer>> {
        let node = connection.node;
        let token = self.task.world().session(node, Session::User { task: self.task.number });
        let request = ClientRequest {
            token,
            connection: token,
            actor: self.actor.id,
            validity: VALIDITY,
            request_id,
            adapter: connection.adapter,
            calls,
            speculations: Vec::new(),
            signed: None,
        };
        self.task.world().user_request_arrives(connection, http, request)?;
        self.task.awaits.set("the response to a write");
        let patience = self.task.world().swarm.workload.patience.draw(&mut self.task.prng());
        let seen = |what: String| format!("node {node} answers request {request_id} of {}: {what}", self.task.name);
        match self.task.wait(patience, |world| world.responses.remove(&token)).await {
            Some(Ok(answer)) => {
                let mut world = self.task.world();
                world.truth.must_be_committed(node, answer.txid)?;
                if answer.replies.iter().any(|reply| reply.writes) {
                    world.history.submitted.get_mut(&request_id).expect("it was noted").txid = Some(answer.txid);
                }
                Ok(Some(answer))
            }
            None | Some(Err(Refusal::DiskSpaceLow | Refusal::SignatureNotCurrent)) => Ok(None),
            Some(Err(refusal)) if is_unavailable(refusal) => Ok(None),
            // A liar may have used the ID for a request of its own.
            Some(Err(Refusal::RequestIdReused)) if !self.task.world().liars.is_empty() => Ok(None),
            Some(Err(refusal)) => violated("a refusal has a reason", seen(refusal.to_string())),
        }
    }

    /// Makes the response from the replies of committed calls.
    async fn finish(&self, http: &Http, Answer { txid, mut replies }: Answer, then: Then) -> Checked<Reply> {
        self.task.high_water.set(self.task.high_water.get().max(txid.seqno));
        let Then::Finish(token) = then else { return Ok(replies.pop().expect("a request has a call")) };
        let connection = self.connect(http).await;
        let state = &connection.reader.latest().state;
        caught(connection.node, || connection.frontend().finish(state, &self.actor, &token, replies))
    }
}

impl World {
    fn user_request_arrives(&mut self, connection: &Connection, http: &Http, mut request: ClientRequest) -> Checked {
        let Connection { node, reader, time, .. } = connection;
        self.trace.note(self.now, *node, "is asked by a user", &[("adapter", request.adapter.0.into())]);
        self.history.note_submitted(&request);
        let target = format!("/app/{}/{}", http.adapter, http.target);
        self.sign_request(*node, &mut request, http.method, target, |_| http.body.clone());
        if let Some(gas_min) = self.process(*node).and_then(|process| process.node.speculation_gas_min()) {
            let context = SpeculationContext::new(request.actor, *time, gas_min);
            request.speculations = context.speculate(connection.frontend(), &reader.latest().state, &request.calls);
        }
        self.event(*node, Event::Requests(vec![request]))
    }

    /// Sends a response to the task of a user.
    pub(crate) fn respond_to_user(&mut self, task: usize, response: Response) {
        let after = Delay::QUICK.draw(&mut self.chance);
        self.queue.push(self.now.plus(after), ScheduledEvent::Resume { task, response: Some(response) });
    }
}

/// The pause before a request goes to another node.
const RETRY_PAUSE: Delay = Delay { min: 5_000, max: 200_000 };
