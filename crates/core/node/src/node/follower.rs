//! Replication on every node: checks entries before acknowledging them, writes them to disk, handles truncations and
//! applies committed entries.

use bytes::Bytes;
use synod_consensus::{Admitted, Append, NewEntries, PeerMisbehaved};
use synod_ledger::{BlockRefused, Content, RequestRecord, SealedBlock, open_admin};
use synod_misbehaviour::{EntryRef, Offence};
use synod_types::boundary::{self, EntryKind, LogRecord, Ticket};
use synod_types::{Decode, Digest, LogIndex, NodeId, Seqno, Time, TxId, Untrusted};
use synod_worker::{Reply, ToWorker};

use crate::accountability::validation::Verdict;
use crate::event::{Action, Answer, EntryFault, Refusal, Report};
use crate::governance::audit::offence_of;
use crate::log::chain::{Position, Readable};
use crate::log::sealing::{CheckRefused, decode};
use crate::node::layers::Done;
use crate::node::{Engine, Node};
use crate::peer::ConsensusMessage;
use crate::requests::digest::RequestDigest;
use crate::requests::inbox::Waiting;
use crate::requests::table::{Known, RequestTable};

/// Session keys that this node needs to check a block.
struct MissingKeys {
    /// The check value of the keys.
    check: Digest,
    /// The index of the block.
    first: LogIndex,
}

/// An entry of a message is wrong.
struct Refused;

impl Node {
    /// Passes a peer's message to the engine after checking its new entries against this node's chain. So the node
    /// never acknowledges an invalid entry.
    pub(crate) fn on_consensus_message(&mut self, now: Time, from: NodeId, bytes: Untrusted<Bytes>) {
        let Engine::Running(consensus) = &self.engine else { return };
        let is_known = !self.membership.has_unlisted_key(&self.log, from);
        let is_unlisted = self.membership.is_unlisted(&self.log, from);
        // A cheap copy, in case this node must ask for keys.
        let Ok(message) = bytes.clone().check(Ok::<_, std::convert::Infallible>);
        if self.accountability.validation.delays(from, &ConsensusMessage::bare(message.clone())) {
            return;
        }
        let admitted = if is_unlisted {
            consensus.admit_unlisted(from, bytes, is_known, self.log.committed_by_blocks())
        } else {
            consensus.admit(from, bytes)
        };
        if let Err(PeerMisbehaved::ConflictsWithCommitted { index, .. } | PeerMisbehaved::EntryDiffers { index, .. }) =
            admitted
            && !is_unlisted
        {
            return self.report_refusal(now, from, index, EntryFault::OtherHistory);
        }
        let Ok(mut admitted) = admitted else { return };
        if is_known && consensus.configuration().contains(from) {
            self.membership.last_heard.insert(from, now);
        }
        if admitted.view().is_some_and(|view| self.membership.ignored_leader.ignores(now, from, view)) {
            return;
        }
        if is_unlisted && admitted.is_from_leader() && !self.accepts_unlisted_leader(now) {
            return;
        }
        match self.check_new_entries(now, from, &admitted) {
            Ok(None) => {}
            Ok(Some(MissingKeys { check, first })) => {
                self.request_keys(now, from, check, message.clone());
                // A node whose key was replaced gets no keys. It must learn of that from the entries before.
                admitted.drop_entries_after(last_checked(&admitted, first, is_unlisted));
            }
            Err(Refused) => return,
        }
        match (self.validate(from, admitted.entries(), &message), admitted.view()) {
            (Verdict::Accept, _) => {}
            (Verdict::Reject(index), Some(view)) => {
                self.report_refusal(now, from, index, EntryFault::Invalid);
                return self.membership.ignored_leader.refuse(now, from, view, index);
            }
            _ => return,
        }
        if is_unlisted && !admitted.entries().records.is_empty() {
            self.membership.unlisted_peers.block_accepted();
        }
        if is_known {
            self.promises.of_peers.note(from, admitted.promise());
        }
        let Engine::Running(consensus) = &mut self.engine else { unreachable!("the engine was running above") };
        consensus.step(admitted).expect("the state has not changed since the admission");
        self.drain_effects(now);
    }

