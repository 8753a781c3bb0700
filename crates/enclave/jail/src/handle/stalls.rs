//! Notices early that the node has no worker that serves.
//!
//! The [watchdog](super::watchdog) waits for a minute, because a new worker must load the whole state. A *stall* is declared after
//! seconds, because its consequences are cheap: clients are sent to other nodes, and a leader hands over. Like the watchdog, this
//! counts probes instead of time.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use synod_types::Seqno;
use tokio::time::{sleep, timeout};

use super::WorkerHandle;

/// The results of a busy worker so far, and the last transaction that it has published.
pub type Progress = (u64, Seqno);

impl WorkerHandle {
    /// Whether the worker has stalled, or has ended and is not replaced yet. Queries of clients fail at once meanwhile.
    pub fn is_stalled(&self) -> bool {
        self.0.link.lock().is_stalled.load(Ordering::Relaxed)
    }

    /// Probes one worker after the other, until the task is dropped. `report` learns when a stall begins and when it ends.
    pub async fn watch_for_stalls(self, report: impl Fn(bool)) {
        let mut probes = Probes::default();
        let mut was_stalled = false;
        loop {
            // The result must not mark a new worker that begins during the probe.
            let link = Arc::clone(&self.0.link.lock());
            let (answer, ()) = tokio::join!(timeout(PROBE_INTERVAL, self.ping()), sleep(PROBE_INTERVAL));
            probes.note(matches!(answer, Ok(Ok(_))), self.progress());
            let is_stalled = probes.show_stall();
            link.is_stalled.store(is_stalled, Ordering::Relaxed);
            if is_stalled != was_stalled {
                report(is_stalled);
            }
            was_stalled = is_stalled;
        }
    }

    /// `None` unless the worker owes a result or a commit.
    pub(super) fn progress(&self) -> Option<Progress> {
        let commands = self.0.commands.lock();
        let is_busy = commands.journal.is_executing() || self.published() < commands.committed.seqno;
        is_busy.then(|| (commands.results, self.published()))
    }
}

/// The last probes in a row that have failed.
#[derive(Default)]
struct Probes {
    unanswered: u32,
    without_progress: u32,
    progress: Option<Progress>,
}

impl Probes {
    fn note(&mut self, is_answered: bool, progress: Option<Progress>) {
        let is_stuck = progress.is_some() && progress == self.progress;
        self.unanswered = if is_answered { 0 } else { self.unanswered.saturating_add(1) };
        self.without_progress = if is_stuck { self.without_progress.saturating_add(1) } else { 0 };
        self.progress = progress;
    }

    const fn show_stall(&self) -> bool {
        self.unanswered > UNANSWERED_PROBES_MAX || self.without_progress > PROBES_WITHOUT_PROGRESS_MAX
    }
}

/// The time between two probes, and for the answer to one.
const PROBE_INTERVAL: Duration = Duration::from_secs(2);

/// A worker has stalled when it misses more probes in a row, 2 s apart. It answers them on a thread that runs no slow work.
const UNANSWERED_PROBES_MAX: u32 = 2;

/// A worker has also stalled when it is busy with the same block for more probes: five times as long as the largest call takes.
const PROBES_WITHOUT_PROGRESS_MAX: u32 = 7;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stall_lasts_from_the_third_missed_probe_to_an_answer() {
        let mut probes = Probes::default();
        let shown = [false, false, true, false, false, false, true].map(|is_answered| {
            probes.note(is_answered, None);
            probes.show_stall()
        });
        assert_eq!(shown, [false, false, false, false, false, true, false]);
    }

    #[test]
    fn a_busy_worker_stalls_only_without_progress() {
        let mut probes = Probes::default();
        for results in 0..20 {
            probes.note(true, Some((results, Seqno(1))));
        }
        for _ in 0..=PROBES_WITHOUT_PROGRESS_MAX {
            assert!(!probes.show_stall());
            probes.note(true, Some((19, Seqno(1))));
        }
        assert!(probes.show_stall());
        probes.note(true, None);
        assert!(!probes.show_stall());
    }
}
