//! Reads files again while the gateway runs.

use std::time::Duration;

/// Calls `reload` until the future is dropped. It must change nothing if it fails. Each error is printed once.
pub(crate) async fn forever<F: Future<Output = Result<(), crate::GatewayError>>>(reload: impl Fn() -> F) {
    let mut printed = None;
    loop {
        tokio::time::sleep(RELOAD_EVERY).await;
        let error = reload().await.err().map(|error| error.to_string());
        if let Some(error) = error.as_ref().filter(|_| error != printed) {
            eprintln!("warning: {error}; keeping the current settings");
        }
        printed = error;
    }
}

/// Operators check the effect of a change soon after it.
const RELOAD_EVERY: Duration = Duration::from_secs(2);
