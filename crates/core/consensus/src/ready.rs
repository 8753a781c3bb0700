//! Converts the engine's `Ready` states into effects.
//!
//! This runs after each call. So between calls the engine has no pending work, and the log in memory is complete. It
//! follows the asynchronous variant of the engine's `raw_node.rs`: entries are readable at once
//! (`advance_append_async`) but count as this node's own only after the sync (`on_persist_ready`).

use bytes::Bytes;
use raft::eraftpb::{Message, MessageType};
use raft::{Ready, StateRole};
use synod_types::boundary::EntryKind;
use synod_types::{LogIndex, NodeId, View};

use crate::effect::{Append, Effect, Role, Vote};
use crate::engine::{Raft, node};
use crate::format::PeerMessage;
use crate::status::Status;
use crate::translate::{context_bytes, from_engine, read_context};

impl Raft {
    /// Processes everything that the engine has ready.
    pub(crate) fn settle(&mut self) {
        self.hold_commits();
        self.redraw_election_timeout();
        if let Some(question) = self.reads.open() {
            self.raw.read_index(context_bytes(Some(question)).to_vec());
        }
        if !self.raw.has_ready() {
            self.replicate();
        }
        while self.raw.has_ready() {
            let ready = self.raw.ready();
            self.handle_ready(ready);
            self.replicate();
        }
        for (from, to) in self.raw.mut_store().log.take_requested() {
            self.effects.push_back(Effect::NeedRecords { from: LogIndex(from), to: LogIndex(to) });
        }
        self.stamp += 1;
    }

    /// Commits, and sends what followers lack. The engine's earlier messages must be accounted for.
    fn replicate(&mut self) {
        self.commit_by_rules();
        self.hold_commits();
        self.flow.refill(&mut self.raw.raft);
        self.announce_commit();
    }

    /// Announces a commit to the followers if no block is in flight that carries the commit index. The engine's own
    /// announcements would cost two messages per block. Heartbeats carry the commit index too.
    fn announce_commit(&mut self) {
        let raft = &mut self.raw.raft;
        let committed = raft.raft_log.committed;
        let all = committed == raft.raft_log.last_index();
        let is_news = raft.state == StateRole::Leader && all && committed > self.announced;
        self.announce_at = is_news.then(|| self.announce_at.unwrap_or(self.now.after(self.announcement_delay)));
        if self.announce_at.take_if(|at| *at <= self.now).is_some() {
            self.announced = committed;
            raft.bcast_append();
        }
    }

    fn handle_ready(&mut self, mut ready: Ready) {
        let leads = self.raw.raft.state == StateRole::Leader;
        if !leads {
            self.emit_role_change();
        }
        let (reported_vote, number) = (self.reported_vote, ready.number());
        let syncs = self.append(&mut ready);
        if self.reported_vote != reported_vote {
            self.pending_vote = Some(number);
        }
        if leads {
            self.emit_role_change();
        }
        let mut at_once = ready.take_messages();
        self.flow.note_sent(&self.raw.raft, &mut at_once);
        let (seen, mut after_sync) = ready.take_persisted_messages().into_iter().partition::<Vec<_>, _>(needs_no_sync);
        let committed = ready.take_committed_entries();
        let read_states = ready.take_read_states();
        self.raw.advance_append_async(ready);
        self.begin_election(&mut after_sync);

        let after_sync = if self.pending_vote.is_some() {
            // A sole voter leads before its vote is synced. After a crash it could lead the same view again with other
            // entries, so no message of that view may leave before the sync.
            [std::mem::take(&mut at_once), after_sync].concat()
        } else {
            after_sync
        };
        self.send(&at_once);
        self.send(&seen);
        if syncs || !self.gate.is_open() {
            self.gate.hold(number, syncs, after_sync);
        } else {
            self.raw.on_persist_ready(number);
            self.pending_vote = None;
            self.send_synced(&after_sync);
        }
        if let (Some(first), Some(last)) = (committed.first(), committed.last()) {
            self.emit_committed(first.index, last.index);
        }
        for read in read_states {
            self.emit_read_ready(read.index, &read.request_ctx);
        }
    }

