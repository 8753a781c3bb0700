//! The simulator's driver of [companions](synod_companion). It follows that of the enclave (`enclave/src/companions.rs`).
//!
//! Queries, submitted calls and catching up use the real worker and the real node. The servers of [sources] and the transfers of
//! [payloads] are modelled.

mod custody;
mod payloads;
mod sources;

use bytes::Bytes;
use synod_companion::{Action, Event, Facts, OwnCall, Query};
use synod_governance::Tables;
use synod_node::{ClientRequest, QueryAnswer, Refusal, Role, SessionValidity};
use synod_types::{NodeId, RequestId, Seqno, Time};

use super::SPINS_MAX;
use crate::check::{Checked, violated};
use crate::clock::Instant;
use crate::hosted::{Hosted, Step};
use crate::machine::{NO_SESSION, Session, caught};
use crate::swarm::Delay;
use crate::world::{Local, World};

impl World {
    /// Tells all companions of a node that it has started, or that its role has changed.
    pub(super) fn announce_role(&mut self, node: NodeId) {
        for place in self.companion_places(node) {
            self.plan_step(1, node, place, Step::Deliver(Event::Changed));
        }
    }

    /// Starts the companions of the adapters that members have added.
    pub(super) fn start_added_companions(&mut self, node: NodeId) {
        let mut kits = self.swarm.adapters.companions();
        let Some(process) = self.process(node) else { return };
        let adapters = process.node.governance_tables().adapters();
        if adapters.len() == process.identity.adapters.len() {
            return;
        }
        process.identity.adapters = adapters.to_vec();
        kits.retain(|kit| process.companions.iter().all(|hosted| hosted.kit.name != kit.name));
        process.companions.extend(Hosted::start_all(&kits, &process.identity));
        self.announce_role(node);
    }

    /// Tells all companions of a node of a commit, at a bounded rate.
    pub(super) fn announce_commit(&mut self, node: NodeId) {
        for place in self.companion_places(node) {
            let now = self.now;
            let hosted = self.hosted(node, place);
            if !std::mem::replace(&mut hosted.is_commit_planned, true) {
                let after = hosted.ignores_commits_until.since(now);
                self.plan_step(after, node, place, Step::Commit);
            }
        }
    }

    /// Performs a step of the companion at `place` of a running node.
    pub(crate) fn companion_step(&mut self, node: NodeId, place: usize, step: Step) -> Checked {
        let now = self.now;
        let hosted = self.hosted(node, place);
        let event = match step {
            Step::Commit => {
                hosted.is_commit_planned = false;
                hosted.ignores_commits_until = now.plus(COMMIT_INTERVAL_MIN);
                Event::Changed
            }
            Step::Wake(at) if hosted.wake_at == Some(at) => {
                hosted.wake_at = None;
                Event::Timeout
            }
            Step::Wake(_) => return Ok(()),
            Step::Deliver(Event::Fetched(ticket, _)) if hosted.dropped_fetches.contains(&ticket) => return Ok(()),
            Step::Deliver(event) => event,
            Step::Answer(query) => {
                // The answer is from an earlier state than the facts that arrive with it.
                let answer = self.answer_or_fail(node, &query)?;
                self.deliver(Delay::QUICK, node, place, Event::Answered(answer));
                return Ok(());
            }
            Step::AwaitCommit { seqno, deadline } => {
                let is_current = self.shown_seqno(node) >= seqno;
                if !is_current && now < deadline {
                    self.plan_step(COMMIT_POLL_INTERVAL, node, place, Step::AwaitCommit { seqno, deadline });
                    return Ok(());
                }
                Event::CaughtUp { is_current }
            }
            Step::CopyPayloads(from, ids) => Event::PayloadsCopied { remaining: self.copy_payloads(node, from, ids)? },
        };
        self.handle_in_companion(node, place, event)?;
        self.plan_companion_wake(node, place)?;
        self.perform_companion_actions(node, place)
    }

