//! The [`Status`] of the engine.

use std::time::Duration;

use raft::StateRole;
use synod_types::boundary::LogRecord;
use synod_types::{Configuration, ConfigurationChange, LogIndex, NodeId, Seqno, View};

use super::{Raft, node};
use crate::admit::check_view;
use crate::effect::{Appointment, Role};
use crate::errors::{NextBlock, ProposeError};
use crate::log::Slot;
use crate::prefix::LogPrefix;
use crate::status::{PeerProgress, Status};

impl Status for Raft {
    fn id(&self) -> NodeId {
        self.id
    }

    fn role(&self) -> Role {
        match self.raw.raft.state {
            StateRole::Follower => Role::Follower,
            StateRole::PreCandidate | StateRole::Candidate => Role::Candidate,
            StateRole::Leader => Role::Leader,
        }
    }

    fn view(&self) -> View {
        View(self.raw.raft.term)
    }

    fn leader(&self) -> Option<NodeId> {
        node(self.raw.raft.leader_id)
    }

    fn election_timeout(&self) -> (Duration, Duration) {
        (self.clock.tick() * self.ticks.election_min as u32, self.clock.tick() * self.ticks.election_max as u32)
    }

    fn configuration(&self) -> &Configuration {
        &self.configuration
    }

    fn participants(&self) -> Box<dyn Iterator<Item = NodeId> + '_> {
        let under_way = self.raw.store().log.changes_under_way().map(|change| change.node);
        Box::new(self.configuration.members().chain(under_way))
    }

    fn change_at(&self, index: LogIndex) -> Option<ConfigurationChange> {
        self.raw.store().log.change_at(index.0)
    }

    fn is_changing_configuration(&self) -> bool {
        self.raw.store().log.is_changing()
    }

    fn transferring_to(&self) -> Option<NodeId> {
        self.raw.raft.lead_transferee.map(NodeId).or(self.successor)
    }

    fn may_enter(&self, view: View) -> bool {
        check_view(view, self.view()).is_ok()
    }

    fn appointment(&self) -> Option<Appointment> {
        self.appointment
    }

    fn is_synced(&self) -> bool {
        self.gate.is_open()
    }

    fn last(&self) -> (LogIndex, View) {
        let log = &self.raw.store().log;
        (LogIndex(log.last()), View(log.last_view()))
    }

    fn committed(&self) -> LogIndex {
        LogIndex(self.raw.store().log.applied())
    }

    fn replicated(&self) -> LogIndex {
        self.replicated_index()
    }

    fn view_at(&self, index: LogIndex) -> Option<View> {
        self.raw.store().log.view(index.0).map(View)
    }

    fn record(&self, index: LogIndex) -> Option<LogRecord> {
        self.raw.store().log.slot(index.0).map(Slot::record)
    }

    fn last_up_to(&self, index: LogIndex, view: View) -> LogIndex {
        let log = &self.raw.store().log;
        LogIndex(log.last_up_to_view(index.0.min(log.last()), view.0))
    }

    fn prefix(&self, last: LogIndex, next_seqno: Seqno) -> LogPrefix {
        self.raw.store().log.prefix(last.0, next_seqno)
    }

    fn peers(&self) -> Vec<PeerProgress> {
        if self.role() != Role::Leader {
            return Vec::new();
        }
        let progress = |node: NodeId| {
            let progress = self.raw.raft.prs().get(node.0)?;
            Some(PeerProgress { node, matched: LogIndex(progress.matched), recently_active: progress.recent_active })
        };
        self.configuration.members().filter(|node| *node != self.id).filter_map(progress).collect()
    }

    fn matched_by_all(&self) -> Option<LogIndex> {
        let matched = self.raw.raft.prs().iter().map(|(_, progress)| LogIndex(progress.matched));
        matched.min().filter(|_| self.role() == Role::Leader)
    }

    fn next_block(&self) -> Result<NextBlock, ProposeError> {
        let raft = &self.raw.raft;
        if raft.state != StateRole::Leader {
            return Err(ProposeError::NotLeader { leader: self.leader() });
        }
        if let Some(to) = self.transferring_to() {
            return Err(ProposeError::TransferPending { to });
        }
        let log = &self.raw.store().log;
        let first_seqno = log.next_seqno_after(log.last()).expect("the last entry is in the window or before it");
        Ok(NextBlock { index: LogIndex(log.last() + 1), view: View(raft.term), first_seqno: Seqno(first_seqno) })
    }

    fn awaits_promotion(&self) -> bool {
        !self.quorums.rules.is_empty() && self.is_promoting()
    }
}
