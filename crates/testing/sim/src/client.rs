//! Clients: each performs one operation after the other at random nodes. Without a response, it retries at another node
//! with the same request ID.

use std::collections::BTreeMap;

use synod_node::{Answer, Query, QueryAnswer, Refusal, Response, TxStatus};
use synod_types::limits::RETRY_TIME_MAX;
use synod_types::{ActorId, Expiry, NodeId, RequestId, Time, TxId, View};
use synod_worker::{ActorFacts, Method, SpeculationContext};

use crate::adapters::Adapters;
use crate::check::history::{Call, History, Observation};
use crate::check::{Checked, audit, violated};
use crate::clock::Instant;
use crate::consortium::{ACTORS, Consortium};
use crate::fragile;
use crate::machine::{NO_SESSION, Session};
use crate::prng::Prng;
use crate::swarm::{Delay, Workload};
use crate::trace::short;
use crate::world::{Delivery, Local, Question, ScheduledEvent, World};

/// One client.
#[derive(Debug)]
pub struct Client {
    actor: ActorFacts,
    /// The number of remaining operations.
    left: usize,
    /// Writes at given nodes, which come before all other operations.
    forced_writes: Vec<NodeId>,
    /// The request in progress, and when it was first sent.
    waits_for: Option<(usize, Instant)>,
    /// The last transaction in any of its responses.
    high_water: TxId,
    /// The number of its current operation, to recognise outdated timers.
    turn: u64,
    prng: Prng,
}

/// The expiries of the clients' requests, and the copies that will be late.
#[derive(Debug, Default)]
pub(crate) struct LateCopies {
    /// The time and the expiry of each request's first attempt, by its number.
    pub first_attempts: BTreeMap<usize, (Instant, Expiry)>,
    /// The delays for copies of the next attempts.
    pub delays: Vec<u64>,
}

/// How long a client retries, in microseconds.
const GIVES_UP_AFTER: u64 = RETRY_TIME_MAX.as_micros() as u64;

/// After how many entries of the log clients turn to the next counter.
const ENTRIES_PER_COUNTER: usize = 3;

/// How often a client polls for a recent snapshot, every 20 ms.
const LOOKS: u32 = 100;

/// How long after a receipt a client asks for its certificate, in microseconds.
const CERTIFIED_AFTER: u64 = 150_000;

impl Client {
    /// Client `number` of a cluster. Number 0 is an unknown actor without any rights.
    pub fn new(number: usize, consortium: &Consortium, workload: &Workload, prng: Prng) -> Self {
        let actor = if number == 0 { ACTORS } else { (number - 1) % ACTORS };
        let left = if number == 0 { workload.operations.min(1) } else { workload.operations };
        Self {
            actor: consortium.actors[actor],
            left,
            forced_writes: Vec::new(),
            waits_for: None,
            high_water: TxId::default(),
            turn: 0,
            prng,
        }
    }

    /// Whether it has no operation left or in progress.
    pub fn is_done(&self) -> bool {
        self.left == 0 && self.waits_for.is_none() && self.forced_writes.is_empty()
    }
}

impl World {
    /// Performs the next step of a client.
    pub(crate) fn client_turn(&mut self, number: usize, turn: u64) {
        let client = &mut self.clients[number];
        if client.turn != turn {
            return;
        }
        client.turn += 1;
        if let Some((request, since)) = client.waits_for {
            if self.now.since(since) >= GIVES_UP_AFTER {
                self.probes.given_up += 1;
                client.waits_for = None;
                return self.plan_client_turn(number, 0);
            }
            self.probes.asked_again += 1;
            return self.ask(number, request, None);
        }
        if let Some(node) = client.forced_writes.pop() {
            let request = self.new_write(number);
            return self.ask(number, request, Some(node));
        }
        if client.left == 0 {
            return;
        }
        client.left -= 1;
        self.operate(number);
    }

    fn operate(&mut self, number: usize) {
        let keys = self.swarm.workload.keys;
        let client = &mut self.clients[number];
        let (key, kind) = (client.prng.below(keys), client.prng.below(20));
        let writes = number == 0 || kind < 12;
        if writes {
            let request = self.new_request(number);
            return self.ask(number, request, None);
        }
        let node = *client.prng.pick(&self.slots);
        let at_least = if client.prng.chance(500_000) { client.high_water } else { TxId::default() };
        let place = client.prng.next_u64() as usize;
        let some_txid = self.history.some_txid(place);
        let (view_off, seqno_off, ahead) = (client.prng.below(3), client.prng.below(3), client.prng.between(1, 6));
        let what = match (kind, some_txid) {
            (12..16, _) | (18.., None) => Local::Look { key, at_least, patience: LOOKS },
            (16, _) | (_, None) => Local::Question(Question::ReadIndex(key)),
            // Often a transaction that no client knows: not committed yet, or never.
            (17, Some(txid)) => {
                Local::Question(Question::Receipt(TxId::new(txid.view, txid.seqno.plus(ahead * seqno_off))))
            }
            (_, Some(txid)) => {
                let view = View((txid.view.0 + view_off).saturating_sub(1));
                Local::Question(Question::Status(TxId::new(view, txid.seqno.plus(ahead * seqno_off))))
            }
        };
        let after = Delay::QUICK.draw(&mut client.prng);
        self.plan(after, node, what);
        self.think(number);
    }