    /// Checks the new entries of a message one after the other, from the point where they join the chain.
    /// Stops at the first block whose check needs unknown keys, and returns it.
    fn check_new_entries(
        &mut self,
        now: Time,
        from: NodeId,
        admitted: &Admitted,
    ) -> Result<Option<MissingKeys>, Refused> {
        let entries = admitted.entries();
        let Some(view) = admitted.view().filter(|_| !entries.records.is_empty()) else { return Ok(None) };
        let Some(mut parent) = self.log.chain.at(entries.after).cloned() else { return Err(Refused) };
        for record in &entries.records {
            let position = match self.log.chain.checked(record.index, record.view) {
                // The leader may send an entry again before the engine has appended it. It is the same entry only if
                // its predecessors are the same too.
                Some(known) if known.is(record, &parent.tip) => known.clone(),
                _ => {
                    let position = match self.log.seals.check_new(record, &parent) {
                        Ok(position) => position,
                        Err(CheckRefused::KeysUnknown { check, .. }) => {
                            return Ok(Some(MissingKeys { check, first: record.index }));
                        }
                        Err(refused) => {
                            self.report_refusal(now, from, record.index, fault_of(&refused));
                            if let (CheckRefused::Governance(_), Some((offence, block))) =
                                (refused, governance_offence(record, &parent))
                            {
                                self.accuse_signer(now, offence, &block);
                            }
                            self.show_last_block(from, entries.after);
                            self.membership.ignored_leader.refuse(now, from, view, record.index);
                            return Err(Refused);
                        }
                    };
                    if self.membership.ignored_leader.refuses_time(now, from, view, position.tip.time) {
                        self.report_refusal(now, from, record.index, EntryFault::TimeAhead);
                        return Err(Refused);
                    }
                    position
                }
            };
            self.log.chain.note_checked(position.clone());
            parent = position;
        }
        Ok(None)
    }

    pub(crate) fn report_refusal(&mut self, now: Time, leader: NodeId, index: LogIndex, fault: EntryFault) {
        if self.membership.ignored_leader.should_report(now, leader, fault) {
            self.actions.push_back(Action::Report(Report::EntryRefused { leader, index, fault }));
        }
    }

    /// Newer entries have replaced the end of the log. Removes their layers and requeues the requests.
    pub(crate) fn on_truncated(&mut self, from: LogIndex) {
        let mut lost = Vec::new();
        let mut truncated = false;
        while let Some(layer) = self.leader.layers.pop_from(from) {
            truncated = true;
            self.requests.table.pop();
            let done = layer.requests.into_iter().flat_map(|done| done.waiting);
            let readers = layer.readers.into_iter().map(|(waiting, _)| waiting);
            lost.splice(0..0, done.chain(readers));
        }
        let lock = &mut self.promises.vote_record.lock;
        *lock = std::cmp::max_by_key(*lock, self.accountability.statements.own, EntryRef::rank);
        self.accountability.forks.clear();
        self.log.chain.truncate(from);
        self.governance.truncate(from);
        self.log.synced.cut(self.log.chain.end());
        if truncated {
            let to = self.leader.layers.last_mut().map_or(self.log.history.committed().seqno, |layer| layer.upto.seqno);
            self.actions.push_back(Action::Worker(ToWorker::Truncate { to }));
        }
        // Another node may still have the block and commit it as leader.
        self.requests.inbox.put_back(lost.into_iter().map(Waiting::into_doubt));
    }

    /// Writes entries and the vote to disk.
    pub(crate) fn on_append(&mut self, append: Append) {
        for record in &append.records {
            if self.log.chain.checked(record.index, record.view).is_none() {
                // Only engine entries and this node's own configuration changes were not checked on arrival.
                assert!(record.kind != EntryKind::Block, "block {} was appended unchecked", record.index);
                let parent = self.log.chain.last();
                let position =
                    self.log.seals.check(record, parent).expect("an engine entry of our own follows the log");
                self.log.chain.note_checked(position);
            }
            self.log.chain.append_checked(record.index, record.view);
        }
        let vote = self.vote_record(&append);
        self.actions.push_back(Action::Append(boundary::Append {
            ticket: Ticket(append.number),
            truncate_from: append.truncate_from,
            records: append.records,
            vote,
        }));
    }

    /// The sealed vote record, if it must be on disk before the rest of `append`.
    fn vote_record(&mut self, append: &Append) -> Option<Bytes> {
        self.promises.vote_record.vote = append.vote.unwrap_or(self.promises.vote_record.vote);
        self.promises.vote_record.appended(&append.records);
        self.promises.vote_record.synced = self.log.synced.end();
        self.log.synced.appended(Ticket(append.number), self.log.chain.end());
        if let (Some(unconfirmed_peers), Some(vote)) = (&mut self.promises.unconfirmed_peers, append.vote) {
            unconfirmed_peers.note_view(vote.view);
        }
        let is_due = append.vote.is_some()
            || append.truncate_from.is_some()
            || append.records.iter().any(|record| record.kind != EntryKind::Block);
        is_due.then(|| self.log.seals.seal_vote(&self.promises.vote_record))
    }

