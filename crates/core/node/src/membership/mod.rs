//! Membership: the consensus configuration follows the node list.
//!
//! A governance block changes the node list from the next block on. Consensus follows with one single-node change at a
//! time: see [`crate::membership::reconfigure`]. The log contains every step, so a new leader continues where the last one stopped.
//!
//! While an unlisted node participates, the leader seals no transactions, only view starts. The unlisted node may win
//! an election, and its successor must be able to extend the view that it opened. So every node that can be elected
//! after a transaction may sign the following block. See [`synod_ledger::Signers`].
//!
//! A node that learns of its removal, from its log or from a peer, leaves for good, because slots are never reused. It
//! serves no clients and does not campaign. It still answers vote requests and confirms promises: peers that do not
//! know of the removal may depend on it.

pub mod attestation;
pub mod ignored_leader;
mod protocol;
pub mod quorum_check;
pub mod reconfigure;
pub mod unlisted_peers;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use synod_consensus::PeerProgress;
use synod_governance::entries::suspended_key;
use synod_types::boundary::{Append, LogRecord};
use synod_types::{ConfigurationChange, Decode, Digest, LogIndex, NodeId, Time};

use crate::event::{Action, Availability, Refusal, StopReason};
use crate::log::Log;
use crate::log::chain::Position;
use crate::membership::ignored_leader::IgnoredLeader;
use crate::membership::reconfigure::{PeerLiveness, ReconfigurationInput, Step};
use crate::membership::unlisted_peers::UnlistedPeers;
use crate::node::{Engine, Node};
use crate::peer::PeerMessage;

use crate::resume::KnownNodes;

/// What this node knows of its peers, and what it has announced to the host.
#[derive(Default)]
pub struct Membership {
    /// Whether members have removed this node, and the consensus configuration no longer contains it.
    pub removed: bool,
    /// The authenticated keys of connected peers.
    pub peer_keys: BTreeMap<NodeId, Digest>,
    /// The highest protocol that this node and each connected peer both know.
    pub peer_protocols: BTreeMap<NodeId, u32>,
    /// When the last message of each participant arrived.
    pub last_heard: BTreeMap<NodeId, Time>,
    /// The limits on leaders that are not in the node list.
    pub unlisted_peers: UnlistedPeers,
    /// The leader that this node ignores.
    pub ignored_leader: IgnoredLeader,
    /// The nodes in the last [`Action::PeersChanged`].
    pub announced_peers: BTreeSet<NodeId>,
    /// The state in the last [`Action::Availability`].
    pub announced_availability: Availability,
}

/// How long a node counts as reachable after a message. The engine resets its own activity flags once per election
/// timeout. This is longer than a heartbeat interval and shorter than an operator's reaction.
const HEARD_WITHIN: Duration = Duration::from_secs(1);

impl Node {
    /// Whether the participants and the session keys at the end of the log are right for new transactions.
    pub(crate) fn may_seal_transactions(&self) -> bool {
        self.may_use_session_keys() && self.participants_are_listed()
    }

    /// Whether all participants at the end of the log are listed, and this node with its own key.
    pub(crate) fn participants_are_listed(&self) -> bool {
        let Engine::Running(consensus) = &self.engine else { return false };
        let last = self.log.chain.last();
        let nodes = &last.tip.signers.keys().nodes;
        self.log.seals.lists_own_key(last) && consensus.participants().all(|node| nodes.contains_key(&node))
    }

    /// As leader, makes at most one step towards the node list. Every node checks whether it was removed or replaced.
    pub(crate) fn reconfigure(&mut self, now: Time) {
        self.leave_if_removed();
        self.stop_if_replaced(now);
        match self.next_step(now) {
            Some(Step::Change(change)) => {
                let Engine::Running(consensus) = &mut self.engine else { unreachable!("a leader's engine runs") };
                // If the engine refuses the change now, the next event retries it.
                let _ = consensus.change_configuration(change);
                self.drain_effects(now);
            }
            Some(Step::TransferLeadership) => {
                self.transfer_leadership();
                self.drain_effects(now);
            }
            None => {}
        }
    }

    fn next_step(&self, now: Time) -> Option<Step> {
        let Engine::Running(consensus) = &self.engine else { return None };
        if consensus.role() != synod_consensus::Role::Leader
            || consensus.is_changing_configuration()
            || consensus.transferring_to().is_some()
        {
            return None;
        }
        if self.leader.term.is_none() {
            // This node was elected but may not open its view.
            return Some(Step::TransferLeadership);
        }
        let (last, committed) = (&self.log.chain.last().tip.signers, &self.log.chain.committed().tip.signers);
        // An uncommitted decision may still be truncated.
        if !Arc::ptr_eq(last, committed) && last.keys().nodes != committed.keys().nodes {
            return None;
        }
        let (keys, configuration) = (last.keys(), consensus.configuration());
        let may_lead = self.log.seals.lists_own_key(self.log.chain.last());
        let validators = self.governance.validators();
        let voters = || keys.nodes.keys().filter(|node| !validators.contains(node));
        // This runs after each event, so avoid allocations when there is nothing to do.
        if may_lead && configuration.learners == *validators && configuration.voters.iter().eq(voters()) {
            return None;
        }
        let listed: BTreeSet<_> = voters().copied().collect();
        let scene = ReconfigurationInput {
            own: self.id,
            may_lead,
            listed: &listed,
            validators,
            configuration,
            committed: consensus.committed(),
            peers: self.peer_liveness(now),
        };
        scene.next_step()
    }

