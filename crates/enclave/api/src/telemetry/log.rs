//! How well the output of the node's log takes its lines.

use std::time::Duration;

use crate::telemetry::metrics::{counter, gauge};

/// The condition of the log, which cannot report it while its output is stuck.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LogHealth {
    /// The lines that were dropped since the start of the process.
    pub dropped_lines: u64,
    /// How long the current line has waited for the output.
    pub stalled_for: Duration,
}

impl LogHealth {
    /// The metrics in the Prometheus text format.
    pub(crate) fn text(self) -> String {
        let dropped = counter(
            "synod_log_lines_dropped_total",
            "Lines of the node's log that were dropped, because standard error did not take them.",
            self.dropped_lines,
        );
        let stalled = gauge(
            "synod_log_stalled_seconds",
            "How long the current line of the node's log has waited for standard error, or 0.",
            self.stalled_for.as_secs(),
        );
        dropped + &stalled
    }
}
