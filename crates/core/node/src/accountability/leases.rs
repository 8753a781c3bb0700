//! A node's part in leases. [`synod_governance::Renewal`] and its module have the rules.
//!
//! The leader challenges one node at a time, and only while the others can commit without it. A challenged node restarts, unless
//! it has just started, and then sends fresh evidence. Each new leader gives it the full time to respond again. So the nodes of a
//! network that was down renew as they start. Where leaders take turns, that time may exceed a turn, so followers count it too.
//!
//! Some nodes outlive their lease. A node that cannot seal its key returns only if the others commit its next key. The restart of
//! a sole voter would be a stop of all nodes. The [gate](synod_governance::gate) decides whether enough remains.
//!
//! Any node may lose its key in a restart, whatever its platform claims, and with the key its shares of the vault. So the leader
//! restarts no node whose share the vault needs, and restarts the next node only once the shares of the last one are repaired.
//!
//! A voter reads its challenge in the ledger, so a leader cannot restart it at will. A validator gets it in a message, because
//! load can put its log far behind.

use std::collections::BTreeSet;
use std::time::Duration;

use synod_attest::Binding;
use synod_governance::entries::{Challenge, Lease};
use synod_governance::gate::Gate;
use synod_governance::{CUSTODY_ADAPTER, NodeEntry, Renewal, Request};
use synod_types::{Digest, NodeId, Time, View};

use super::READABLE;
use crate::accountability::Duty;
use crate::context::Context;
use crate::event::Action;
use crate::membership::reconfigure::CAUGHT_UP_WITHIN;
use crate::peer::PeerMessage;
use crate::precautions::Precaution;

/// The state of this node's lease, and the timers of other nodes' leases.
#[derive(Debug, Default)]
pub struct Leases {
    /// Identifies this start of the enclave.
    launch: Digest,
    /// When this node first looked at its lease.
    started: Option<Time>,
    /// The binding for the open challenge of this node, and the response once the platform has reported.
    response: Option<(Binding, Option<Renewal>)>,
    /// As validator, the lease in the leader's last challenge.
    challenged: Option<Lease>,
    /// When to replace evidence that governance has refused.
    attest_again_at: Option<Time>,
    /// What this node waits for in a view, and since when.
    waiting: Option<((Option<View>, Awaited), Time)>,
    /// When it last looked at that.
    looked: Time,
    /// Since when no share of the vault has awaited its repair.
    shares_repaired_since: Option<Time>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Awaited {
    /// The response to this challenge.
    Response(Challenge),
    /// As follower, the renewal of the leader's expired lease.
    Leader,
}

/// The pause after refused evidence, in which the operator may renew the platform's collateral.
const ATTEST_AGAIN_AFTER: Duration = Duration::from_secs(5);

/// A wait begins again after this long without a review: members had turned leases off, or the machine stood still.
const WAIT_INTERRUPTED_AFTER: Duration = Duration::from_secs(2);

/// The pause between the repair of the last share and the next challenge. Voters learn of the repair from their own workers, and
/// would end the leader's turn if they had to judge the challenge before that.
const PAUSE_AFTER_REPAIR: Duration = Duration::from_secs(2);

impl Leases {
    /// `launch` identifies this start of the enclave.
    pub fn new(launch: Digest) -> Self {
        Self { launch, ..Self::default() }
    }

    /// The next duty about leases, if there is one.
    pub(super) fn review(&mut self, now: Time, cx: &mut Context, is_leading: bool) -> Option<Duty> {
        let length = cx.governance().lease()?;
        let tables = cx.committed_tables();
        let nodes = tables.nodes().expect(READABLE).into_iter().filter(|(_, entry)| !entry.is_suspended());
        let holders: Vec<Holder> =
            nodes.map(|(node, entry)| (node, entry.clone(), tables.lease(node, &entry).expect(READABLE))).collect();
        self.started.get_or_insert(now);
        if challenged(&holders).is_some() {
            self.shares_repaired_since = None;
        }
        let is_learner = cx.governance().learners().contains(&cx.id());
        let own = match is_learner {
            true => self.challenged.take(),
            false => holders.iter().find(|(node, ..)| *node == cx.id()).and_then(|(.., lease)| *lease),
        };
        if let Some((lease, challenge)) = own.and_then(|lease| Some((lease, lease.challenge?))) {
            // The network may have lost a voter since the challenge.
            let duty = self.respond_to_challenge(now, cx, length, &lease, &challenge);
            return duty.filter(|duty| !(matches!(duty, Duty::Restart) && must_keep_running(cx, &holders, cx.id())));
        }
        if cx.takes(Precaution::TimeChallenges) {
            self.watch_challenge(now, cx, &holders);
            // The next leader challenges one that has not renewed its own lease.
            if !is_leading {
                return None;
            }
        }
        if !is_leading {
            return if is_learner { None } else { self.watch_leader(now, cx, length, &holders) };
        }
        for (node, entry, lease) in &holders {
            if let Some(lease) = lease.filter(|lease| lease.challenge.is_some() && !entry.role.is_voter()) {
                cx.send(*node, &PeerMessage::Challenge(Box::new(lease)));
            }
        }
        self.next_to_advance(now, cx, length, &holders).map(|node| Request::AdvanceLease(node).into())
    }

