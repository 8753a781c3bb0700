//! Decides which blocks a node executes again.
//!
//! A validator executes every block before it acknowledges it. No commit waits for that, because it counts in no quorum. A
//! follower does the same with a random sample, and rejects an invalid block. Later appends wait meanwhile.
//!
//! With co-signatures, a voter executes every block that has no certificate yet, and rejects an invalid one. It
//! executes the uncommitted blocks on its disk before it co-signs them, because the host may have added them.
//!
//! Usually a block is committed before a validator accuses its signer, and the voters need the state before it to confirm that.
//! So their workers keep two earlier states, from which they can apply the blocks that consensus still has in memory.

use std::collections::{BTreeMap, BTreeSet, HashSet, VecDeque};
use std::time::Duration;

use bytes::Bytes;
use rand_chacha::rand_core::Rng;
use synod_consensus::{NewEntries, RETAINED_BYTES_MAX, Summary};
use synod_governance::{Tables, settings_decided};
use synod_ledger::{BlockHeader, BlockKind};
use synod_misbehaviour::EntryRef;
use synod_types::limits::PEER_MESSAGE_BYTES_MAX;
use synod_types::{Digest, LogIndex, NodeId, Seqno, Time};
use synod_worker::{KEPT_STATES_MAX, ToWorker};

use crate::commit_rule::Executions;
use crate::context::Context;
use crate::event::Action;
use crate::event::comparison::Requirements;
use crate::event::reexecution::{Purpose, Reexecuted, Reexecution, Step};
use crate::log::certification::UNRECORDED_MAX;
use crate::log::chain::{Chain, Position};
use crate::peer::ConsensusMessage;
use crate::precautions::Precaution;
use crate::requests::signatures::repeats;
use crate::requests::table::RequestTable;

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
    /// The chains after the last blocks that gave the recorded results, by index.
    executed: BTreeMap<LogIndex, Digest>,
    /// Whether an accusation is being checked.
    is_confirming: bool,
    /// Peers that have accused a valid block. Each could otherwise keep it busy.
    refuted: BTreeSet<NodeId>,
    /// The states that the worker keeps, oldest first.
    kept: VecDeque<Kept>,
    /// The size of the blocks since the last one.
    grown: usize,
    /// What the blocks since the oldest kept state had to meet, by the first block to which each entry applies.
    required: BTreeMap<LogIndex, Requirements>,
}

/// A state that the worker keeps.
#[derive(Clone, Copy, Debug)]
struct Kept {
    /// The first entry after it.
    next: LogIndex,
    seqno: Seqno,
    time: Time,
    /// When the worker drops it, by this node's clock; `None` until the end of the current event.
    released_at: Option<Time>,
}

/// An append whose new entries are checked in all other respects.
#[derive(Clone, Copy)]
pub struct CheckedAppend<'a> {
    /// Its sender.
    pub from: NodeId,
    /// The new entries.
    pub entries: &'a NewEntries,
    /// The whole message.
    pub message: &'a Bytes,
    /// Whether the worker's tip is the end of the log.
    pub has_layers: bool,
}

/// What to do with an append.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// Pass it to the engine.
    Accept,
    /// It returns after the execution of a sample.
    Wait,
    /// The block at this index is invalid.
    Reject(LogIndex),
}

/// The most bytes of appends that wait for a sample: two of the largest. The leader sends dropped ones again.
const WAITING_APPEND_BYTES_MAX: usize = 2 * PEER_MESSAGE_BYTES_MAX;

/// The most executed blocks that a node remembers: more than may be uncommitted. It executes a forgotten one again.
const EXECUTED_MAX: usize = 2 * UNRECORDED_MAX as usize;

/// After how many bytes of blocks the worker keeps another state. The blocks since the older one must still be in memory.
const KEEP_EVERY_BYTES: usize = RETAINED_BYTES_MAX / (KEPT_STATES_MAX + 1);

/// After how much time it does so, because an old state keeps replaced files of history on disk.
const KEEP_EVERY: Duration = Duration::from_secs(60);

