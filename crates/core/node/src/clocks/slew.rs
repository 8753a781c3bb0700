//! Corrects the drift of a monotonic clock.

use synod_types::Time;

use super::{ahead, shifted};

/// The correction of a monotonic clock, whose time is called `raw`. It changes at a bounded rate, so the corrected time neither
/// jumps nor decreases.
#[derive(Clone, Copy, Debug, Default)]
pub struct Slew {
    since: Time,
    from_micros: i64,
    to_micros: i64,
}

impl Slew {
    /// The corrected time. `raw` must not decrease between calls.
    #[inline]
    pub fn time(&self, raw: Time) -> Time {
        let moved = ahead(raw, self.since).max(0) / (1_000_000 / SLEW_PPM_MAX);
        shifted(
            raw,
            self.to_micros.clamp(self.from_micros.saturating_sub(moved), self.from_micros.saturating_add(moved)),
        )
    }

    /// Begins to approach a clock that shows `target` at `raw`.
    pub fn steer(&mut self, raw: Time, target: Time) {
        *self = Self { since: raw, from_micros: ahead(self.time(raw), raw), to_micros: ahead(target, raw) };
    }
}

/// How fast a clock is corrected, in parts per million: 43 s a day, several times the drift of a poor oscillator.
const SLEW_PPM_MAX: i64 = 500;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clocks::tests::at;

    #[test]
    fn a_clock_moves_slowly_and_stops_at_its_target() {
        for (target, gained) in [(at(3), 3), (at(-3), -3), (Time(u64::MAX), 50), (Time(0), -50)] {
            let mut slew = Slew::default();
            slew.steer(at(0), target);
            assert_eq!((slew.time(at(0)), slew.time(at(100_000))), (at(0), at(100_000 + gained)));
            assert!((0..5_000).map(|micros| slew.time(shifted(at(0), micros))).is_sorted());
            slew.steer(at(100_000), at(0));
            assert_eq!(slew.time(at(100_000)), at(100_000 + gained), "a new target causes no jump");
        }
    }
}