    /// Creates a random request.
    fn new_request(&mut self, number: usize) -> usize {
        let Workload { keys, calls_max, .. } = self.swarm.workload;
        let client = &mut self.clients[number];
        let request_id = RequestId(client.prng.bytes());
        let count = client.prng.between(1, calls_max);
        // Other runs draw nothing.
        if self.swarm.counts_ppm > 0 && client.prng.chance(self.swarm.counts_ppm) {
            // Clients often raise the same counter at the same time, also a new one.
            let counter = (self.truth.committed().len() / ENTRIES_PER_COUNTER) as u16;
            return self.note_request(number, request_id, vec![Call::Count { counter }]);
        }
        let calls = (0..count)
            .map(|_| (client.prng.below(keys), client.prng.below(10)))
            .map(|(key, kind)| match kind {
                0..7 => Call::put(key, request_id),
                7..9 => Call::Random { key },
                _ if key == 0 => Call::Panics,
                _ => Call::Malformed,
            })
            .collect();
        self.note_request(number, request_id, calls)
    }

    /// Creates a request that writes one message.
    pub(crate) fn new_write(&mut self, number: usize) -> usize {
        self.new_write_of(number, Call::put)
    }

    /// Creates a request with one call.
    pub(crate) fn new_write_of(&mut self, number: usize, call: impl Fn(u64, RequestId) -> Call) -> usize {
        self.new_writes_of(number, 1, call)
    }

    /// Creates a request that repeats a call.
    pub(crate) fn new_writes_of(
        &mut self,
        number: usize,
        count: usize,
        call: impl Fn(u64, RequestId) -> Call,
    ) -> usize {
        let client = &mut self.clients[number];
        let request_id = RequestId(client.prng.bytes());
        let key = client.prng.below(self.swarm.workload.keys);
        self.note_request(number, request_id, vec![call(key, request_id); count])
    }

    fn note_request(&mut self, number: usize, request_id: RequestId, calls: Vec<Call>) -> usize {
        self.history.ask(self.clients[number].actor, request_id, calls, &*fragile::kit().frontend)
    }

    /// Sends a request to a node, or to a random one, and sets the timeout for the next attempt.
    fn ask(&mut self, number: usize, request: usize, node: Option<NodeId>) {
        let Workload { patience, hedges_ppm, .. } = self.swarm.workload;
        let client = &mut self.clients[number];
        let copies = if client.prng.chance(hedges_ppm) { 2 } else { 1 };
        let mut arrivals = Vec::new();
        for _ in 0..copies {
            let drawn = *client.prng.pick(&self.slots);
            arrivals.push((Delay::QUICK.draw(&mut client.prng), node.unwrap_or(drawn)));
        }
        let since = client.waits_for.map_or(self.now, |(_, since)| since);
        client.waits_for = Some((request, since));
        let patience = patience.draw(&mut client.prng);
        let id = short(&self.history.asked()[request].request_id.0);
        for (after, node) in arrivals {
            self.trace.note(self.now, node, "is asked", &[("client", number as u64), ("request", id)]);
            self.plan(after, node, Local::Ask { client: number, request });
        }
        self.note_attempt(number, request);
        self.plan_client_turn(number, patience);
    }

    /// A request arrives at a node.
    pub(crate) fn ask_arrives(&mut self, node: NodeId, client: usize, request: usize) -> Checked {
        let token = self.session(node, Session::Write { client, request });
        let expiry = self.expiry_of(request);
        let mut request = self.history.request(request, token);
        request.expiry = expiry;
        let target = format!("/app/{}/{}", synod_log::NAME, fragile::BATCH);
        self.sign_request(node, &mut request, Method::Post, target, |request| fragile::batch(&request.calls));
        if let Some(process) = self.process(node)
            && let Some(gas_min) = process.node.speculation_gas_min()
        {
            let context = SpeculationContext::new(request.actor, Time(0), gas_min);
            request.speculations =
                context.speculate(&*fragile::kit().frontend, &process.reader.latest().state, &request.calls);
        }
        self.event(node, synod_node::Event::Requests(vec![request]))
    }

