//! What a run prints.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::fs;
use std::io::{self, Write};
use std::path::Path;
use std::time::Duration;

use crate::catalogue::Test;
use crate::execution::Outcome;
use crate::plan::Terms;

/// Like `println`, but a closed pipe is no error: its reader has seen enough, as `head` does.
macro_rules! show {
    ($($arguments:tt)*) => {{
        let _ = writeln!(io::stdout(), $($arguments)*);
    }};
}

/// The outcomes of a run so far.
pub struct Report {
    total: usize,
    shows_all_output: bool,
    outcomes: Vec<Outcome>,
}

impl Report {
    pub fn new(total: usize, shows_all_output: bool) -> Self {
        show!("running {total} tests");
        Self { total, shows_all_output, outcomes: Vec::new() }
    }

    /// Prints a failure with its output. Of the passed tests, it prints enough to show progress.
    pub fn add(&mut self, outcome: Outcome) {
        let count = self.outcomes.len() + 1;
        let shows_output = outcome.failure.is_some() || self.shows_all_output;
        if shows_output || outcome.time >= NOTABLE_TIME || count.is_multiple_of(100) || self.total < 100 {
            let verdict = if outcome.failure.is_some() { "FAILED" } else { "ok" };
            show!("[{count:4}/{}] {verdict:6} {}", self.total, time_and_id(&outcome));
        }
        if shows_output {
            show!("{}", outcome.output);
        }
        self.outcomes.push(outcome);
    }

    /// Prints the summary, writes the time of each test to the file `times`, and returns whether all tests have passed.
    pub fn finish(mut self, skips: &str, times: &Path) -> Result<bool, String> {
        self.outcomes.sort_by_key(|outcome| Reverse(outcome.time));
        let lines: Vec<_> = self.outcomes.iter().map(|outcome| time_and_id(outcome) + "\n").collect();
        fs::write(times, lines.concat()).map_err(|error| format!("cannot write {}: {error}", times.display()))?;
        if lines.len() > SLOWEST_SHOWN {
            show!(
                "\nThe slowest tests, of all in {}:\n{}",
                times.display(),
                lines[..SLOWEST_SHOWN].concat().trim_end()
            );
        }

        let skips: BTreeSet<_> = skips.lines().collect();
        if !skips.is_empty() {
            show!("\nSkipped, as a whole or in part:");
            skips.iter().for_each(|line| show!("  {line}"));
        }

        // Thousands of lines may follow a failure, so the start of each is repeated.
        let mut failed = 0;
        for outcome in &self.outcomes {
            let Some(failure) = &outcome.failure else { continue };
            failed += 1;
            show!("\nFailed: {} ({failure})", outcome.id);
            let from_panic = outcome.output.lines().skip_while(|line| !line.contains(" panicked at "));
            from_panic.take(4).for_each(|line| show!("  {line:.400}"));
        }
        show!("\n{} passed, {failed} failed", self.outcomes.len() - failed);
        Ok(failed == 0)
    }
}

/// Prints a line for each test: its package, its name, its tier, and its tools.
pub fn print_list(tests: &[(Test, Terms)]) {
    for (test, terms) in tests {
        let mut words = vec![terms.tier.name()];
        words.extend(&terms.tools);
        show!("{} {}", test.id(), words.join(" "));
    }
}

fn time_and_id(outcome: &Outcome) -> String {
    let [time, processor_time] = [outcome.time, outcome.processor_time].map(|time| time.as_secs_f64());
    format!("{time:7.2} s {processor_time:7.2} s CPU  {}", outcome.id)
}

/// A passed test gets a line of its own from this time on.
const NOTABLE_TIME: Duration = Duration::from_secs(5);

/// How many of the slowest tests the summary names.
const SLOWEST_SHOWN: usize = 20;