    /// Handles a committed entry: its transactions are final, and waiting clients get their responses.
    pub(crate) fn on_committed(&mut self, record: &LogRecord) {
        let position = self.log.chain.commit_next();
        let expected = (position.record.index, position.record.view);
        assert_eq!((record.index, record.view), expected, "entries commit in order");
        match position.record.kind {
            EntryKind::Block => self.promises.vote_record.committed(position.record.index),
            EntryKind::Configuration => self.on_changed(&position.record),
            EntryKind::Engine => {}
        }
        self.commit_keys(&position);
        if position.record.count > 0 {
            self.commit_block(&position);
            self.take_snapshot_if_due();
        }
        self.answer_read_indexes();
    }

    pub(crate) fn commit_block(&mut self, position: &Position) {
        let upto = position.txid();
        self.keep_state(position);
        let layer = self.leader.layers.commit(position.record.index);
        if layer.is_none() {
            let Readable { content, apply } = readable(position);
            self.requests.table.note_requests(position, content);
            self.actions.push_back(Action::Worker(ToWorker::Apply(apply.clone())));
        }
        self.log.history.commit(upto.view, position.record.first_seqno, upto.seqno);
        self.snapshots.note_block(position.record.payload.len(), position.announced, self.governance.lease());
        self.compare_state(position);
        self.requests.table.forget(position.age);
        self.actions.push_back(Action::Worker(ToWorker::Commit { upto: upto.seqno }));
        self.actions.push_back(Action::Committed { txid: upto, time: position.tip.time });
        self.commit_governance(position);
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
}

const fn fault_of(refused: &CheckRefused) -> EntryFault {
    match refused {
        CheckRefused::Block(BlockRefused::OtherHistory) => EntryFault::OtherHistory,
        _ => EntryFault::Invalid,
    }
}

/// The signed governance block in `record`, whose request has another result after `parent`, and what that makes of its signer.
fn governance_offence(record: &LogRecord, parent: &Position) -> Option<(Offence, SealedBlock)> {
    let block = decode(record).ok()?;
    let admin = open_admin(&block, Some(&parent.sealer.keys().admin)).ok()??;
    Some((offence_of(&parent.tables, &block, &admin), block))
}

/// The last entry before `first` to accept. From an unlisted leader, this must be a block, because other entries are
/// unsigned.
fn last_checked(admitted: &Admitted, first: LogIndex, is_unlisted: bool) -> LogIndex {
    let NewEntries { after, records } = admitted.entries();
    let mut checked = records.iter().filter(|record| record.index < first);
    checked.rfind(|record| !is_unlisted || record.kind == EntryKind::Block).map_or(*after, |record| record.index)
}

/// The requests of a block, each with its last transaction.
fn ended<'a>(position: &Position, content: &'a Content) -> impl Iterator<Item = (&'a RequestRecord, TxId)> {
    let view = position.record.view;
    content.requests.iter().scan(position.record.first_seqno, move |next, request| {
        *next = next.plus(request.calls.iter().filter(|call| call.write_set.is_some()).count() as u64);
        Some((request, TxId::new(view, Seqno(next.0 - 1))))
    })
}

/// The decrypted content of another node's block.
pub(crate) fn readable(position: &Position) -> &Readable {
    position.content.as_deref().expect("blocks of other nodes were decrypted when they were checked")
}

/// The response to a request in the ledger that ended with `txid`.
pub(crate) fn answer_of(request: &RequestRecord, txid: TxId) -> Result<Answer, Refusal> {
    let replies = request.calls.iter().map(|call| Reply::from_bytes(&call.reply)).collect::<Result<_, _>>();
    Ok(Answer { txid, replies: replies.map_err(|_| Refusal::LedgerUnreadable)? })
}

impl RequestTable {
    /// Notes the requests of a block that another node ordered.
    pub fn note_requests(&mut self, position: &Position, content: &Content) {
        let noted: Vec<_> = ended(position, content)
            .map(|(request, last)| {
                let key = self.key(request.actor.id, request.request_id);
                (key, Known { seqno: last.seqno, asked: RequestDigest::of_record(request) })
            })
            .collect();
        self.push(position.age, noted);
    }

    /// Like [`Self::note_requests`], for a block that becomes a layer: a retry of its requests waits for the commit.
    pub fn note_inherited(&mut self, position: &Position, content: &Content) -> Vec<Done> {
        self.note_requests(position, content);
        ended(position, content)
            .map(|(request, txid)| Done {
                key: self.key(request.actor.id, request.request_id),
                answer: answer_of(request, txid),
                waiting: Vec::new(),
            })
            .collect()
    }
}
