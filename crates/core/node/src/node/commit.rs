//! What leaders and followers do when the engine appends, truncates or commits entries.

use synod_consensus::Append;
use synod_governance::Tables;
use synod_governance::protocol::Feature;
use synod_ledger::BlockKind;
use synod_types::boundary::{EntryKind, LogRecord, Ticket};
use synod_types::{ConfigurationChange, Decode, LogIndex, Time};
use synod_worker::ToWorker;

use crate::commit_rule::steps::Driver;
use crate::commit_rule::{CommitRule, Parts};
use crate::event::Action;
use crate::log::chain::Position;
use crate::membership;
use crate::node::Node;
use crate::node::layers::in_order;
use crate::precautions::Precaution;
use crate::requests::inbox::Waiting;
use crate::snapshot::Snapshot;
use crate::types::StopReason;

impl Driver for Node {
    fn rule(&mut self) -> (&mut CommitRule, Parts<'_>) {
        let Self { commit_rule, cx, promises, requests, reads, validation, continuity, .. } = self;
        let is_continuous = continuity.is_continuous();
        (commit_rule, Parts { cx, promises, requests, reads, executions: validation, is_continuous })
    }

    fn follow_engine(&mut self, now: Time) {
        self.drain_effects(now);
    }

    fn may_append(&self) -> bool {
        self.leader.is_leading() && !self.leader.is_sealing()
    }

    fn has_stopped(&self) -> bool {
        self.stopped
    }
}

impl Node {
    /// Writes entries and the vote to disk.
    pub(super) fn on_append(&mut self, append: Append) {
        if let (Some(unconfirmed_peers), Some(vote)) = (&mut self.promises.unconfirmed_peers, append.vote) {
            unconfirmed_peers.note_view(vote.view);
        }
        self.cx.append(append);
    }

    pub(super) fn on_persisted(&mut self, now: Time, ticket: Ticket) {
        self.cx.note_persisted(now, ticket);
        self.commit_rule.on_persisted(ticket);
    }

    /// Newer entries have replaced the end of the log. Removes their layers and requeues the requests.
    pub(super) fn on_truncated(&mut self, now: Time, from: LogIndex) {
        assert!(!self.leader.is_sealing(), "the engine reports the end of a leadership first");
        let mut lost = Vec::new();
        let mut truncated = false;
        while let Some(layer) = self.leader.layers.pop_from(from) {
            truncated = true;
            self.requests.table.pop();
            lost.splice(0..0, in_order(layer.requests, layer.readers));
        }
        self.accountability.on_truncated(&mut self.cx);
        self.commit_rule.note_truncation(now, &self.cx, from);
        self.cx.truncate(from);
        if truncated {
            let to =
                self.leader.layers.last_mut().map_or(self.cx.log().history.committed().seqno, |layer| layer.upto.seqno);
            self.cx.emit(Action::Worker(ToWorker::Truncate { to }));
        }
        // Another node may still have the block and commit it as leader.
        self.requests.inbox.put_back(lost.into_iter().map(Waiting::into_doubt));
    }

    /// Handles a committed entry: its transactions are final, and waiting clients get their responses.
    pub(super) fn on_committed(&mut self, record: &LogRecord) {
        if record.kind == EntryKind::Configuration {
            // One event may commit several changes, and so pass the voters that have confirmed the disk.
            self.commit_rule.count_confirmations(&self.cx, &mut self.promises);
        }
        let position = self.cx.commit_next();
        let expected = (position.record.index, position.record.view);
        assert_eq!((record.index, record.view), expected, "entries commit in order");
        self.cx.note_in_vote_record(&position.record);
        if position.record.kind == EntryKind::Configuration {
            self.on_changed(&position.record);
        }
        self.cx.commit_keys(&position);
        self.commit_rule.leader_quotas.note_commit(&self.cx, &self.requests.disk_space, &position);
        self.commit_rule.note_commit(&position);
        if position.record.count > 0 {
            self.commit_block(&position);
            // The worker could not expand the adapter's writes, so this state must reach no snapshot.
            if position.events.is_some() && self.cx.lacks_adapter(self.cx.governance().adapters()) {
                self.stop(StopReason::AdapterUnknown);
            }
        }
        self.take_snapshot_if_due();
        self.reads.answer_read_indexes(&mut self.cx, &mut self.requests);
    }

