//! Adapts a leader's blocks to the rate at which its quorum commits.
//!
//! Blocks commit in order, so every uncommitted byte delays all later writes. Requests should rather wait in the inbox, which is
//! fair to actors and can refuse them. The leader therefore keeps only as much uncommitted as the quorum has been committing in an
//! election timeout, in several blocks.

use std::time::Duration;

use synod_governance::limits::ELECTION_TIMEOUT_MS;
use synod_link::Window;
use synod_types::Time;
use synod_types::boundary::LogRecord;

/// What a leader has measured in its view.
#[derive(Debug)]
pub struct Pacing {
    window: Window,
    /// How many times the last block was as large as its requests.
    growth: usize,
    appended_at: Time,
    committed_at: Option<Time>,
}

impl Pacing {
    pub const fn new() -> Self {
        let window = Window::new(Duration::from_millis(ELECTION_TIMEOUT_MS as u64));
        Self { window, growth: 2, appended_at: Time(0), committed_at: None }
    }

    /// Sets the time in which a new block should commit.
    pub const fn set_commit_delay(&mut self, delay: Duration) {
        self.window.set_delay(delay);
    }

    /// Notes new entries of the log.
    pub fn appended(&mut self, now: Time, records: &[LogRecord]) {
        for record in records {
            self.window.sent(now, record.payload.len());
            self.window.mark(now, record.index.0);
            self.appended_at = now;
        }
    }

    /// Notes a block with this time, which is about to be appended.
    pub fn executed(&mut self, time: Time) {
        self.appended_at = self.appended_at.max(time);
    }

    /// Notes that these entries are committed.
    pub fn committed(&mut self, now: Time, records: &[LogRecord]) {
        if let Some(last) = records.last() {
            self.window.acknowledged(now, last.index.0, Duration::ZERO);
            self.committed_at = Some(now);
        }
    }

    /// Notes the size of a block, and that of its requests.
    pub fn sealed(&mut self, block_bytes: usize, request_bytes: usize) {
        self.growth = (block_bytes / request_bytes.max(1)).clamp(1, GROWTH_MAX);
    }

    /// Whether the next block must wait for a commit, if one with `unsealed_bytes` comes before it.
    pub const fn is_full(&self, unsealed_bytes: usize) -> bool {
        self.window.is_full_after(unsealed_bytes)
    }

    /// How many bytes of requests the next block should have at most.
    pub const fn request_bytes(&self) -> usize {
        self.window.size() / BLOCKS_PER_WINDOW / self.growth
    }

    /// The earliest time for a block that is not full, if `blocks_max` may be uncommitted. Blocks in quick succession would use up
    /// that number, and later requests would wait for most of a round trip.
    pub fn next_block_at(&self, blocks_max: u32) -> Time {
        self.appended_at.after(self.window.round_trip().unwrap_or_default() / blocks_max)
    }

    /// Whether an entry was committed within `period`.
    pub fn has_committed_within(&self, now: Time, period: Duration) -> bool {
        self.committed_at.is_some_and(|at| now.since(at) < period)
    }
}

/// With this many blocks in the window, the link stays busy while one is acknowledged.
const BLOCKS_PER_WINDOW: usize = 4;

/// The largest ratio between a block and its requests that the next block allows for. Token transfers have about 7. A single
/// call that writes much must not make the next block tiny.
const GROWTH_MAX: usize = 16;
