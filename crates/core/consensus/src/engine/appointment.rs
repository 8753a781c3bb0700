//! Replication for a leader that the node has elected by other means.
//!
//! The library's election timer then never runs, and [`crate::admit`] lets no message change the view or the leader.

use raft::{INVALID_ID, StateRole};
use synod_types::LogIndex;

use super::Raft;
use crate::effect::{Appointment, Effect};
use crate::status::Status;

impl Raft {
    /// See [`Consensus::appoint`](crate::Consensus::appoint).
    pub(super) fn follow_appointment(&mut self, appointment: Option<Appointment>) {
        self.appointment = appointment;
        self.successor = None;
        let Some(Appointment { view, leader }) = appointment else { return self.settle() };
        let (_, last_view) = self.last();
        assert!(view >= last_view, "entries of later views are discarded first");
        let raft = &mut self.raw.raft;
        raft.become_follower(view.0, leader.map_or(INVALID_ID, |leader| leader.0));
        if raft.vote == INVALID_ID {
            // If elections resume, this view must not get a second leader.
            raft.vote = raft.id;
        }
        if leader == Some(self.id) {
            assert!(view > last_view && self.gate.is_open(), "a leader opens a new view on a synced log");
            raft.state = StateRole::Candidate;
            raft.become_leader();
            raft.bcast_append();
        }
        self.settle();
    }

    /// See [`Consensus::discard_after`](crate::Consensus::discard_after).
    pub(super) fn shorten_log(&mut self, last: LogIndex) {
        if last >= self.last().0 {
            return;
        }
        // A pending sync would count for other entries with the same indexes and views.
        assert!(self.gate.is_open() && self.raw.raft.state == StateRole::Follower, "only an idle follower discards");
        let log = &mut self.raw.raft.raft_log;
        assert!(last.0 >= log.committed, "committed entries stay");
        let from = last.next();
        log.store.log.truncate(from.0);
        log.unstable.offset = from.0;
        log.persisted = last.0;
        self.discarded_from = Some(from);
        self.effects.push_back(Effect::Truncated { from });
        self.settle();
    }

    /// Forgets an appointed leader that has been silent for an election timeout. Its next message restores it.
    pub(super) fn tick_as_appointed_follower(&mut self) {
        let raft = &mut self.raw.raft;
        raft.election_elapsed = (raft.election_elapsed + 1).min(self.election_ticks);
        if raft.election_elapsed == self.election_ticks {
            raft.leader_id = INVALID_ID;
        }
    }
}
