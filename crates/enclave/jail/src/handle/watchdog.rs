//! Notices a worker that hangs. It counts checks instead of time, because the whole machine may be suspended.

use std::collections::BTreeMap;
use std::time::Duration;

use synod_transport::Lock;

/// The unfinished waits for one worker.
#[derive(Default)]
pub struct Watchdog(Lock<Waits>);

#[derive(Default)]
struct Waits {
    checks: u64,
    /// How many began after each check. No entry is 0.
    since: BTreeMap<u64, usize>,
}

/// Ends a wait when it is dropped.
pub struct Wait<'w> {
    watchdog: &'w Watchdog,
    since: u64,
}

impl Watchdog {
    pub fn begin_wait(&self) -> Wait<'_> {
        let waits = &mut *self.0.lock();
        *waits.since.entry(waits.checks).or_default() += 1;
        Wait { watchdog: self, since: waits.checks }
    }

    /// Whether a wait has lasted too long. Call it every [`CHECK_INTERVAL`].
    pub fn check(&self) -> bool {
        let waits = &mut *self.0.lock();
        waits.checks += 1;
        waits.since.keys().next().is_some_and(|since| waits.checks - since > STALLED_CHECKS_MAX)
    }
}

impl Drop for Wait<'_> {
    fn drop(&mut self) {
        self.watchdog.0.lock().since.retain(|since, count| {
            *count -= usize::from(*since == self.since);
            *count > 0
        });
    }
}

pub const CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// A worker is replaced after this many checks without progress, 5 s apart: twenty times as long as the largest call takes.
const STALLED_CHECKS_MAX: u64 = 12;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_oldest_unfinished_wait_counts() {
        let watchdog = Watchdog::default();
        let hanging = watchdog.begin_wait();
        for _ in 0..STALLED_CHECKS_MAX {
            let _answered = watchdog.begin_wait();
            assert!(!watchdog.check());
        }
        assert!(watchdog.check());
        drop(hanging);
        assert!(!watchdog.check());
    }
}