    /// A query arrives at a node.
    pub(crate) fn question_arrives(&mut self, node: NodeId, question: Question) -> Checked {
        let floor = self.history.told();
        let (session, query) = match question {
            Question::ReadIndex(key) => (Session::ReadIndex { key, floor }, Query::ReadIndex),
            Question::Status(txid) => (Session::Status(txid), Query::Transaction(txid)),
            Question::Receipt(txid) => (Session::Receipt(txid), Query::Receipt(txid, ActorId::default())),
            Question::Certificate(txid) => (Session::Certificate(txid), Query::Certificate(txid)),
        };
        let token = self.session(node, session);
        self.event(node, synod_node::Event::Query { token, query })
    }

    pub(crate) fn session(&mut self, node: NodeId, session: Session) -> u64 {
        self.tokens += 1;
        let token = self.tokens;
        if let Some(process) = self.process(node) {
            process.sessions.insert(token, session);
        }
        token
    }

    /// A node responds to a request.
    pub(crate) fn response(&mut self, node: NodeId, response: Response) -> Checked {
        // A liar has made the request up, or a companion has scheduled it.
        let has_companions = self.process(node).is_some_and(|process| !process.companions.is_empty());
        if response.token == NO_SESSION && (self.liars.contains_key(&node) || has_companions) {
            return Ok(());
        }
        let (client, request) = match self.process(node).and_then(|process| process.sessions.remove(&response.token)) {
            Some(Session::Write { client, request }) => (client, request),
            Some(Session::Govern { request_id }) => return self.governed(node, request_id, &response.result),
            Some(Session::Assembly) => {
                let is_written = response.result.is_ok_and(|answer| answer.replies.iter().any(|reply| reply.writes));
                self.probes.statements_written += u64::from(is_written);
                self.probes.statements_refused += u64::from(!is_written);
                return Ok(());
            }
            Some(Session::User { task }) => {
                self.respond_to_user(
                    task,
                    response.token,
                    response.result.map_or_else(Delivery::Refused, Delivery::Written),
                );
                return Ok(());
            }
            Some(Session::Submit { place, ticket }) => {
                self.deliver(Delay::QUICK, node, place, synod_companion::Event::Submitted(ticket));
                return Ok(());
            }
            _ => {
                let seen = format!("node {node} answers token {}", response.token);
                return violated("each request is answered once", seen);
            }
        };
        match &response.result {
            Ok(answer) => {
                let seqno = answer.txid.seqno.0;
                self.trace.note(self.now, node, "answers", &[("client", client as u64), ("seqno", seqno)]);
                self.history.answered(node, request, answer, &self.truth)?;
                self.probes.answered += 1;
                self.read_everywhere();
            }
            Err(refusal) => {
                self.trace.note(self.now, node, "refuses", &[("client", client as u64), ("why", *refusal as u64)]);
                let actor = self.clients[client].actor.id;
                let is_actor = self.consortium.is_actor(actor) && self.governor.has_left_alone(&actor);
                // A liar may have used the ID for a request of its own.
                let is_taken_by_liar = *refusal == Refusal::RequestIdReused && self.liars.contains_key(&node);
                // No node can check the refusal of a leader.
                let may_be_made_up = self.has_recent_tampering();
                if self.is_late(request, *refusal) {
                    self.probes.expired += 1;
                } else if !is_taken_by_liar && !may_be_made_up {
                    self.history.refused(node, request, *refusal, is_actor)?;
                }
                self.probes.refused += 1;
                self.probes.refused_for_space += u64::from(*refusal == Refusal::DiskSpaceLow);
            }
        }
        let after = Delay::QUICK.draw(&mut self.chance);
        self.queue.push(self.now.plus(after), ScheduledEvent::Told { client, request, result: response.result });
        Ok(())
    }

    /// Sometimes asks all nodes for a linearizable read at once. An outdated answer is likeliest just after a write.
    fn read_everywhere(&mut self) {
        // Other runs draw nothing.
        if self.swarm.rereads_ppm > 0 && self.chance.chance(self.swarm.rereads_ppm) {
            self.participants().into_iter().for_each(|node| self.read_index_at(node));
        }
    }