    /// Keeps a challenge of the leader for the next review.
    pub(super) fn on_challenge(&mut self, lease: Lease) {
        self.challenged = Some(lease);
    }

    fn respond_to_challenge(
        &mut self,
        now: Time,
        cx: &mut Context,
        length: Duration,
        lease: &Lease,
        challenge: &Challenge,
    ) -> Option<Duty> {
        let Leases { launch, started, response, attest_again_at, .. } = self;
        let binding = challenge.binding(cx.log().chain.last().tip.network, lease.key, *launch);
        let is_new =
            lease.launch != Some(*launch) && started.is_some_and(|at| now.since(at) < Lease::response_time(length));
        match response {
            Some((bound, renewal)) if *bound == binding && attest_again_at.is_none() => {
                return renewal.clone().map(|renewal| Request::RenewLease(renewal).into());
            }
            Some((bound, renewal)) if *bound == binding => {
                if attest_again_at.take_if(|at| *at <= now).is_some() {
                    *renewal = None;
                    cx.emit(Action::Attest(binding));
                }
            }
            _ if is_new => {
                *response = Some((binding, None));
                // The pause after a refusal could outlast the time to answer this challenge.
                *attest_again_at = None;
                cx.emit(Action::Attest(binding));
            }
            _ => return Some(Duty::Restart),
        }
        None
    }

    /// Signs the platform's evidence for the open challenge. Returns whether the response is ready.
    pub(super) fn note_evidence(&mut self, cx: &Context, binding: Binding, evidence: Option<&[u8]>) -> bool {
        if self.response.take_if(|(bound, _)| *bound == binding).is_none() {
            return false;
        }
        let key = cx.log().chain.last().sealer.node_key();
        let renewal = evidence.and_then(|evidence| Renewal::new(cx.id(), self.launch, &binding, evidence, key));
        self.response = renewal.map(|renewal| (binding, Some(renewal)));
        self.response.is_some()
    }

    /// As leader, the node whose lease takes the next step.
    fn next_to_advance(&mut self, now: Time, cx: &Context, length: Duration, holders: &[Holder]) -> Option<NodeId> {
        if let Some((node, ..)) = holders.iter().find(|(.., lease)| lease.is_none()) {
            return Some(*node);
        }
        let consensus = cx.consensus()?;
        if let Some((node, challenge)) = challenged(holders) {
            let view = (!cx.takes(Precaution::TimeChallenges)).then(|| consensus.view());
            if !may_suspend(cx, node, &cx.joined(now)) {
                // The node may be starting just when the network can spare it again. It then gets the full time.
                self.waiting.take_if(|_| view.is_some());
                return None;
            }
            let waited = self.waited(now, view, Awaited::Response(challenge));
            return (waited >= Lease::response_time(length)).then_some(node);
        }
        let gate = committed_gate(cx);
        let waits_for_shares = self.waits_for_shares(now, cx, &gate);
        let reachable = cx.reachable(now);
        let mut ready = reachable.clone();
        for (node, peer) in cx.peer_liveness(now) {
            if peer.matched.0 + CAUGHT_UP_WITHIN < consensus.committed().0 {
                ready.remove(&node);
            }
        }
        let all_are_ready = (&gate.active() & gate.voters()).is_subset(&ready);
        let may_restart = |(node, entry, _): &&Holder| {
            if cx.needs_share_of(&gate, *node, &ready) {
                return false;
            }
            // A node that is down needs no restart, and may be the reason for the wait. Its lease ends as usual.
            if waits_for_shares && reachable.contains(node) {
                return false;
            }
            if !gate.voters().contains(node) {
                return true;
            }
            if Context::survives_restart(&gate, *node, entry, &ready) {
                return true;
            }
            // With two voters, or three that co-sign, none can ever be spared. Commits then wait for the restart.
            let may_interrupt = all_are_ready || !reachable.contains(node);
            entry.seals_keys() && gate.voters().len() > 1 && may_interrupt
        };
        let candidates = holders.iter().filter(may_restart);
        let due = candidates.filter_map(|(node, _, lease)| Some((lease.as_ref()?.next_step_at(length), *node)));
        due.filter(|(at, _)| *at <= cx.network_time(now)).min().map(|(_, node)| node)
    }