    fn handle_in_companion(&mut self, node: NodeId, place: usize, event: Event) -> Checked {
        let entropy = self.companion_chance.bytes();
        let now = self.now;
        let time = self.machine(node).date(now);
        let process = self.process(node).expect("steps are for running nodes");
        let facts = Facts {
            tables: Tables::new(process.node.governance_tables().committed()),
            voters: process.node.voters(),
            is_leader: process.node.status().role == Role::Leader,
            time,
            entropy: &entropy,
        };
        let uptime = Time(now.since(process.started_at));
        let hosted = &mut process.companions[place];
        match caught(node, || hosted.companion.handle(uptime, &facts, event))? {
            Ok(()) => Ok(()),
            Err(refused) => {
                let seen = format!("node {node}, kit {}: {refused}", hosted.kit.name);
                violated("companions accept the answers of a correct worker", seen)
            }
        }
    }

    fn plan_companion_wake(&mut self, node: NodeId, place: usize) -> Checked {
        let now = self.now;
        let started_at = self.started_at(node);
        let hosted = self.hosted(node, place);
        let Some(timeout) = hosted.companion.poll_timeout() else {
            hosted.wake_at = None;
            return Ok(());
        };
        let wanted = started_at.plus(timeout.0);
        hosted.spins = if wanted <= now { hosted.spins + 1 } else { 0 };
        if hosted.spins > SPINS_MAX {
            return violated("an idle node sleeps", format!("a companion of {} on node {node} spins", hosted.kit.name));
        }
        let at = wanted.max(now.plus(1));
        if hosted.wake_at.replace(at) != Some(at) {
            self.plan_step(at.since(now), node, place, Step::Wake(at));
        }
        Ok(())
    }

    /// The node may crash during any action.
    fn perform_companion_actions(&mut self, node: NodeId, place: usize) -> Checked {
        while let Some(action) =
            self.process(node).and_then(|process| process.companions[place].companion.poll_action())
        {
            self.perform_companion_action(node, place, action)?;
        }
        Ok(())
    }

    fn perform_companion_action(&mut self, node: NodeId, place: usize, action: Action) -> Checked {
        match action {
            Action::Query(query) => {
                let after = self.swarm.worker.draw(&mut self.companion_chance);
                self.plan_step(after, node, place, Step::Answer(query));
            }
            Action::CatchUp => {
                let token = self.session(node, Session::CatchUp { place });
                self.event(node, synod_node::Event::Query { token, query: synod_node::Query::ReadIndex })?;
            }
            Action::Submit(ticket, own) => {
                let call = self.observe_custody(node, own.call)?;
                let token = self.session(node, Session::Submit { place, ticket });
                let request = self.own_request(node, token, OwnCall { call, ..own });
                self.event(node, synod_node::Event::Requests(vec![request]))?;
            }
            Action::Schedule(calls) => {
                self.probes.due_calls += calls.len() as u64;
                self.schedule_own(node, calls)?;
            }
            Action::ReportDeposits(terms, deposits) => {
                self.event(node, synod_node::Event::Deposits(Box::new(terms), deposits))?;
            }
            Action::ReportHolding(holding) => self.event(node, synod_node::Event::Holding(holding))?,
            Action::Fetch(ticket, fetch) => self.fetch(node, place, ticket, &fetch)?,
            Action::ListPayloads => self.list_payloads(node, place),
            Action::RemovePayloads(ids) => self.remove_payloads(node, &ids)?,
            Action::CopyPayloads(from, ids) => {
                let after = self.swarm.payload_copy.draw(&mut self.companion_chance);
                self.plan_step(after, node, place, Step::CopyPayloads(from, ids));
            }
            Action::Warn(warning) => self.trace.remark(self.now, node, || warning),
            // The result of a cancelled fetch may still arrive.
            Action::CancelFetch(_) if self.companion_chance.chance(300_000) => {}
            Action::CancelFetch(ticket) => {
                self.hosted(node, place).dropped_fetches.insert(ticket);
            }
            Action::SetGauge(..) => {}
        }
        Ok(())
    }

    /// Submits calls that a running node has made itself, and drops their results.
    pub(crate) fn schedule_own(&mut self, node: NodeId, calls: Vec<OwnCall>) -> Checked {
        let requests = calls.into_iter().map(|call| self.own_request(node, NO_SESSION, call)).collect();
        self.event(node, synod_node::Event::Requests(requests))
    }

