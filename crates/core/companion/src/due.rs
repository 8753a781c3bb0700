//! Submits the calls that adapters have scheduled, and that no client requests.
//!
//! Adapters have no clock, and a call may become due without a commit. So the leader asks them four times a second.

use std::collections::VecDeque;
use std::time::Duration;

use synod_kv::State;
use synod_types::codec::field::List;
use synod_types::limits::BLOCK_TRANSACTIONS_MAX;
use synod_types::{AdapterId, Decode, DecodeError, Encode, NodeId, Time, encode_fields};
use synod_worker::{Due, Reader};

use crate::companion::{Action, AnswerRefused, Companion, Event, Facts, OwnCall, Query};
use crate::kit::{CompanionKit, Identity};
use crate::rounds::Rounds;

pub const KIT: CompanionKit = CompanionKit { name: "due", start, answer };

struct Scheduler {
    node: NodeId,
    rounds: Rounds,
    actions: VecDeque<Action>,
}

fn start(identity: &Identity) -> Vec<Box<dyn Companion>> {
    vec![Box::new(Scheduler { node: identity.node, rounds: Rounds::new(INTERVAL), actions: VecDeque::new() })]
}

impl Companion for Scheduler {
    fn handle(&mut self, now: Time, facts: &Facts<'_>, event: Event) -> Result<(), AnswerRefused> {
        if facts.is_leader {
            self.rounds.want(now);
        } else {
            self.rounds.cancel();
        }
        if let Event::Answered(answer) = event {
            self.rounds.end();
            if let Some(answer) = answer {
                self.schedule(facts, DueCalls::from_shared(&answer)?)?;
            }
        }
        if self.rounds.begin(now) {
            let bytes = DueQuery { time: facts.time, adapter_count: facts.adapter_count() }.to_bytes().into();
            let query = Query { kit: KIT.name, bytes, is_quick: true };
            self.actions.push_back(Action::Query(query));
        }
        Ok(())
    }

    fn poll_action(&mut self) -> Option<Action> {
        self.actions.pop_front()
    }

    fn poll_timeout(&self) -> Option<Time> {
        self.rounds.poll_timeout()
    }
}

impl Scheduler {
    fn schedule(&mut self, facts: &Facts<'_>, DueCalls(due): DueCalls) -> Result<(), AnswerRefused> {
        let mut calls = Vec::new();
        for DueCall { adapter, due: Due { mut actor, call }, may_change_actor } in due {
            // A due call names any actor. If it could go to governance, the worker could act as a member.
            if facts.tables.adapter_name(adapter).is_none() {
                return Err(AnswerRefused::AdapterUnknown);
            }
            // A removed actor can make no call, but others may wait for this one, as for the empty blocks of Ethereum.
            if may_change_actor
                && let Ok(None) = facts.tables.actor(&actor)
                && let Ok(Some(leader)) = facts.tables.node(self.node)
            {
                actor = leader.owner;
            }
            calls.push(OwnCall { actor, adapter, call });
        }
        if !calls.is_empty() {
            self.actions.push_back(Action::Schedule(calls));
        }
        Ok(())
    }
}

struct DueQuery {
    time: Time,
    /// See [`Facts::adapter_count`].
    adapter_count: u8,
}

struct DueCalls(Vec<DueCall>);

struct DueCall {
    adapter: AdapterId,
    due: Due,
    /// See [`synod_worker::Frontend::may_be_due`].
    may_change_actor: bool,
}

encode_fields! { DueQuery { time, adapter_count } }
encode_fields! { DueCalls as "due calls" { 0: List(DUE_CALLS_MAX) } }
encode_fields! { DueCall { adapter, due, may_change_actor } }

fn answer(reader: &Reader, _state: &State, query: &[u8]) -> Result<Vec<u8>, DecodeError> {
    let DueQuery { time, adapter_count } = DueQuery::from_bytes(query)?;
    let of_network = reader.due(time).into_iter().filter(|(adapter, _)| adapter.0 < adapter_count);
    let mut calls = Vec::new();
    for (adapter, due) in of_network.take(DUE_CALLS_MAX) {
        let may_change_actor = reader.frontend(adapter).is_some_and(|frontend| frontend.may_be_due(&due.call));
        calls.push(DueCall { adapter, due, may_change_actor });
    }
    Ok(DueCalls(calls).to_bytes())
}

/// Due calls in one round: a full block. The others wait for the next round.
const DUE_CALLS_MAX: usize = BLOCK_TRANSACTIONS_MAX;

/// How often adapters are asked. Ethereum tools wait for up to five empty blocks after a transaction, which arrive at
/// this interval. A shorter one would add blocks between the transactions of a quiet network, and each takes state.
const INTERVAL: Duration = Duration::from_millis(250);
