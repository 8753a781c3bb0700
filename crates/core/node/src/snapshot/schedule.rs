//! Decides when a node takes snapshots, and compares its state with that of the leader.
//!
//! Nodes with the same interval take snapshots after the same blocks. The leader announces the digest of its state in the ledger, and the
//! others compare theirs.

use std::time::Duration;

use synod_ledger::Checkpoint;
use synod_types::{LogIndex, Time};

/// The growth of the log since the last snapshot, and the state in it.
#[derive(Clone, Copy, Debug, Default)]
pub struct Schedule {
    /// The growth in bytes after which a snapshot is due; `None` if this node takes none.
    interval: Option<u64>,
    /// The growth since one was due, in bytes.
    grown: u64,
    is_due: bool,
    is_writing: bool,
    /// The state in the last snapshot.
    own: Option<Checkpoint>,
    /// The entry of the last compared state, and whether it was equal.
    compared: Option<(LogIndex, bool)>,
    /// Whether that state equals one whose announcement this node may trust.
    is_confirmed: bool,
    /// The entry of the last state that was announced at a time when this node could not trust that.
    doubted: Option<LogIndex>,
    /// The time of the last committed block with transactions.
    block_time: Time,
}

/// A start applies some 10 MB of the smallest blocks a second. With this growth, it needs a fortieth of a lease for them.
const BYTES_PER_SECOND_OF_LEASE: u64 = 256 << 10;

/// How far an announced state may exceed twice this node's last one, in bytes. A lying leader can delay a snapshot by that much.
const UNEXPLAINED_BYTES_MAX: u64 = 1 << 30;

/// The time from a move of the horizon to the second snapshot for it. Each later pause is as long as all before.
const DELETION_RETRY_DELAY_MIN: Duration = Duration::from_secs(60);

impl Schedule {
    /// Sets the minimum growth between snapshots, in bytes.
    pub const fn set_interval(&mut self, interval: Option<u64>) {
        self.interval = interval;
    }

    /// Notes a committed block with `size` bytes. `announced` is the last checkpoint in the ledger.
    ///
    /// The log must first grow by the size of a snapshot. So snapshots are at most half of what a node writes, and a start replays little
    /// more than the state is large. A short `lease` shortens the interval, because a node must start within a quarter of it.
    pub fn note_block(&mut self, size: usize, announced: Option<Checkpoint>, lease: Option<Duration>) {
        let Some(interval) = self.interval else { return };
        let interval =
            lease.map_or(interval, |lease| interval.min(lease.as_secs().saturating_mul(BYTES_PER_SECOND_OF_LEASE)));
        self.grown = self.grown.saturating_add(size as u64);
        if self.grown >= interval.max(announced.map_or(0, |checkpoint| checkpoint.size)) {
            self.make_due();
        }
    }

    /// Notes the `time` of a committed block, and returns whether it is time to repeat the snapshot for a horizon that has `moved` then.
    ///
    /// A node misses the first one if it is still writing another. It cannot take one by itself, because only those of the leader get confirmed.
    pub fn note_time(&mut self, time: Time, moved: Option<Time>) -> bool {
        let earlier = std::mem::replace(&mut self.block_time, time);
        let Some(moved) = moved else { return false };
        // `None` before the first repetition, which counts as less than any number.
        let attempt = |time: Time| (time.since(moved).as_secs() / DELETION_RETRY_DELAY_MIN.as_secs()).checked_ilog2();
        attempt(time) > attempt(earlier)
    }

    /// Makes a snapshot due, unless this node takes none. The next interval begins here.
    pub const fn make_due(&mut self) {
        self.grown = 0;
        // If the last one takes that long, other nodes take this one.
        self.is_due = self.interval.is_some() && !self.is_writing;
    }

    /// Begins a snapshot if one is due. Returns whether it is.
    pub const fn begin_if_due(&mut self) -> bool {
        self.is_writing |= self.is_due;
        std::mem::replace(&mut self.is_due, false)
    }

