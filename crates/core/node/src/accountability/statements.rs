//! What a node signs about its log, and how it checks the statements of its peers.
//!
//! Raft compares logs by view and length only. So a message of the engine travels with more:
//!
//! - An append and its response have the chain digest of the entry that they name. Logs that differ there do not match.
//! - A vote has a signed statement of the voter's last entry. The candidate counts it only if its own log contains that entry,
//!   or ranks higher. So a voter must lie to help a candidate that lacks an acknowledged entry, and the lie is a proof.
//!
//! A correct node must never sign such a lie, but its log can move backwards: a new leader replaces entries with those of
//! an older view first, and a crash can interrupt the replacement. The node then stays *locked* on the highest entry that it
//! has acknowledged. Until its log ranks as high again, it states that entry in its votes, votes for no lower candidate, and is
//! no candidate itself. The quorum that elected the new leader can still elect one.

use std::collections::BTreeMap;

use bytes::Bytes;
use synod_consensus::Summary;
use synod_crypto::VerifyingKey;
use synod_ledger::{BlockHeader, chain_next, configuration_entry_digest, engine_entry_digest};
use synod_misbehaviour::{Acknowledgement, EntryRef, Evidence, Signed, Statement, VoteStatement};
use synod_types::boundary::{EntryKind, LogRecord};
use synod_types::{ConfigurationChange, Decode, Decoder, Digest, LogIndex, NodeId, Time, Untrusted, View};

use crate::event::EntryFault;
use crate::node::{Engine, Node};
use crate::peer::{Acknowledged, ConsensusMessage, PeerMessage};

/// The statements that a node remembers.
#[derive(Debug, Default)]
pub struct Statements {
    /// The highest entry that this node has acknowledged, or may have before its start.
    pub own: EntryRef,
    /// The highest acknowledgement of each peer, verified, by the digest of its key.
    of_peers: BTreeMap<Digest, Signed<Acknowledgement>>,
    /// The highest one from an earlier view than that. Only a vote in a later view can deny an acknowledgement.
    earlier: BTreeMap<Digest, Signed<Acknowledgement>>,
}

impl Statements {
    /// Notes that this node acknowledges `entry`.
    pub fn note_own(&mut self, entry: EntryRef) {
        self.own = std::cmp::max_by_key(self.own, entry, EntryRef::rank);
    }
}

impl Node {
    /// The entry of this log at `index`, if it is still in memory.
    pub(crate) fn entry_at(&self, index: LogIndex) -> Option<EntryRef> {
        if let Some(position) = self.log.chain.at(index) {
            return Some(EntryRef::of_tip(&position.tip));
        }
        let LogRecord { kind, view, payload, .. } = self.record_at(index)?;
        let digest = match kind {
            EntryKind::Block => {
                return Some(EntryRef::of_block(&BlockHeader::decode(&mut Decoder::new(&payload)).ok()?));
            }
            EntryKind::Engine => engine_entry_digest(index, view),
            EntryKind::Configuration => {
                configuration_entry_digest(index, view, ConfigurationChange::from_bytes(&payload).ok()?)
            }
        };
        // The next block names the chain and the root before it.
        let next = self.record_at(index.next()).filter(|next| next.kind == EntryKind::Block);
        match next.and_then(|next| BlockHeader::decode(&mut Decoder::new(&next.payload)).ok()) {
            Some(next) => {
                let seqno = synod_types::Seqno(next.first_seqno.0 - 1);
                Some(EntryRef { view, index, seqno, root: next.parent_root, chain: next.chain })
            }
            None => {
                let before = self.record_at(LogIndex(index.0 - 1)).filter(|before| before.kind == EntryKind::Block)?;
                let before = self.entry_at(before.index)?;
                Some(EntryRef { view, index, chain: chain_next(before.chain, digest), ..before })
            }
        }
    }

    pub(crate) fn record_at(&self, index: LogIndex) -> Option<LogRecord> {
        let Engine::Running(consensus) = &self.engine else { return None };
        consensus.record(index)
    }

