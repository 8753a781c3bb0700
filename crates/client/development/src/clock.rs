//! The time of the next block. All times are seconds, and `wall` is the machine's clock.
//!
//! As in Hardhat, each block is later than its parent by the time that has passed, and by at least a second.

use synod_evm::development::LAST_SECOND;

use crate::rpc::RpcError;

/// What tests have said about the time.
#[derive(Clone, Debug)]
pub(crate) struct Clock {
    /// The machine's time at the latest block or revert.
    since: u64,
    /// What tests have added since the latest block.
    increase: u64,
    /// All that they have ever added.
    total_increase: u64,
    /// The exact time of the next block.
    next: Option<u64>,
    /// If set, it replaces the time that passes between blocks.
    pub(crate) interval: Option<u64>,
}

impl Clock {
    pub(crate) const fn new(wall: u64) -> Self {
        Self { since: wall, increase: 0, total_increase: 0, next: None, interval: None }
    }

    /// The time of the block after one with the time `parent`.
    pub(crate) fn next_time(&self, wall: u64, parent: u64) -> u64 {
        let passed = self.interval.unwrap_or(wall.saturating_sub(self.since));
        let step = passed.saturating_add(self.increase).max(1);
        self.next.unwrap_or(parent.saturating_add(step)).min(LAST_SECOND)
    }

    /// Notes that a block was added.
    pub(crate) const fn on_block(&mut self, wall: u64) {
        self.since = wall;
        self.increase = 0;
        self.next = None;
    }

    /// Continues after a revert to this clock, as if no time had passed.
    pub(crate) const fn resume(&mut self, wall: u64) {
        self.since = wall;
    }

    /// Delays the next block. Returns the sum of all delays.
    pub(crate) fn increase(&mut self, parent: u64, seconds: u64) -> Result<u64, RpcError> {
        check_in_range(parent.saturating_add(self.increase).saturating_add(seconds))?;
        self.increase += seconds;
        self.total_increase = self.total_increase.saturating_add(seconds);
        Ok(self.total_increase)
    }

    /// Sets the time of the next block.
    pub(crate) fn set_next(&mut self, parent: u64, time: u64) -> Result<(), RpcError> {
        check_in_range(time)?;
        if time < parent {
            let message = format!("timestamp {time} is lower than the previous block's timestamp {parent}");
            return Err(RpcError::invalid_params(message));
        }
        self.next = Some(time);
        Ok(())
    }
}

/// Refuses a time that no block can have.
pub(crate) fn check_in_range(time: u64) -> Result<(), RpcError> {
    if time > LAST_SECOND {
        return Err(RpcError::invalid_params(format!("a block's timestamp is at most {LAST_SECOND} seconds")));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blocks_follow_the_machines_clock_and_never_share_a_second() {
        let clock = Clock::new(100);
        assert_eq!([99, 100, 101, 107].map(|wall| clock.next_time(wall, 500)), [501, 501, 501, 507]);
    }

    #[test]
    fn increases_add_up_and_apply_once() {
        let mut clock = Clock::new(100);
        assert_eq!([clock.increase(500, 60), clock.increase(500, 7)], [Ok(60), Ok(67)]);
        assert_eq!(clock.next_time(102, 500), 569);
        clock.on_block(102);
        assert_eq!(clock.next_time(102, 569), 570);
    }

    #[test]
    fn an_exact_time_wins_and_cannot_go_back() {
        let mut clock = Clock::new(100);
        assert!(clock.set_next(500, 499).is_err());
        assert!(clock.set_next(500, LAST_SECOND + 1).is_err());
        assert!(clock.increase(500, u64::MAX).is_err());
        clock.set_next(500, 900).unwrap();
        assert_eq!(clock.next_time(9_999, 500), 900);
    }
}
