//! The entries that a leader proposes: blocks and configuration changes.

use raft::StateRole;
use raft::eraftpb::{ConfChangeSingle, ConfChangeType, ConfChangeV2, Message, MessageType};
use synod_types::boundary::{EntryKind, LogRecord};
use synod_types::limits::{BLOCK_BYTES_MAX, BLOCK_TRANSACTIONS_MAX};
use synod_types::{ConfigurationChange, ConfigurationStep, Decode, Encode, LogIndex, NodeId, Seqno, View};

use super::Consensus;
use super::engine::is_same;
use crate::log::entry_of;

/// The position of the next block. A block is sealed for one position.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NextBlock {
    /// Its index.
    pub index: LogIndex,
    /// Its view.
    pub view: View,
    /// Its first seqno.
    pub first_seqno: Seqno,
}

/// Why a block cannot be proposed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// This node is not the leader.
    #[error("this node does not lead")]
    NotLeader {
        /// The leader, if known.
        leader: Option<NodeId>,
    },
    /// A leadership transfer is in progress. Try again after each event: a failed transfer ends after the minimum
    /// election timeout.
    #[error("leadership is being transferred to node {to}")]
    TransferPending {
        /// The next leader.
        to: NodeId,
    },
    /// The record was sealed for another position.
    #[error("the record does not extend the log; expected {expected:?}")]
    NotNext {
        /// The position of the next block.
        expected: NextBlock,
    },
    /// Followers would reject the block.
    #[error("a record with {count} transactions in {size} bytes exceeds the limit of a block")]
    TooLarge {
        /// The number of transactions.
        count: u32,
        /// The size of its payload.
        size: usize,
    },
}

/// Why the configuration cannot be changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ChangeError {
    /// This node cannot propose entries now.
    #[error(transparent)]
    NotNow(#[from] ProposeError),
    /// Another change is pending, or this view has no committed entry yet. Try again after each event.
    #[error("another configuration change is pending, or this view has no committed entry")]
    Pending,
    /// The current configuration does not allow the change.
    #[error("the configuration does not allow this change: {change}")]
    NotAStep {
        /// The change.
        change: ConfigurationChange,
    },
    /// A leader cannot remove itself. It must transfer its leadership first.
    #[error("a leader cannot remove itself")]
    Leader,
}

impl Consensus {
    /// The position of the next block.
    ///
    /// # Errors
    /// If this node is not the leader, or is transferring its leadership.
    pub fn next_block(&self) -> Result<NextBlock, ProposeError> {
        let raft = &self.raw.raft;
        if raft.state != StateRole::Leader {
            return Err(ProposeError::NotLeader { leader: self.leader() });
        }
        if let Some(to) = raft.lead_transferee {
            return Err(ProposeError::TransferPending { to: NodeId(to) });
        }
        let log = &self.raw.store().log;
        let first_seqno = log.next_seqno_after(log.last()).expect("the last entry is in the window or before it");
        Ok(NextBlock { index: LogIndex(log.last() + 1), view: View(raft.term), first_seqno: Seqno(first_seqno) })
    }

    /// Appends and replicates a block that was sealed for the current [`Consensus::next_block`].
    ///
    /// # Errors
    /// If this node cannot propose entries, or `record` does not extend the log.
    pub fn propose(&mut self, record: &LogRecord) -> Result<(), ProposeError> {
        let expected = self.next_block()?;
        let place = NextBlock { index: record.index, view: record.view, first_seqno: record.first_seqno };
        if place != expected || record.kind != EntryKind::Block {
            return Err(ProposeError::NotNext { expected });
        }
        let (count, size) = (record.count, record.payload.len());
        if count as usize > BLOCK_TRANSACTIONS_MAX || size > BLOCK_BYTES_MAX {
            return Err(ProposeError::TooLarge { count, size });
        }
        let entries = vec![entry_of(record)].into();
        let message = Message { msg_type: MessageType::MsgPropose, from: self.id.0, entries, ..Message::default() };
        self.raw.step(message).expect("a leader without a pending transfer and without a size limit takes a proposal");
        let log = &self.raw.raft.raft_log;
        assert_eq!(
            (log.last_index(), log.last_term()),
            (place.index.0, place.view.0),
            "appended where it was sealed for"
        );
        self.settle();
        Ok(())
    }

    /// Appends and replicates a configuration change. Each node applies it when it commits there. The record is part of
    /// [`Effect::Append`](crate::effect::Effect::Append), and followers verify it like any other entry.
    ///
    /// # Errors
    /// If this node cannot propose entries, another change is pending, or the configuration does not allow this one.
    pub fn change_configuration(&mut self, change: ConfigurationChange) -> Result<LogRecord, ChangeError> {
        let place = self.next_block()?;
        let log = &self.raw.store().log;
        // A leader must first commit an entry of its own view, so that it knows which earlier changes are committed
        // (dissertation, section 4.1, with its later correction).
        if log.is_changing() || log.view(log.applied()) != Some(place.view.0) {
            return Err(ChangeError::Pending);
        }
        if self.configuration.after(change).is_none() {
            return Err(ChangeError::NotAStep { change });
        }
        if change.step == ConfigurationStep::Remove && change.node == self.id {
            return Err(ChangeError::Leader);
        }
        let record = LogRecord {
            index: place.index,
            view: place.view,
            kind: EntryKind::Configuration,
            first_seqno: place.first_seqno,
            count: 0,
            payload: change.to_bytes().into(),
        };
        // This bypasses the engine's proposal, which would decode the data as its own message type.
        let raft = &mut self.raw.raft;
        let is_appended = raft.append_entry(&mut [entry_of(&record)]);
        assert!(is_appended, "a leader without a size limit appends");
        raft.pending_conf_index = place.index.0;
        raft.bcast_append();
        self.settle();
        Ok(record)
    }

    /// Applies a committed configuration change.
    pub(crate) fn apply_change(&mut self, record: &LogRecord) {
        let change =
            ConfigurationChange::from_bytes(&record.payload).expect("the entry was checked when it was appended");
        self.configuration = self.configuration.after(change).expect("the entry was checked when it was appended");
        let kind = match change.step {
            ConfigurationStep::AddLearner => ConfChangeType::AddLearnerNode,
            ConfigurationStep::Promote => ConfChangeType::AddNode,
            ConfigurationStep::Remove => ConfChangeType::RemoveNode,
        };
        let single = ConfChangeSingle { node_id: change.node.0, change_type: kind, ..ConfChangeSingle::default() };
        let engine_change = ConfChangeV2 { changes: vec![single].into(), ..ConfChangeV2::default() };
        let state = self.raw.apply_conf_change(&engine_change).expect("the engine takes a step of one node");
        assert!(is_same(&state, &self.configuration), "the engine and we agree on who takes part");
        // The engine lets a removed leader continue. This node won the election while its removal was pending.
        let raft = &mut self.raw.raft;
        if raft.state == StateRole::Leader && !self.configuration.voters.contains(&self.id) {
            raft.become_follower(raft.term, raft::INVALID_ID);
        }
    }
}
