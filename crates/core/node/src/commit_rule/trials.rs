//! A new node that cannot verify the latest election tries the peers that claim to lead, one after the other.
//!
//! Otherwise, its engine follows the highest view, or an election from before a recovery. With either, one liar could keep the node from
//! ever getting the log. So if nothing commits although heartbeats arrive, the node appoints one of their senders, and returns
//! to its view if need be. It draws the sender, because a liar can pose as many peers, and the true leader may change every few seconds.
//!
//! A node does this only until its own log lists it, and so it loses no commit. If it counts for a quorum, its admission
//! is committed, and so are all entries that it can have acknowledged. A trial may discard entries that the true leader takes for
//! delivered. That leader then cannot continue this log, but the leader of the next turn does. A sole voter, which tolerates no liar,
//! begins a new turn only when it restarts.

use std::collections::BTreeMap;

use synod_consensus::{Appointment, Summary};
use synod_crypto::sha256;
use synod_types::{Encode, LogIndex, NodeId, Time, View};

use crate::context::Context;

/// How long claimants wait while nothing commits, in maximum election timeouts. A deposed leader notices its defeat sooner. It is also
/// longer than a node ignores [unlisted peers](crate::membership::unlisted_peers).
const PATIENCE_TIMEOUTS: u32 = 6;

/// The longest time between two draws, in maximum election timeouts. A leader without a verified election could send the ledger very slowly.
const WAIT_TIMEOUTS_MAX: u32 = 60;

/// The trials of one node.
#[derive(Debug, Default)]
pub struct Trials {
    /// Peers do not know it, so they cannot predict a draw.
    random: u64,
    /// Whether the log or a peer has said that voters take turns. Other networks tolerate no liar, and their honest nodes cause no trials.
    has_heard_of_turns: bool,
    has_begun: bool,
    tried: Option<Claim>,
    /// The last heartbeat of each peer that waits for a trial.
    claims: BTreeMap<NodeId, Claim>,
    /// Since when there have been such peers, or since the last draw.
    contested_since: Time,
    /// The last committed entry, and when a message first found it.
    progress: (LogIndex, Time),
}

/// A peer's claim to lead.
#[derive(Clone, Copy, Debug)]
struct Claim {
    leader: NodeId,
    view: View,
    heard_at: Time,
}

impl Claim {
    const fn appointment(self) -> Appointment {
        Appointment { view: self.view, leader: Some(self.leader) }
    }
}

impl Trials {
    /// `random` must differ between starts.
    pub fn new(random: u64) -> Self {
        Self { random, ..Self::default() }
    }

    /// Notes that the log or a peer has said that voters take turns.
    pub const fn hear_of_turns(&mut self) {
        self.has_heard_of_turns = true;
    }

    /// Whether the log or a peer has said that voters take turns.
    pub const fn has_heard_of_turns(&self) -> bool {
        self.has_heard_of_turns
    }

    /// Whether a leader has been on trial since the start.
    pub const fn have_begun(&self) -> bool {
        self.has_begun
    }

    /// The leader on trial, which the engine must follow.
    pub fn tried(&self, cx: &Context) -> Option<Appointment> {
        self.tried.filter(|_| cx.awaits_admission()).map(Claim::appointment)
    }

    /// Notes a message for the engine, and begins or ends a trial. `elected` is the last election that the node has verified.
    pub fn on_message(
        &mut self,
        now: Time,
        cx: &Context,
        from: NodeId,
        message: Summary,
        elected: Option<Appointment>,
    ) {
        let Some(consensus) = cx.consensus().filter(|_| self.has_heard_of_turns && cx.awaits_admission()) else {
            return;
        };
        let committed = &cx.log().chain.committed().tip;
        if committed.index != self.progress.0 {
            self.progress = (committed.index, now);
        }
        let (_, timeout) = consensus.election_timeout();
        self.tried.take_if(|tried| now.since(tried.heard_at) >= timeout);
        self.claims.retain(|_, claim| now.since(claim.heard_at) < timeout);
        if self.claims.is_empty() {
            self.contested_since = now;
        }

        let Summary::Heartbeat { view } = message else { return };
        if view < committed.entry_view || !consensus.may_enter(view) {
            return;
        }
        let claim = Claim { leader: from, view, heard_at: now };
        // A leader after a recovery has a later view than each election before it.
        if elected.is_some_and(|elected| view <= elected.view && claim.appointment() != elected) {
            return;
        }
        if let Some(tried) = self.tried.as_mut().filter(|tried| tried.leader == from) {
            // Another view does not extend the trial, and gives no further claim.
            if view == tried.view {
                tried.heard_at = now;
            }
            return;
        }
        let patience = timeout * PATIENCE_TIMEOUTS;
        let has_stopped_committing = now.since(self.progress.1) >= patience;
        if (consensus.view(), consensus.leader()) == (view, Some(from)) {
            // Only an appointed leader can remove a liar's entries, so the engine's own choice may need a trial too.
            if !has_stopped_committing || consensus.appointment().is_some() {
                return;
            }
            // It does not wait if it has no rival, because it could be deposed by the time of the draw.
            if self.claims.is_empty() {
                self.claims.insert(from, claim);
                return self.draw(now);
            }
        }
        self.claims.insert(from, claim);
        let is_stalled = has_stopped_committing && now.since(self.contested_since) >= patience;
        let follows_election = elected.is_some() && self.tried.is_none();
        if is_stalled || !follows_election && now.since(self.contested_since) >= timeout * WAIT_TIMEOUTS_MAX {
            self.draw(now);
            // An elected leader needs no trial, and is then held to the agreement's rules again.
            self.tried.take_if(|tried| Some(tried.appointment()) == elected);
        }
    }

    fn draw(&mut self, now: Time) {
        let lot = |node: &NodeId| sha256(&[&self.random.to_le_bytes(), &now.0.to_le_bytes(), &node.to_bytes()]);
        let drawn = self.claims.keys().copied().min_by_key(lot).expect("a claim has just arrived");
        self.tried = self.claims.remove(&drawn);
        self.has_begun = true;
        self.contested_since = now;
    }
}
