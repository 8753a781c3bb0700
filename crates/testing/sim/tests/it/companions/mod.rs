//! One companion at a time, in virtual time. Its kit answers its queries from a real state, and the test plays the rest of the node.

mod bonds;
mod custody;
mod due;
mod payloads;
mod selection;
mod sources;
mod unlisted_adapters;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use synod_companion::{Action, AnswerRefused, BUILT_IN, Companion, CompanionKit, Event, Facts, Identity};
use synod_governance::Tables;
use synod_kv::{State, Tx};
use synod_sim::consortium::Consortium;
use synod_sim::swarm::RuleSet;
use synod_types::{NodeId, Seqno, Time, View};
use synod_worker::{ActorFacts, AdapterKit, BlockEnv, CallContext, Reader, Worker};

const SECOND: Duration = Duration::from_secs(1);

/// A companion on node 1 of four.
struct Driver {
    companion: Box<dyn Companion>,
    kit: CompanionKit,
    consortium: Arc<Consortium>,
    reader: Reader,
    /// The committed state of the adapters.
    state: State,
    tables: State,
    is_leader: bool,
    is_worker_down: bool,
    now: Time,
    queries: usize,
    seqno: Seqno,
}

fn built_in(name: &str) -> CompanionKit {
    BUILT_IN.into_iter().find(|kit| kit.name == name).unwrap()
}

impl Driver {
    /// Runs the first companion of `kit` on a follower.
    fn new(kit: CompanionKit, adapter: AdapterKit, rules: RuleSet) -> Self {
        Self::nth(0, kit, adapter, rules)
    }

    fn nth(place: usize, kit: CompanionKit, adapter: AdapterKit, rules: RuleSet) -> Self {
        let consortium = Consortium::of(4, rules);
        let identity = Identity {
            network: consortium.network,
            node: NodeId(1),
            key: consortium.node_key(NodeId(1)),
            adapters: vec![adapter.name.to_owned()],
            stores_payloads: true,
        };
        Self {
            companion: (kit.start)(&identity).remove(place),
            kit,
            reader: Worker::new(&[adapter]).reader(),
            state: State::default(),
            tables: consortium.tables.clone(),
            consortium,
            is_leader: false,
            is_worker_down: false,
            now: Time(0),
            queries: 0,
            seqno: Seqno(1),
        }
    }

    /// Passes on one event, and answers no query.
    fn handle(&mut self, event: Event) -> Result<(), AnswerRefused> {
        let voters: BTreeSet<NodeId> = self.consortium.voters().into_iter().collect();
        let facts = Facts {
            tables: Tables::new(&self.tables),
            voters: &voters,
            is_leader: self.is_leader,
            time: self.now,
            entropy: &[7; 32],
        };
        self.companion.handle(self.now, &facts, event)
    }

    /// Passes on an event, answers the queries that follow, and returns the other actions.
    fn send(&mut self, event: Event) -> Vec<Action> {
        self.handle(event).unwrap();
        let mut actions = Vec::new();
        while let Some(action) = self.companion.poll_action() {
            let Action::Query(query) = action else {
                actions.push(action);
                continue;
            };
            assert_eq!(query.kit, self.kit.name);
            self.queries += 1;
            let answer = (self.kit.answer)(&self.reader, &self.state, &query.bytes).unwrap();
            self.handle(Event::Answered((!self.is_worker_down).then(|| answer.into()))).unwrap();
        }
        actions
    }

    /// Lets time pass until the companion acts, for at most `limit`.
    fn wait(&mut self, limit: Duration) -> Vec<Action> {
        let end = self.now.after(limit);
        while let Some(timeout) = self.companion.poll_timeout().filter(|timeout| *timeout <= end) {
            self.now = self.now.max(timeout);
            let actions = self.send(Event::Timeout);
            if !actions.is_empty() {
                return actions;
            }
            assert!(self.companion.poll_timeout().is_none_or(|next| next > self.now), "the companion spins");
        }
        self.now = end;
        Vec::new()
    }

    /// Announces a commit, and waits up to a second for the next actions.
    fn commit(&mut self) -> Vec<Action> {
        let actions = self.send(Event::Changed);
        if actions.is_empty() { self.wait(SECOND) } else { actions }
    }

    fn sleeps(&self) -> bool {
        self.companion.poll_timeout().is_none()
    }

    /// Changes the state as a call of `actor` would, and returns its seqno.
    fn execute(&mut self, actor: ActorFacts, call: impl FnOnce(&mut Tx<'_>, &CallContext<'_>)) -> u64 {
        self.seqno = self.seqno.next();
        let block = BlockEnv { view: View(1), first_seqno: self.seqno, time: self.now, seed: [0; 32] };
        let mut tx = Tx::new(&self.state);
        call(&mut tx, &CallContext { block: &block, seqno: self.seqno, actor: &actor, request_gas: 0 });
        self.state.apply(&tx.into_write_set(), self.seqno);
        self.seqno.0
    }

    fn govern(&mut self, change: impl FnOnce(&mut Tx<'_>)) {
        self.seqno = self.seqno.next();
        let mut tx = Tx::new(&self.tables);
        change(&mut tx);
        self.tables.apply(&tx.into_write_set(), self.seqno);
    }
}

/// The only action.
#[track_caller]
fn only(mut actions: Vec<Action>) -> Action {
    assert_eq!(actions.len(), 1);
    actions.remove(0)
}
