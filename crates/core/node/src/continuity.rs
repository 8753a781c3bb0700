//! Pauses the network after a stop of all nodes, if the constitution asks for that.
//!
//! When all nodes have stopped, none remembers what the others had on their disks, so the hosts could have rolled back all of
//! them. Only members can notice this, with their receipts. A node therefore tracks whether its log is *continuous*: whether it
//! continues the log of a network that was running. No disk stores this fact, so each start clears it.
//!
//! ```text
//! continuous peer  ── its committed prefix, in each announcement ──────▶  continuous once this node has committed the same prefix
//! other leader     writes a pause, if the constitution asks for one   ──▶  continuous once that is committed
//! ```
//! The pause is a governance transaction, so it lasts through elections and restarts until members decide `resume_network`.

use rand_chacha::rand_core::Rng;
use synod_crypto::SALT_SIZE;
use synod_governance::entries::Restart;
use synod_governance::{Request, Tables};
use synod_ledger::{PublicChange, Tip};
use synod_types::{Encode, RequestId, Seqno, Time};

use crate::event::Refusal;
use crate::governance::{self, Governance};
use crate::log::chain::Position;
use crate::node::leader::Leadership;
use crate::node::{Engine, Node};

/// The transactions of a log up to one of them.
///
/// Disks that start from old copies repeat the numbers of views and entries. But each view has a random salt, and one leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Prefix {
    /// The last transaction.
    pub seqno: Seqno,
    /// The salt of a view that has this transaction, or begins after it.
    pub salt: [u8; SALT_SIZE],
}

impl Prefix {
    const fn of(tip: &Tip) -> Self {
        Self { seqno: tip.seqno, salt: tip.salt }
    }

    /// Whether the log that ends with `tip` begins with this prefix. Always false once that log has opened another view.
    fn precedes(&self, tip: &Tip) -> bool {
        tip.salt == self.salt && tip.seqno >= self.seqno
    }
}

/// Whether a node's log continues that of a running network.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Continuity {
    /// Only the host vouches for the log.
    #[default]
    Unknown,
    /// It does once this prefix of a peer is committed.
    Awaits(Prefix),
    /// It does once this prefix is committed, which ends with this node's pause. Another leader may replace it.
    Pauses(Prefix),
    /// It does.
    Continuous,
}

impl Continuity {
    const fn awaited(self) -> Option<Prefix> {
        match self {
            Self::Awaits(prefix) | Self::Pauses(prefix) => Some(prefix),
            Self::Unknown | Self::Continuous => None,
        }
    }
}

impl Node {
    /// The committed transactions, for peers; `None` unless the log is continuous.
    pub(crate) fn continuous_prefix(&self) -> Option<Prefix> {
        (self.continuity == Continuity::Continuous).then(|| Prefix::of(&self.log.chain.committed().tip))
    }

    /// A listed peer has announced its [`Self::continuous_prefix`].
    pub(crate) fn on_continuous_peer(&mut self, now: Time, prefix: Prefix) {
        let is_news = match self.continuity {
            Continuity::Unknown => true,
            // A lagging peer must not hide that transactions are missing.
            Continuity::Awaits(awaited) => awaited.seqno <= prefix.seqno && !self.has_awaited_prefix(),
            Continuity::Pauses(_) => !self.has_awaited_prefix(),
            Continuity::Continuous => false,
        };
        if is_news {
            self.continuity = Continuity::Awaits(prefix);
            self.check_continuity(now);
        }
    }

    /// Notes if the awaited prefix is committed. Must see each committed entry.
    pub(crate) fn check_continuity(&mut self, now: Time) {
        if self.continuity.awaited().is_some_and(|prefix| prefix.precedes(&self.log.chain.committed().tip)) {
            self.become_continuous(now);
        }
    }

    fn become_continuous(&mut self, now: Time) {
        self.continuity = Continuity::Continuous;
        self.log.synced.announce_by(now);
    }

    /// Whether the commit of this log makes it continuous.
    fn has_awaited_prefix(&self) -> bool {
        let Some(prefix) = self.continuity.awaited() else { return false };
        self.log.chain.uncommitted().any(|position| prefix.precedes(&position.tip))
    }

    /// Lets a leader decide about a log that no peer has confirmed: it pauses the network, if the constitution asks for that.
    pub(crate) fn establish_continuity(&mut self, now: Time) {
        let chain = &self.log.chain;
        // Until then, earlier leaders' entries may still change the setting.
        let leads = self.leader.term.is_some() && chain.committed().record.view == chain.last().record.view;
        if self.continuity == Continuity::Continuous || !leads || self.has_awaited_prefix() {
            return;
        }
        match self.governance.restart() {
            Restart::Vote => self.pause(now),
            Restart::Automatic => self.become_continuous(now),
        }
    }

    /// Whether requests must wait for [`Self::establish_continuity`].
    pub(crate) fn awaits_continuity(&self) -> bool {
        // After a start, the last blocks are not yet known to be committed.
        let latest = || Tables::new(&self.log.chain.last().tables).settings().expect("governance has read the tables");
        self.continuity != Continuity::Continuous
            && [self.governance.restart(), latest().restart].contains(&Restart::Vote)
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
        self.continuity = Continuity::Pauses(Prefix::of(&block.tip));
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
        let moment = self.log.moment(parent.tip.open_view, env.time);
        let governance = Governance { tables, events: outcome.events, service: None };
        let block = seals.seal_governance(parent, moment, &admin, PublicChange::default(), governance);
        let block = block.expect("a pause is small");
        seals.check(&block.record, parent).expect("followers accept the pause")
    }
}