/// How long a deletion of old history waits for a kept state, also if no block follows.
const KEPT_TIME_MAX: Duration = KEEP_EVERY.saturating_mul(KEPT_STATES_MAX as u32);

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

    /// Decides on an append.
    pub fn validate(&mut self, cx: &mut Context, table: &mut RequestTable, append: CheckedAppend<'_>) -> Verdict {
        let CheckedAppend { from, entries, message, has_layers } = append;
        let chain = &cx.log().chain;
        let positions: Vec<_> = checked(chain, entries).collect();
        let Some(end) = positions.last() else { return Verdict::Accept };
        let (is_learner, is_validator) =
            (cx.governance().learners().contains(&cx.id()), cx.governance().is_validator(cx.id()));
        let percent = if is_learner { 100 * u32::from(is_validator) } else { cx.governance().sample_percent() };
        let certified = end.certification.recorded().index;
        let vouches_for = |position: &Position| !is_learner && position.takes(Precaution::ExecuteEveryBlock);
        let must_execute = |position: &Position| vouches_for(position) && position.tip.index > certified;
        // A quorum may have committed an invalid block, so a validator keeps it, and so does a follower of a later leader.
        let may_reject = |position: &Position| match vouches_for(position) {
            true => must_execute(position),
            false => !is_learner && position.block.as_ref().is_some_and(|block| block.header.signer == from),
        };
        let repeating = first_repeating(chain, table, entries.after, &positions);
        let is_invalid =
            |position: &Position| self.invalid.contains(&position.tip.chain) || repeating == Some(position.tip.index);
        if let Some(rejected) = positions.iter().find(|position| may_reject(position) && is_invalid(position)) {
            return Verdict::Reject(rejected.tip.index);
        }
        if self.sampled == end.tip.chain {
            return Verdict::Accept;
        }
        let end = end.tip.chain;
        // Whether to execute a block; `None` leaves it to chance, so that the leader cannot predict the sample.
        let decide = |position: &Position| match is_application(position) {
            true if vouches_for(position) => Some(must_execute(position)),
            true if percent > 0 => None,
            _ => Some(false),
        };
        let decided: Vec<_> = positions.into_iter().map(decide).collect();
        let mut draw = || cx.generator().next_u32() % 100 < percent;
        let are_checked: Vec<_> = decided.into_iter().map(|decided| decided.unwrap_or_else(&mut draw)).collect();
        let Some(last) = are_checked.iter().rposition(|is_checked| *is_checked) else { return Verdict::Accept };

        let chain = &cx.log().chain;
        let new = checked(chain, entries).zip(are_checked).take(last + 1);
        let base = if has_layers && entries.after == chain.last().tip.index { chain.last() } else { chain.committed() };
        let earlier = chain.uncommitted().filter(|it| (base.tip.index.next()..=entries.after).contains(&it.tip.index));
        let steps = earlier.map(|position| (position, false)).chain(new).map(step).collect();
        (self.is_sampling, self.sampled) = (true, end);
        self.waiting_bytes += message.len();
        self.waiting.push_front((from, ConsensusMessage::bare(message.clone())));
        reexecute(cx, Purpose::Sample, base.tip.seqno, steps);
        Verdict::Wait
    }

    fn is_unchecked(&self, position: &Position) -> bool {
        // Blocks that this process has sealed have no content.
        is_application(position)
            && position.content.is_some()
            && position.takes(Precaution::ExecuteEveryBlock)
            && self.executed.get(&position.tip.index) != Some(&position.tip.chain)
    }

    /// Checks the accusation that the block with this header is invalid, if this log has the block and the state before it.
    pub(super) fn confirm(&mut self, cx: &mut Context, accuser: NodeId, header: &BlockHeader) {
        let is_own =
            header.kind == BlockKind::Application && cx.entry_at(header.index) == Some(EntryRef::of_block(header));
        if !is_own || self.is_confirming || self.refuted.contains(&accuser) {
            return;
        }
        let tip = &cx.log().chain.committed().tip;
        let committed = Kept { next: tip.index.next(), seqno: tip.seqno, time: tip.time, released_at: None };
        let Some(base) = self.kept.iter().copied().chain([committed]).rfind(|kept| kept.next <= header.index) else {
            return;
        };
        // A check without the block's tables would miss a forged request, and so refute a true accuser.
        let Some(required) = self.requirements_of(cx, header.index) else { return };
        let step = |index| {
            Some(Step {
                record: cx.record_at(index)?,
                content: None,
                is_checked: index == header.index,
                required: required.clone(),
            })
        };
        if let Some(steps) = (base.next.0..=header.index.0).map(LogIndex).map(step).collect() {
            self.is_confirming = true;
            reexecute(cx, Purpose::Confirm { accuser }, base.seqno, steps);
        }
    }

    /// What the block at `index` had to meet, if this node still knows that.
    fn requirements_of(&self, cx: &Context, index: LogIndex) -> Option<Requirements> {
        match cx.log().chain.at(index) {
            Some(position) => Some(requirements(position)),
            None => self.required.range(..=index).next_back().map(|(_, required)| required.clone()),
        }
    }

    /// Notes the result of an execution.
    pub fn on_reexecuted(&mut self, Reexecuted { purpose, invalid, confirmed, is_interrupted, valid, .. }: Reexecuted) {
        match purpose {
            Purpose::Confirm { accuser } => {
                self.is_confirming = false;
                self.refuted.extend((confirmed > 0).then_some(accuser));
            }
            Purpose::Answer => {}
            Purpose::Sample => {
                self.is_sampling = false;
                self.executed.extend(valid);
                while self.executed.len() > EXECUTED_MAX {
                    self.executed.pop_first();
                }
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
        if !cx.governance().has_checkers() {
            self.required.clear();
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
                released_at: None,
            });
            self.grown = 0;
            self.required = self.required.split_off(&self.kept[0].next);
            self.required.insert(position.record.index, requirements(position));
            cx.emit(Action::Worker(ToWorker::Keep));
        }
        let last = self.required.values().next_back();
        if position.events.is_some()
            || last.is_none_or(|last| last.cosigners.as_ref() != position.certification.cosigners())
        {
            self.required.insert(position.record.index, requirements(position));
        }
        self.grown += position.record.payload.len();
    }

    /// Has the worker drop the states that it has kept for [`KEPT_TIME_MAX`], once the network deletes old history.
    pub fn release_states(&mut self, now: Time, cx: &mut Context) {
        for kept in &mut self.kept {
            kept.released_at.get_or_insert(now.after(KEPT_TIME_MAX));
        }
        let is_expired = |kept: &mut Kept| kept.released_at.is_some_and(|released_at| released_at <= now);
        while let Some(oldest) = self.kept.pop_front_if(|oldest| is_expired(oldest) && has_horizon(cx)) {
            cx.emit(Action::Worker(ToWorker::Release { upto: oldest.seqno }));
        }
    }
}

