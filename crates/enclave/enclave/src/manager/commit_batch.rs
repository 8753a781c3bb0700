//! Collects small commits that no request waits for, so that they wake the worker together.
//!
//! The first commit after a pause goes at once. Any other work for the worker takes the collected ones along.

use std::time::Duration;

use synod_types::Time;

/// How long a commit that no request waits for may stay unknown to the worker. Reads that name no transaction may lag by this much more.
const COMMIT_DELAY_MAX: Duration = Duration::from_millis(5);

/// The most bytes of collected commits: so few that a read which needs them hardly waits.
const COMMIT_BATCH_BYTES_MAX: usize = 4 << 10;

/// When the worker has last got work, and whether more has been queued since.
#[derive(Debug, Default)]
pub struct CommitBatch {
    sent_at: Time,
    is_open: bool,
}

impl CommitBatch {
    /// Returns whether to send the queued work of this `size` now. If not, ask again at [`Self::deadline`].
    pub fn close_if_due(&mut self, now: Time, size: usize, is_awaited: bool) -> bool {
        let may_wait = !is_awaited && size <= COMMIT_BATCH_BYTES_MAX && now.since(self.sent_at) < COMMIT_DELAY_MAX;
        self.is_open = size > 0 && may_wait;
        let is_due = size > 0 && !may_wait;
        if is_due {
            self.sent_at = now;
        }
        is_due
    }

    pub fn deadline(&self) -> Option<Time> {
        self.is_open.then(|| self.sent_at.after(COMMIT_DELAY_MAX))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_small_commits_in_quick_succession_wait() {
        let mut batch = CommitBatch::default();
        assert!(batch.close_if_due(Time(10_000), 100, false));
        assert!(!batch.close_if_due(Time(11_000), 100, false));
        assert_eq!(batch.deadline(), Some(Time(15_000)));
        assert!(batch.close_if_due(Time(15_000), 100, false));
        assert!(batch.close_if_due(Time(15_001), 100, true));
        assert!(batch.close_if_due(Time(15_002), COMMIT_BATCH_BYTES_MAX + 1, false));
        assert_eq!(batch.deadline(), None);
    }
}
