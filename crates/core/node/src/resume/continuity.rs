//! Pauses the network after a stop of all nodes, if the constitution asks for that.
//!
//! When all nodes have stopped, none remembers what the others had on their disks, so the hosts could have rolled back all of
//! them. Only members can notice this, with their receipts. A node therefore tracks whether its log is *continuous*: whether it
//! continues the log of a network that was running. No disk stores this fact, so each start clears it.
//!
//! ```text
//! continuous peer  ── its last committed entry, in each announcement ──▶  continuous once this node has committed the same entry
//! other leader     writes a pause, if the constitution asks for one   ──▶  continuous once that is committed
//! ```
//! The pause is a governance transaction, so it lasts through elections and restarts until members decide `resume_network`.

use rand_chacha::rand_core::Rng;
use synod_governance::entries::Restart;
use synod_governance::{Request, Tables};
use synod_ledger::{Moment, PublicChange};
use synod_types::{Encode, RequestId, Time};

use crate::event::Refusal;
use crate::governance::{self, Governance};
use crate::node::{Engine, Node};
use crate::replication::chain::Position;
use crate::replication::leader::Leadership;
use crate::replication::synced::LogEnd;

/// Whether a node's log continues that of a running network.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Continuity {
    /// Only the host vouches for the log.
    #[default]
    Unknown,
    /// It does once this entry is committed.
    Awaits(LogEnd),
    /// It does.
    Continuous,
}

impl Node {
    /// The last committed entry, for peers; `None` unless the log is continuous.
    pub(crate) fn continuous_end(&self) -> Option<LogEnd> {
        let record = &self.log.chain.committed().record;
        (self.continuity == Continuity::Continuous).then_some((record.index, record.view))
    }

    /// A listed peer has announced its [`Self::continuous_end`].
    pub(crate) fn on_continuous_peer(&mut self, end: LogEnd) {
        if self.continuity != Continuity::Continuous && self.awaited_entry().is_none() {
            self.continuity = Continuity::Awaits(end);
        }
    }

    /// The entry whose commit makes the log continuous, if the log contains it.
    fn awaited_entry(&self) -> Option<LogEnd> {
        let (Continuity::Awaits((index, view)), Engine::Running(consensus)) = (self.continuity, &self.engine) else {
            return None;
        };
        (consensus.view_at(index) == Some(view)).then_some((index, view))
    }

    /// Notes that the log has become continuous, or pauses the network as its leader.
    pub(crate) fn establish_continuity(&mut self, now: Time) {
        if self.continuity == Continuity::Continuous {
            return;
        }
        let committed = &self.log.chain.committed().record;
        // Until then, earlier leaders' entries may still change the setting.
        let leads = self.leader.term.is_some() && committed.view == self.log.chain.last().record.view;
        let is_continuous = match self.awaited_entry() {
            Some((index, _)) => index <= committed.index,
            None if leads && self.governance.restart() == Restart::Vote => return self.pause(now),
            None => leads,
        };
        if is_continuous {
            self.continuity = Continuity::Continuous;
            self.log.synced.announce_by(now);
        }
    }

    /// Whether requests must wait for [`Self::establish_continuity`].
    pub(crate) fn awaits_continuity(&self) -> bool {
        self.continuity != Continuity::Continuous && self.governance.restart() == Restart::Vote
    }

    /// Why applications must not read the committed state; `None` if they may.
    pub(crate) fn pause_refusal(&self) -> Option<Refusal> {
        match self.governance.committed_pause() {
            Some(_) => Some(Refusal::NetworkPaused),
            None => self.awaits_continuity().then_some(Refusal::Starting),
        }
    }

    /// Proposes the pause, unless no transaction can be sealed now.
    fn pause(&mut self, now: Time) {
        let Engine::Running(consensus) = &self.engine else { return };
        let is_idle = self.leader.term.as_ref().is_some_and(Leadership::is_idle);
        if !is_idle || consensus.transferring_to().is_some() || !self.may_seal_transactions() {
            return;
        }
        let block = self.seal_pause(now);
        self.continuity = Continuity::Awaits((block.record.index, block.record.view));
        self.propose(block);
        self.drain_effects(now);
        // No client waits for it, so it is handled like a block of an earlier leader.
        self.apply_inherited();
    }

    fn seal_pause(&mut self, now: Time) -> Position {
        let mut request_id = RequestId::default();
        self.rng.fill_bytes(&mut request_id.0);
        let (parent, seals) = (self.log.chain.last(), &self.log.seals);
        let own = Tables::new(&parent.tables).node(self.id).expect("governance has read and written the tables");
        let owner = own.and_then(|node| self.governance.actor(&node.owner));
        let owner = owner.expect("a node that seals transactions is listed, and its owner is an actor");
        let env = governance::env_after(&parent.tip, now);
        let outcome = synod_governance::execute(&parent.tables, &env, &governance::caller(owner), &Request::Pause);
        let outcome = outcome.expect("the constitution asks for a pause");
        let admin = governance::admin_record(request_id, &[Request::Pause.to_bytes().into()], owner, &outcome);
        let tables = governance::after(&parent.tables, &outcome.writes, &env);
        let moment =
            Moment { view: parent.tip.open_view, time: env.time, committed: self.log.history.committed().seqno };
        let governance = Governance { tables, events: outcome.events, service: None };
        let block = seals.seal_governance(parent, moment, &admin, PublicChange::default(), governance);
        let block = block.expect("a pause is small");
        seals.check(&block.record, parent).expect("followers accept the pause")
    }
}
