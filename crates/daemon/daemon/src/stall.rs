//! Names the disk for which a start or a command waits. A hung mount returns no error, so the process would otherwise stay silent.

use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

/// Runs `work`, and calls `warn` from another thread if that takes long. It never gives up, because the mount may return.
pub fn warn_if_slow<T>(warn: impl FnOnce() + Send, work: impl FnOnce() -> T) -> T {
    thread::scope(|scope| {
        let (_working, done) = mpsc::channel::<()>();
        // Without a thread, only the warning is lost.
        let _ = thread::Builder::new().spawn_scoped(scope, move || {
            if done.recv_timeout(SILENCE_MAX) == Err(RecvTimeoutError::Timeout) {
                warn();
            }
        });
        work()
    })
}

/// What the operator can do.
pub const HINT: &str = "its disk or mount may hang; synod doctor checks that";

/// How long a process waits for the files of a ledger without saying so. With a snapshot, a start reads them in a few seconds.
const SILENCE_MAX: Duration = Duration::from_secs(15);
