//! The metrics of scheduled backups, in the text format of Prometheus.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use http_body_util::Full;
use hyper::header::{CONTENT_TYPE, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Response, StatusCode};
use hyper_util::rt::TokioIo;
use tokio::net::TcpListener;
use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout};

/// What the rounds have achieved.
pub(super) struct Metrics {
    interval: Duration,
    /// Seconds since 1970; 0 until one is known.
    last_complete: AtomicU64,
    failures: AtomicU64,
}

impl Metrics {
    pub const fn new(interval: Duration) -> Self {
        Self { interval, last_complete: AtomicU64::new(0), failures: AtomicU64::new(0) }
    }

    /// Notes a complete backup that began at this `time`.
    pub fn note_complete(&self, time: u64) {
        self.last_complete.store(time, Ordering::Relaxed);
    }

    /// Notes a backup that has failed, or is incomplete.
    pub fn note_failure(&self) {
        self.failures.fetch_add(1, Ordering::Relaxed);
    }

    fn text(&self) -> String {
        let last_complete = self.last_complete.load(Ordering::Relaxed);
        let failures = self.failures.load(Ordering::Relaxed);
        let rows = [
            (
                "last_success_timestamp_seconds",
                "gauge",
                "When the last complete backup began; 0 if none is known.",
                last_complete,
            ),
            ("interval_seconds", "gauge", "The time from one backup to the next.", self.interval.as_secs()),
            ("failures_total", "counter", "The backups that have failed or were incomplete.", failures),
        ];
        let lines = rows.map(|(name, kind, help, value)| {
            format!(
                "# HELP synod_backup_{name} {help}\n# TYPE synod_backup_{name} {kind}\nsynod_backup_{name} {value}\n"
            )
        });
        lines.concat()
    }

    fn respond(&self, path: &str) -> Response<Full<Bytes>> {
        let (status, text) = match path {
            "/metrics" => (StatusCode::OK, self.text()),
            _ => (StatusCode::NOT_FOUND, "the only path is /metrics\n".into()),
        };
        let mut response = Response::new(Full::from(text));
        *response.status_mut() = status;
        response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("text/plain; version=0.0.4"));
        response
    }
}

/// Answers one request on each connection, until the task is dropped.
pub(super) async fn serve(listener: TcpListener, metrics: Arc<Metrics>) {
    let permits = Arc::new(Semaphore::new(CONNECTIONS_MAX));
    loop {
        let permit = Arc::clone(&permits).acquire_owned().await;
        let Ok((stream, _)) = listener.accept().await else {
            sleep(ACCEPT_RETRY_DELAY).await;
            continue;
        };
        let metrics = Arc::clone(&metrics);
        tokio::task::spawn_local(async move {
            let _permit = permit;
            let service =
                service_fn(|request| std::future::ready(Ok::<_, Infallible>(metrics.respond(request.uri().path()))));
            let connection = http1::Builder::new().keep_alive(false).serve_connection(TokioIo::new(stream), service);
            // A client that fails concerns only itself.
            let _ = timeout(CONNECTION_TIME_MAX, connection).await;
        });
    }
}

/// Enough for some monitors. Further clients wait, so that they cannot take the files that a backup needs.
const CONNECTIONS_MAX: usize = 16;

/// How long a client may hold a connection. Prometheus waits as long by default.
const CONNECTION_TIME_MAX: Duration = Duration::from_secs(10);

/// The pause after the system has refused a connection, such as for a lack of files.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);