    fn own_request(&mut self, node: NodeId, token: u64, OwnCall { actor, adapter, call }: OwnCall) -> ClientRequest {
        self.trace.note(self.now, node, "submits", &[("adapter", adapter.0.into()), ("size", call.len() as u64)]);
        let request = ClientRequest {
            token,
            connection: 0,
            actor,
            validity: SessionValidity::OF_NODE,
            request_id: RequestId(self.companion_chance.bytes()),
            adapter,
            calls: vec![call],
            speculations: Vec::new(),
            signed: None,
            expiry: None,
        };
        self.history.note_submitted(&request);
        request
    }

    /// The node has learned what the network has committed, or has failed to.
    pub(crate) fn read_index_arrives(&mut self, node: NodeId, place: usize, result: &Result<QueryAnswer, Refusal>) {
        let step = match result {
            Ok(QueryAnswer::ReadIndex(txid)) => {
                Step::AwaitCommit { seqno: txid.seqno, deadline: self.now.plus(COMMIT_WAIT_MAX) }
            }
            _ => Step::Deliver(Event::CaughtUp { is_current: false }),
        };
        self.plan_step(1, node, place, step);
    }

    /// The answer of the worker; `None` if it fails.
    fn answer_or_fail(&mut self, node: NodeId, query: &Query) -> Checked<Option<Bytes>> {
        if self.draws_companion_fault() {
            self.probes.companion_queries_failed += 1;
            return Ok(None);
        }
        self.answer_query(node, query).map(Some)
    }

    /// Answers a query on the committed state of a running node.
    fn answer_query(&self, node: NodeId, query: &Query) -> Checked<Bytes> {
        let process = self.machines[&node].process.as_ref().expect("only running nodes get queries");
        let mut kits = self.swarm.adapters.companions().into_iter();
        let kit = kits.find(|kit| kit.name == query.kit).expect("queries are for the kits of this program");
        match caught(node, || (kit.answer)(&process.reader, &process.reader.latest().state, &query.bytes))? {
            Ok(answer) => Ok(answer.into()),
            Err(error) => violated("workers understand queries", format!("node {node}, kit {}: {error}", kit.name)),
        }
    }

    /// Whether a worker, a disk or a server fails a companion now.
    fn draws_companion_fault(&mut self) -> bool {
        self.healed_at.is_none() && self.companion_chance.chance(self.swarm.companion_faults_ppm)
    }

    /// Passes an event to a companion after some time.
    pub(crate) fn deliver(&mut self, delay: Delay, node: NodeId, place: usize, event: Event) {
        let after = delay.draw(&mut self.companion_chance);
        self.plan_step(after, node, place, Step::Deliver(event));
    }

    fn plan_step(&mut self, after: u64, node: NodeId, place: usize, step: Step) {
        self.plan(after, node, Local::Companion { place, step: Box::new(step) });
    }

    /// The last transaction that reads at a node can see.
    pub(crate) fn shown_seqno(&self, node: NodeId) -> Seqno {
        self.machines[&node].process.as_ref().map_or(Seqno(0), |process| process.reader.latest().seqno)
    }

    fn companion_places(&self, node: NodeId) -> std::ops::Range<usize> {
        0..self.machines[&node].process.as_ref().map_or(0, |process| process.companions.len())
    }

    fn hosted(&mut self, node: NodeId, place: usize) -> &mut Hosted {
        &mut self.process(node).expect("steps are for running nodes").companions[place]
    }

    /// When the process of a running node has started.
    fn started_at(&self, node: NodeId) -> Instant {
        self.machines[&node].process.as_ref().expect("steps are for running nodes").started_at
    }
}

/// The shortest time between two events for commits, in microseconds, as in the enclave.
const COMMIT_INTERVAL_MIN: u64 = 50_000;

/// How long a companion that catches up waits for its worker, in microseconds, as in the enclave.
const COMMIT_WAIT_MAX: u64 = 5_000_000;

/// How often the driver looks meanwhile, in microseconds.
const COMMIT_POLL_INTERVAL: u64 = 5_000;
