//! Names the disk for which a start or a command waits. A hung mount returns no error, so the process would otherwise stay silent.
//!
//! Nothing here gives up, because the mount may return.

use std::sync::LazyLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::thread;
use std::time::Duration;

use synod_host::FileWatch;
use synod_types::boundary::FileKind;

use crate::log;

/// Cancels a [warning](warn_if_slow) when it is dropped.
#[derive(Debug)]
#[must_use]
pub struct PendingWarning {
    _working: Sender<()>,
}

/// Calls `warn` from another thread, unless the result is dropped soon. For work with many files, whose steps are not watched.
pub fn warn_if_slow(warn: impl FnOnce() + Send + 'static) -> PendingWarning {
    let (working, done) = mpsc::channel();
    // Without a thread, only the warning is lost.
    let _ = thread::Builder::new().spawn(move || {
        if done.recv_timeout(SILENCE_MAX) == Err(RecvTimeoutError::Timeout) {
            warn();
        }
    });
    PendingWarning { _working: working }
}

/// The accesses of this crate. The host watches its own.
static ACCESSES: LazyLock<FileWatch> = LazyLock::new(FileWatch::default);

static IS_START_STALLED: AtomicBool = AtomicBool::new(false);

/// Runs a short access to the node's files, so that a start [reports](report_during_start) it if it hangs.
pub(crate) fn watched<T>(access: impl FnOnce() -> T) -> T {
    let _operation = ACCESSES.begin(FileKind::Ledger);
    access()
}

/// Logs when an access of this crate or of the host stalls, and when the start continues. Never returns.
pub(crate) async fn report_during_start(host: FileWatch) {
    loop {
        let (own, of_host) = tokio::join!(ACCESSES.next_check(), host.next_check());
        let is_stalled = !own.is_empty() || !of_host.is_empty();
        if IS_START_STALLED.swap(is_stalled, Ordering::Relaxed) == is_stalled {
            continue;
        }
        if is_stalled {
            let hint = "synod doctor names the directory; the start continues when its disk responds";
            tracing::error!(target: log::RUN, hint, "the start waits for a disk that does not respond");
        } else {
            tracing::info!(target: log::RUN, "the disk responds again");
        }
    }
}

/// Whether the last report was of a stall.
pub(crate) fn is_start_stalled() -> bool {
    IS_START_STALLED.load(Ordering::Relaxed)
}

/// What the operator can do.
pub const HINT: &str = "its disk or mount may hang; synod doctor checks that";

/// How long a process waits for the files of a ledger without saying so. With a snapshot, a start reads them in a few seconds.
const SILENCE_MAX: Duration = Duration::from_secs(15);
