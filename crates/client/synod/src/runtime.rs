//! The runtime of client commands.

use std::time::Duration;

use tokio::runtime::{Builder, Runtime};
use tokio::task::LocalSet;

use crate::failure::{Failure, Hint};

/// Runs a client command on one thread, to leave the other cores to local nodes.
pub fn wait_for<T, E: Into<Failure>>(work: impl Future<Output = Result<T, E>>) -> Result<T, Failure> {
    LocalSet::new().block_on(&runtime()?, work).map_err(Into::into)
}

/// Like [`wait_for`], for a server that reads files on other threads. It ends even if such a read hangs.
pub fn serve(work: impl Future<Output = Result<(), Failure>>) -> Result<(), Failure> {
    let runtime = runtime()?;
    let result = LocalSet::new().block_on(&runtime, work);
    runtime.shutdown_timeout(LAST_READS_TIMEOUT);
    result
}

fn runtime() -> Result<Runtime, Failure> {
    Builder::new_current_thread().enable_all().build().hint("let the process open files and sockets")
}

/// How long a gateway that stops waits for its last reads of files. Only a read from a hung volume takes longer.
const LAST_READS_TIMEOUT: Duration = Duration::from_secs(2);
