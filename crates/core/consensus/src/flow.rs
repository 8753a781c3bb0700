//! Limits what a leader has in flight to each follower, in bytes.
//!
//! The engine counts messages, whatever their size. It also takes each heartbeat response as a reason to send entries: more of
//! them to a follower that replicates, and the same again to one that it probes (`handle_heartbeat_response`). Heartbeats overtake
//! appends, so that would fill the queue of a slow link with copies. Instead:
//!
//! - The engine may send one append at a time, and only while the follower's bytes are below the limit.
//! - A follower at the limit gets an append without entries. It travels behind the others, and is rejected if they were lost.
//! - A probe has no large entries. They follow once the follower has accepted it.
//! - After such a probe, one append must be acknowledged before more follow. A follower that still lacks keys drops them all.

use std::collections::{BTreeMap, VecDeque};

use raft::eraftpb::{Message, MessageType};
use raft::{ProgressState, Raft, StateRole};

use crate::storage::LogStorage;

/// The appends with entries that each follower has not acknowledged.
#[derive(Debug, Default)]
pub(crate) struct Flow {
    followers: BTreeMap<u64, InFlight>,
}

#[derive(Debug, Default)]
struct InFlight {
    /// The last index and the size of each append.
    appends: VecDeque<(u64, usize)>,
    bytes: usize,
    /// Whether the follower has stored no entry since it accepted a probe.
    is_on_trial: bool,
}

impl InFlight {
    fn is_full(&self) -> bool {
        let appends_max = if self.is_on_trial { 1 } else { APPENDS_IN_FLIGHT_MAX };
        self.bytes >= APPEND_BYTES_IN_FLIGHT_MAX || self.appends.len() >= appends_max
    }
}

impl Flow {
    /// Accounts for the engine's new `messages`, and removes large entries from probes.
    pub fn note_sent(&mut self, raft: &Raft<LogStorage>, messages: &mut [Message]) {
        for append in messages.iter_mut().filter(|message| message.msg_type == MessageType::MsgAppend) {
            let (Some(last), Some(progress)) = (append.entries.last(), raft.prs().get(append.to)) else { continue };
            let bytes = append.entries.iter().map(|entry| entry.data.len()).sum();
            if progress.state == ProgressState::Replicate {
                let in_flight = self.followers.entry(append.to).or_default();
                in_flight.appends.push_back((last.index, bytes));
                in_flight.bytes += bytes;
            } else if bytes > PROBE_BYTES_MAX {
                append.clear_entries();
                // Otherwise the follower may take it for an announcement, and not respond: see `acks.rs`.
                append.commit = append.commit.min(append.index - 1);
            }
        }
    }

    /// Lets the engine send one more append to each follower that is below the limit.
    pub fn refill(&mut self, raft: &mut Raft<LogStorage>) {
        if raft.state != StateRole::Leader {
            return self.followers.clear();
        }
        let (own, last) = (raft.id, raft.raft_log.last_index());
        self.followers.retain(|follower, _| raft.prs().get(*follower).is_some());
        let mut behind = Vec::new();
        for (follower, progress) in raft.mut_prs().iter_mut().filter(|(node, _)| **node != own) {
            let in_flight = self.followers.entry(*follower).or_default();
            let is_probed = progress.state != ProgressState::Replicate;
            let before = in_flight.appends.len();
            while let Some((_, bytes)) =
                in_flight.appends.pop_front_if(|(last, _)| is_probed || *last <= progress.matched)
            {
                in_flight.bytes -= bytes;
                in_flight.is_on_trial = false;
            }
            progress.ins.free_to(u64::MAX);
            progress.ins.set_cap(usize::from(!in_flight.is_full()));
            if !is_probed && !in_flight.is_full() && progress.next_idx <= last {
                behind.push((*follower, progress.next_idx, in_flight.appends.len() < before));
            }
        }
        for (follower, next, has_acknowledged) in behind {
            // For other entries, this requests a read of the ledger. One that fails must not be repeated at once.
            if has_acknowledged || raft.store().log.holds(next) {
                raft.send_append(follower);
            }
        }
    }

    /// Completes the engine's handling of a follower's response of the current view. `accepted` is the index that it acknowledges,
    /// or `None` for the response to a heartbeat.
    pub fn on_response(&mut self, raft: &mut Raft<LogStorage>, follower: u64, accepted: Option<u64>) {
        let Some(progress) = raft.mut_prs().get_mut(follower) else { return };
        match (progress.state, accepted) {
            // The engine ends probing only when an acknowledgement is news. That of a probe without entries may not be.
            (ProgressState::Probe, Some(index)) if index == progress.matched && index + 1 == progress.next_idx => {
                progress.become_replicate();
                self.followers.entry(follower).or_default().is_on_trial = true;
            }
            (ProgressState::Replicate, None) if self.followers.get(&follower).is_some_and(InFlight::is_full) => {
                let index = progress.next_idx - 1;
                raft.msgs.push(empty_append(raft, follower, index));
            }
            _ => {}
        }
    }
}

/// Probes the followers that wait for the entry `unreadable`. The engine sends them nothing without it. So it would never learn that
/// they have meanwhile copied a snapshot, and no longer need an entry that all nodes have deleted.
pub(crate) fn probe_without_entries(raft: &mut Raft<LogStorage>, unreadable: u64) {
    let waiting = raft.prs().iter().filter(|(node, progress)| **node != raft.id && progress.next_idx == unreadable);
    let mut probes: Vec<_> = waiting.map(|(follower, _)| empty_append(raft, *follower, unreadable - 1)).collect();
    probes.sort_unstable_by_key(|probe| probe.to);
    for mut probe in probes {
        // As in `note_sent`, this must not look like an announcement.
        probe.commit = probe.commit.min(probe.index - 1);
        raft.msgs.push(probe);
    }
}

/// An append without entries, which follows the entry `index`.
fn empty_append(raft: &Raft<LogStorage>, follower: u64, index: u64) -> Message {
    Message {
        msg_type: MessageType::MsgAppend,
        to: follower,
        from: raft.id,
        term: raft.term,
        index,
        log_term: raft.raft_log.term(index).expect("the log knows the view of each entry"),
        commit: raft.raft_log.committed,
        ..Message::default()
    }
}

/// The most bytes of entries in flight to one follower, plus one append: 200 ms at 640 Mbit/s.
const APPEND_BYTES_IN_FLIGHT_MAX: usize = 16 << 20;

/// The most appends in flight to one follower: enough for a leader that closes a block each millisecond during a sync of 100 ms.
const APPENDS_IN_FLIGHT_MAX: usize = 128;

/// The most bytes of entries in a probe, which is repeated with each heartbeat: the first entries of a view fit.
const PROBE_BYTES_MAX: usize = 16 << 10;