    /// The liveness of all other participants, as the leader knows it.
    pub(crate) fn peer_liveness(&self, now: Time) -> BTreeMap<NodeId, PeerLiveness> {
        let Engine::Running(consensus) = &self.engine else { return BTreeMap::new() };
        let of = |peer: PeerProgress| {
            let is_reachable = peer.recently_active
                || self.membership.last_heard.get(&peer.node).is_some_and(|at| now.since(*at) < HEARD_WITHIN);
            (peer.node, PeerLiveness { is_reachable, matched: peer.matched })
        };
        consensus.peers().into_iter().map(of).collect()
    }

    /// Transfers leadership to the listed voter with the longest log. Returns whether a transfer has begun.
    pub(crate) fn transfer_leadership(&mut self) -> bool {
        let listed = &self.log.chain.last().tip.signers.keys().nodes;
        let Engine::Running(consensus) = &mut self.engine else { return false };
        let voters = &consensus.configuration().voters;
        let may_lead = |peer: &PeerProgress| voters.contains(&peer.node) && listed.contains_key(&peer.node);
        let furthest = consensus.peers().into_iter().filter(may_lead).max_by_key(presence);
        furthest.is_some_and(|peer| consensus.transfer_leadership(peer.node).is_ok())
    }

    /// The nodes that this node exchanges messages with.
    pub(crate) fn peers(&self) -> Vec<NodeId> {
        match &self.engine {
            Engine::Idle => Vec::new(),
            Engine::Resuming { resuming, .. } => resuming.peers().collect(),
            Engine::Running(_) => self.known_nodes().nodes().filter(|node| *node != self.id).collect(),
        }
    }

    /// All nodes that this node knows.
    pub(crate) fn known_nodes(&self) -> KnownNodes {
        match &self.engine {
            Engine::Idle => KnownNodes::default(),
            Engine::Resuming { resuming, .. } => resuming.known_nodes().clone(),
            Engine::Running(consensus) => {
                let listed = self.log.chain.last().tip.signers.keys().nodes.keys().copied();
                KnownNodes {
                    known_at: self.log.chain.committed().record.index,
                    voters: consensus.configuration().voters.clone(),
                    others: consensus.participants().chain(listed).collect(),
                }
            }
        }
    }

    /// Emits [`Action::PeersChanged`] if the set of nodes has changed.
    pub(crate) fn announce_peers(&mut self) {
        let (announced, listed) = (&self.membership.announced_peers, &self.log.chain.last().tip.signers.keys().nodes);
        let nodes: BTreeSet<_> = match &self.engine {
            Engine::Idle => return,
            // Until peers confirm the disk, every node that may participate counts.
            Engine::Resuming { resuming, .. } => resuming.known_nodes().nodes().chain(listed.keys().copied()).collect(),
            Engine::Running(consensus) => {
                let has_part = |node| listed.contains_key(&node) || consensus.participants().any(|other| other == node);
                let is_announced = |node| announced.contains(&node);
                // This runs after each event, so avoid allocations when nothing has changed.
                if consensus.participants().chain(listed.keys().copied()).all(is_announced)
                    && announced.iter().copied().all(has_part)
                {
                    return;
                }
                consensus.participants().chain(listed.keys().copied()).collect()
            }
        };
        if nodes != self.membership.announced_peers {
            self.membership.announced_peers.clone_from(&nodes);
            self.actions.push_back(Action::PeersChanged(nodes));
        }
    }

    /// Whether the node list contains this node's slot with another key.
    pub(crate) fn has_replaced_key(&self, position: &Position) -> bool {
        position.tip.signers.keys().node(self.id).is_some_and(|key| key != self.log.seals.own_key())
    }

    /// Whether this node is a validator, and has the log up to the entry with which it became a learner.
    pub(crate) fn is_validating(&self) -> bool {
        let Engine::Running(consensus) = &self.engine else { return false };
        self.governance.validators().contains(&self.id) && consensus.configuration().contains(self.id)
    }

