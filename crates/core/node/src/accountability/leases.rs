//! A node's part in leases. [`synod_governance::Renewal`] and its module have the rules.
//!
//! The leader challenges one node at a time, and only while the others can commit without it. A challenged node restarts, unless
//! it has just started, and then sends fresh evidence. Each new leader gives it the full time to respond again. So the nodes of a
//! network that was down renew as they start.
//!
//! A node that cannot seal its key returns only if the others commit its next key. If they are too few, it outlives its lease.
//!
//! A voter reads its challenge in the ledger, so a leader cannot restart it at will. A validator gets it in a message, because
//! load can put its log far behind.

use std::time::Duration;

use synod_attest::Binding;
use synod_governance::entries::{Challenge, Lease};
use synod_governance::{NodeEntry, Renewal, Request, Tables};
use synod_types::{Digest, NodeId, Time, View};

use super::READABLE;
use crate::accountability::Duty;
use crate::context::Context;
use crate::event::Action;
use crate::log::quorums;
use crate::membership::reconfigure::CAUGHT_UP_WITHIN;
use crate::peer::PeerMessage;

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
    waiting: Option<((View, Awaited), Time)>,
    /// When it last looked at that.
    looked: Time,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Awaited {
    /// As leader, the response to this challenge.
    Response(Challenge),
    /// As follower, the renewal of the leader's expired lease.
    Leader,
}

/// The pause after refused evidence, in which the operator may renew the platform's collateral.
const ATTEST_AGAIN_AFTER: Duration = Duration::from_secs(5);

/// A wait begins again after this long without a review: members had turned leases off, or the machine stood still.
const WAIT_INTERRUPTED_AFTER: Duration = Duration::from_secs(2);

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
            let waited = self.waited(now, consensus.view(), Awaited::Response(challenge));
            let may_suspend = Tables::new(cx.governance().committed()).may_suspend(node).expect(READABLE);
            return (waited >= Lease::response_time(length) && may_suspend).then_some(node);
        }
        let peers = cx.peer_liveness(now);
        let is_down = |node| node != cx.id() && !peers.get(&node).is_some_and(|peer| peer.is_reachable);
        let is_behind =
            |node| peers.get(&node).is_some_and(|peer| peer.matched.0 + CAUGHT_UP_WITHIN < consensus.committed().0);
        let voters = &consensus.configuration().voters;
        let active = || holders.iter().map(|(node, ..)| *node).filter(|node| voters.contains(node));
        let ready: Vec<_> = active().filter(|node| !is_down(*node) && !is_behind(*node)).collect();
        let rule = quorums::rule_at(cx.log().chain.committed());
        let may_restart = |(node, entry, _): &&Holder| {
            let remaining = ready.len().saturating_sub(usize::from(!is_down(*node)));
            let others_suffice = consensus.configuration().quorums().commits(remaining)
                && rule.suffice(voters, |other| other != *node && ready.contains(&other));
            let can_be_spared = !voters.contains(node) || others_suffice;
            // With two voters, or three of which one is suspended, none can ever be spared.
            can_be_spared || entry.seals_keys() && (is_down(*node) || ready.len() == active().count())
        };
        let candidates = holders.iter().filter(may_restart);
        let due = candidates.filter_map(|(node, _, lease)| Some((lease.as_ref()?.next_step_at(length), *node)));
        due.filter(|(at, _)| *at <= now).min().map(|(_, node)| node)
    }

    /// Deposes a leader that does not renew its own lease. A correct leader may be late while it waits for other nodes.
    fn watch_leader(&mut self, now: Time, cx: &Context, length: Duration, holders: &[Holder]) -> Option<Duty> {
        let consensus = cx.consensus()?;
        let is_valid = |lease: &Lease| now < Time(lease.since).after(length);
        let has_expired = |leader: &NodeId| {
            holders.iter().any(|(node, _, lease)| node == leader && !lease.as_ref().is_some_and(is_valid))
        };
        let is_waiting =
            challenged(holders).is_some_and(|(node, _)| !cx.committed_tables().may_suspend(node).expect(READABLE));
        let is_blocked = |leader| is_waiting || must_keep_running(cx, holders, leader);
        match consensus.leader().filter(|leader| has_expired(leader) && !is_blocked(*leader)) {
            Some(leader) if self.waited(now, consensus.view(), Awaited::Leader) >= length => {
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

    /// For how long this node has been waiting for `awaited` in `view`.
    fn waited(&mut self, now: Time, view: View, awaited: Awaited) -> Duration {
        let is_interrupted = now.since(std::mem::replace(&mut self.looked, now)) > WAIT_INTERRUPTED_AFTER;
        self.waiting.take_if(|(other, _)| is_interrupted || *other != (view, awaited));
        now.since(self.waiting.get_or_insert(((view, awaited), now)).1)
    }
}

/// A node that is not suspended, with its lease.
type Holder = (NodeId, NodeEntry, Option<Lease>);

/// Whether `node` would lose its key in a restart, and the other voters are too few to accept a new one.
fn must_keep_running(cx: &Context, holders: &[Holder], node: NodeId) -> bool {
    let Some(consensus) = cx.consensus() else { return false };
    let configuration = consensus.configuration();
    let voters = || holders.iter().filter(|(voter, ..)| configuration.voters.contains(voter));
    voters().any(|(voter, entry, _)| *voter == node && !entry.seals_keys())
        && !quorums::rule_at(cx.log().chain.committed())
            .suffice(&configuration.voters, |other| other != node && voters().any(|(voter, ..)| *voter == other))
}

/// The node with an open challenge.
fn challenged(holders: &[Holder]) -> Option<(NodeId, Challenge)> {
    holders.iter().find_map(|(node, _, lease)| Some((*node, lease.as_ref()?.challenge?)))
}
