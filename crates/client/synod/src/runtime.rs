//! The runtime of client commands.

use tokio::runtime::Builder;
use tokio::task::LocalSet;

use crate::failure::{Failure, Hint};

/// Runs a client command on one thread, to leave the other cores to local nodes.
pub fn wait_for<T, E: Into<Failure>>(work: impl Future<Output = Result<T, E>>) -> Result<T, Failure> {
    let runtime = Builder::new_current_thread().enable_all().build().hint("let the process open files and sockets")?;
    LocalSet::new().block_on(&runtime, work).map_err(Into::into)
}
