//! Reads files again while the gateway runs. A volume may hang, so no read happens on the thread that serves the clients.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Mutex;

/// Reads the files of one setting on another thread. A read that hangs cannot be cancelled, so no further one begins until it ends.
#[derive(Debug, Default)]
pub(crate) struct BackgroundReader(Arc<Mutex<()>>);

/// A read has not ended in time.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("its volume does not respond")]
pub(crate) struct Hung;

impl BackgroundReader {
    /// The result of `read`. A result that comes too late is dropped.
    pub(crate) async fn read<T: Send + 'static>(&self, read: impl FnOnce() -> T + Send + 'static) -> Result<T, Hung> {
        let reading = async {
            let turn = Arc::clone(&self.0).lock_owned().await;
            let task = tokio::task::spawn_blocking(move || {
                let _turn = turn;
                read()
            });
            task.await.expect("reading a file does not panic")
        };
        tokio::time::timeout(FILE_READ_TIMEOUT, reading).await.map_err(|_| Hung)
    }
}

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

/// How long a running gateway waits for a file of its settings, before it warns and keeps the old ones. A busy disk takes far less.
const FILE_READ_TIMEOUT: Duration = Duration::from_secs(10);

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn no_read_begins_while_another_hangs() {
        let reader = BackgroundReader::default();
        let (release, released) = mpsc::channel::<()>();
        let timeout = || tokio::time::advance(FILE_READ_TIMEOUT);
        let (hangs, has_hung) = mpsc::channel();
        let (first, ()) = tokio::join!(reader.read(move || (hangs.send(()), released.recv())), timeout());
        assert_eq!(first, Err(Hung));
        has_hung.recv().unwrap();

        let (began, has_begun) = mpsc::channel();
        let (second, ()) = tokio::join!(reader.read(move || began.send(())), timeout());
        assert_eq!(second, Err(Hung));
        assert_eq!(has_begun.recv(), Err(mpsc::RecvError), "it was dropped without a call");

        drop(release);
        assert_eq!(reader.read(|| 7).await, Ok(7));
    }
}
