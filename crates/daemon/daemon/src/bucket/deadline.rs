//! How long a call may take.

use std::time::{Duration, Instant};

/// The deadline of one call. It grows with the bytes that the call moves.
///
/// So a small call to a hung server fails after 25 seconds, while an upload of 33 MiB has nine minutes. A download earns its time only as
/// its bytes arrive, and fails if they stop for 25 seconds.
#[derive(Clone, Copy, Debug)]
pub struct Deadline {
    /// The end, if the bytes arrive at the lowest rate.
    earned: Instant,
    /// The end, if nothing more arrives.
    silence: Instant,
}

impl Deadline {
    /// The deadline of a call that starts at `now`, and sends `upload_bytes`.
    pub fn new(now: Instant, upload_bytes: usize) -> Self {
        let end = now + SILENCE_MAX + transfer_time(upload_bytes);
        Self { earned: end, silence: end }
    }

    /// Notes that `bytes` of an object have arrived.
    pub fn received(&mut self, now: Instant, bytes: usize) {
        self.earned += transfer_time(bytes);
        self.silence = now + SILENCE_MAX;
    }

    /// Notes that one entry of a listing has arrived.
    pub fn listed(&mut self, now: Instant) {
        self.received(now, LISTED_ENTRY_BYTES);
    }

    /// When the call fails, unless more arrives.
    pub fn end(&self) -> Instant {
        self.earned.min(self.silence)
    }
}

fn transfer_time(bytes: usize) -> Duration {
    Duration::from_secs_f64(bytes as f64 / BYTES_PER_SECOND_MIN)
}

/// How long a call waits for object storage that sends nothing. A connection, credentials and two retries fit into it.
const SILENCE_MAX: Duration = Duration::from_secs(25);

/// The slowest link to object storage that still works: half a megabit a second.
const BYTES_PER_SECOND_MIN: f64 = 65_536.0;

/// The size of one entry in a server's XML, roughly.
const LISTED_ENTRY_BYTES: usize = 512;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_bytes_extend_a_deadline() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        assert_eq!(Deadline::new(start, 0).end(), at(25));
        assert_eq!(Deadline::new(start, 33 << 20).end(), at(25 + 528));

        let mut trickle = Deadline::new(start, 0);
        trickle.received(at(24), 1);
        assert!(trickle.end() < at(26));

        let mut stalled = Deadline::new(start, 0);
        stalled.received(at(2), 30 << 20);
        assert_eq!(stalled.end(), at(27));
    }
}