    pub(crate) fn sign<S: Statement>(&self, statement: S) -> Signed<S> {
        let last = self.log.chain.last();
        Signed::new(statement, last.tip.network, last.sealer.node_key())
    }

    /// Signs that the synced entry at `index` is on this disk; `None` if it is not in memory.
    pub(crate) fn acknowledge(&mut self, index: LogIndex) -> Option<Box<Acknowledged>> {
        let entry = self.entry_at(index)?;
        self.accountability.statements.note_own(entry);
        let view = self.promises.vote_record.vote.view.max(entry.view);
        Some(Box::new(Acknowledged {
            signed: self.sign(Acknowledgement { view, entry }),
            block: self.header_at(index),
        }))
    }

    /// The entry that this node is locked on, if its log ranks lower.
    fn lock(&self) -> Option<EntryRef> {
        let lock = self.promises.vote_record.lock;
        (lock.rank() > EntryRef::of_tip(&self.log.chain.last().tip).rank()).then_some(lock)
    }

    /// Sends a message of the engine with what its receiver checks.
    pub(crate) fn send_consensus(&mut self, to: NodeId, bytes: Bytes) {
        let (chain, vote) = match Summary::of(&bytes) {
            Summary::Append { after: index, .. } | Summary::Accepted { index } => {
                (self.entry_at(index).map(|entry| entry.chain), None)
            }
            Summary::VoteRequest { .. } if self.lock().is_some() => return,
            Summary::VoteRequest { view: Some(view), .. } | Summary::Vote { view } => {
                (None, Some(self.vote_statement(view)))
            }
            Summary::VoteRequest { view: None, .. } | Summary::Other => (None, None),
        };
        self.send(to, &PeerMessage::Consensus(ConsensusMessage { chain, vote, bytes }));
    }

    fn vote_statement(&self, view: View) -> Box<Signed<VoteStatement>> {
        let last = self.lock().unwrap_or(EntryRef::of_tip(&self.log.chain.last().tip));
        let dropped = self.promises.vote_record.dropped.as_ref().map(|proof| proof.evidence.view());
        Box::new(self.sign(VoteStatement { view, last, dropped: dropped.filter(|dropped| *dropped >= last.view) }))
    }

    /// Passes a peer's message on, if it agrees with this log and with the peer's earlier statements.
    pub(crate) fn receive_consensus(&mut self, now: Time, from: NodeId, message: ConsensusMessage) {
        if !self.accountability.validation.delays(from, &message) && self.accepts_consensus(now, from, &message) {
            self.on_consensus_message(now, from, Untrusted::new(message.bytes));
        }
    }

    fn accepts_consensus(&mut self, now: Time, from: NodeId, message: &ConsensusMessage) -> bool {
        let differs =
            |node: &Self, index| message.chain.zip(node.entry_at(index)).filter(|(chain, own)| *chain != own.chain);
        match Summary::of(&message.bytes) {
            Summary::Append { after, after_view } => {
                // The engine handles an uncommitted entry of another view.
                let is_committed = after <= self.log.chain.committed().tip.index;
                let own = differs(self, after).map(|(_, own)| own).filter(|own| own.view == after_view || is_committed);
                let Some(own) = own else { return true };
                // A deposed leader may still send entries that were replaced.
                if matches!(&self.engine, Engine::Running(consensus) if consensus.leader() == Some(from)) {
                    self.report_refusal(now, from, after.next(), EntryFault::OtherHistory);
                }
                self.compare_logs(from, &own);
                false
            }
            Summary::Accepted { index } => differs(self, index).is_none(),
            Summary::VoteRequest { last, .. } if self.lock().is_some_and(|lock| last < lock.rank()) => false,
            Summary::VoteRequest { view: Some(view), last } => self.accepts_vote(now, from, message, view, last),
            Summary::Vote { view } => {
                self.accepts_vote(now, from, message, view, EntryRef::of_tip(&self.log.chain.last().tip).rank())
            }
            Summary::VoteRequest { view: None, .. } | Summary::Other => true,
        }
    }

