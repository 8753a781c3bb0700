//! The synced end of this node's log, and its announcement to peers, together with [`crate::requests::disk_space`].
//!
//! Only the leader sees an acknowledgement, and no other node sees what the leader counts for its own disk. So each
//! node announces its synced end to all others shortly after. Peers can then detect a rollback even if the former
//! leader is gone or was rolled back itself. The announcement is signed: see [`crate::accountability::statements`].
//!
//! In a large network, each announcement goes to a few peers in turn, until all know the end. So a node's work does not grow with
//! the number of nodes, but the time until all of them remember an entry does.

use std::collections::VecDeque;
use std::time::Duration;

use synod_types::boundary::Ticket;
use synod_types::{LogIndex, NodeId, Time, View};

/// How long after a sync the announcement is sent: long enough that it costs little under load.
/// Until then only the leader knows of an acknowledgement.
pub const ANNOUNCE_DELAY: Duration = Duration::from_millis(100);

/// How long after an announcement to repeat it. If one is lost, the leader may refuse writes for lack of disk space, and
/// without writes there is nothing new to announce.
pub const REPEAT_DELAY: Duration = Duration::from_secs(2);

/// The index and the view of the last entry of a log.
pub type LogEnd = (LogIndex, View);

/// The synced end of the log, and the ends of pending appends.
#[derive(Debug)]
pub struct Synced {
    end: LogEnd,
    under_way: VecDeque<((Ticket, u64), LogEnd)>,
    last_ticket: Ticket,
    /// The number of the engine's last append, and of the last one on disk. Tickets also count writes of the vote record alone.
    numbers: (u64, u64),
    announced: LogEnd,
    announce_at: Option<Time>,
    /// The peer that was told last.
    turn: Option<NodeId>,
    /// How many peers were told since the last news.
    told: usize,
}

impl Synced {
    /// A log that was read from disk up to `end`.
    pub const fn new(end: LogEnd) -> Self {
        Self {
            end,
            under_way: VecDeque::new(),
            last_ticket: Ticket(0),
            numbers: (0, 0),
            announced: end,
            announce_at: None,
            turn: None,
            told: 0,
        }
    }

    /// The last entry that is synced and not about to be truncated.
    pub const fn end(&self) -> LogEnd {
        self.end
    }

    /// Notes the engine's pending append `number`, after which the log ends at `end`. Returns its ticket.
    pub fn appended(&mut self, number: u64, end: LogEnd) -> Ticket {
        assert!(number >= self.numbers.0, "the engine numbers its appends in order");
        self.last_ticket = Ticket(self.last_ticket.0 + (number - self.numbers.0).max(1));
        self.numbers.0 = number;
        self.under_way.push_back(((self.last_ticket, number), end));
        self.last_ticket
    }

    /// Notes a pending write without entries. Returns its ticket.
    pub fn written(&mut self) -> Ticket {
        self.appended(self.numbers.0, self.under_way.back().map_or(self.end, |(_, end)| *end))
    }

    /// Lets the write `ticket` stand for the engine's append `number`. Returns false unless it is the last one, and pending.
    pub fn adopt(&mut self, ticket: Ticket, number: u64, end: LogEnd) -> bool {
        let Some(last) = self.under_way.back_mut().filter(|((last, _), _)| *last == ticket) else { return false };
        *last = ((ticket, number), end);
        self.numbers.0 = number;
        true
    }

    /// The number of the engine's last append that is on disk.
    pub const fn persisted_number(&self) -> u64 {
        self.numbers.1
    }

    /// The ticket of the oldest write that is not on disk.
    pub fn oldest_pending(&self) -> Option<Ticket> {
        self.under_way.front().map(|((ticket, _), _)| *ticket)
    }

    /// The ticket of the last append.
    pub const fn last_ticket(&self) -> Ticket {
        self.last_ticket
    }

    /// Notes that all entries after `end` are about to be truncated.
    pub fn cut(&mut self, end: LogEnd) {
        let ends = self.under_way.iter_mut().map(|(_, later)| later).chain([&mut self.end]);
        ends.filter(|later| later.0 > end.0).for_each(|later| *later = end);
    }

    /// The append `ticket` and all earlier ones are on disk. Returns whether there is something new to announce.
    pub fn persisted(&mut self, ticket: Ticket) -> bool {
        while let Some(((_, number), end)) = self.under_way.pop_front_if(|((waiting, _), _)| *waiting <= ticket) {
            (self.end, self.numbers.1) = (end, number);
        }
        self.end != self.announced
    }

    /// Schedules the announcement of news for `time`, unless one is scheduled earlier.
    pub fn announce_by(&mut self, time: Time) {
        self.told = 0;
        self.announce_at = Some(self.announce_at.map_or(time, |at| at.min(time)));
    }

    /// The next `count` of the `peers` of node `own`, to which the synced end is announced `now`. Schedules the next turn, or the
    /// repetition.
    pub fn announce(&mut self, now: Time, own: NodeId, mut peers: Vec<NodeId>, count: usize) -> Vec<NodeId> {
        self.told = self.told.saturating_add(count);
        self.announce_at = Some(now.after(if self.told < peers.len() { ANNOUNCE_DELAY } else { REPEAT_DELAY }));
        self.announced = self.end;
        if peers.len() > count {
            let told = peers.partition_point(|peer| *peer <= self.turn.unwrap_or(own));
            peers.rotate_left(told);
            peers.truncate(count);
            self.turn = peers.last().copied();
        }
        peers
    }

    /// When the next announcement is due.
    pub const fn announce_at(&self) -> Option<Time> {
        self.announce_at
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn end(index: u64, view: u64) -> LogEnd {
        (LogIndex(index), View(view))
    }

    #[test]
    fn appends_count_when_all_earlier_ones_are_synced() {
        let mut synced = Synced::new(end(5, 2));
        assert!(!synced.persisted(Ticket(0)), "they know");
        synced.appended(1, end(7, 2));
        synced.appended(2, end(8, 2));
        synced.appended(3, end(9, 2));
        assert!(!synced.persisted(Ticket(0)));
        assert!(synced.persisted(Ticket(2)));
        assert_eq!(synced.end(), end(8, 2));
    }

    #[test]
    fn pending_truncations_are_not_reported_as_synced() {
        let mut synced = Synced::new(end(5, 2));
        synced.appended(1, end(9, 2));
        synced.cut(end(7, 2));
        synced.appended(2, end(8, 3));
        assert_eq!(synced.end(), end(5, 2));
        synced.persisted(Ticket(1));
        assert_eq!(synced.end(), end(7, 2));
        synced.cut(end(3, 1));
        assert_eq!(synced.end(), end(3, 1));
        synced.persisted(Ticket(2));
        assert_eq!(synced.end(), end(3, 1), "that append was cut too");
    }
}