    /// Whether this node serves clients.
    pub fn availability(&self) -> Availability {
        let voters = match &self.engine {
            _ if self.membership.removed => return Availability::Removed,
            Engine::Idle => return Availability::Joining,
            Engine::Resuming { resuming, .. } => &resuming.known_nodes().voters,
            Engine::Running(consensus) => &consensus.configuration().voters,
        };
        // Only listed nodes that have caught up are voters. A removed node serves clients until the configuration no
        // longer contains it. A node whose own key is not listed has been offline for longer than that.
        let is_known = !self.has_replaced_key(self.log.chain.committed());
        if !is_known || !(voters.contains(&self.id) || self.is_validating()) {
            return Availability::Joining;
        }
        self.pause_refusal().map_or(Availability::Available, Availability::GovernanceOnly)
    }

    /// Emits [`Action::Availability`] if the availability has changed.
    pub(crate) fn announce_availability(&mut self) {
        let serving = self.availability();
        if serving != self.membership.announced_availability {
            self.membership.announced_availability = serving;
            self.actions.push_back(Action::Availability(serving));
        }
    }

    /// Whether members have removed `node`, and the consensus configuration no longer contains it.
    fn has_left(&self, node: NodeId) -> bool {
        self.log.was_removed(node)
            && match &self.engine {
                Engine::Idle => false,
                Engine::Resuming { resuming, .. } => resuming.known_nodes().nodes().all(|known| known != node),
                Engine::Running(consensus) => consensus.participants().all(|participant| participant != node),
            }
    }

    /// Notifies `node` if it was removed. Returns whether it was.
    pub(crate) fn notify_if_removed(&mut self, node: NodeId) -> bool {
        let has_left = self.has_left(node);
        if has_left {
            self.send(node, &PeerMessage::Removed);
        }
        has_left
    }

    /// A configuration change is committed: stores it in the vote record and notifies a removed node, which may have
    /// been unreachable until now.
    pub(crate) fn on_changed(&mut self, record: &LogRecord) {
        self.promises.vote_record.committed = record.index;
        // Committed entries are on this disk. A log that lacks this entry, or has another view there, does not match
        // the record.
        self.promises.vote_record.synced = self.log.synced.end();
        assert!(
            self.promises.vote_record.committed <= self.promises.vote_record.synced.0,
            "committed entries are synced on this node"
        );
        let vote = Some(self.log.seals.seal_vote(&self.promises.vote_record));
        let (ticket, records) = (self.log.synced.last_ticket(), Vec::new());
        self.actions.push_back(Action::Append(Append { ticket, truncate_from: None, records, vote }));
        let change =
            ConfigurationChange::from_bytes(&record.payload).expect("the entry was checked when it was appended");
        if change.node != self.id {
            self.notify_if_removed(change.node);
        }
    }

    fn leave_if_removed(&mut self) {
        if self.has_left(self.id) {
            self.leave();
        }
    }

    /// Stops serving clients and refuses all waiting requests. Committed transactions can still be queried.
    pub(crate) fn leave(&mut self) {
        if self.membership.removed {
            return;
        }
        self.membership.removed = true;
        self.stop_leading();
        if let Engine::Running(consensus) = &mut self.engine {
            consensus.stop_campaigning();
        }
        self.refuse_all(Refusal::NodeRemoved);
    }

    /// Stops this node if a committed decision replaced the key of its slot. The operator restarts it with the new key.
    fn stop_if_replaced(&mut self, now: Time) {
        // After a restart with the new key, the decision may not be committed here yet, or may even be unknown.
        let is_replaced = |position| self.has_replaced_key(position) && self.log.seals.had_own_key();
        if self.stopping.is_some() || !is_replaced(self.log.chain.committed()) || !is_replaced(self.log.chain.last()) {
            return;
        }
        let (node, listed) = (self.id, self.log.chain.last().tip.signers.keys().node(self.id));
        let is_suspended = listed == Some(&suspended_key());
        let reason =
            if is_suspended { StopReason::Suspended { node } } else { StopReason::CredentialReplaced { node } };
        self.shut_down(now, reason);
    }
}

/// Orders peers by activity, then by log length.
const fn presence(peer: &PeerProgress) -> (bool, LogIndex) {
    (peer.recently_active, peer.matched)
}

impl Membership {
    /// Whether `peer` is missing in the node lists in force, or has another key there. A removed leader stays listed
    /// until it has transferred its leadership.
    pub fn is_unlisted(&self, log: &Log, peer: NodeId) -> bool {
        let proved = self.peer_keys.get(&peer).copied();
        [log.chain.last(), log.chain.committed()].iter().all(|position| !position.tip.signers.may_lead(peer, proved))
    }

    /// Whether `peer` has a listed slot but authenticated with a key that no known list assigns to it. Its previous key
    /// still counts until the channel closes, so that the peer learns of the replacement.
    pub fn has_unlisted_key(&self, log: &Log, peer: NodeId) -> bool {
        let Some(proved) = self.peer_keys.get(&peer) else { return false };
        let last = log.chain.last().tip.signers.keys().node(peer);
        log.is_listed(peer)
            && !log.seals.key_history.had_key(peer, *proved)
            && last.is_none_or(|key| key.digest() != *proved)
    }
}
