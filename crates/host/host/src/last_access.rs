//! Limits how long a node that stops waits for a file.

use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;
use std::{io, thread};

/// Runs `access` on another thread, and abandons it if the disk hangs. The process must end soon afterwards.
///
/// # Errors
/// Those of `access`, or if it takes too long.
pub fn last_access(access: impl Fn() -> io::Result<()> + Clone + Send + 'static) -> io::Result<()> {
    let (report, result) = mpsc::channel();
    let on_thread = access.clone();
    if thread::Builder::new().name("last access".into()).spawn(move || drop(report.send(on_thread()))).is_err() {
        // A quarantine matters more than the deadline.
        return access();
    }
    result.recv_timeout(LAST_ACCESS_TIME_MAX).unwrap_or_else(|error| match error {
        RecvTimeoutError::Timeout => Err(io::Error::new(io::ErrorKind::TimedOut, "the disk does not respond")),
        RecvTimeoutError::Disconnected => Err(io::Error::other("the thread has panicked")),
    })
}

/// How long a node that stops waits for each small file, such as that of its process ID. A slower disk counts as stalled anyway.
const LAST_ACCESS_TIME_MAX: Duration = Duration::from_secs(5);
