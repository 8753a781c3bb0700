//! Nodes forget the session keys of old epochs, and restore them together when they need them.
//!
//! ```text
//! node     ── RequestShare: its recovery record ──▶ all peers
//!          ◀── Share: their owners' shares of the history key ──
//! M shares ──▶ history key ──▶ link keys ──▶ with the current keys: the keys of all epochs, for a few seconds
//! ```
//! Old keys are needed to read an old block, to answer a node that starts or lags behind, and for a decision that splits the
//! history key again. These wait outside their queues, so they delay nothing else. One round of requests serves all of them.

use std::collections::BTreeMap;
use std::time::Duration;

use synod_crypto::HistoryKey;
use synod_governance::{NodeEntry, Tables};
use synod_threshold::{PrivateKey, PublicKey, SealedShare, Share};
use synod_types::{ActorId, Decode, Digest, Encode, Epoch, NodeId, Quorums, Seqno, Time};

use crate::event::{Action, OldKeys, Refusal};
use crate::keys::recovery::RecoveryRecord;
use crate::log::synced::LogEnd;
use crate::node::{Engine, Node};
use crate::peer::PeerMessage;
use crate::requests::inbox::Waiting;

/// How long a node keeps old keys after it has restored them or has started, unless their lifetime is shorter. Clients cannot
/// make it restore them more often.
const RESTORED_KEYS_TIME_MAX: Duration = Duration::from_secs(10);

/// How long a node waits for shares: several round trips between continents, and much less than a request may wait.
pub const SHARES_TIMEOUT: Duration = Duration::from_secs(2);

/// How long a node waits before it asks for shares again: a channel may have been closed.
const SHARES_RETRY_DELAY: Duration = Duration::from_millis(500);

/// Which keys a node has forgotten, and its attempt to restore them.
#[derive(Default)]
pub struct Forgetting {
    /// The number of forgotten epochs, from the first one on.
    forgotten: usize,
    /// The node forgets nothing before this time.
    not_before: Time,
    round: Option<Round>,
    /// The node list, and a committed entry in which it was in force.
    node_list: Option<(BTreeMap<NodeId, NodeEntry>, LogEnd)>,
}

/// A round of requests for shares.
struct Round {
    record: RecoveryRecord,
    /// Checked shares of different holders, with their senders.
    shares: Vec<(NodeId, Share)>,
    ask_at: Time,
    deadline: Time,
    /// Governance requests that wait. They keep their quotas in the inbox.
    requests: Vec<Waiting>,
    /// The last keys that each peer has asked for.
    peers: BTreeMap<NodeId, Digest>,
}

impl Node {
    /// When to forget keys, or to continue the round.
    pub(crate) fn old_keys_deadline(&self) -> Option<Time> {
        let Forgetting { forgotten, not_before, round, .. } = &self.forgetting;
        if let Some(round) = round {
            return Some(round.ask_at.min(round.deadline));
        }
        let ended = self.log.chain.committed().epochs.get(forgotten + 1)?.time;
        Some(ended.after(self.governance.key_lifetime()).max(*not_before))
    }

    /// The time of [`Self::old_keys_deadline`] has come.
    pub(crate) fn on_old_keys_timer(&mut self, now: Time) {
        match &self.forgetting.round {
            Some(round) if round.deadline <= now => {
                let (found, needed) = (round.shares.len(), round.record.keys.threshold());
                self.actions.push_back(Action::OldKeys(OldKeys::Unavailable { found, needed }));
                self.abandon_round(Refusal::KeysUnavailable);
            }
            Some(_) => self.ask_for_shares(now),
            None => {}
        }
        // Also after a failed round: further rounds must not keep other keys in memory.
        if self.forgetting.round.is_none() && self.old_keys_deadline().is_some_and(|at| at <= now) {
            if self.may_forget() { self.forget_keys(now) } else { self.keep_keys(now) }
        }
    }

    /// Postpones forgetting.
    pub(crate) fn keep_keys(&mut self, now: Time) {
        self.forgetting.not_before = now.after(self.governance.key_lifetime().min(RESTORED_KEYS_TIME_MAX));
    }

