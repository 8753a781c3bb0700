//! How a node catches up without a leader: it says how far it is, and any peer responds with the proofs that it lacks.

use synod_types::limits::NODES_MAX;
use synod_types::{LogIndex, NodeId, View};

use super::{Agreement, Output, repetition_delay};
use crate::message::{HANDOVERS_PER_MESSAGE_MAX, Message, Progress};
use crate::replica::Replica;

impl Progress {
    const fn base_rank(&self) -> (LogIndex, bool) {
        (self.round.base, self.takes_turns)
    }

    const fn view_rank(&self) -> (View, bool) {
        (self.round.view, self.has_leader)
    }
}

impl Agreement {
    /// Compares this node's progress with that of `peer`, whose message does not fit it. Either of them may lag.
    pub fn ask(&mut self, replica: &impl Replica, peer: NodeId) {
        let pause = repetition_delay(replica) / 4;
        self.asked.retain(|_, at| replica.now().since(*at) < pause);
        if !self.asked.contains_key(&peer) && self.asked.len() < NODES_MAX {
            self.asked.insert(peer, replica.now());
            self.send(peer, Message::Progress(self.progress()));
        }
    }

    fn progress(&self) -> Progress {
        Progress {
            round: self.record.round(),
            takes_turns: self.base().takes_turns,
            has_leader: self.turn.election.is_some(),
            timeout: self.timeout_of(self.id).copied(),
        }
    }

    pub(super) fn broadcast_progress(&mut self, replica: &impl Replica) {
        self.outputs.push_back(Output::Broadcast(Message::Progress(self.progress())));
        self.turn.repeat_at = self.schedule_repetition(replica);
    }

    /// Asks all peers while the view is in doubt, and the leader while a certificate is late.
    pub(super) fn repeat_progress(&mut self, replica: &impl Replica) {
        let is_in_doubt = self.has_left(self.id, self.view()) || replica.has_lost_leader(self.view());
        let Some(leader) = self.leader().filter(|_| !is_in_doubt) else {
            if self.poll_timer(replica, self.turn.repeat_at) {
                self.broadcast_progress(replica);
            }
            return;
        };
        if let Some(since) = self.turn.waiting_since
            && self.poll_timer(replica, since.after(repetition_delay(replica)).max(self.turn.repeat_at))
        {
            self.send(leader, Message::Progress(self.progress()));
            self.turn.repeat_at = self.schedule_repetition(replica);
        }
    }

    pub(super) fn on_progress(&mut self, replica: &impl Replica, from: NodeId, theirs: Progress) {
        let own = self.progress();
        if theirs.base_rank() < own.base_rank() {
            let handovers = replica.handovers_after(theirs.round.base).take(HANDOVERS_PER_MESSAGE_MAX);
            self.send(from, Message::Bases(handovers.chain([self.base().clone()]).collect()));
        }
        if own.takes_turns && theirs.view_rank() < own.view_rank() {
            let election = self.turn.election.clone();
            self.send(from, election.map_or_else(|| Message::Timeouts(self.record.timeouts.clone()), Message::Elected));
        }
        self.on_timeouts(replica, theirs.timeout.as_slice());
        let is_behind = theirs.base_rank() > own.base_rank() || theirs.view_rank() > self.progress().view_rank();
        if is_behind && (own.takes_turns || theirs.takes_turns) {
            self.ask(replica, from);
        }
    }
}
