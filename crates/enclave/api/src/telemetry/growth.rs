//! How state, free memory and free disk space have changed in the last hour, for the status of a node.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use synod_transport::Lock;

/// Samples of the [`SIZES`] in bytes, oldest first.
#[derive(Default)]
pub struct Growth(Lock<VecDeque<(Instant, [u64; 3])>>);

/// The names of the sizes in the status.
const SIZES: [&str; 3] = ["state", "memory_free", "disk_free"];

impl Growth {
    /// Adds a sample of the [`SIZES`].
    pub fn add(&self, now: Instant, sizes: [u64; 3]) {
        let mut samples = self.0.lock();
        if samples.len() == GROWTH_SAMPLES_MAX {
            samples.pop_front();
        }
        samples.push_back((now, sizes));
    }

    /// Each size and its change within `seconds`. `None` before the first sample.
    pub fn json(&self) -> Option<Value> {
        let samples = self.0.lock();
        let ((start, before), (end, sizes)) = samples.front().zip(samples.back())?;
        let mut shown = json!({"seconds": end.duration_since(*start).as_secs()});
        for ((name, bytes), before) in SIZES.into_iter().zip(sizes).zip(before) {
            shown[name] = json!({"bytes": bytes, "change": bytes.wrapping_sub(*before).cast_signed()});
        }
        Some(shown)
    }
}

/// The time between two samples.
pub const INTERVAL: Duration = Duration::from_secs(5);

/// The samples of one hour: long enough to even out snapshots and merges of history.
const GROWTH_SAMPLES_MAX: usize = 721;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changes_cover_the_last_hour() {
        let (growth, start) = (Growth::default(), Instant::now());
        assert_eq!(growth.json(), None);
        for step in 0..=1_000 {
            growth.add(start + INTERVAL * step, [step.into(), 7, (5_000 - 2 * step).into()]);
        }
        let expected = json!({
            "seconds": 3_600,
            "state": {"bytes": 1_000, "change": 720},
            "memory_free": {"bytes": 7, "change": 0},
            "disk_free": {"bytes": 3_000, "change": -1_440},
        });
        assert_eq!(growth.json(), Some(expected));
    }
}
