//! A new node that cannot verify an election tries the claimed leaders, one after the other.
//!
//! The engine follows the highest view. So one liar with a later view than the true leader's could keep such a node from ever getting
//! the log. The node therefore returns to an earlier view for a peer that keeps sending heartbeats in vain.
//!
//! That breaks no promise. A node votes and counts for a quorum only once its own log has listed it, and then the trials end.

use std::collections::VecDeque;

use synod_consensus::Appointment;
use synod_types::limits::NODES_MAX;
use synod_types::{LogIndex, NodeId, Time, View};

use crate::context::Context;

/// How long a claimant waits while nothing commits, in maximum election timeouts. A deposed leader notices that sooner. It is also
/// longer than a node ignores [unlisted peers](crate::membership::unlisted_peers).
const PATIENCE_TIMEOUTS: u32 = 6;

/// How long it waits at most, because a liar could send the true ledger very slowly.
const WAIT_TIMEOUTS_MAX: u32 = 60;

/// The trials of one node.
#[derive(Debug, Default)]
pub struct Trials {
    /// Whether a peer has said that voters take turns. Other networks do not tolerate a liar, and have no trials.
    has_heard_of_turns: bool,
    has_begun: bool,
    /// The leader on trial.
    tried: Option<Appointment>,
    /// Peers whose heartbeats the engine refuses, in the order of their trials.
    claimants: VecDeque<Claimant>,
    /// The last committed entry, and when a heartbeat first found it.
    progress: (LogIndex, Time),
}

#[derive(Debug)]
struct Claimant {
    node: NodeId,
    waits_since: Time,
    heard_at: Time,
}

impl Trials {
    /// Notes that a peer has said that voters take turns.
    pub const fn hear_of_turns(&mut self) {
        self.has_heard_of_turns = true;
    }

    /// Whether a leader has ever been on trial.
    pub const fn have_begun(&self) -> bool {
        self.has_begun
    }

    /// The leader that the engine must follow; `None` if that is the one with the highest view.
    pub fn tried(&self, cx: &Context) -> Option<Appointment> {
        self.tried.filter(|_| is_stranger(cx))
    }

    /// Notes that `from` claims to lead `view`, and puts it on trial if it has waited long enough.
    pub fn on_heartbeat(&mut self, now: Time, cx: &Context, from: NodeId, view: View) {
        let Some(consensus) = cx.consensus().filter(|_| self.has_heard_of_turns && is_stranger(cx)) else { return };
        let committed = &cx.log().chain.committed().tip;
        if committed.index != self.progress.0 {
            self.progress = (committed.index, now);
        }
        let claimed = Appointment { view, leader: Some(from) };
        let is_followed = self.tried.map_or(view >= consensus.view(), |tried| tried == claimed);
        if is_followed || view < committed.entry_view {
            return;
        }

        let (_, timeout) = consensus.election_timeout();
        self.claimants.retain(|claimant| now.since(claimant.heard_at) < timeout);
        if let Some(claimant) = self.claimants.iter_mut().find(|claimant| claimant.node == from) {
            claimant.heard_at = now;
        } else if self.claimants.len() < NODES_MAX {
            self.claimants.push_back(Claimant { node: from, waits_since: now, heard_at: now });
        }
        let is_due = |Claimant { node, waits_since, .. }: &mut Claimant| {
            let is_stalled = now.since(self.progress.1.max(*waits_since)) >= timeout * PATIENCE_TIMEOUTS;
            *node == from && (is_stalled || now.since(*waits_since) >= timeout * WAIT_TIMEOUTS_MAX)
        };
        if self.claimants.pop_front_if(is_due).is_some() {
            // Only the engine may accept a later view, because it limits how far views jump.
            self.tried = (view <= consensus.view()).then_some(claimed);
            self.has_begun = true;
            self.claimants.iter_mut().for_each(|claimant| claimant.waits_since = now);
        }
    }
}

/// Whether the log has never listed this node, not even in an uncommitted entry.
fn is_stranger(cx: &Context) -> bool {
    !cx.log().is_listed(cx.id()) && !cx.log().seals.key_history.had_slot(cx.id())
}