    /// Whether every majority of the nodes can restore the keys. Otherwise, a network that still commits could be unable to
    /// start or replace a node.
    fn may_forget(&mut self) -> bool {
        if self.membership.removed {
            return true;
        }
        let Engine::Running(consensus) = &self.engine else { return false };
        let committed = self.log.chain.committed();
        // Other nodes may need the history key to check an uncommitted decision.
        if self.log.chain.uncommitted().any(|position| position.recovery != committed.recovery) {
            return false;
        }
        let nodes = Tables::new(&committed.tables).nodes().expect("governance has read and written the tables");
        let known = self.forgetting.node_list.take().filter(|(known, _)| *known == nodes);
        let (index, view) = known.map_or((committed.record.index, committed.record.view), |(_, since)| since);
        // A node that starts with an older list cannot exchange shares with the nodes that are new to it.
        let has_list = |node: &NodeId| {
            let synced = self.promises.of_peers.of(*node);
            *node == self.id || synced.entry_view >= view && synced.index >= index
        };
        let is_settled = nodes.keys().eq(&consensus.configuration().voters) && nodes.keys().all(has_list);
        let owners: Vec<_> = nodes.values().map(|node| node.owner).collect();
        self.forgetting.node_list = Some((nodes, (index, view)));
        is_settled && majorities_have_shares(&owners, self.committed_record().keys.threshold())
    }

    fn forget_keys(&mut self, now: Time) {
        let (epochs, lifetime) = (&self.log.chain.committed().epochs, self.governance.key_lifetime());
        self.forgetting.forgotten = epochs[1..].partition_point(|next| next.time.after(lifetime) <= now);
        let upto = Epoch(u32::try_from(self.forgetting.forgotten).expect("epochs are numbered with 32 bits"));
        self.log.seals.ring.forget_up_to(upto);
        self.actions.push_back(Action::OldKeys(OldKeys::Forgotten { upto }));
    }

    /// Whether this node has forgotten the keys of the committed transaction `seqno`.
    pub(crate) fn has_forgotten(&self, seqno: Seqno) -> bool {
        let mut epochs = self.log.chain.committed().epochs.iter();
        epochs.rfind(|epoch| epoch.after < seqno).is_some_and(|epoch| self.log.seals.ring.find(epoch.check).is_none())
    }

    /// Begins to restore forgotten keys, if there are any.
    pub(crate) fn need_old_keys(&mut self, now: Time) {
        if self.forgetting.forgotten > 0 {
            self.round(now);
        }
    }

    /// Queues a governance request again when the keys are restored.
    pub(crate) fn defer_governance(&mut self, now: Time, waiting: Waiting) {
        self.round(now).requests.push(waiting);
    }

    /// Answers a peer's request for keys when they are restored.
    pub(crate) fn defer_peer(&mut self, now: Time, peer: NodeId, check: Digest) {
        self.round(now).peers.insert(peer, check);
    }

    /// The current round, or a new one whose timer expires at once.
    fn round(&mut self, now: Time) -> &mut Round {
        let round = self.forgetting.round.take().unwrap_or_else(|| {
            let mut record = self.committed_record();
            // They may be large, and peers do not need them.
            record.grants.clear();
            let shares = self.own_share(&record).map(|share| (self.id, share)).into_iter().collect();
            let deadline = now.after(SHARES_TIMEOUT);
            Round { record, shares, ask_at: now, deadline, requests: Vec::new(), peers: BTreeMap::new() }
        });
        self.forgetting.round.insert(round)
    }

    fn ask_for_shares(&mut self, now: Time) {
        // This node's own share may be enough.
        self.combine_shares(now);
        let Some(round) = &mut self.forgetting.round else { return };
        round.ask_at = now.after(SHARES_RETRY_DELAY);
        let request = PeerMessage::RequestShare(round.record.to_bytes().into());
        self.peers().into_iter().for_each(|peer| self.send(peer, &request));
    }

    /// Sends the share of this node's owner to a listed node, encrypted to its key. The record must list this key too.
    pub(crate) fn on_request_share(&mut self, from: NodeId, record: &[u8]) {
        // Before the record is decoded, which takes milliseconds.
        if self.last_listed_epoch(from).is_none() {
            return;
        }
        let Ok(record) = RecoveryRecord::from_bytes(record) else { return };
        let Some((_, key)) = record.node(from) else { return };
        if self.membership.peer_keys.get(&from) != Some(&key.digest()) {
            return;
        }
        let Some(share) = self.own_share(&record) else { return };
        let tip = &self.log.chain.committed().tip;
        let sealed =
            record.keys.history().seal(record.scope(tip.network), &share, &PublicKey::from(&key), &mut self.rng);
        self.send(from, &PeerMessage::Share(sealed));
        self.actions.push_back(Action::OldKeys(OldKeys::ShareSent { to: from }));
    }

