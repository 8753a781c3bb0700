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

use synod_governance::entries::Restart;
use synod_governance::protocol::Feature;
use synod_governance::{Request, Tables};
use synod_ledger::PublicChange;
use synod_types::{Encode, RequestId, Seqno, Time};

use crate::context::Context;
use crate::governance::{self, Governance};
use crate::log::chain::Position;
use crate::peer::Prefix;
use crate::precautions::Precaution;
use crate::types::Refusal;

/// Whether a node's log continues that of a running network.
#[derive(Debug, Default)]
pub struct Continuity {
    state: State,
}

/// Whether the log is continuous.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum State {
    /// Only the host vouches for the log.
    #[default]
    Unknown,
    /// It is once this prefix of a peer is committed.
    Awaits(Prefix),
    /// It is once this prefix is committed, which ends with this node's pause. Another leader may replace it.
    Pauses(Prefix),
    /// It is.
    Continuous,
}

impl State {
    const fn awaited(self) -> Option<Prefix> {
        match self {
            Self::Awaits(prefix) | Self::Pauses(prefix) => Some(prefix),
            Self::Unknown | Self::Continuous => None,
        }
    }
}

impl Continuity {
    /// Whether the log is continuous.
    pub fn is_continuous(&self) -> bool {
        self.state == State::Continuous
    }

    /// The committed transactions, for peers; `None` unless the log is continuous.
    pub fn continuous_prefix(&self, cx: &Context) -> Option<Prefix> {
        (self.state == State::Continuous).then(|| Prefix::of(&cx.log().chain.committed().tip))
    }

    /// A listed peer has announced its [`Self::continuous_prefix`].
    pub fn on_continuous_peer(&mut self, now: Time, cx: &mut Context, prefix: Prefix) {
        let is_news = match self.state {
            State::Unknown => true,
            // A liar must not block the prefixes of the others with one that never commits.
            State::Awaits(_) if cx.takes(Precaution::DoubtPrefixes) => !self.has_awaited_prefix(cx),
            // A lagging peer must not hide that transactions are missing.
            State::Awaits(awaited) => awaited.seqno <= prefix.seqno && !self.has_awaited_prefix(cx),
            State::Pauses(_) => !self.has_awaited_prefix(cx),
            State::Continuous => false,
        };
        if is_news {
            self.state = State::Awaits(prefix);
            self.check(now, cx);
        }
    }

    /// Notes if the awaited prefix is committed. Must see each committed entry.
    pub fn check(&mut self, now: Time, cx: &mut Context) {
        if self.state.awaited().is_some_and(|prefix| prefix.precedes(&cx.log().chain.committed().tip)) {
            self.become_continuous(now, cx);
        }
    }

    fn become_continuous(&mut self, now: Time, cx: &mut Context) {
        self.state = State::Continuous;
        cx.announce_by(now);
    }

    /// Whether the commit of this log makes it continuous.
    fn has_awaited_prefix(&self, cx: &Context) -> bool {
        let Some(prefix) = self.state.awaited() else { return false };
        cx.log().chain.uncommitted().any(|position| prefix.precedes(&position.tip))
    }

    /// Lets a leader decide about a log that no peer has confirmed: it pauses the network, if the constitution asks for that.
    /// `is_idle` says whether its worker executes no block. Returns whether it has proposed the pause.
    #[must_use]
    pub fn establish(&mut self, now: Time, cx: &mut Context, is_idle: bool) -> bool {
        #[cfg(feature = "adversary")]
        if cx.pauses_falsely() {
            self.state = State::Unknown;
        }
        let chain = &cx.log().chain;
        // Until then, earlier leaders' entries may still change the setting.
        let leads = chain.committed().record.view == chain.last().record.view;
        if self.state == State::Continuous || !leads || self.has_awaited_prefix(cx) {
            return false;
        }
        match cx.governance().restart() {
            Restart::Vote if !has_only_genesis(cx) => is_idle && self.pause(now, cx),
            Restart::Vote | Restart::Automatic => {
                self.become_continuous(now, cx);
                false
            }
        }
    }

    /// Whether requests must wait for [`Self::establish`].
    pub fn is_awaited(&self, cx: &Context) -> bool {
        // After a start, the last blocks are not yet known to be committed.
        let latest = || Tables::new(&cx.log().chain.last().tables).settings().expect("governance has read the tables");
        self.state != State::Continuous && [cx.governance().restart(), latest().restart].contains(&Restart::Vote)
    }

    /// Why applications must not read the committed state; `None` if they may.
    pub fn pause_refusal(&self, cx: &Context) -> Option<Refusal> {
        match cx.governance().committed_pause() {
            Some(_) => Some(Refusal::NetworkPaused),
            None => self.is_awaited(cx).then_some(Refusal::Starting),
        }
    }

    /// Proposes the pause, unless no transaction can be sealed now. Returns whether it has.
    fn pause(&mut self, now: Time, cx: &mut Context) -> bool {
        let Some(consensus) = cx.consensus() else { return false };
        if consensus.transferring_to().is_some() || !cx.may_seal_transactions() {
            return false;
        }
        let block = seal_pause(now, cx);
        self.state = State::Pauses(Prefix::of(&block.tip));
        cx.propose(block);
        true
    }
}

/// Whether the network starts from the constitution that its founders have accepted, so that they need not vote on it again.
fn has_only_genesis(cx: &Context) -> bool {
    let last = cx.log().chain.last();
    last.mode.has(Feature::FoundingDefaults) && last.tip.seqno == Seqno(1)
}

fn seal_pause(now: Time, cx: &mut Context) -> Position {
    let request_id = RequestId(cx.random());
    let (parent, seals) = (cx.log().chain.last(), &cx.log().seals);
    let own = Tables::new(&parent.tables).node(cx.id()).expect("governance has read and written the tables");
    let owner = own.and_then(|node| cx.governance().actor(&node.owner));
    let owner = owner.expect("a node that seals transactions is listed, and its owner is an actor");
    let env = governance::env_after(&parent.tip, cx.network_time(now));
    let outcome = synod_governance::execute(&parent.tables, &env, &governance::caller(owner), &Request::Pause);
    let outcome = outcome.expect("the constitution asks for a pause");
    let admin = governance::admin_record(request_id, &[Request::Pause.to_bytes().into()], owner, &outcome);
    let tables = governance::after(&parent.tables, &outcome.writes, &env);
    let moment = cx.log().moment(parent.tip.open_view, env.time);
    let governance = Governance { tables, events: outcome.events, service: None };
    let block = seals.seal_governance(parent, moment, &admin, PublicChange::default(), governance);
    let block = block.expect("a pause is small");
    seals.check(&block.record, parent).expect("followers accept the pause")
}