    /// Emits the entries and the vote in `ready`. Returns whether there are any.
    fn append(&mut self, ready: &mut Ready) -> bool {
        let vote = ready.hs().map(|state| Vote { view: View(state.term), voted_for: node(state.vote) });
        let vote = vote.filter(|vote| *vote != self.reported_vote);
        let entries = ready.take_entries();
        let syncs = vote.is_some() || !entries.is_empty();
        assert_eq!(syncs, ready.must_sync(), "the engine and we agree on what must be synced");
        if !syncs {
            return false;
        }
        self.reported_vote = vote.unwrap_or(self.reported_vote);
        let range = entries.first().map(|first| (first.index, first.index + entries.len() as u64 - 1));
        let log = &mut self.raw.mut_store().log;
        let truncate_from = log.append(entries).map(LogIndex);
        let records = range.map_or_else(Vec::new, |(from, to)| log.records(from, to));
        if let Some(from) = truncate_from {
            self.effects.push_back(Effect::Truncated { from });
        }
        let truncate_from = truncate_from.or(self.discarded_from.take());
        self.effects.push_back(Effect::Append(Append { number: ready.number(), truncate_from, records, vote }));
        true
    }

    fn emit_role_change(&mut self) {
        let told = (self.role(), self.view(), self.leader());
        if told == self.reported_role {
            return;
        }
        self.reported_role = told;
        let (role, view, leader) = told;
        if role != Role::Leader {
            self.raw.mut_store().log.forget_fetched();
        }
        self.effects.push_back(Effect::RoleChanged { role, view, leader });
    }

    fn emit_committed(&mut self, first: u64, last: u64) {
        let records = self.raw.store().log.records(first, last);
        let changes: Vec<_> =
            records.iter().filter(|record| record.kind == EntryKind::Configuration).cloned().collect();
        self.note_committed(&records);
        self.effects.push_back(Effect::Committed { records });
        for record in changes {
            self.apply_change(&record);
        }
        self.raw.advance_apply_to(last);
        self.raw.mut_store().log.release(last);
    }

    fn emit_read_ready(&mut self, index: u64, context: &[u8]) {
        let Some(read) = read_context(context) else { return };
        let contexts = self.reads.answered(read).into_iter();
        self.effects.extend(contexts.map(|context| Effect::ReadReady { context, index: LogIndex(index) }));
        if let Some(question) = self.reads.open() {
            self.raw.read_index(context_bytes(Some(question)).to_vec());
        }
    }

    /// Sends messages whose state is synced.
    pub(crate) fn send_synced(&mut self, messages: &[Message]) {
        let asks = |message: &&Message| message.msg_type == MessageType::MsgRequestVote;
        if let Some(message) = messages.iter().find(asks) {
            self.asked = Some(View(message.term));
        }
        self.send(messages);
    }

    /// Sends `messages`. Identical appends to several followers share one encoding.
    fn send(&mut self, messages: &[Message]) {
        let mut shared: Option<(&Message, Bytes)> = None;
        for message in messages {
            self.acks.sent(message);
            let bytes = match &shared {
                Some((other, bytes)) if same_append(other, message) => bytes.clone(),
                _ => {
                    let Some(bytes) = from_engine(message).as_ref().map(PeerMessage::to_bytes) else { continue };
                    if message.msg_type == MessageType::MsgAppend {
                        shared = Some((message, bytes.clone()));
                    }
                    bytes
                }
            };
            self.effects.push_back(Effect::Send { to: NodeId(message.to), bytes });
        }
    }

    /// Sends records from the ledger to the followers that need them. [`Flow`](crate::flow::Flow) sends the rest.
    ///
    /// The engine would do this in `on_entries_fetched`, once for each request. But it repeats the request with every
    /// proposal, so this uses the progress of each follower instead.
    pub(crate) fn send_fetched(&mut self) {
        for follower in self.configuration.members().collect::<Vec<_>>() {
            if follower != self.id && self.waits_for_fetched(follower) {
                self.raw.raft.send_append(follower.0);
            }
        }
    }

    fn waits_for_fetched(&self, follower: NodeId) -> bool {
        let log = &self.raw.store().log;
        self.raw.raft.prs().get(follower.0).is_some_and(|progress| {
            !progress.is_paused() && log.slot(progress.next_idx).is_none() && log.holds(progress.next_idx)
        })
    }
}

/// Whether a follower's message may be sent before the sync: only heartbeat responses.
///
/// A heartbeat response says that this node has not reached a later view than the leader. A vote in a later view was
/// synced before it was sent, so a crash cannot invalidate the response. The response does not mention entries. So a
/// slow disk neither deposes a leader (CheckQuorum) nor delays reads (ReadIndex).
fn needs_no_sync(message: &Message) -> bool {
    message.msg_type == MessageType::MsgHeartbeatResponse
}

/// Whether two appends of one leader have the same content. Within a view its log only grows, so the same position and
/// length mean the same entries.
fn same_append(a: &Message, b: &Message) -> bool {
    let place = |m: &Message| (m.msg_type, m.term, m.index, m.log_term, m.commit, m.entries.len());
    a.msg_type == MessageType::MsgAppend && place(a) == place(b)
}