    /// Checks the statement of a vote in `view` for a candidate whose log has this rank.
    fn accepts_vote(
        &mut self,
        now: Time,
        from: NodeId,
        message: &ConsensusMessage,
        view: View,
        candidate: (View, LogIndex),
    ) -> bool {
        // The votes of an unknown key do not count, and as a leader it can only pass on signed blocks.
        let Some(key) = self.key_of_peer(from) else { return true };
        let network = self.log.chain.last().tip.network;
        let signed =
            message.vote.as_deref().filter(|signed| signed.statement.view == view && signed.is_by(network, &key));
        let Some(&signed @ Signed { statement: vote, .. }) = signed else { return false };
        let Statements { of_peers, earlier, .. } = &self.accountability.statements;
        let acknowledged = [of_peers, earlier].map(|known| known.get(&key.digest()).copied());
        if let Some(denied) =
            acknowledged.into_iter().flatten().find(|acknowledged| vote.denies(&acknowledged.statement))
        {
            self.accuse(now, from, Evidence::Denial(Box::new((denied, signed))));
            return false;
        }
        if vote.dropped.is_some_and(|view| !self.has_equivocated(view)) {
            return false;
        }
        self.accountability.forks.note_vote(from, vote);
        let conflict = self.entry_at(vote.last.index).filter(|own| own.conflicts_with(&vote.last));
        conflict.inspect(|own| self.compare_logs(from, own)).is_none() && vote.last.rank() <= candidate
    }

    /// Compares a peer's acknowledgement with this log. Returns whether it tells more about where the logs fork.
    pub(crate) fn on_acknowledged(
        &mut self,
        now: Time,
        from: NodeId,
        Acknowledged { signed, block }: &Acknowledged,
    ) -> bool {
        let entry = signed.statement.entry;
        let own = self.entry_at(entry.index);
        let is_conflict = own.is_some_and(|own| own.conflicts_with(&entry));
        let Some(key) = self.key_of_peer(from) else { return false };
        let highest = self.accountability.statements.of_peers.get(&key.digest());
        let is_highest = highest.is_none_or(|highest| highest.statement.entry.rank() < entry.rank());
        // A peer on another branch stays at its last entry, however old that becomes.
        if (is_conflict || own.is_none() && !is_highest)
            && let Some(theirs) = block
            && let Some(ours) = self.header_at(entry.index).filter(|ours| ours.contradicts(theirs))
        {
            // A node holds no proof against itself, and no other node may have seen its block.
            if ours.header.signer == self.id && theirs.header.signer == self.id {
                self.on_request_acknowledgement(from, ours.header.view, entry.index);
            }
            self.accuse(now, ours.header.signer, Evidence::Equivocation(Box::new([ours, theirs.clone()])));
        }
        if !(is_highest || is_conflict || self.accountability.forks.includes(from)) {
            return false;
        }
        let network = self.log.chain.last().tip.network;
        if !signed.is_by(network, &key) {
            return false;
        }
        if is_highest {
            let Statements { of_peers, earlier, .. } = &mut self.accountability.statements;
            let replaced =
                of_peers.insert(key.digest(), *signed).filter(|old| old.statement.view < signed.statement.view);
            earlier.extend(replaced.map(|old| (key.digest(), old)));
        }

        own.is_some_and(|own| self.accountability.forks.note(from, &own, &entry))
    }

    /// Every key that the slot `node` has in this log.
    pub(crate) fn keys_of(&self, node: NodeId) -> impl Iterator<Item = &VerifyingKey> {
        self.log.chain.last().tip.signers.keys().node(node).into_iter().chain(self.log.seals.key_history.keys_of(node))
    }

    /// The key with which `peer` has authenticated, if this log knows it.
    pub(crate) fn key_of_peer(&self, peer: NodeId) -> Option<VerifyingKey> {
        let authenticated = self.membership.peer_keys.get(&peer);
        self.keys_of(peer).find(|key| authenticated.is_none_or(|digest| *digest == key.digest())).cloned()
    }
}
