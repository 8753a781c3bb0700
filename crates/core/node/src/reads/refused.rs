//! Governance requests that the leader refuses, and expired writes. The leader sends the refusal only after consensus has
//! confirmed its leadership.
//!
//! A sealed request is answered when a quorum has stored its block. A refusal is in no block. A deposed leader that has
//! not noticed its successor would refuse requests with outdated tables, for example those of an actor that was added
//! meanwhile. It would also call a write expired whose expiry names a transaction of its successor.
//! So a refusal waits like a linearizable read: until a majority has confirmed the leader, and until the
//! entries behind the decision are committed. If the node loses its leadership first, the request goes to the next
//! leader.

use synod_types::LogIndex;

use crate::context::Context;
use crate::reads::Reads;
use crate::reads::read_index::ReadIndexCaller;
use crate::requests::Requests;
use crate::requests::inbox::Waiting;
use crate::types::{Answer, Refusal};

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

impl Reads {
    /// Sends `result` after consensus has confirmed that this node leads.
    pub fn refuse_as_leader(
        &mut self,
        cx: &mut Context,
        requests: &mut Requests,
        waiting: Waiting,
        result: Result<Answer, Refusal>,
    ) {
        let (deadline, judged_at) = (waiting.deadline, cx.log().chain.last().record.index);
        let Some(consensus) = cx.consensus_mut() else { unreachable!("a leader's engine runs") };
        let caller = ReadIndexCaller::Refused(Box::new(RefusedRequest { waiting, result, judged_at }));
        let context = self.indexes.ask(deadline, caller).expect("only linearizable reads are limited here");
        if consensus.read_index(context).is_err()
            && let Some(ReadIndexCaller::Refused(refused)) = self.indexes.forget(context)
        {
            requests.respond(refused.waiting, Err(Refusal::TooManyPending));
        }
    }

    /// Requeues unsent refusals after a loss of leadership, for the next leader.
    pub fn requeue_refused(&mut self, cx: &mut Context, requests: &mut Requests) {
        let mut again = Vec::new();
        for (context, caller) in self.indexes.take_refused() {
            if let Some(consensus) = cx.consensus_mut() {
                consensus.forget_read(context);
            }
            if let ReadIndexCaller::Refused(refused) = caller {
                again.push(refused.waiting);
            }
        }
        requests.inbox.put_back(again.into_iter());
    }
}
