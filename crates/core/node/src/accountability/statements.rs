//! What a node signs about its log, and how it checks the statements of its peers.
//!
//! Raft compares logs by view and length only. So a message of the engine travels with more:
//!
//! - An append and its response have the chain digest of the entry that they name. Logs that differ there do not match.
//! - A vote has a signed statement of the voter's last entry. A voter that has lost or hides an acknowledged entry contradicts
//!   its acknowledgement there, and that is a proof.
//!
//! A correct node must never sign such a contradiction, but its log can move backwards: a new leader replaces entries with those
//! of an older view first, and a crash can interrupt the replacement. The node then stays *locked* on the highest entry that it
//! has acknowledged. Until its log ranks as high again, it states that entry in its votes.
//!
//! The node still votes by its log alone, which is all that Raft's safety needs. So a candidate also counts votes that state more
//! than its own log. A lock that bound the vote could prevent all elections, because no usable log may ever rank as high. The new
//! leader may be gone, or have a block that no follower accepts. Co-signers may have [abandoned](crate::commit_rule::turns) the lock's view.

use std::collections::BTreeMap;

use bytes::Bytes;
use synod_consensus::Summary;
use synod_misbehaviour::{Acknowledgement, EntryRef, Evidence, Signed, VoteStatement};
use synod_types::{Digest, LogIndex, NodeId, Time, View};

use crate::accountability::Accountability;
use crate::accountability::forks::compare_logs;
use crate::context::Context;
use crate::event::EntryFault;
use crate::membership::ignored_leader::IgnoredLeader;
use crate::peer::{Acknowledged, ConsensusMessage, PeerMessage};
use crate::reads::Reads;

/// The statements that a node remembers.
#[derive(Debug, Default)]
pub struct Statements {
    /// The highest entry that this node has acknowledged, or may have before its start.
    own: EntryRef,
    /// The highest acknowledgement of each peer, verified, by the digest of its key.
    of_peers: BTreeMap<Digest, Signed<Acknowledgement>>,
    /// The highest one from an earlier view than that. Only a vote in a later view can deny an acknowledgement.
    earlier: BTreeMap<Digest, Signed<Acknowledgement>>,
}

impl Statements {
    /// Notes that this node acknowledges `entry`.
    fn note_own(&mut self, entry: EntryRef) {
        self.own = std::cmp::max_by_key(self.own, entry, EntryRef::rank);
    }
}

impl Accountability {
    /// Recalls what the disk shows of the time before this start: the last entry, and the proof behind a dropped branch.
    pub fn on_started(&mut self, now: Time, cx: &mut Context) {
        self.statements.note_own(EntryRef::of_tip(&cx.log().chain.last().tip));
        if let Some(proof) = cx.log().vote_record.dropped().cloned() {
            self.hold(now, cx, proof);
        }
    }

    /// Locks this node on its highest acknowledgement, because the end of its log is being replaced.
    pub fn on_truncated(&mut self, cx: &mut Context) {
        cx.lock_acknowledged(self.statements.own);
        self.forks.clear();
    }

    /// Signs that the synced entry at `index` is on this disk; `None` if it is not in memory.
    pub fn acknowledge(&mut self, cx: &mut Context, reads: &mut Reads, index: LogIndex) -> Option<Box<Acknowledged>> {
        let entry = cx.entry_at(index)?;
        self.statements.note_own(entry);
        // With a lower view, an earlier vote in an abandoned view would seem to deny this entry.
        let view = cx.log().vote_record.highest_view().max(entry.view);
        Some(Box::new(Acknowledged {
            signed: cx.sign(Acknowledgement { view, entry }),
            block: self.headers.header_at(cx, reads, index),
        }))
    }

    /// Whether a message of the engine agrees with this log and with the earlier statements of its sender.
    pub fn accepts_consensus(
        &mut self,
        now: Time,
        cx: &mut Context,
        ignored_leader: &mut IgnoredLeader,
        from: NodeId,
        message: &ConsensusMessage,
    ) -> bool {
        let differs = |index| message.chain.zip(cx.entry_at(index)).filter(|(chain, own)| *chain != own.chain);
        match Summary::of(&message.bytes) {
            Summary::Append { after, after_view } => {
                // The engine handles an uncommitted entry of another view.
                let is_committed = after <= cx.log().chain.committed().tip.index;
                let own = differs(after).map(|(_, own)| own).filter(|own| own.view == after_view || is_committed);
                let Some(own) = own else { return true };
                // A deposed leader may still send entries that were replaced.
                if cx.consensus().is_some_and(|consensus| consensus.leader() == Some(from)) {
                    ignored_leader.report_refusal(now, cx, from, after.next(), EntryFault::OtherHistory);
                }
                compare_logs(cx, from, &own);
                // The search may have ended while this node was starting, and could not compare the blocks.
                if let Some(first) = self.forks.first_difference(from).and_then(|index| cx.entry_at(index)) {
                    compare_logs(cx, from, &first);
                }
                false
            }
            Summary::Accepted { index } => differs(index).is_none(),
            Summary::VoteRequest { view: Some(view) } | Summary::Vote { view } => {
                self.accepts_vote(now, cx, from, message, view)
            }
            Summary::VoteRequest { view: None } | Summary::Heartbeat { .. } | Summary::Other => true,
        }
    }

