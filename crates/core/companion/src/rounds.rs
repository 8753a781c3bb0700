//! When a companion next looks at the state.

use std::time::Duration;

use synod_types::Time;

/// Lets a companion work in rounds: one at a time, only when there is a reason, and at a bounded rate.
#[derive(Debug)]
pub struct Rounds {
    /// The shortest time from the start of a round to the start of the next.
    interval: Duration,
    earliest: Time,
    wanted: Option<Time>,
    is_running: bool,
}

impl Rounds {
    /// No round is wanted yet.
    pub const fn new(interval: Duration) -> Self {
        Self { interval, earliest: Time(0), wanted: None, is_running: false }
    }

    /// Asks for a round at this time, or as soon afterwards as the rate allows. An earlier wish stays.
    pub fn want(&mut self, time: Time) {
        self.wanted = Some(self.wanted.map_or(time, |wanted| wanted.min(time)));
    }

    /// Asks for a round as soon as the current one has ended, whatever the rate.
    pub fn hurry(&mut self, now: Time) {
        self.earliest = now;
        self.want(now);
    }

    /// Lets no round begin before this time.
    pub fn postpone(&mut self, until: Time) {
        self.earliest = self.earliest.max(until);
    }

    /// Withdraws the wish for a round. A running one must still end.
    pub const fn cancel(&mut self) {
        self.wanted = None;
    }

    /// Begins a round if one is due, and returns whether it did.
    pub fn begin(&mut self, now: Time) -> bool {
        if self.poll_timeout().is_none_or(|due| due > now) {
            return false;
        }
        self.earliest = now.after(self.interval);
        self.wanted = None;
        self.is_running = true;
        true
    }

    /// Ends the round.
    ///
    /// # Panics
    /// If none is running: the driver has then sent a result without an action.
    pub fn end(&mut self) {
        assert!(self.is_running, "each result belongs to an action of the running round");
        self.is_running = false;
    }

    /// When the next round is due.
    pub fn poll_timeout(&self) -> Option<Time> {
        if self.is_running {
            return None;
        }
        self.wanted.map(|wanted| wanted.max(self.earliest))
    }
}
