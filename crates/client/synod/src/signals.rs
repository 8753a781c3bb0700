//! Signals that stop the process.

use tokio::signal::unix::{SignalKind, signal};

/// Waits for SIGTERM, Ctrl-C, or the loss of the terminal.
pub async fn stop() {
    let listen = |kind| signal(kind).expect("the kinds named here can be listened for");
    let (mut terminate, mut interrupt, mut hangup) =
        (listen(SignalKind::terminate()), listen(SignalKind::interrupt()), listen(SignalKind::hangup()));
    tokio::select! {
        _ = terminate.recv() => {}
        _ = interrupt.recv() => {}
        _ = hangup.recv() => {}
    }
}