    /// A configuration change is committed: notifies a removed node, which may have been unreachable until now.
    fn on_changed(&mut self, record: &LogRecord) {
        let change =
            ConfigurationChange::from_bytes(&record.payload).expect("the entry was checked when it was appended");
        if change.node != self.cx.id() {
            membership::notify_if_removed(&mut self.cx, change.node);
        }
    }

    pub(super) fn commit_block(&mut self, position: &Position) {
        let upto = position.txid();
        self.validation.keep_state(&mut self.cx, position);
        let layer = self.leader.layers.commit(position.record.index);
        if layer.is_none() {
            self.requests.table.note_requests(position.age, position.requests());
            self.cx.emit(Action::Worker(ToWorker::Apply(position.readable().apply.clone())));
        }
        self.cx.commit_transactions(position);
        self.snapshots.note_block(position.record.payload.len(), position.announced, self.cx.governance().lease());
        if position.block.as_ref().is_some_and(|block| block.header.kind == BlockKind::Recovery)
            && position.mode.has(Feature::Segments)
        {
            // The lost co-signers cannot confirm an earlier snapshot to the nodes that join now.
            self.snapshots.make_due();
        }
        self.schedule_snapshot_for_deletion(position);
        self.compare_state(position);
        self.requests.table.forget(position.age);
        self.cx.emit(Action::Worker(ToWorker::Commit { upto: upto.seqno }));
        self.cx.emit(Action::Committed { txid: upto, time: position.tip.time });
        self.cx.commit_governance(position);
        self.commit_rule.answer_from_block(&mut self.requests, position);
        if let Some(layer) = layer {
            for done in layer.requests {
                // Only retries need a copy.
                let answers = std::iter::repeat_n(done.answer, done.waiting.len());
                for (waiting, answer) in done.waiting.into_iter().zip(answers) {
                    self.requests.respond(waiting, answer);
                }
            }
            for (waiting, result) in layer.readers {
                self.requests.respond(waiting, result);
            }
        }
    }

    /// Makes a snapshot due if the committed block `position` moves the horizon, and now and then until all nodes have confirmed the
    /// deletion. Older snapshots list the files that are to be deleted.
    fn schedule_snapshot_for_deletion(&mut self, position: &Position) {
        let tables = Tables::new(&position.tables);
        let moved = tables.horizon().expect("governance has read and written the tables");
        let is_time_to_repeat = self.snapshots.note_time(position.tip.time, moved.map(|moved| Time(moved.time)));
        let is_unconfirmed = || {
            let status = tables.retention_status().expect("governance has read and written the tables");
            status.is_some_and(|status| !status.unconfirmed.is_empty())
        };
        if moved.is_some_and(|moved| moved.seqno == position.tip.seqno.0) || (is_time_to_repeat && is_unconfirmed()) {
            self.snapshots.make_due();
        }
    }

    /// Takes a snapshot, if one is due and the last committed entry is a block: only blocks show that a snapshot belongs to a log.
    pub(super) fn take_snapshot_if_due(&mut self) {
        let is_block = self.cx.log().chain.committed().record.kind == EntryKind::Block;
        if self.stopped || !self.cx.is_running() || !is_block || !self.snapshots.begin_if_due() {
            return;
        }
        let salt = self.cx.random();
        let consensus = self.cx.consensus().expect("the engine was running above");
        let tip = &self.cx.log().chain.committed().tip;
        let prefix = consensus.prefix(tip.index, tip.seqno.next());
        let requests = self.requests.table.committed(self.leader.layers.count());
        let snapshot = Snapshot::new(self.cx.log(), prefix, requests, self.snapshots.grown(), salt);
        self.cx.emit(Action::Snapshot(Box::new(snapshot)));
    }

    /// Compares this node's state with the one that a leader has announced up to the committed block `position`.
    fn compare_state(&mut self, position: &Position) {
        // Voters co-sign the announcement without comparing it, so it confirms no snapshot that another key has written.
        let is_trusted = !position.takes(Precaution::DoubtCheckpoints);
        if let Some((index, is_equal)) = self.snapshots.compare(position.announced, is_trusted) {
            let (committed, may_be_copied) = ((position.tip.index, position.tip.chain), self.snapshots.is_confirmed());
            self.cx.emit(Action::StateCompared { index, committed, is_equal, may_be_copied });
        }
    }
}
