//! The work that one request may spend on reads, and padding that hides how much a lookup has spent.

use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use crate::HistoryError;

/// The remaining work that a request may spend on reading from disk, in steps of about a microsecond.
#[derive(Debug)]
pub struct ReadBudget {
    left: AtomicU64,
    timer: Option<Box<dyn Timer>>,
}

/// Measures and extends the time of padded lookups. The enclave implements it; no result depends on it.
pub trait Timer: fmt::Debug + Send + Sync {
    /// The time since a fixed moment.
    fn now(&self) -> Duration;

    /// Blocks the thread.
    fn sleep(&self, duration: Duration);
}

impl ReadBudget {
    /// A budget of this many steps.
    pub const fn new(steps: u64) -> Self {
        Self { left: AtomicU64::new(steps), timer: None }
    }

    /// Also pads the time of lookups.
    #[must_use]
    pub fn with_timer(self, timer: impl Timer + 'static) -> Self {
        Self { timer: Some(Box::new(timer)), ..self }
    }

    /// Takes some steps out of the budget.
    ///
    /// # Errors
    /// If there are fewer left. Then no more can be taken.
    pub fn spend(&self, steps: u64) -> Result<(), HistoryError> {
        let before = self.left.update(Ordering::Relaxed, Ordering::Relaxed, |left| left.saturating_sub(steps));
        if before >= steps { Ok(()) } else { Err(HistoryError::BudgetExceeded) }
    }

    /// The remaining steps.
    pub fn left(&self) -> u64 {
        self.left.load(Ordering::Relaxed)
    }

    /// Whether nothing is left.
    pub fn is_spent(&self) -> bool {
        self.left() == 0
    }

    /// Runs a lookup that may meet hidden records, and extends its time and its steps to whole units, at least one.
    /// If `is_complete` says that nothing was hidden, the result is not delayed.
    ///
    /// Each lookup has its own padding. With one for the whole request, a client could add other work until a small
    /// difference takes another unit.
    ///
    /// # Errors
    /// If less than a unit is left. The lookup does not run then.
    pub fn padded<T>(
        &self,
        lookup: impl FnOnce() -> T,
        is_complete: impl FnOnce(&T) -> bool,
    ) -> Result<T, HistoryError> {
        self.padded_for(1, lookup, is_complete)
    }

    /// Like [`Self::padded`], for a lookup that evaluates the rules of a record for `reader_count` readers. Its unit of time is as
    /// many times as long. The record is loaded once, so the unit of steps stays the same.
    ///
    /// # Errors
    /// If less than a unit is left.
    pub fn padded_for<T>(
        &self,
        reader_count: u32,
        lookup: impl FnOnce() -> T,
        is_complete: impl FnOnce(&T) -> bool,
    ) -> Result<T, HistoryError> {
        let time_unit = PADDING_TIME * reader_count.max(1);
        // The lookup gets only whole units: with a part of one, it could fail for a hidden record but not for an absent one.
        let withheld = self.left() % Self::PADDING_STEPS;
        self.spend(withheld + 1)?;
        let start = self.timer.as_ref().map(|timer| (timer, timer.now()));
        let found = lookup();
        if !is_complete(&found) {
            self.spend(self.left() % Self::PADDING_STEPS)?;
            if let Some((timer, start)) = start {
                let part = timer.now().saturating_sub(start).as_nanos() % time_unit.as_nanos();
                timer.sleep(time_unit - Duration::from_nanos_u128(part));
            }
        }
        self.left.fetch_add(withheld, Ordering::Relaxed);
        Ok(found)
    }

    /// The unit of steps for padded lookups: a dozen pages from disk. It also bounds how long a request sleeps.
    pub const PADDING_STEPS: u64 = 4_000;
}

/// The unit of time for padded lookups: it covers loading a record and evaluating its rules, with cold caches.
const PADDING_TIME: Duration = Duration::from_millis(1);

#[cfg(test)]
mod tests {
    use std::sync::{Arc, Mutex};

    use super::*;

    impl Timer for Arc<Mutex<Duration>> {
        fn now(&self) -> Duration {
            *self.lock().unwrap()
        }

        fn sleep(&self, duration: Duration) {
            *self.lock().unwrap() += duration;
        }
    }

    /// Whether a lookup of this many steps and microseconds succeeds, the steps that are left, and the time.
    fn check(left: u64, work: u64, is_complete: bool) -> (bool, u64, u128) {
        let timer = Arc::<Mutex<Duration>>::default();
        let budget = ReadBudget::new(left).with_timer(Arc::clone(&timer));
        let lookup = || {
            timer.sleep(Duration::from_micros(work));
            budget.spend(work)
        };
        (budget.padded(lookup, |_| is_complete) == Ok(Ok(())), budget.left(), timer.now().as_micros())
    }

    #[test]
    fn each_reader_lengthens_the_unit_of_time() {
        for work in [0, 2_999] {
            let timer = Arc::<Mutex<Duration>>::default();
            let budget = ReadBudget::new(9_000).with_timer(Arc::clone(&timer));
            budget.padded_for(3, || timer.sleep(Duration::from_micros(work)), |()| false).unwrap();
            assert_eq!(timer.now(), Duration::from_millis(3));
        }
    }

    #[test]
    fn small_lookups_look_alike_with_every_budget() {
        for left in 0..9_000 {
            assert_eq!(check(left, 0, false), check(left, 999, false), "{left} steps");
        }
    }

    #[test]
    fn lookups_take_whole_units() {
        assert_eq!(check(9_007, 30, false), (true, 5_007, 1_000));
        assert_eq!(check(9_007, 4_500, false), (true, 1_007, 5_000));
        assert_eq!(check(9_007, 30, true), (true, 8_976, 30));
        assert_eq!(check(3_999, 30, false), (false, 0, 0));
    }
}
