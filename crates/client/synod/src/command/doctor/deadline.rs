//! Runs a check that accesses a disk. A hung mount never returns an error, so the check runs on a thread that can be abandoned.

use std::path::Path;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use synod_daemon::failure::{Failure, Hint};

/// The result of `check`, which accesses `path` and calls its argument after each step.
///
/// # Errors
/// If a step takes too long.
pub(super) fn run<T: Send + 'static>(
    path: &Path,
    check: impl FnOnce(&dyn Fn()) -> T + Send + 'static,
) -> Result<T, Failure> {
    within(STEP_TIME_MAX, path, check)
}

fn within<T: Send + 'static>(
    step_time_max: Duration,
    path: &Path,
    check: impl FnOnce(&dyn Fn()) -> T + Send + 'static,
) -> Result<T, Failure> {
    let (report, reports) = mpsc::sync_channel(1);
    // A send fails only after the check was abandoned.
    let work = move || drop(report.send(Some(check(&|| drop(report.send(None))))));
    thread::Builder::new().spawn(work).hint("raise the process's limits on threads and memory")?;
    loop {
        match reports.recv_timeout(step_time_max) {
            Ok(Some(result)) => return Ok(result),
            Ok(None) => {}
            Err(RecvTimeoutError::Timeout) => {
                let what = format!("{} does not respond within {} s", path.display(), step_time_max.as_secs());
                return Err(Failure::new(what, "its disk or mount hangs; see the kernel's log"));
            }
            Err(RecvTimeoutError::Disconnected) => return Err(Failure::new("the check has crashed", "report this")),
        }
    }
}

/// How long `synod doctor` waits for one access to a disk. A node is of no use on a slower one.
const STEP_TIME_MAX: Duration = Duration::from_secs(15);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_check_that_hangs_is_abandoned() {
        let (_open, never) = mpsc::channel::<()>();
        let hang = move |progress: &dyn Fn()| {
            progress();
            never.recv()
        };
        let failure = within(Duration::from_millis(10), Path::new("/volume"), hang).unwrap_err();
        assert!(failure.message().starts_with("/volume does not respond"), "{failure}");
    }
}
