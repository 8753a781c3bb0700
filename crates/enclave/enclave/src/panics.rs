//! Stops the node after a panic, and keeps the message out of the log.

use std::sync::Arc;
use std::{io, thread};

use synod_transport::{HostSink, TaskThread};
use synod_types::boundary::{Restart, ToHost};
use tokio::task::JoinHandle;

/// Reports to the host that the enclave has stopped if its thread panics: a node with a failed assertion must not
/// continue.
struct PanicReporter(HostSink);

impl Drop for PanicReporter {
    fn drop(&mut self) {
        if thread::panicking() {
            let reason = "an assertion failed; see the log for its location".into();
            (self.0)(ToHost::Stopped { reason, restart: Restart::Allowed });
        }
    }
}

/// Installs a panic hook that logs only the location. A panic message may contain private data, and the host reads
/// standard error. For the process that runs an enclave.
pub fn redact_panics() {
    std::panic::set_hook(Box::new(|info| match info.location() {
        Some(place) => tracing::error!(%place, "assertion failed"),
        None => tracing::error!("assertion failed"),
    }));
}

/// Starts a thread whose panic stops the node.
pub fn spawn(name: &str, host: &HostSink, work: impl FnOnce() + Send + 'static) -> io::Result<()> {
    let host = Arc::clone(host);
    let work = || {
        let _reporter = PanicReporter(host);
        work();
    };
    thread::Builder::new().name(name.into()).spawn(work).map(drop)
}

/// Starts a task whose panic stops the node.
pub fn spawn_task<T: Send + 'static>(
    thread: &TaskThread,
    host: &HostSink,
    task: impl Future<Output = T> + Send + 'static,
) -> JoinHandle<T> {
    let host = Arc::clone(host);
    thread.runtime().spawn(async move {
        let _reporter = PanicReporter(host);
        task.await
    })
}
