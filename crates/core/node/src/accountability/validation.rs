//! Decides which blocks a node executes again.
//!
//! A validator executes every block before it acknowledges it. No commit waits for that, because it counts in no quorum. A
//! follower does the same with a random sample, and rejects an invalid block. Later appends wait meanwhile.
//!
//! Usually a block is committed before a validator accuses its signer, and the voters need the state before it to confirm that.
//! So their workers keep two earlier states, from which they can apply the blocks that consensus still has in memory.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use bytes::Bytes;
use rand_chacha::rand_core::Rng;
use synod_consensus::{NewEntries, RETAINED_BYTES_MAX, Summary};
use synod_ledger::{BlockHeader, BlockKind};
use synod_misbehaviour::EntryRef;
use synod_types::boundary::LogRecord;
use synod_types::limits::PEER_MESSAGE_BYTES_MAX;
use synod_types::{Digest, LogIndex, NodeId, Seqno, Time};
use synod_worker::{KEPT_STATES_MAX, ToWorker};

use crate::context::Context;
use crate::event::Action;
use crate::event::reexecution::{Purpose, Reexecuted, Reexecution, Step};
use crate::log::chain::Position;
use crate::peer::ConsensusMessage;

/// The executions in progress, and what they need.
#[derive(Default)]
pub struct Validation {
    /// Whether a sample is being executed.
    is_sampling: bool,
    /// The append with that sample, and later ones, with their senders.
    waiting: VecDeque<(NodeId, ConsensusMessage)>,
    waiting_bytes: usize,
    /// The chain after the last entry of the last sampled append.
    sampled: Digest,
    /// The chains after the invalid blocks in the last sample that had any.
    invalid: BTreeSet<Digest>,
    /// Whether an accusation is being checked.
    is_confirming: bool,
    /// Peers that have accused a valid block. Each could otherwise keep it busy.
    refuted: BTreeSet<NodeId>,
    /// The states that the worker keeps, oldest first.
    kept: VecDeque<Kept>,
    /// The size of the blocks since the last one.
    grown: usize,
}

/// A state that the worker keeps.
#[derive(Clone, Copy, Debug)]
struct Kept {
    /// The first entry after it.
    next: LogIndex,
    seqno: Seqno,
    time: Time,
}

/// What to do with an append.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// Pass it to the engine.
    Accept,
    /// It returns after the execution of a sample.
    Wait,
    /// Its sender has signed the invalid block at this index.
    Reject(LogIndex),
}

/// The most bytes of appends that wait for a sample: two of the largest. The leader sends dropped ones again.
const WAITING_APPEND_BYTES_MAX: usize = 2 * PEER_MESSAGE_BYTES_MAX;

/// After how many bytes of blocks the worker keeps another state. The blocks since the older one must still be in memory.
const KEEP_EVERY_BYTES: usize = RETAINED_BYTES_MAX / (KEPT_STATES_MAX + 1);

/// After how much time it does so, because an old state keeps replaced files of history on disk.
const KEEP_EVERY: Duration = Duration::from_secs(60);

impl Validation {
    /// Queues an append while a sample is being executed. Returns whether `message` is one.
    pub fn delays(&mut self, from: NodeId, message: &ConsensusMessage) -> bool {
        let delays = self.is_sampling && matches!(Summary::of(&message.bytes), Summary::Append { .. });
        if delays && self.waiting_bytes + message.bytes.len() <= WAITING_APPEND_BYTES_MAX {
            self.waiting_bytes += message.bytes.len();
            self.waiting.push_back((from, message.clone()));
        }
        delays
    }

    /// Decides on an append of `from` whose new `entries` are checked in all other respects.
    pub fn validate(&mut self, cx: &mut Context, from: NodeId, entries: &NewEntries, message: &Bytes) -> Verdict {
        let is_validator = cx.governance.is_validator(cx.id);
        let percent = match cx.governance.learners().contains(&cx.id) {
            true => 100 * u32::from(is_validator),
            false => cx.governance.sample_percent(),
        };
        if percent == 0 || entries.records.is_empty() {
            return Verdict::Accept;
        }
        let checked = |record: &LogRecord| {
            cx.log.chain.checked(record.index, record.view).expect("the entries were just checked")
        };
        let positions: Vec<_> = entries.records.iter().map(checked).collect();
        // A quorum may have committed an invalid block, so a validator keeps it, and so does a follower of a later leader.
        let is_rejected = |position: &&&Position| {
            !is_validator
                && self.invalid.contains(&position.tip.chain)
                && position.block.as_ref().is_some_and(|block| block.header.signer == from)
        };
        if let Some(rejected) = positions.iter().find(is_rejected) {
            return Verdict::Reject(rejected.tip.index);
        }
        let end = positions.last().expect("there are entries").tip.chain;
        if self.sampled == end {
            return Verdict::Accept;
        }
        // The leader cannot predict the sample.
        let mut draw = |position: &Position| is_application(position) && cx.rng.next_u32() % 100 < percent;
        let mut new: Vec<_> = positions.into_iter().map(|position| (position, draw(position))).collect();
        let Some(last) = new.iter().rposition(|(_, is_checked)| *is_checked) else { return Verdict::Accept };
        new.truncate(last + 1);
        let earlier = cx.log.chain.uncommitted().take_while(|position| position.tip.index <= entries.after);
        let steps = earlier.map(|position| (position, false)).chain(new);
        let steps = steps.map(|(position, is_checked)| Step {
            record: position.record.clone(),
            content: position.content.clone(),
            is_checked,
        });
        let steps = steps.collect();
        (self.is_sampling, self.sampled) = (true, end);
        self.waiting_bytes += message.len();
        self.waiting.push_front((from, ConsensusMessage::bare(message.clone())));
        reexecute(cx, Purpose::Sample, cx.log.chain.committed().tip.seqno, steps);
        Verdict::Wait
    }

