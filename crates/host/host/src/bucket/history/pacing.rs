//! Keeps a long merge from writing parts faster than the archiver uploads them.
//!
//! Only the writer of a file waits, and only after it has closed a part. No commit depends on that writer: new entries stay in memory
//! meanwhile. It does not wait for a bucket that has failed, and it soon gives up on one that hangs or has a backlog.

use std::thread;
use std::time::{Duration, Instant};

use super::{SplitFile, TieredHistory};

impl TieredHistory {
    /// Notes whether the local files are so large that the archiver moves them. Until it says so, no writer waits.
    pub fn set_short_of_space(&self, is_short_of_space: bool) {
        self.state().is_short_of_space = is_short_of_space;
    }

    /// Waits until the archiver has moved a part of the file `number`, in exchange for the one that its writer has just closed.
    pub(super) fn wait_for_upload(&self, number: u64) {
        let Some(count_before) = self.local_part_count(number) else { return };
        // The archiver uploads one part while the writer fills the next.
        if count_before < 2 {
            return;
        }
        let begun = Instant::now();
        let has_expired = loop {
            if !self.is_worth_waiting(number) {
                return;
            }
            if self.local_part_count(number).is_none_or(|count| count < count_before) {
                break false;
            }
            if begun.elapsed() >= WAIT_TIME_MAX {
                break true;
            }
            thread::sleep(LOOK_INTERVAL);
        };
        if let Some(file) = self.state().files.get_mut(&number) {
            file.expired_waits = if has_expired { file.expired_waits + 1 } else { 0 };
        }
    }

    fn is_worth_waiting(&self, number: u64) -> bool {
        let state = self.state();
        let is_patient = state.files.get(&number).is_some_and(|file| file.expired_waits < EXPIRED_WAITS_MAX);
        is_patient && state.is_short_of_space && !self.archive.link.is_failing()
    }

    /// The closed parts of a file that are on the disk; `None` if the file was removed.
    fn local_part_count(&self, number: u64) -> Option<usize> {
        let count = |file: &SplitFile| file.parts.values().filter(|part| part.is_local).count();
        self.state().files.get(&number).map(count)
    }
}

/// The longest wait after one part. The archiver may first upload a file of the ledger. A snapshot waits 10 s for the writer.
pub const WAIT_TIME_MAX: Duration = Duration::from_secs(3);

/// After this many waits in a row have expired, the rest of the file is written at full speed. A slow merge would hold up later ones.
pub const EXPIRED_WAITS_MAX: u32 = 2;

/// Much less than an upload takes.
const LOOK_INTERVAL: Duration = Duration::from_millis(10);
