//! A node's part in leases. [`synod_governance::Renewal`] and its module have the rules.
//!
//! The leader challenges one node at a time, and only while the others can commit without it. A challenged node restarts, unless
//! it has just started, and then sends fresh evidence. Each new leader gives it the full time to respond again. So the nodes of a
//! network that was down renew as they start.
//!
//! A voter reads its challenge in the ledger, so a leader cannot restart it at will. A validator gets it in a message, because
//! load can put its log far behind.

use std::time::Duration;

use synod_attest::Binding;
use synod_governance::entries::{Challenge, Lease};
use synod_governance::{NodeEntry, Renewal, Request, Tables};
use synod_types::{Digest, NodeId, Time, View};

use super::READABLE;
use crate::event::{Action, StopReason};
use crate::membership::reconfigure::CAUGHT_UP_WITHIN;
use crate::node::{Engine, Node};
use crate::peer::PeerMessage;

/// The state of this node's lease, and the timers of other nodes' leases.
#[derive(Debug, Default)]
pub struct Leases {
    /// Identifies this start of the enclave.
    pub launch: Digest,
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

impl Node {
    /// The next request about leases, if one is due.
    pub(super) fn review_leases(&mut self, now: Time) -> Option<Request> {
        let length = self.governance.lease()?;
        let tables = self.committed_tables();
        let nodes = tables.nodes().expect(READABLE).into_iter().filter(|(_, entry)| !entry.is_suspended());
        let holders: Vec<Holder> =
            nodes.map(|(node, entry)| (node, entry.clone(), tables.lease(node, &entry).expect(READABLE))).collect();
        self.accountability.leases.started.get_or_insert(now);
        let is_validator = self.governance.validators().contains(&self.id);
        let own = match is_validator {
            true => self.accountability.leases.challenged.take(),
            false => holders.iter().find(|(node, ..)| *node == self.id).and_then(|(.., lease)| *lease),
        };
        if let Some((lease, challenge)) = own.and_then(|lease| Some((lease, lease.challenge?))) {
            return self.respond_to_challenge(now, length, &lease, &challenge).map(Request::RenewLease);
        }
        if self.leader.term.is_none() {
            if !is_validator {
                self.watch_leader(now, length, &holders);
            }
            return None;
        }
        for (node, entry, lease) in &holders {
            if let Some(lease) = lease.filter(|lease| lease.challenge.is_some() && !entry.role.is_voter()) {
                self.send(*node, &PeerMessage::Challenge(Box::new(lease)));
            }
        }
        self.next_to_advance(now, length, &holders).map(Request::AdvanceLease)
    }

    /// Keeps a challenge of the leader for the next review.
    pub(crate) fn on_challenge(&mut self, from: NodeId, lease: Lease) {
        if self.listed_leader() == Some(from) {
            self.accountability.leases.challenged = Some(lease);
        }
    }

    fn respond_to_challenge(
        &mut self,
        now: Time,
        length: Duration,
        lease: &Lease,
        challenge: &Challenge,
    ) -> Option<Renewal> {
        let Leases { launch, started, response, attest_again_at, .. } = &mut self.accountability.leases;
        let binding = challenge.binding(self.log.chain.last().tip.network, lease.key, *launch);
        let is_new =
            lease.launch != Some(*launch) && started.is_some_and(|at| now.since(at) < Lease::response_time(length));
        match response {
            Some((bound, renewal)) if *bound == binding && attest_again_at.is_none() => return renewal.clone(),
            Some((bound, renewal)) if *bound == binding => {
                if attest_again_at.take_if(|at| *at <= now).is_some() {
                    *renewal = None;
                    self.actions.push_back(Action::Attest(binding));
                }
            }
            _ if is_new => {
                *response = Some((binding, None));
                self.actions.push_back(Action::Attest(binding));
            }
            _ => self.shut_down(now, StopReason::LeaseRenewal),
        }
        None
    }

    /// The platform has answered an [`Action::Attest`]. If it has failed, the next review asks again.
    pub(crate) fn on_attested(&mut self, now: Time, binding: Binding, evidence: Option<&[u8]>) {
        let (leases, key) = (&mut self.accountability.leases, self.log.chain.last().sealer.node_key());
        if leases.response.take_if(|(bound, _)| *bound == binding).is_some()
            && let Some(renewal) =
                evidence.and_then(|evidence| Renewal::new(self.id, leases.launch, &binding, evidence, key))
        {
            leases.response = Some((binding, Some(renewal)));
            self.accountability.review_at = now;
        }
    }

    /// As leader, the node whose lease takes the next step.
    fn next_to_advance(&mut self, now: Time, length: Duration, holders: &[Holder]) -> Option<NodeId> {
        if let Some((node, ..)) = holders.iter().find(|(.., lease)| lease.is_none()) {
            return Some(*node);
        }
        let Engine::Running(consensus) = &self.engine else { return None };
        if let Some((node, challenge)) = challenged(holders) {
            let waited = self.accountability.leases.waited(now, consensus.view(), Awaited::Response(challenge));
            let may_suspend = Tables::new(self.governance.committed()).may_suspend(node).expect(READABLE);
            return (waited >= Lease::response_time(length) && may_suspend).then_some(node);
        }
        let peers = self.peer_liveness(now);
        let is_down = |node| node != self.id && !peers.get(&node).is_some_and(|peer| peer.is_reachable);
        let is_behind =
            |node| peers.get(&node).is_some_and(|peer| peer.matched.0 + CAUGHT_UP_WITHIN < consensus.committed().0);
        let voters = &consensus.configuration().voters;
        let active = || holders.iter().map(|(node, ..)| *node).filter(|node| voters.contains(node));
        let ready: Vec<_> = active().filter(|node| !is_down(*node) && !is_behind(*node)).collect();
        // With two voters, or three of which one is suspended, none can ever be spared.
        let can_spare_one = consensus.configuration().quorums().commits(ready.len().saturating_sub(1))
            || ready.len() == active().count();
        let may_restart = |node| is_down(node) || !voters.contains(&node) || can_spare_one;
        let due = holders.iter().filter_map(|(node, _, lease)| Some((lease.as_ref()?.next_step_at(length), *node)));
        due.filter(|(at, node)| *at <= now && may_restart(*node)).min().map(|(_, node)| node)
    }

    /// Deposes a leader that does not renew its own lease. A correct leader may be late while it waits for other nodes.
    fn watch_leader(&mut self, now: Time, length: Duration, holders: &[Holder]) {
        let Engine::Running(consensus) = &self.engine else { return };
        let is_valid = |lease: &Lease| now < Time(lease.since).after(length);
        let has_expired = |leader: &NodeId| {
            holders.iter().any(|(node, _, lease)| node == leader && !lease.as_ref().is_some_and(is_valid))
        };
        let is_blocked =
            challenged(holders).is_some_and(|(node, _)| !self.committed_tables().may_suspend(node).expect(READABLE));
        let leases = &mut self.accountability.leases;
        match consensus.leader().filter(|leader| has_expired(leader) && !is_blocked) {
            Some(leader) if leases.waited(now, consensus.view(), Awaited::Leader) >= length => {
                leases.waiting = None;
                self.membership.ignored_leader.ignore(now, leader, consensus.view());
            }
            Some(_) => {}
            None => leases.waiting = None,
        }
    }
}

/// The node with an open challenge.
fn challenged(holders: &[Holder]) -> Option<(NodeId, Challenge)> {
    holders.iter().find_map(|(node, _, lease)| Some((*node, lease.as_ref()?.challenge?)))
}