impl Executions for Validation {
    fn execute_log(&mut self, cx: &mut Context, table: &mut RequestTable, index: LogIndex) -> bool {
        if self.is_sampling {
            return false;
        }
        let (chain, committed) = (&cx.log().chain, &cx.log().chain.committed().tip);
        let positions: Vec<_> = chain.uncommitted().take_while(|position| position.tip.index <= index).collect();
        let is_invalid = positions.iter().any(|position| self.invalid.contains(&position.tip.chain));
        if !is_invalid && first_repeating(chain, table, committed.index, &positions).is_none() {
            let steps = positions.into_iter().map(|position| step((position, self.is_unchecked(position)))).collect();
            self.is_sampling = true;
            reexecute(cx, Purpose::Sample, committed.seqno, steps);
        }
        true
    }

    fn has_executed(&self, cx: &Context, index: LogIndex) -> bool {
        !cx.log().chain.uncommitted().any(|position| position.tip.index <= index && self.is_unchecked(position))
    }
}

fn has_horizon(cx: &Context) -> bool {
    let tables = Tables::new(&cx.log().chain.committed().tables);
    tables.horizon().expect("governance has read and written the tables").is_some()
}

/// The positions of the new `entries`.
fn checked<'c>(chain: &'c Chain, entries: &NewEntries) -> impl Iterator<Item = &'c Position> {
    entries
        .records
        .iter()
        .map(|record| chain.checked(record.index, record.view).expect("the entries were just checked"))
}

/// The first of the `new` entries that repeats a signed request. They follow the entry `after` of `chain`.
fn first_repeating(chain: &Chain, table: &mut RequestTable, after: LogIndex, new: &[&Position]) -> Option<LogIndex> {
    let content =
        |position: &'_ Position| position.content.clone().filter(|readable| !readable.content.signed.is_empty());
    new.iter().find_map(|position| content(position))?;
    // The table may have later entries, which these replace.
    let (upto, mut seen) = (chain.at(after)?.tip.seqno, HashSet::new());
    for earlier in chain.uncommitted().take_while(|position| position.tip.index <= after).filter_map(content) {
        repeats(&earlier.content, &mut seen, |_, _| false);
    }
    let repeating = new.iter().find(|position| {
        let is_older = |actor, id| {
            let key = table.key(actor, id);
            table.had(key, upto, position.age)
        };
        content(position).is_some_and(|readable| repeats(&readable.content, &mut seen, is_older))
    });
    repeating.map(|position| position.tip.index)
}

fn step((position, is_checked): (&Position, bool)) -> Step {
    let (record, content) = (position.record.clone(), position.content.clone());
    Step { record, content, is_checked, required: requirements(position) }
}

/// An application block changes no tables, so those after it are also those before it.
fn requirements(position: &Position) -> Requirements {
    let cosigners = position.certification.cosigners().cloned();
    Requirements { tables: position.tables.clone(), mode: position.mode, cosigners }
}

fn reexecute(cx: &mut Context, purpose: Purpose, base: Seqno, mut steps: Vec<Step>) {
    steps.retain(|step| step.record.count > 0);
    let mut adapters = cx.governance().adapters().to_vec();
    // The blocks may use an adapter whose addition this node has not committed yet.
    if let Some(Requirements { tables, .. }) = steps.last().map(|step| &step.required)
        && settings_decided(tables).count() > adapters.len()
    {
        adapters = Tables::new(tables).adapter_names().expect("governance has read and written the tables");
        // Without that adapter, this node would accuse an honest leader. It stops once the addition is committed.
        if cx.lacks_adapter(&adapters) {
            steps.clear();
        }
    }
    let ring = cx.log().seals.ring.clone();
    let verifier = cx.verifier().clone();
    cx.emit(Action::Reexecute(Reexecution { purpose, base, steps, ring, verifier, adapters, request: None }));
}

fn is_application(position: &Position) -> bool {
    position.kind() == Some(BlockKind::Application)
}