    /// Whether a snapshot has begun and not ended.
    pub const fn is_writing(&self) -> bool {
        self.is_writing
    }

    /// Notes that the snapshot has ended, with this state; `None` if it was not written.
    pub fn ended(&mut self, own: Option<Checkpoint>) {
        self.is_writing = false;
        self.own = own.or(self.own);
    }

    /// The growth since a snapshot was due, in bytes.
    pub const fn grown(&self) -> u64 {
        self.grown
    }

    /// Continues after this growth, and after a block of this `time`.
    pub const fn continue_after(&mut self, grown: u64, time: Time) {
        self.grown = grown;
        self.block_time = time;
    }

    /// The state in the last snapshot, if it is newer than the last checkpoint in the log: as leader, this node announces it.
    pub fn newer_than(&self, announced: Option<Checkpoint>) -> Option<Checkpoint> {
        self.own.filter(|own| announced.is_none_or(|announced| announced.index < own.index))
    }

    /// What a leader of co-signers announces in place of a checkpoint that would prevent further ones: with a size by which the log
    /// never grows, or an entry after its `last` one. Voters cannot refuse such a size, because they may have no recent snapshot.
    pub fn correction_of(&self, announced: Option<Checkpoint>, last: LogIndex) -> Option<Checkpoint> {
        let announced = announced.filter(|_| self.interval.is_some())?;
        let size = self.own.map_or(0, |own| own.size);
        let is_false = announced.index > last || announced.size > 2 * size + UNEXPLAINED_BYTES_MAX;
        is_false.then_some(Checkpoint { index: announced.index.min(last), size, ..announced })
    }

    /// Whether the state in the last snapshot equals the announced one, and its entry. `None` if they are of different entries, or were
    /// compared before. Only an announcement that `is_trusted`, and always was, confirms the state. So a node that finishes its snapshot after
    /// the end of co-signatures judges it like one that starts from a copy.
    pub fn compare(&mut self, announced: Option<Checkpoint>, is_trusted: bool) -> Option<(LogIndex, bool)> {
        let announced = announced?;
        if !is_trusted {
            self.doubted = Some(announced.index);
        }
        let own = self.own?;
        let is_comparable = (own.index, own.format) == (announced.index, announced.format);
        let is_new = is_comparable && self.compared.is_none_or(|(index, _)| index != own.index);
        if !is_new {
            return None;
        }
        let is_equal = own.digest == announced.digest;
        self.is_confirmed = is_equal && self.doubted != Some(own.index);
        Some(*self.compared.insert((own.index, is_equal)))
    }

    /// Whether an announcement has confirmed the last state that was compared.
    pub const fn is_confirmed(&self) -> bool {
        self.is_confirmed
    }
}

#[cfg(test)]
mod tests {
    use synod_types::Digest;

    use super::*;

    const fn checkpoint(index: u64, digest: u8, size: u64) -> Option<Checkpoint> {
        Some(Checkpoint { index: LogIndex(index), format: 1, digest: Digest([digest; 32]), size })
    }

    #[test]
    fn snapshots_wait_for_the_log_to_grow() {
        let mut schedule = Schedule::default();
        schedule.note_block(1_000, None, None);
        assert!(!schedule.begin_if_due(), "by default, there are none");
        schedule.set_interval(Some(1_001));
        schedule.note_block(1_000, None, None);
        assert!(!schedule.begin_if_due());
        schedule.note_block(1, None, None);
        assert!(schedule.begin_if_due() && !schedule.begin_if_due());
        schedule.note_block(5_000, None, None);
        assert!(!schedule.begin_if_due(), "one at a time");
        schedule.ended(None);
        schedule.note_block(5_000, checkpoint(1, 1, 10_000), None);
        assert!(!schedule.begin_if_due(), "a large one is due later");
        schedule.note_block(5_000, checkpoint(1, 1, 10_000), None);
        assert!(schedule.begin_if_due());
    }

