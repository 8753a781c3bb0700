//! The statistics of a run.

use std::time::{Duration, Instant};

use hdrhistogram::Histogram;
use serde::Serialize;

/// Latencies with three significant digits.
#[derive(Debug)]
pub(crate) struct Latencies {
    micros: Histogram<u64>,
}

impl Latencies {
    /// No latency yet.
    pub(crate) fn new() -> Self {
        let micros = Histogram::new_with_bounds(1, MICROS_MAX, 3).expect("constant bounds that the crate allows");
        Self { micros }
    }

    /// Records the latency of `count` transactions.
    pub(crate) fn note(&mut self, latency: Duration, count: u64) {
        let micros = u64::try_from(latency.as_micros()).unwrap_or(MICROS_MAX);
        self.micros.saturating_record_n(micros, count);
    }

    /// The median, the 99th percentile and the maximum; `None` without data.
    pub(crate) fn percentiles(&self) -> Percentiles {
        let at = |quantile| (!self.micros.is_empty()).then(|| millis(self.micros.value_at_quantile(quantile)));
        Percentiles { p50: at(0.50), p99: at(0.99), max: at(1.0) }
    }

    /// Removes all data.
    pub(crate) fn clear(&mut self) {
        self.micros.reset();
    }
}

/// In milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Percentiles {
    /// The median.
    pub p50: Option<f64>,
    /// The 99th percentile.
    pub p99: Option<f64>,
    /// The longest one.
    pub max: Option<f64>,
}

/// The results so far.
#[derive(Debug)]
pub(crate) struct Tally {
    /// Correct responses.
    pub(crate) transactions: u64,
    /// Wrong and lost responses.
    pub(crate) errors: u64,
    /// The first few errors.
    pub(crate) problems: Vec<String>,
    /// The time until the response, which arrives after a quorum has committed.
    pub(crate) quorum: Latencies,
    /// The time until every node has committed, for a sample.
    pub(crate) all: Latencies,
    /// The number of reconnects.
    pub(crate) reconnects: u64,
    /// The time of the last response.
    pub(crate) last_answer: Instant,
    /// The latencies since the last line of `--live`.
    pub(crate) recent: Latencies,
}

impl Tally {
    /// No results.
    pub(crate) fn new() -> Self {
        Self {
            transactions: 0,
            errors: 0,
            problems: Vec::new(),
            quorum: Latencies::new(),
            all: Latencies::new(),
            reconnects: 0,
            last_answer: Instant::now(),
            recent: Latencies::new(),
        }
    }

    /// Records a correct response with `count` transactions.
    pub(crate) fn right(&mut self, latency: Duration, count: u64, now: Instant) {
        self.transactions += count;
        self.quorum.note(latency, count);
        self.recent.note(latency, count);
        self.last_answer = now;
    }

    /// Records `count` wrong or lost transactions.
    pub(crate) fn wrong(&mut self, count: u64, problem: impl Into<String>) {
        self.errors += count;
        if self.problems.len() < PROBLEMS_SHOWN_MAX {
            self.problems.push(problem.into());
        }
    }
}

#[expect(clippy::cast_precision_loss, reason = "latencies are far below 2^52 microseconds")]
fn millis(micros: u64) -> f64 {
    micros as f64 / 1_000.0
}

/// Ten minutes: later responses count as lost.
const MICROS_MAX: u64 = 600_000_000;

/// The number of errors to keep.
const PROBLEMS_SHOWN_MAX: usize = 5;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_are_those_of_the_transactions_noted() {
        let mut latencies = Latencies::new();
        assert_eq!(latencies.percentiles(), Percentiles { p50: None, p99: None, max: None });
        for micros in 1..=1_000 {
            latencies.note(Duration::from_micros(micros), 1);
        }
        assert_eq!(latencies.percentiles(), Percentiles { p50: Some(0.5), p99: Some(0.99), max: Some(1.0) });
    }

    #[test]
    fn a_request_counts_as_many_times_as_it_holds_transactions() {
        let mut latencies = Latencies::new();
        latencies.note(Duration::from_millis(1), 99);
        latencies.note(Duration::from_millis(9), 1);
        assert_eq!(latencies.percentiles().p99, Some(1.0));
        latencies.note(Duration::from_millis(9), 100);
        assert!(latencies.percentiles().p99.unwrap() > 8.9);
    }

    #[test]
    fn excessive_latencies_count_as_the_maximum() {
        let mut latencies = Latencies::new();
        latencies.note(Duration::MAX, 1);
        assert!(latencies.percentiles().p50.unwrap() >= 599_000.0);
    }

    #[test]
    fn all_errors_are_counted_and_some_kept() {
        let mut tally = Tally::new();
        (0..100).for_each(|number| tally.wrong(2, format!("number {number}")));
        assert_eq!((tally.errors, tally.problems.len(), &tally.problems[0][..]), (200, 5, "number 0"));
    }
}
