//! Virtual time, and the clocks of the nodes, which differ from it and from each other.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use synod_types::{NodeId, Time};

/// A time in the simulation, in microseconds since its beginning.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Instant(pub u64);

impl Instant {
    /// The time `micros` later.
    #[must_use]
    pub const fn plus(self, micros: u64) -> Self {
        Self(self.0 + micros)
    }

    /// The time `delay` later.
    #[must_use]
    pub const fn after(self, delay: Duration) -> Self {
        self.plus(delay.as_micros() as u64)
    }

    /// Microseconds since `earlier`; zero if that is later.
    pub const fn since(self, earlier: Self) -> u64 {
        self.0.saturating_sub(earlier.0)
    }
}

impl fmt::Display for Instant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:>3}.{:06}", self.0 / 1_000_000, self.0 % 1_000_000)
    }
}

/// The error of a node's clock.
#[derive(Clone, Copy, Debug, Default)]
pub struct Clock {
    /// How far it is ahead when the simulation begins, in microseconds.
    pub ahead: i64,
    /// How much it gains, in microseconds per second.
    pub gains_ppm: i64,
}

impl Clock {
    /// The time on the clock at `at`.
    pub fn shows(self, at: Instant) -> Time {
        let elapsed = i64::try_from(at.0).expect("a simulation lasts minutes");
        let gained = elapsed * self.gains_ppm / 1_000_000;
        Time(EPOCH.0.checked_add_signed(elapsed + gained + self.ahead).expect("clocks differ by minutes"))
    }

    /// A clock that shows the same time at `at`, and neither gains nor loses afterwards.
    #[must_use]
    pub fn without_drift_from(self, at: Instant) -> Self {
        Self { ahead: self.shows(at).0 as i64 - Self::default().shows(at).0 as i64, gains_ppm: 0 }
    }

    /// The first time at which the clock shows at least `time`.
    pub fn when(self, time: Time) -> Instant {
        let elapsed = time.0 as i64 - EPOCH.0 as i64 - self.ahead;
        let mut guess = elapsed.max(0) * 1_000_000 / (1_000_000 + self.gains_ppm);
        while guess > 0 && self.shows(Instant(guess as u64 - 1)) >= time {
            guess -= 1;
        }
        while self.shows(Instant(guess as u64)) < time {
            guess += 1;
        }
        Instant(guess as u64)
    }
}

/// What the simulation knows of the machines' times beyond their monotonic clocks.
#[derive(Debug, Default)]
pub(crate) struct HostClocks {
    /// The machine with the wrong system clock, and the microseconds by which that is ahead.
    pub(crate) wrong: Option<(NodeId, i64)>,
    /// The latest block time that each machine has stored.
    pub(crate) stored: BTreeMap<NodeId, Time>,
}

/// The beginning of all simulations: 2027-01-15, when the certificates of the simulation are valid.
pub const EPOCH: Time = Time(1_800_000_000_000_000);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clocks_convert_times_in_both_directions() {
        for (ahead, gains_ppm) in [(0, 0), (5_000_000, 0), (-5_000_000, 0), (17, 20_000), (-17, -20_000), (3, 7)] {
            let clock = Clock { ahead, gains_ppm };
            for at in [0, 1, 999_999, 1_000_000, 7_654_321] {
                let shown = clock.shows(Instant(at));
                let when = clock.when(shown);
                assert!(clock.shows(when) >= shown, "{clock:?} at {at}");
                assert!(when.0 == 0 || clock.shows(Instant(when.0 - 1)) < shown, "{clock:?} at {at}");
            }
        }
    }
}