    #[test]
    fn the_pauses_between_the_snapshots_for_a_deletion_double() {
        let at = |seconds| Time(0).after(Duration::from_secs(seconds));
        let mut schedule = Schedule::default();
        let repeats = |seconds: &u64| schedule.note_time(at(1_000 + seconds), Some(at(1_000)));
        assert_eq!(Vec::from_iter((0..600).chain([9_000, 9_001]).filter(repeats)), [60, 120, 240, 480, 9_000]);
    }

    #[test]
    fn short_leases_shorten_the_interval() {
        let mut schedule = Schedule::default();
        schedule.set_interval(Some(64 << 20));
        for (seconds, is_due) in [(86_400, false), (60, true)] {
            schedule.note_block(16 << 20, None, Some(Duration::from_secs(seconds)));
            assert_eq!(schedule.begin_if_due(), is_due);
        }
    }

    #[test]
    fn states_are_compared_once() {
        let mut schedule = Schedule::default();
        assert_eq!(schedule.compare(checkpoint(7, 1, 0), true), None);
        schedule.ended(checkpoint(7, 1, 0));
        assert_eq!([None, checkpoint(6, 2, 0)].map(|announced| schedule.compare(announced, true)), [None, None]);
        let other_format = checkpoint(7, 2, 0).map(|checkpoint| Checkpoint { format: 2, ..checkpoint });
        assert_eq!(schedule.compare(other_format, true), None);
        assert!(!schedule.is_confirmed());
        assert_eq!(schedule.compare(checkpoint(7, 1, 9), true), Some((LogIndex(7), true)));
        assert!(schedule.is_confirmed());
        assert_eq!(schedule.compare(checkpoint(7, 1, 9), true), None);
        schedule.ended(checkpoint(8, 1, 0));
        assert_eq!(schedule.compare(checkpoint(8, 2, 0), true), Some((LogIndex(8), false)));
        assert!(!schedule.is_confirmed());
        schedule.ended(checkpoint(9, 1, 0));
        assert_eq!(schedule.compare(checkpoint(9, 1, 0), false), Some((LogIndex(9), true)));
        assert!(!schedule.is_confirmed(), "a leader of co-signers may lie");
    }

    #[test]
    fn an_announcement_of_cosigners_stays_doubted_after_their_end() {
        let mut schedule = Schedule::default();
        assert_eq!(schedule.compare(checkpoint(7, 1, 0), false), None);
        schedule.ended(checkpoint(7, 1, 0));
        assert_eq!(schedule.compare(checkpoint(7, 1, 0), true), Some((LogIndex(7), true)));
        assert!(!schedule.is_confirmed());
        schedule.ended(checkpoint(8, 1, 0));
        assert_eq!(schedule.compare(checkpoint(8, 1, 0), true), Some((LogIndex(8), true)));
        assert!(schedule.is_confirmed());
    }

    #[test]
    fn the_next_leader_corrects_a_checkpoint_that_would_end_all_snapshots() {
        let mut schedule = Schedule::default();
        schedule.set_interval(Some(1_000));
        assert_eq!(schedule.correction_of(checkpoint(8, 2, u64::MAX), LogIndex(9)), checkpoint(8, 2, 0));
        schedule.ended(checkpoint(7, 1, 5 << 30));
        assert_eq!(schedule.correction_of(checkpoint(8, 2, 10 << 30), LogIndex(9)), None);
        assert_eq!(schedule.correction_of(checkpoint(u64::MAX, 2, 1), LogIndex(9)), checkpoint(9, 2, 5 << 30));
    }

    #[test]
    fn leaders_announce_what_is_new() {
        let mut schedule = Schedule::default();
        assert_eq!(schedule.newer_than(None), None);
        schedule.ended(checkpoint(7, 1, 0));
        schedule.ended(None);
        assert_eq!(schedule.newer_than(None), checkpoint(7, 1, 0));
        assert_eq!(schedule.newer_than(checkpoint(6, 1, 0)), checkpoint(7, 1, 0));
        assert_eq!(schedule.newer_than(checkpoint(7, 1, 0)), None);
    }
}
