//! What leaders and followers do when the engine appends, truncates or commits entries.

use std::sync::Arc;

use bytes::Bytes;
use rand_chacha::rand_core::Rng;
use synod_consensus::Append;
use synod_crypto::SALT_SIZE;
use synod_types::boundary::{self, EntryKind, LogRecord, Ticket};
use synod_types::{ConfigurationChange, Decode, LogIndex, Time};
use synod_worker::ToWorker;

use crate::context::Engine;
use crate::event::{Action, GovernanceCommitted};
use crate::log::NewService;
use crate::log::chain::Position;
use crate::log::synced::ANNOUNCE_DELAY;
use crate::membership;
use crate::node::Node;
use crate::requests::inbox::Waiting;
use crate::snapshot::Snapshot;

impl Node {
    /// Takes the steps towards the next certificate that are due.
    pub(super) fn cosign(&mut self, now: Time) {
        if !self.cx.is_running() || !self.cx.log.chain.last().certification.has_ever_needed_certificate() {
            // The entry that began it may have been replaced.
            return self.cosigning.on_role_changed();
        }
        self.cosigning.accept_early(&self.cx);
        self.commit_certified(now);
        self.cosigning.ask(now, &mut self.cx);
        if let Some((index, may_try)) = self.cosigning.due(&self.cx) {
            if self.validation.has_executed(&self.cx, index) {
                self.cosigning.sign(&mut self.cx);
            } else if may_try && self.validation.execute_log(&mut self.cx, &mut self.requests.table, index) {
                self.cosigning.note_tried();
            }
        }
        self.commit_certified(now);
        if self.leader.is_leading() && self.cosigning.record(now, &mut self.cx) {
            self.drain_effects(now);
        }
        // This node's own co-signature may have ended a round.
        self.cosigning.ask(now, &mut self.cx);
        self.cosigning.note_leader(now, &self.cx);
    }

    fn commit_certified(&mut self, now: Time) {
        self.cosigning.limit_commits(&mut self.cx);
        self.drain_effects(now);
    }

    /// Writes entries and the vote to disk.
    pub(super) fn on_append(&mut self, append: Append) {
        for record in &append.records {
            if self.cx.log.chain.checked(record.index, record.view).is_none() {
                // Only engine entries and this node's own configuration changes were not checked on arrival.
                assert!(record.kind != EntryKind::Block, "block {} was appended unchecked", record.index);
                let parent = self.cx.log.chain.last();
                let position =
                    self.cx.log.seals.check(record, parent).expect("an engine entry of our own follows the log");
                self.cx.log.chain.note_checked(position);
            }
            self.cx.log.chain.append_checked(record.index, record.view);
        }
        let vote = self.vote_record(&append);
        let ticket = self.cx.log.synced.appended(append.number, self.cx.log.chain.end());
        self.cx.actions.push_back(Action::Append(boundary::Append {
            ticket,
            truncate_from: append.truncate_from,
            records: append.records,
            vote,
        }));
    }

    /// The sealed vote record, if it must be on disk before the rest of `append`.
    fn vote_record(&mut self, append: &Append) -> Option<Bytes> {
        self.cx.log.vote_record.note_append(append.vote, &append.records, self.cx.log.synced.end());
        if let (Some(unconfirmed_peers), Some(vote)) = (&mut self.promises.unconfirmed_peers, append.vote) {
            unconfirmed_peers.note_view(vote.view);
        }
        let is_due = append.vote.is_some()
            || append.truncate_from.is_some()
            || append.records.iter().any(|record| record.kind != EntryKind::Block);
        is_due.then(|| self.cx.log.seals.seal_vote(&self.cx.log.vote_record))
    }

    pub(super) fn on_persisted(&mut self, now: Time, ticket: Ticket) {
        if self.cx.log.synced.persisted(ticket) {
            self.cx.log.synced.announce_by(now.after(ANNOUNCE_DELAY));
        }
        let Engine::Running(consensus) = &mut self.cx.engine else {
            panic!("appends begin when the node participates")
        };
        consensus.persisted(self.cx.log.synced.persisted_number());
        self.cosigning.on_persisted(ticket);
    }

    /// Newer entries have replaced the end of the log. Removes their layers and requeues the requests.
    pub(super) fn on_truncated(&mut self, from: LogIndex) {
        let mut lost = Vec::new();
        let mut truncated = false;
        while let Some(layer) = self.leader.layers.pop_from(from) {
            truncated = true;
            self.requests.table.pop();
            let done = layer.requests.into_iter().flat_map(|done| done.waiting);
            let readers = layer.readers.into_iter().map(|(waiting, _)| waiting);
            lost.splice(0..0, done.chain(readers));
        }
        self.accountability.on_truncated(&mut self.cx);
        self.cx.note_dropped(from);
        self.cx.log.chain.truncate(from);
        self.cx.governance.truncate(from);
        self.cx.log.synced.cut(self.cx.log.chain.end());
        if truncated {
            let to =
                self.leader.layers.last_mut().map_or(self.cx.log.history.committed().seqno, |layer| layer.upto.seqno);
            self.cx.actions.push_back(Action::Worker(ToWorker::Truncate { to }));
        }
        // Another node may still have the block and commit it as leader.
        self.requests.inbox.put_back(lost.into_iter().map(Waiting::into_doubt));
    }