    /// A node answers a query.
    pub(crate) fn query_answer(&mut self, node: NodeId, token: u64, result: Result<QueryAnswer, Refusal>) -> Checked {
        let Some(session) = self.process(node).and_then(|process| process.sessions.remove(&token)) else {
            return violated("each query is answered once", format!("node {node} answers token {token}"));
        };
        match (session, result) {
            (Session::UserQuery { task }, Ok(answer)) => {
                self.respond_to_user(task, token, Delivery::Found(answer.into()))
            }
            (Session::UserQuery { task }, Err(refusal)) => {
                self.respond_to_user(task, token, Delivery::Refused(refusal))
            }
            (Session::CatchUp { place }, result) => self.read_index_arrives(node, place, &result),
            (_, Err(_)) => self.probes.questions_refused += 1,
            (Session::ReadIndex { key, floor }, Ok(QueryAnswer::ReadIndex(txid))) => {
                self.probes.read_indexes += 1;
                History::read_index(node, floor, txid)?;
                return self.look(node, key, txid, LOOKS);
            }
            (Session::Status(txid), Ok(QueryAnswer::Transaction(status))) => {
                self.probes.invalid += u64::from(status == TxStatus::Invalid);
                if status == TxStatus::Committed {
                    self.truth.must_be_committed(node, txid)?;
                }
                self.history.statuses.push((node, txid, status));
            }
            (Session::Receipt(txid), Ok(QueryAnswer::Receipt(bytes, _))) => {
                self.probes.receipts += 1;
                self.truth.must_be_committed(node, txid)?;
                self.history.receipts.push((txid, bytes));
                if self.swarm.rules.is_cosigned() {
                    self.plan(CERTIFIED_AFTER, node, Local::Question(Question::Certificate(txid)));
                }
            }
            (Session::Certificate(txid), Ok(QueryAnswer::Certificate(proof))) => {
                self.check_certificate(node, txid, &proof)?;
            }
            (Session::Receipt(txid) | Session::Certificate(txid), Ok(QueryAnswer::Archived(upto)))
                if txid.seqno <= upto.seqno =>
            {
                self.probes.receipts_archived += 1;
            }
            // The transaction is an application's, and only its actor gets the receipt.
            (Session::Receipt(txid), Ok(QueryAnswer::Private)) if self.swarm.adapters != Adapters::Log => {
                self.truth.must_be_committed(node, txid)?;
            }
            (session, Ok(answer)) => {
                return violated("a query gets its own answer", format!("node {node}: {session:?}, {answer:?}"));
            }
        }
        Ok(())
    }

    /// A client reads at a node after its snapshot contains `at_least`.
    pub(crate) fn look(&mut self, node: NodeId, key: u64, at_least: TxId, patience: u32) -> Checked {
        let actor = self.consortium.actors[0];
        let Some(process) = self.process(node) else { return Ok(()) };
        let snapshot = process.reader.latest();
        if snapshot.seqno < at_least.seqno {
            if patience > 0 {
                self.plan(20_000, node, Local::Look { key, at_least, patience: patience - 1 });
            }
            return Ok(());
        }
        // Before genesis is applied the state is empty.
        if snapshot.seqno.0 > 0 {
            let found = audit::read(&process.reader, &actor, key);
            self.probes.reads += 1;
            self.history.observations.push(Observation { node, seqno: snapshot.seqno, key, found });
        }
        Ok(())
    }

    /// A client gets the response to its request.
    pub(crate) fn client_answered(&mut self, number: usize, request: usize, result: &Result<Answer, Refusal>) {
        let client = &mut self.clients[number];
        if client.waits_for.is_none_or(|(waits_for, _)| waits_for != request) {
            return;
        }
        match result {
            Ok(answer) => {
                client.high_water = client.high_water.max(answer.txid);
                client.waits_for = None;
                self.think(number);
            }
            Err(Refusal::NotAuthorized) => {
                self.probes.unknown_actors_refused += 1;
                client.waits_for = None;
                self.think(number);
            }
            Err(_) => self.client_lost(number, request),
        }
    }

    /// The connection of a request is lost. The client retries soon.
    pub(crate) fn client_lost(&mut self, number: usize, request: usize) {
        let client = &mut self.clients[number];
        if client.waits_for.is_some_and(|(waits_for, _)| waits_for == request) {
            let after = client.prng.between(5_000, 100_000);
            self.plan_client_turn(number, after);
        }
    }

    /// Closes a client's connection.
    pub(crate) fn break_connection(&mut self, client: usize, request: usize) {
        let after = Delay::QUICK.draw(&mut self.chance);
        self.queue.push(self.now.plus(after), ScheduledEvent::Broken { client, request });
    }

    fn think(&mut self, number: usize) {
        let think = self.swarm.workload.think;
        let after = think.draw(&mut self.clients[number].prng);
        self.plan_client_turn(number, after);
    }

    fn plan_client_turn(&mut self, number: usize, after: u64) {
        let client = &mut self.clients[number];
        client.turn += 1;
        let turn = client.turn;
        self.queue.push(self.now.plus(after), ScheduledEvent::ClientTurn { client: number, turn });
    }

    /// Cancels the current operation of a client, and makes it write once at each of `nodes`.
    pub(crate) fn force_writes(&mut self, number: usize, nodes: &[NodeId]) {
        let client = &mut self.clients[number];
        client.left = 0;
        client.forced_writes.extend_from_slice(nodes);
        if client.waits_for.is_none() {
            self.plan_client_turn(number, 0);
        }
    }
}