    /// Checks the statement of a vote in `view`.
    fn accepts_vote(
        &mut self,
        now: Time,
        cx: &mut Context,
        from: NodeId,
        message: &ConsensusMessage,
        view: View,
    ) -> bool {
        // The votes of an unknown key do not count, and as a leader it can only pass on signed blocks.
        let Some(key) = cx.key_of_peer(from) else { return true };
        let network = cx.log().chain.last().tip.network;
        let signed =
            message.vote.as_deref().filter(|signed| signed.statement.view == view && signed.is_by(network, &key));
        let Some(&signed @ Signed { statement: vote, .. }) = signed else { return false };
        let Statements { of_peers, earlier, .. } = &self.statements;
        let acknowledged = [of_peers, earlier].map(|known| known.get(&key.digest()).copied());
        if let Some(denied) =
            acknowledged.into_iter().flatten().find(|acknowledged| vote.denies(&acknowledged.statement))
        {
            self.accuse(now, cx, from, Evidence::Denial(Box::new((denied, signed))));
            return false;
        }
        if vote.dropped.is_some_and(|view| !self.has_equivocated(cx, view)) {
            return false;
        }
        self.forks.note_vote(from, vote);
        let conflict = cx.entry_at(vote.last.index).filter(|own| own.conflicts_with(&vote.last));
        conflict.inspect(|own| compare_logs(cx, from, own)).is_none()
    }

    /// Compares a peer's acknowledgement with this log. Returns whether it tells more about where the logs fork.
    pub fn on_acknowledged(
        &mut self,
        now: Time,
        cx: &mut Context,
        reads: &mut Reads,
        from: NodeId,
        Acknowledged { signed, block }: &Acknowledged,
    ) -> bool {
        let entry = signed.statement.entry;
        let own = cx.entry_at(entry.index);
        let is_conflict = own.is_some_and(|own| own.conflicts_with(&entry));
        let Some(key) = cx.key_of_peer(from) else { return false };
        let highest = self.statements.of_peers.get(&key.digest());
        let is_highest = highest.is_none_or(|highest| highest.statement.entry.rank() < entry.rank());
        // A peer on another branch stays at its last entry, however old that becomes.
        if (is_conflict || own.is_none() && !is_highest)
            && let Some(theirs) = block
            && let Some(ours) = self.headers.header_at(cx, reads, entry.index).filter(|ours| ours.contradicts(theirs))
        {
            // A node holds no proof against itself, and no other node may have seen its block.
            if ours.header.signer == cx.id() && theirs.header.signer == cx.id() {
                self.send_acknowledgement(cx, reads, from, ours.header.view, entry.index);
            }
            self.accuse(now, cx, ours.header.signer, Evidence::Equivocation(Box::new([ours, theirs.clone()])));
        }
        if !(is_highest || is_conflict || self.forks.includes(from)) {
            return false;
        }
        let network = cx.log().chain.last().tip.network;
        if !signed.is_by(network, &key) {
            return false;
        }
        if is_highest {
            let Statements { of_peers, earlier, .. } = &mut self.statements;
            let replaced =
                of_peers.insert(key.digest(), *signed).filter(|old| old.statement.view < signed.statement.view);
            earlier.extend(replaced.map(|old| (key.digest(), old)));
        }

        own.is_some_and(|own| self.forks.note(from, &own, &entry))
    }
}

/// A message of the engine with what its receiver checks; `None` if this node must not send it.
pub fn consensus_message(cx: &Context, bytes: Bytes) -> Option<PeerMessage> {
    let (chain, vote) = match Summary::of(&bytes) {
        Summary::Append { after: index, .. } | Summary::Accepted { index } => {
            (cx.entry_at(index).map(|entry| entry.chain), None)
        }
        Summary::Vote { .. } if may_have_replaced_twin(cx) => return None,
        Summary::VoteRequest { view: Some(view) } | Summary::Vote { view } => (None, Some(vote_statement(cx, view))),
        Summary::VoteRequest { view: None } | Summary::Heartbeat { .. } | Summary::Other => (None, None),
    };
    Some(PeerMessage::Consensus(ConsensusMessage { chain, vote, bytes }))
}

/// Whether a leader on trial may have replaced an acknowledged entry by its twin, which a vote would state. That may be the node's own
/// admission, so this holds until the admission is committed.
fn may_have_replaced_twin(cx: &Context) -> bool {
    cx.log().vote_record.has_withdrawn_promises() && !cx.log().seals.key_history.had_slot(cx.id())
}

fn vote_statement(cx: &Context, view: View) -> Box<Signed<VoteStatement>> {
    let (lock, tip) = (cx.log().vote_record.lock(), EntryRef::of_tip(&cx.log().chain.last().tip));
    let last = if lock.rank() > tip.rank() { lock } else { tip };
    let dropped = cx.log().vote_record.dropped().map(|proof| proof.evidence.view());
    Box::new(cx.sign(VoteStatement { view, last, dropped: dropped.filter(|dropped| *dropped >= last.view) }))
}