    /// Handles a committed entry: its transactions are final, and waiting clients get their responses.
    pub(super) fn on_committed(&mut self, record: &LogRecord) {
        let position = self.cx.log.chain.commit_next();
        let expected = (position.record.index, position.record.view);
        assert_eq!((record.index, record.view), expected, "entries commit in order");
        match position.record.kind {
            EntryKind::Block => self.cx.log.vote_record.note_committed_block(position.record.index),
            EntryKind::Configuration => self.on_changed(&position.record),
            EntryKind::Engine => {}
        }
        self.commit_keys(&position);
        if position.record.count > 0 {
            self.commit_block(&position);
            self.take_snapshot_if_due();
        }
        self.reads.answer_read_indexes(&mut self.cx, &mut self.requests);
    }

    /// A configuration change is committed: stores it in the vote record and notifies a removed node, which may have
    /// been unreachable until now.
    fn on_changed(&mut self, record: &LogRecord) {
        self.cx.log.vote_record.note_committed_change(record.index, self.cx.log.synced.end());
        let vote = Some(self.cx.log.seals.seal_vote(&self.cx.log.vote_record));
        let (ticket, records) = (self.cx.log.synced.last_ticket(), Vec::new());
        self.cx.actions.push_back(Action::Append(boundary::Append { ticket, truncate_from: None, records, vote }));
        let change =
            ConfigurationChange::from_bytes(&record.payload).expect("the entry was checked when it was appended");
        if change.node != self.cx.id {
            membership::notify_if_removed(&mut self.cx, change.node);
        }
    }

    /// Notes the shares of keys in a committed block, and reports the keys if it begins an epoch.
    pub(super) fn commit_keys(&mut self, position: &Position) {
        if let Some(block) = &position.block {
            self.cx.log.key_records.note(block).expect("the block was checked before");
        }
        if position.begins_epoch() {
            self.cx.actions.push_back(Action::EpochBegan(position.sealer.keys().clone()));
        }
    }

    pub(super) fn commit_block(&mut self, position: &Position) {
        let upto = position.txid();
        self.validation.keep_state(&mut self.cx, position);
        let layer = self.leader.layers.commit(position.record.index);
        if layer.is_none() {
            self.requests.table.note_requests(position.age, position.requests());
            self.cx.actions.push_back(Action::Worker(ToWorker::Apply(position.readable().apply.clone())));
        }
        self.cx.log.history.commit(upto.view, position.record.first_seqno, upto.seqno);
        self.snapshots.note_block(position.record.payload.len(), position.announced, self.cx.governance.lease());
        self.compare_state(position);
        self.requests.table.forget(position.age);
        self.cx.actions.push_back(Action::Worker(ToWorker::Commit { upto: upto.seqno }));
        self.cx.actions.push_back(Action::Committed { txid: upto, time: position.tip.time });
        self.commit_governance(position);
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

    /// Commits a governance block: its tables become visible to readers, and its events are emitted.
    fn commit_governance(&mut self, position: &Position) {
        let Some(events) = &position.events else { return };
        let (txid, time) = (position.txid(), position.tip.time);
        self.cx.log.governed = (txid, time);
        if self.cx.log.seals.note_keys(&position.tip) {
            let service = NewService { identity: Arc::clone(position.sealer.service()), decided: txid, time };
            self.cx.log.services.push(service.clone());
            self.cx.actions.push_back(Action::ServiceRotated(service));
        }
        if !self.cx.governance.commit(position.record.index) {
            self.push_governance_tables(position);
            self.cx.governance.commit(position.record.index);
        }
        self.cx.actions.push_back(Action::GovernanceCommitted(GovernanceCommitted {
            txid,
            committed: (position.tip.index, position.tip.chain),
            time,
            state: self.cx.governance.committed().clone(),
            events: events.to_vec(),
        }));
    }

    /// Adds the tables of another node's governance block as a layer.
    pub(super) fn push_governance_tables(&mut self, position: &Position) {
        if position.events.is_some() {
            let pushed = self.cx.governance.push(position.record.index, position.tables.clone());
            pushed.expect("governance wrote these tables here, when the block was checked");
        }
    }

    /// Takes a snapshot, if one is due and the last committed entry is a block: only blocks show that a snapshot belongs to a log.
    pub(super) fn take_snapshot_if_due(&mut self) {
        let Engine::Running(consensus) = &self.cx.engine else { return };
        if self.cx.log.chain.committed().record.kind != EntryKind::Block || !self.snapshots.begin_if_due() {
            return;
        }
        let mut salt = [0; SALT_SIZE];
        self.cx.rng.fill_bytes(&mut salt);
        let tip = &self.cx.log.chain.committed().tip;
        let prefix = consensus.prefix(tip.index, tip.seqno.next());
        let requests = self.requests.table.committed(self.leader.layers.count());
        let snapshot = Snapshot::new(&self.cx.log, prefix, requests, self.snapshots.grown(), salt);
        self.cx.actions.push_back(Action::Snapshot(Box::new(snapshot)));
    }

    /// Compares this node's state with the one that a leader has announced up to the committed block `position`.
    fn compare_state(&mut self, position: &Position) {
        if let Some((index, is_equal)) = self.snapshots.compare(position.announced) {
            let committed = (position.tip.index, position.tip.chain);
            // Voters co-sign the announcement without comparing it, so it proves nothing to a new node.
            let may_be_copied = !position.certification.expects_certificates();
            self.cx.actions.push_back(Action::StateCompared { index, committed, is_equal, may_be_copied });
        }
    }
}
