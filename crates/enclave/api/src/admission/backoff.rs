//! Speculates less for an actor whose speculations are of no use.
//!
//! A conflict costs a second execution. So the node skips requests between two attempts: twice as many after a failure, and a quarter
//! fewer after each attempt. It thus speculates on three in four requests if a tenth fails, and on nearly none if all do.

/// The state for one actor.
#[derive(Debug, Default)]
pub struct Backoff {
    /// The requests to skip between two attempts.
    pause: u32,
    /// Those since the last attempt.
    skipped: u32,
}

impl Backoff {
    /// Whether to speculate on the next request.
    pub const fn attempts(&mut self) -> bool {
        let attempts = self.skipped >= self.pause;
        *self = match attempts {
            true => Self { pause: self.pause * 3 / 4, skipped: 0 },
            false => Self { skipped: self.skipped + 1, ..*self },
        };
        attempts
    }

    /// Notes that an attempt was of no use.
    pub fn failed(&mut self) {
        self.pause = (2 * self.pause + 2).min(SPECULATION_PAUSE_MAX);
    }
}

/// The most requests of an actor that a node skips between two speculations: the lost work is then about one percent.
const SPECULATION_PAUSE_MAX: u32 = 100;

#[cfg(test)]
mod tests {
    use super::*;

    /// The attempts among 10,000 requests, if so many of ten fail.
    fn attempts(backoff: &mut Backoff, failing: u32) -> u32 {
        let mut count = 0;
        for _ in 0..10_000 {
            if backoff.attempts() {
                count += 1;
                if count * failing % 10 < failing {
                    backoff.failed();
                }
            }
        }
        count
    }

    #[test]
    fn attempts_end_with_conflicts_and_return_without() {
        let backoff = &mut Backoff::default();
        assert!(attempts(backoff, 1) > 7_500);
        assert!(attempts(backoff, 10) < 120);
        assert!(attempts(backoff, 0) > 9_500);
    }
}
