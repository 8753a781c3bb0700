//! Client requests: admission, forwarding to the leader, responses and expiry.

use std::time::Duration;

use synod_types::{NodeId, Time, View};

use crate::event::{Action, Answer, ClientRequest, Refusal, Response, StopReason};
use crate::node::{Engine, Node};
use crate::peer::PeerMessage;
use crate::peer::batch::{Item, batches};
use crate::requests::Requests;
use crate::requests::inbox::{Origin, Waiting};

impl Node {
    /// Admits a request or refuses it immediately.
    pub(crate) fn admit(&mut self, now: Time, origin: Origin, request: ClientRequest) {
        let refused = if self.stopping.is_some() {
            Some(Refusal::Stopping)
        } else if self.membership.removed {
            Some(Refusal::NodeRemoved)
        } else if matches!(origin, Origin::Peer(..)) && self.leader.term.is_none() {
            // The sender keeps the request and sends it to the next leader.
            Some(Refusal::NoLeader)
        } else if !request.fits_a_message() {
            // A request that exceeds a message exceeds a block too.
            Some(Refusal::TooLarge)
        } else {
            self.requests.inbox.admit(now, origin, request).err()
        };
        if let Some(refusal) = refused {
            self.requests.answer(origin, Err(refusal));
        }
    }

    /// Forwards the requests of this node's clients to the leader. Requests of other nodes' clients are refused with
    /// `NoLeader`.
    pub(crate) fn forward(&mut self, now: Time, leader: NodeId, view: View) {
        // Governance requests go first, in messages of their own.
        for lane in self.requests.inbox.take_to_forward() {
            let mut requests = Vec::new();
            for waiting in lane {
                let Origin::Client(_) = waiting.origin else {
                    self.requests.respond(waiting, Err(Refusal::NoLeader));
                    continue;
                };
                requests.push(self.requests.inbox.forwarded(now, (leader, view), waiting));
            }
            for batch in batches(requests) {
                self.send(leader, &PeerMessage::Forward(batch));
            }
        }
    }

    /// Passes on the leader's response. If the node no longer leads, the request stays and goes to the next leader.
    pub(crate) fn on_forward_reply(&mut self, from: NodeId, response: Response) {
        if matches!(response.result, Err(Refusal::NoLeader | Refusal::Stopping | Refusal::NodeRemoved)) {
            return;
        }
        if let Some(waiting) = self.requests.inbox.take_forwarded(from, response.token) {
            self.requests.respond(waiting, response.result);
        }
    }

    /// Refuses expired requests with `NoLeader`. The client may retry with the same ID.
    pub(crate) fn expire(&mut self, now: Time) {
        self.expiry_at = None;
        let leader = match &self.engine {
            Engine::Running(consensus) => consensus.leader().map(|leader| (leader, consensus.view())),
            Engine::Idle | Engine::Resuming { .. } => None,
        };
        self.requests.inbox.recall(now, leader);
        let mut expired = self.requests.inbox.expired(now);
        expired.extend(self.leader.layers.expired(|waiting| waiting.deadline <= now));
        for waiting in expired {
            self.requests.respond(waiting, Err(Refusal::NoLeader));
        }
        self.expire_reads(now, Refusal::NoLeader);
    }

    /// Shuts down. A leader first tries to transfer its leadership.
    pub(crate) fn shut_down(&mut self, now: Time, reason: StopReason) {
        if self.transfer_leadership() {
            self.stopping.get_or_insert((now.after(TRANSFER_TIMEOUT), reason));
        } else {
            self.stop(reason);
        }
    }

    /// Stops the node and refuses all waiting requests.
    pub(crate) fn stop(&mut self, reason: StopReason) {
        if self.stopped {
            return;
        }
        self.stopped = true;
        self.refuse_all(Refusal::Stopping);
        self.flush_answers();
        self.actions.push_back(Action::Stop { reason });
    }

    /// Refuses all waiting requests and reads.
    pub(crate) fn refuse_all(&mut self, refusal: Refusal) {
        let mut waiting = self.requests.inbox.drain();
        waiting.extend(self.leader.layers.expired(|_| true));
        for waiting in waiting {
            self.requests.respond(waiting, Err(refusal));
        }
        self.abandon_round(refusal);
        self.expire_reads(Time(u64::MAX), refusal);
    }

    /// Sends the responses of this event.
    pub(crate) fn flush_answers(&mut self) {
        self.take_own_response();
        if !self.requests.responses.is_empty() {
            self.actions.push_back(Action::Respond(std::mem::take(&mut self.requests.responses)));
        }
        if !self.requests.to_reauthenticate.is_empty() {
            self.actions.push_back(Action::Reauthenticate(std::mem::take(&mut self.requests.to_reauthenticate)));
        }
        for (to, responses) in std::mem::take(&mut self.requests.peer_responses) {
            for batch in batches(responses) {
                self.send(to, &PeerMessage::ForwardReply(batch));
            }
        }
    }
}

/// How long a stopping leader waits for its successor: a transfer takes one round trip and a sync, an election at worst
/// a second.
pub const TRANSFER_TIMEOUT: Duration = Duration::from_secs(2);

impl Requests {
    /// Responds to an admitted request and releases its quota. A refusal means that the request was not executed. If
    /// that is in doubt, the client gets another refusal.
    pub fn respond(&mut self, waiting: Waiting, result: Result<Answer, Refusal>) {
        self.inbox.answered(&waiting);
        let result = if waiting.in_doubt { result.map_err(Refusal::in_doubt) } else { result };
        match (waiting.origin, result) {
            // The session needs the request to send it again.
            (Origin::Client(_), Err(Refusal::Reauthenticate)) => self.to_reauthenticate.push(waiting.request),
            (origin, result) => self.answer(origin, result),
        }
    }

    pub fn answer(&mut self, origin: Origin, result: Result<Answer, Refusal>) {
        match origin {
            Origin::Client(token) => self.responses.push(Response { token, result }),
            Origin::Peer(node, token) => {
                let mut response = Response { token, result };
                if !response.fits_a_message() {
                    // The replies of a write are in its block, which is smaller. So this request has written nothing.
                    response.result = Err(Refusal::TooLarge);
                }
                self.peer_responses.entry(node).or_default().push(response);
            }
        }
    }
}