    /// Whether the next restart must wait for the repair of a share of the vault. So does a leader that has just started, and has
    /// not read the vault yet.
    fn waits_for_shares(&mut self, now: Time, cx: &Context, gate: &Gate) -> bool {
        if !has_vault(cx) {
            return false;
        }
        if !cx.inventory().are_shares_repaired(gate) {
            self.shares_repaired_since = None;
            return true;
        }
        now.since(*self.shares_repaired_since.get_or_insert(now)) < PAUSE_AFTER_REPAIR
    }

    /// Counts the time in which a challenged node could respond, and the network could spare it.
    fn watch_challenge(&mut self, now: Time, cx: &Context, holders: &[Holder]) {
        let is_spare = |node| may_suspend(cx, node, &listed_gate(cx).possibly_joined(cx.voters()));
        let Some((_, challenge)) = challenged(holders).filter(|(node, _)| is_spare(*node)) else {
            return self.waiting = None;
        };
        let since_last_review = now.since(self.looked);
        let waited = self.waited(now, None, Awaited::Response(challenge));
        let can_commit =
            cx.consensus().is_some_and(|consensus| consensus.leader().is_some()) && cx.reaches_enough_cosigners();
        if let Some((_, since)) = self.waiting.as_mut().filter(|_| !can_commit) {
            *since = since.after(since_last_review.min(waited));
        }
    }

    /// Deposes a leader that does not renew its own lease. A correct leader may be late while it waits for other nodes.
    fn watch_leader(&mut self, now: Time, cx: &Context, length: Duration, holders: &[Holder]) -> Option<Duty> {
        let consensus = cx.consensus()?;
        let is_valid = |lease: &Lease| cx.network_time(now) < Time(lease.since).after(length);
        let has_expired = |leader: &NodeId| {
            holders.iter().any(|(node, _, lease)| node == leader && !lease.as_ref().is_some_and(is_valid))
        };
        // A follower cannot tell which validators have joined. In doubt it deposes, so that they are no excuse for a leader.
        let is_needed = |node| !may_suspend(cx, node, &listed_gate(cx).possibly_joined(cx.voters()));
        let is_waiting = challenged(holders).is_some_and(|(node, _)| is_needed(node))
            || has_vault(cx) && !cx.inventory().are_shares_repaired(&committed_gate(cx));
        let is_blocked = |leader| is_waiting || must_keep_running(cx, holders, leader);
        match consensus.leader().filter(|leader| has_expired(leader) && !is_blocked(*leader)) {
            Some(leader) if self.waited(now, Some(consensus.view()), Awaited::Leader) >= length => {
                self.waiting = None;
                return Some(Duty::Depose { leader, view: consensus.view() });
            }
            Some(_) => {}
            None => self.waiting = None,
        }
        None
    }

    /// Notes that governance has refused the response.
    pub(super) fn refused(&mut self, now: Time) {
        self.attest_again_at = Some(now.after(ATTEST_AGAIN_AFTER));
    }

    /// For how long this node has been waiting for `awaited` in `view`, or in any view.
    fn waited(&mut self, now: Time, view: Option<View>, awaited: Awaited) -> Duration {
        let is_interrupted = now.since(std::mem::replace(&mut self.looked, now)) > WAIT_INTERRUPTED_AFTER;
        self.waiting.take_if(|(other, _)| is_interrupted || *other != (view, awaited));
        now.since(self.waiting.get_or_insert(((view, awaited), now)).1)
    }
}

/// A node that is not suspended, with its lease.
type Holder = (NodeId, NodeEntry, Option<Lease>);

/// The committed gate as governance sees it, with the voters that have not yet joined.
fn listed_gate(cx: &Context) -> Gate {
    cx.committed_tables().gate().expect(READABLE)
}

fn committed_gate(cx: &Context) -> Gate {
    cx.gate(cx.governance().committed())
}

fn has_vault(cx: &Context) -> bool {
    cx.committed_tables().has_adapter(CUSTODY_ADAPTER).expect(READABLE)
}

/// Whether a restart of `node` would do harm even if all other nodes ran.
fn must_keep_running(cx: &Context, holders: &[Holder], node: NodeId) -> bool {
    let holder = holders.iter().find(|(holder, ..)| *holder == node);
    holder.is_some_and(|(_, entry, _)| cx.must_keep_running(&committed_gate(cx), node, entry))
}

/// Whether enough remains if `node` is suspended. Governance counts the listed voters, and the leader those that have joined.
fn may_suspend(cx: &Context, node: NodeId, joined: &BTreeSet<NodeId>) -> bool {
    let gate = listed_gate(cx);
    let is_spare = gate.can_spare(node) && committed_gate(cx).joined_can_spare(node, joined);
    is_spare && !cx.needs_share_of(&gate, node, &gate.active())
}

/// The node with an open challenge.
fn challenged(holders: &[Holder]) -> Option<(NodeId, Challenge)> {
    holders.iter().find_map(|(node, _, lease)| Some((*node, lease.as_ref()?.challenge?)))
}
