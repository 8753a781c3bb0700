//! Governance requests that the leader refuses. The leader sends the refusal only after consensus has confirmed its
//! leadership.
//!
//! A sealed request is answered when a quorum has stored its block. A refusal is in no block. A deposed leader that has
//! not noticed its successor would refuse requests with outdated tables, for example those of an actor that was added
//! meanwhile. So a refusal waits like a linearizable read: until a majority has confirmed the leader, and until the
//! entries behind the decision are committed. If the node loses its leadership first, the request goes to the next
//! leader.

use synod_types::LogIndex;

use crate::event::{Answer, Refusal};
use crate::node::{Engine, Node};
use crate::reads::read_index::ReadIndexCaller;
use crate::requests::inbox::{Lane, Waiting};

/// A refused request.
#[derive(Debug)]
pub struct RefusedRequest {
    /// The request.
    pub waiting: Waiting,
    /// The response: an error of governance, or a refusal of the node.
    pub result: Result<Answer, Refusal>,
    /// The last entry that the refusal depends on.
    pub judged_at: LogIndex,
}

impl Node {
    /// Refuses a request that was ordered. An application request gets the refusal after the entries that it depends on
    /// are committed.
    pub(crate) fn refuse(&mut self, waiting: Waiting, refusal: Refusal) {
        match Lane::of(&waiting.request) {
            Lane::Applications => self.respond_after_commit(waiting, Err(refusal)),
            Lane::Governance => self.refuse_as_leader(waiting, Err(refusal)),
        }
    }

    /// Sends `result` after consensus has confirmed that this node leads.
    pub(crate) fn refuse_as_leader(&mut self, waiting: Waiting, result: Result<Answer, Refusal>) {
        let Engine::Running(consensus) = &mut self.engine else { unreachable!("a leader's engine runs") };
        let (deadline, judged_at) = (waiting.deadline, self.log.chain.last().record.index);
        let caller = ReadIndexCaller::Refused(Box::new(RefusedRequest { waiting, result, judged_at }));
        let context = self.reads.indexes.ask(deadline, caller).expect("only linearizable reads are limited here");
        if consensus.read_index(context).is_err()
            && let Some(ReadIndexCaller::Refused(refused)) = self.reads.indexes.forget(context)
        {
            self.requests.respond(refused.waiting, Err(Refusal::TooManyPending));
        }
    }

    /// Requeues unsent refusals after a loss of leadership, for the next leader.
    pub(crate) fn requeue_refused(&mut self) {
        let mut again = Vec::new();
        for (context, caller) in self.reads.indexes.take_refused() {
            if let Engine::Running(consensus) = &mut self.engine {
                consensus.forget_read(context);
            }
            if let ReadIndexCaller::Refused(refused) = caller {
                again.push(refused.waiting);
            }
        }
        self.requests.inbox.put_back(again.into_iter());
    }

    /// Answers retries of governance requests from the ledger while the leader cannot seal transactions, for example
    /// while a removed node still waits for its replacement.
    pub(crate) fn replay_governance(&mut self) {
        if self.requests.inbox.first_deadline(Lane::Governance).is_none() || self.may_propose() {
            return;
        }
        let (governance_tables, requests, time) =
            (&self.governance, &mut self.requests.table, self.log.chain.last().tip.time);
        let done = self.requests.inbox.take_governance(|request| {
            governance_tables
                .actor(&request.actor)
                .filter(|actor| governance_tables.holds(&request.validity, &actor.id, time))?;
            let key = requests.key(request.actor, request.request_id);
            requests.done(key, request).map(|seqno| (key, seqno))
        });
        for (waiting, (key, seqno)) in done {
            self.replay_response(waiting, key, seqno);
        }
    }
}
