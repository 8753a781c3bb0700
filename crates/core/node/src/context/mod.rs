//! [`Context`]: what all parts of a node work with.
//!
//! The node lends it to one part at a time. It leads to no part, so a part cannot call back into the node, and reaches
//! another part only through an argument.

#[cfg(feature = "adversary")]
pub mod adversary;
mod entries;
pub mod peers;
#[cfg(feature = "adversary")]
mod request_lies;
pub mod routes;

use std::collections::VecDeque;

use bytes::Bytes;
use rand_chacha::ChaCha20Rng;
use synod_consensus::{Consensus, Restored};
use synod_governance::Tables;
use synod_link::Lane;
use synod_misbehaviour::{Signed, Statement};
use synod_types::boundary::{Append, Ticket};
use synod_types::{Encode, LogIndex, NodeId, limits};

use crate::context::peers::Channels;
use crate::context::routes::Routes;
use crate::event::Action;
use crate::governance::tables::GovernanceTables;
use crate::log::Log;
use crate::log::chain::Position;
use crate::peer::PeerMessage;
use crate::resume::Resuming;

/// The state that the parts of a node share.
pub struct Context {
    /// This node's slot.
    pub id: NodeId,
    /// Consensus. Only the node polls its effects.
    pub engine: Engine,
    /// This node's log. Only the node appends, truncates and commits entries.
    pub log: Log,
    /// The governance tables, which follow the log.
    pub governance: GovernanceTables,
    /// What the secure channels have shown of the peers.
    pub channels: Channels,
    /// The ways to peers through other nodes.
    pub routes: Routes,
    /// The source of all random values.
    pub rng: ChaCha20Rng,
    /// The actions that the caller has not taken yet.
    pub actions: VecDeque<Action>,
    #[cfg(feature = "adversary")]
    pub adversary: adversary::Adversary,
}

/// The consensus engine, or the step before it runs.
pub enum Engine {
    /// The node is still reading its disk.
    Idle,
    /// Peers have not confirmed the disk yet. Without an engine the node cannot vote or acknowledge.
    Resuming { resuming: Resuming, restored: Option<Box<(synod_consensus::Config, Restored)>> },
    /// The node participates.
    Running(Box<dyn Consensus>),
}

impl Context {
    /// Whether the node participates in consensus.
    pub const fn is_running(&self) -> bool {
        matches!(self.engine, Engine::Running(_))
    }

    /// The committed governance tables.
    pub fn committed_tables(&self) -> Tables<'_> {
        Tables::new(self.governance.committed())
    }

    /// Whether the participants and the session keys at the end of the log are right for new transactions.
    pub fn may_seal_transactions(&self) -> bool {
        let awaits_promotion = matches!(&self.engine, Engine::Running(consensus) if consensus.awaits_promotion());
        let last = self.log.chain.last();
        last.certification.accepts_transactions(&last.tip)
            && self.log.may_use_session_keys()
            && self.participants_are_listed()
            && !awaits_promotion
    }

    /// Whether all participants at the end of the log are listed, and this node with its own key.
    pub fn participants_are_listed(&self) -> bool {
        let Engine::Running(consensus) = &self.engine else { return false };
        let last = self.log.chain.last();
        let nodes = &last.tip.signers.keys().nodes;
        self.log.seals.lists_own_key(last) && consensus.participants().all(|node| nodes.contains_key(&node))
    }

    /// Signs a statement with this node's key.
    pub fn sign<S: Statement>(&self, statement: S) -> Signed<S> {
        let last = self.log.chain.last();
        Signed::new(statement, last.tip.network, last.sealer.node_key())
    }

    /// Whether the next entry must be the record of a certificate.
    pub fn awaits_handover(&self) -> bool {
        self.log.chain.last().certification.open_handover().is_some()
    }

    /// Notes in the vote record that the entries from `from` on are about to leave the log.
    pub fn note_dropped(&mut self, from: LogIndex) {
        let chain = &self.log.chain;
        self.log.vote_record.note_truncation(from, |index| chain.at(index).map(|position| position.tip.chain));
    }

    /// Locks this node on an entry that it is about to co-sign. Returns the ticket of the write that must be on disk before.
    pub fn lock_cosigned(&mut self, statement: &synod_ledger::Cosigned) -> Ticket {
        self.log.vote_record.lock_cosigned(statement, self.log.synced.end());
        let (ticket, vote) = (self.log.synced.written(), Some(self.log.seals.seal_vote(&self.log.vote_record)));
        self.actions.push_back(Action::Append(Append { ticket, truncate_from: None, records: Vec::new(), vote }));
        ticket
    }

    /// Sends a message, through a [proxy](routes) if it needs one and may use one.
    ///
    /// # Panics
    /// If the message exceeds the size limit: the receiver would close the channel, and a retry would close it again.
    pub fn send(&mut self, to: NodeId, message: &PeerMessage) {
        #[cfg(feature = "adversary")]
        let Some(message) = self.distort(to, message) else { return };
        let bytes = Bytes::from(message.to_bytes());
        assert!(bytes.len() <= limits::PEER_MESSAGE_BYTES_MAX, "blocks and batches are smaller than a message may be");
        match message.may_be_relayed() {
            true => self.send_encoded(to, message.lane(), bytes),
            false => self.actions.push_back(Action::Send { to, lane: message.lane(), bytes }),
        }
    }

    /// Sends a message that [may be relayed](PeerMessage::may_be_relayed).
    pub fn send_encoded(&mut self, to: NodeId, lane: Lane, bytes: Bytes) {
        if !self.send_through_proxy(to, lane, &bytes) {
            self.actions.push_back(Action::Send { to, lane, bytes });
        }
    }

    /// Proposes a block that extends the last entry of the log.
    ///
    /// # Panics
    /// If this node does not lead or is transferring its leadership. Callers check this first.
    pub fn propose(&mut self, position: Position) -> LogIndex {
        #[cfg(feature = "adversary")]
        self.seal_twin(&position);
        let Engine::Running(consensus) = &mut self.engine else { unreachable!("a leader's engine runs") };
        let record = position.record.clone();
        self.log.chain.note_checked(position);
        consensus.propose(&record).expect("a leader without a pending transfer can propose at the end of its log");
        record.index
    }
}
