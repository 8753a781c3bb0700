//! Lets the node compare clocks with its peers, and passes on what it finds.

use synod_transport::Clock;

use super::Manager;

impl Manager {
    /// Lets the clock approach the time on which the hosts agree.
    pub(super) fn steer_clock(&mut self) {
        let target = self.node.compare_clocks(self.clock.now(), Clock::system_time());
        self.clock.steer(target);
    }

    /// Gives the other threads the network's time, and tells the operator of wrong clocks.
    pub(super) fn report_clocks(&mut self) {
        let Some(report) = self.node.take_clock_report() else { return };
        self.service.committed.calendar.correct(report.correction_micros);
        self.service.committed.calendar.correct_host(report.host_correction_micros);
        let telemetry = &self.service.telemetry;
        telemetry.metrics.clock_offset.set(report.node_error.as_secs());
        telemetry.metrics.host_clock_offset.set(report.host_error.as_secs());
        for (node, seconds_ahead) in telemetry.wrong_clocks.replace(report.wrong_hosts) {
            let hint = "synchronise the clock of that node's machine, such as with chrony";
            tracing::warn!(%node, seconds_ahead, hint, "the system clock of a node differs from the network's time");
        }
    }
}
