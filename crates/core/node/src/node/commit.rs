//! What leaders and followers do when the engine appends, truncates or commits entries.

use synod_agreement::Message;
use synod_consensus::Append;
use synod_types::boundary::{EntryKind, LogRecord, Ticket};
use synod_types::{ConfigurationChange, Decode, LogIndex, NodeId, Time};
use synod_worker::ToWorker;

use crate::commit_rule::replica::{Executions, LocalReplica};
use crate::commit_rule::turns::Turns;
use crate::event::Action;
use crate::log::chain::Position;
use crate::membership;
use crate::node::Node;
use crate::node::layers::in_order;
use crate::precautions::Precaution;
use crate::requests::inbox::Waiting;
use crate::snapshot::Snapshot;
use crate::types::StopReason;

impl Node {
    /// Takes the steps towards the next certificate that are due.
    pub(super) fn cosign(&mut self, now: Time) {
        if !self.cx.is_running() || self.turns.are_unknown(&self.cx) {
            // The entry that began it may have been replaced.
            return self.cosigning.on_role_changed();
        }
        self.follow_agreement(now);
        if !self.turns.are_in_force(&self.cx) {
            self.cosign_in_single_phase(now);
            self.follow_agreement(now);
        }
        if self.turns.are_in_force(&self.cx) {
            self.cosigning.end_single_phase();
        }
        self.agree(now);
        if self.leader.is_leading() && !self.leader.is_sealing() && self.cosigning.record(now, &mut self.cx) {
            self.drain_effects(now);
        }
        self.cosigning.note_leader(now, &self.cx);
    }

    /// Whether the agreement acts on its own. A removed node only answers.
    pub(super) fn runs_agreement(&self) -> bool {
        self.turns.are_in_force(&self.cx) && self.cx.is_running() && !self.membership.is_removed() && !self.stopped
    }

    /// Lets the agreement take its steps, if voters take turns.
    pub(super) fn agree(&mut self, now: Time) {
        while self.runs_agreement() {
            self.count_confirmations();
            let has_changed = self.with_turns(now, |turns, replica| turns.agreement.advance(replica));
            if !self.follow_agreement(now) && !has_changed {
                let execute = |index| self.validation.execute_log(&mut self.cx, &mut self.requests.table, index);
                return self.turns.execute_if_due(now, execute);
            }
        }
    }

    /// Lets the agreement read this node, whose engine must run.
    pub(super) fn with_turns<T>(&mut self, now: Time, step: impl FnOnce(&mut Turns, &LocalReplica<'_>) -> T) -> T {
        let is_continuous = self.continuity.is_continuous();
        step(
            &mut self.turns,
            &LocalReplica {
                now,
                cx: &self.cx,
                promises: &self.promises,
                is_continuous,
                executions: &self.validation,
                disk_space: &self.requests.disk_space,
                leader_shares: &self.leader_shares,
            },
        )
    }

    pub(super) fn on_agreement_message(&mut self, now: Time, from: NodeId, message: Message) {
        if !self.cx.is_running() {
            return;
        }
        #[cfg(feature = "adversary")]
        let Some(message) = self.cx.collude_in_agreement(from, message) else { return };
        self.with_turns(now, |turns, replica| turns.agreement.handle(replica, from, message));
        self.perform_agreement();
    }

    fn perform_agreement(&mut self) {
        let confirmed = self.turns.perform(&mut self.cx, &mut self.cosigning);
        self.reads.on_reads_confirmed(&mut self.cx, &mut self.requests, &confirmed);
    }

    /// Brings the agreement, the log and the engine to the same base, view and leader. Returns whether that has changed the last two.
    fn follow_agreement(&mut self, now: Time) -> bool {
        let mut has_changed = false;
        while !self.stopped {
            let committed = self.cx.log().chain.committed().tip.index;
            let is_continuous = self.continuity.is_continuous();
            let replica = LocalReplica {
                now,
                cx: &self.cx,
                promises: &self.promises,
                is_continuous,
                executions: &self.validation,
                disk_space: &self.requests.disk_space,
                leader_shares: &self.leader_shares,
            };
            self.turns.follow_log(&replica, self.cosigning.latest());
            self.perform_agreement();
            self.commit_certified(now);
            if committed == self.cx.log().chain.committed().tip.index && !self.turns.steer_engine(&mut self.cx) {
                break;
            }
            self.drain_effects(now);
            has_changed = true;
        }
        has_changed
    }

    fn cosign_in_single_phase(&mut self, now: Time) {
        self.cosigning.ask(now, &mut self.cx);
        if self.promises.may_cosign()
            && let Some((index, may_try)) = self.cosigning.due(&self.cx)
        {
            if self.validation.has_executed(&self.cx, index) {
                self.cosigning.sign(&mut self.cx);
            } else if may_try && self.validation.execute_log(&mut self.cx, &mut self.requests.table, index) {
                self.cosigning.note_tried();
            }
        }
        self.commit_certified(now);
        // This node's own co-signature may have ended a round.
        self.cosigning.ask(now, &mut self.cx);
    }

    fn commit_certified(&mut self, now: Time) {
        self.cosigning.limit_commits(&mut self.cx);
        self.drain_effects(now);
    }

    /// Writes entries and the vote to disk.
    pub(super) fn on_append(&mut self, append: Append) {
        if let (Some(unconfirmed_peers), Some(vote)) = (&mut self.promises.unconfirmed_peers, append.vote) {
            unconfirmed_peers.note_view(vote.view);
        }
        self.cx.append(append);
    }

    pub(super) fn on_persisted(&mut self, now: Time, ticket: Ticket) {
        self.cx.note_persisted(now, ticket);
        self.cosigning.on_persisted(ticket);
        self.turns.on_persisted(ticket);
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
        self.turns.note_truncation(now, &self.cx, from);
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
            self.count_confirmations();
        }
        let position = self.cx.commit_next();
        let expected = (position.record.index, position.record.view);
        assert_eq!((record.index, record.view), expected, "entries commit in order");
        self.cx.note_in_vote_record(&position.record);
        if position.record.kind == EntryKind::Configuration {
            self.on_changed(&position.record);
        }
        self.cx.commit_keys(&position);
        self.leader_shares.note_commit(&self.cx, &self.requests.disk_space, &position);
        if position.record.count > 0 {
            self.commit_block(&position);
            // The worker could not expand the adapter's writes, so this state must reach no snapshot.
            if position.events.is_some() && self.cx.lacks_adapter(self.cx.governance().adapters()) {
                self.stop(StopReason::AdapterUnknown);
            }
            self.take_snapshot_if_due();
        }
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
        self.compare_state(position);
        self.requests.table.forget(position.age);
        self.cx.emit(Action::Worker(ToWorker::Commit { upto: upto.seqno }));
        self.cx.emit(Action::Committed { txid: upto, time: position.tip.time });
        self.cx.commit_governance(position);
        self.cosigning.answer_from_block(&mut self.requests, position);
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
        if let Some((index, is_equal)) = self.snapshots.compare(position.announced) {
            let committed = (position.tip.index, position.tip.chain);
            // Voters co-sign the announcement without comparing it, so it proves nothing to a new node.
            let may_be_copied = !position.takes(Precaution::DoubtCheckpoints);
            self.cx.emit(Action::StateCompared { index, committed, is_equal, may_be_copied });
        }
    }
}