    /// Checks the accusation that the block with this header is invalid, if this log has the block and the state before it.
    pub(super) fn confirm(&mut self, cx: &mut Context, accuser: NodeId, header: &BlockHeader) {
        let is_own =
            header.kind == BlockKind::Application && cx.entry_at(header.index) == Some(EntryRef::of_block(header));
        if !is_own || self.is_confirming || self.refuted.contains(&accuser) {
            return;
        }
        let tip = &cx.log.chain.committed().tip;
        let committed = Kept { next: tip.index.next(), seqno: tip.seqno, time: tip.time };
        let Some(base) = self.kept.iter().copied().chain([committed]).rfind(|kept| kept.next <= header.index) else {
            return;
        };
        let step =
            |index| Some(Step { record: cx.record_at(index)?, content: None, is_checked: index == header.index });
        if let Some(steps) = (base.next.0..=header.index.0).map(LogIndex).map(step).collect() {
            self.is_confirming = true;
            reexecute(cx, Purpose::Confirm { accuser }, base.seqno, steps);
        }
    }

    /// Notes the result of an execution.
    pub fn on_reexecuted(&mut self, Reexecuted { purpose, invalid, confirmed, is_interrupted }: Reexecuted) {
        match purpose {
            Purpose::Confirm { accuser } => {
                self.is_confirming = false;
                self.refuted.extend((confirmed > 0).then_some(accuser));
            }
            Purpose::Sample => {
                self.is_sampling = false;
                if is_interrupted {
                    // Otherwise, a leader could escape the check with a call that crashes the worker.
                    self.sampled = Digest::default();
                }
                // A leader that has only used a wrong speculation stays, and cannot take its block back. To reject that block would
                // stop the network.
                let of_leader = || invalid.iter().filter(|(_, follower)| follower.is_none());
                if of_leader().next().is_some() {
                    self.invalid = of_leader().map(|(block, _)| EntryRef::of_block(&block.header).chain).collect();
                }
            }
        }
    }

    /// Removes the oldest waiting append with its sender, unless a sample is being executed.
    pub fn next_append(&mut self) -> Option<(NodeId, ConsensusMessage)> {
        if self.is_sampling {
            return None;
        }
        let (from, message) = self.waiting.pop_front()?;
        self.waiting_bytes -= message.bytes.len();
        Some((from, message))
    }

    /// Has the worker keep its state before the committed block `position`, if that is due.
    pub fn keep_state(&mut self, cx: &mut Context, position: &Position) {
        if !cx.governance.has_checkers() {
            return;
        }
        let time = position.tip.time;
        if self.grown >= KEEP_EVERY_BYTES || self.kept.back().is_none_or(|last| time.since(last.time) >= KEEP_EVERY) {
            if self.kept.len() == KEPT_STATES_MAX {
                self.kept.pop_front();
            }
            self.kept.push_back(Kept {
                next: position.record.index,
                seqno: Seqno(position.record.first_seqno.0 - 1),
                time,
            });
            self.grown = 0;
            cx.actions.push_back(Action::Worker(ToWorker::Keep));
        }
        self.grown += position.record.payload.len();
    }
}

fn reexecute(cx: &mut Context, purpose: Purpose, base: Seqno, mut steps: Vec<Step>) {
    steps.retain(|step| step.record.count > 0);
    let (ring, adapters) = (cx.log.seals.ring.clone(), cx.governance.adapters().to_vec());
    cx.actions.push_back(Action::Reexecute(Reexecution { purpose, base, steps, ring, adapters }));
}

fn is_application(position: &Position) -> bool {
    position.block.as_ref().is_some_and(|block| block.header.kind == BlockKind::Application)
}
