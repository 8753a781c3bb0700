//! Signals that stop the process, and the one that must not stop a service.

use std::sync::Arc;

use signal_hook::consts::SIGHUP;
use tokio::signal::unix::{SignalKind, signal};

/// Waits for SIGTERM, Ctrl-C, or the loss of the terminal.
pub async fn stop() {
    let mut hangup = signal(SignalKind::hangup()).expect("a process may listen for SIGHUP");
    tokio::select! {
        () = synod_host::terminated() => {}
        _ = hangup.recv() => {}
    }
}

/// Lets this process continue after SIGHUP.
pub fn survive_hangup() {
    // Only `unsafe` code can ignore a signal. A handler that sets an unused flag has the same effect.
    signal_hook::flag::register(SIGHUP, Arc::default()).expect("a process may listen for SIGHUP");
}
