//! The entries that a leader proposes: blocks and configuration changes.

use raft::StateRole;
use raft::eraftpb::{ConfChangeSingle, ConfChangeType, ConfChangeV2, Message, MessageType};
use synod_types::boundary::{EntryKind, LogRecord};
use synod_types::limits::{BLOCK_BYTES_MAX, BLOCK_TRANSACTIONS_MAX};
use synod_types::{ConfigurationChange, ConfigurationStep, Decode, Encode};

use super::Raft;
use super::settings::is_same;
use crate::errors::{ChangeError, NextBlock, ProposeError};
use crate::log::entry_of;
use crate::status::Status;

impl Raft {
    /// See [`Consensus::propose`](crate::Consensus::propose).
    pub(super) fn propose_block(&mut self, record: &LogRecord) -> Result<(), ProposeError> {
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

    /// See [`Consensus::change_configuration`](crate::Consensus::change_configuration).
    pub(super) fn propose_change(&mut self, change: ConfigurationChange) -> Result<LogRecord, ChangeError> {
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