    /// Checks a peer's share against the commitments in the record.
    pub(crate) fn on_share(&mut self, now: Time, from: NodeId, sealed: &SealedShare) {
        let Some(Round { record, shares, .. }) = &mut self.forgetting.round else { return };
        let Some((holder, _)) = record.node(from) else { return };
        if shares.iter().any(|(_, share)| share.holder == holder) {
            return;
        }
        let committed = self.log.chain.committed();
        let key = PrivateKey::from(committed.sealer.node_key());
        match record.keys.history().open_sent(record.scope(committed.tip.network), holder, sealed, &key) {
            Ok(share) => shares.push((from, share)),
            Err(_) => self.actions.push_back(Action::OldKeys(OldKeys::ShareRefused { from })),
        }
        self.combine_shares(now);
    }

    fn combine_shares(&mut self, now: Time) {
        let Some(Round { record, shares, .. }) = &self.forgetting.round else { return };
        if shares.len() >= record.keys.threshold() {
            let (senders, shares): (_, Vec<_>) = shares.iter().cloned().unzip();
            if let Ok(history) = record.keys.history().combine(&shares) {
                self.restore_keys(now, &history, senders);
            }
        }
    }

    /// Opens the keys of all epochs, and continues everything that waits for them. The history key came from the nodes `from`.
    pub(crate) fn restore_keys(&mut self, now: Time, history: &HistoryKey, from: Vec<NodeId>) {
        let committed = self.log.chain.committed();
        let last = self.log.seals.network_keys(committed.sealer.keys());
        // Only a record that this node could not check may contain another key. The round then expires.
        let Ok(keys) = self.log.key_records.unlock(committed.tip.network, last, history) else { return };
        keys.session.iter().for_each(|keys| self.log.seals.ring.add(keys.clone()));
        self.forgetting.forgotten = 0;
        self.keep_keys(now);
        self.actions.push_back(Action::OldKeys(OldKeys::Restored { keys: keys.session, from }));
        let Some(Round { requests, peers, .. }) = self.forgetting.round.take() else { return };
        self.requests.inbox.put_back(requests.into_iter());
        peers.into_iter().for_each(|(peer, check)| self.on_request_keys(now, peer, check));
        self.reads.ledger.take_deferred().into_iter().for_each(|read| self.read_for_client(read));
    }

    /// Refuses the requests and reads that wait for old keys. Peers ask again by themselves.
    pub(crate) fn abandon_round(&mut self, refusal: Refusal) {
        let Some(Round { requests, .. }) = self.forgetting.round.take() else { return };
        requests.into_iter().for_each(|waiting| self.requests.respond(waiting, Err(refusal)));
        self.reads.ledger.take_deferred().into_iter().for_each(|read| self.refuse_read(read.purpose, refusal));
    }

    fn committed_record(&self) -> RecoveryRecord {
        self.log.key_records.recovery().expect("nodes check the records that they acknowledge")
    }

    fn own_share(&self, record: &RecoveryRecord) -> Option<Share> {
        let (committed, (owner, _)) = (self.log.chain.committed(), record.node(self.id)?);
        let key = PrivateKey::from(committed.sealer.node_key());
        record.keys.history().open_own(record.scope(committed.tip.network), owner, &key).ok()
    }
}

/// Whether every majority of the nodes with these `owners` has nodes of `threshold` different ones.
fn majorities_have_shares(owners: &[ActorId], threshold: usize) -> bool {
    let mut owned = BTreeMap::<_, usize>::new();
    owners.iter().for_each(|owner| *owned.entry(owner).or_default() += 1);
    let mut counts: Vec<_> = owned.into_values().collect();
    counts.sort_unstable();
    // The largest group of nodes with too few shares.
    !Quorums::majorities_of(owners.len()).commits(counts.iter().rev().take(threshold - 1).sum())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn majorities_of_few_owners_lack_shares() {
        let rows: [(&[u8], _, _); 5] = [
            (&[1], 1, true),
            (&[1, 2, 3], 2, true),
            (&[1, 1, 2, 2, 3], 2, true),
            (&[1, 1, 2], 2, false),
            (&[1, 2, 3, 3, 3], 2, false),
        ];
        for (owners, threshold, expected) in rows {
            let ids: Vec<_> = owners.iter().map(|owner| ActorId([*owner; 32])).collect();
            assert_eq!(majorities_have_shares(&ids, threshold), expected, "{owners:?}");
        }
    }
}
