//! Repeats a backup until the process is stopped.

use std::net::SocketAddr;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use jiff::SignedDuration;
use synod_daemon::ledger_files::Folder;
use tokio::net::TcpListener;
use tokio::sync::oneshot;

use super::metrics::{self, Metrics};
use super::report::{LastComplete, Report};
use crate::failure::{Failure, Hint};
use crate::{runtime, signals};

/// Runs `round`, which writes to `folder`, now and then at each `interval`. A signal ends it at once, which a backup survives.
pub(super) fn repeat(
    round: impl Fn() -> Result<Report, Failure> + Send + 'static,
    folder: Folder,
    interval: Duration,
    metrics_address: Option<SocketAddr>,
    json: bool,
) -> Result<(), Failure> {
    let metrics = Arc::new(Metrics::new(interval));
    runtime::serve(async move {
        if let Some(address) = metrics_address {
            let bound = TcpListener::bind(address).await.and_then(|listener| Ok((listener.local_addr()?, listener)));
            let (address, listener) = bound.map_err(|error| {
                Failure::new(
                    format!("cannot listen on {address}: {error}"),
                    "set --metrics to a free address of this machine",
                )
            })?;
            eprintln!("serving metrics at http://{address}/metrics");
            tokio::task::spawn_local(metrics::serve(listener, Arc::clone(&metrics)));
        }
        let (alive, ended) = oneshot::channel::<()>();
        let rounds = move || {
            let _alive = alive;
            run_rounds(&round, &folder, interval, &metrics, json)
        };
        thread::Builder::new().name("backup".into()).spawn(rounds).hint("let the process start threads")?;
        tokio::select! {
            () = signals::stop() => Ok(()),
            _ = ended => Err(Failure::new("the thread that makes the backups has failed", "please report it")),
        }
    })
}

fn run_rounds(
    round: &dyn Fn() -> Result<Report, Failure>,
    folder: &Folder,
    interval: Duration,
    metrics: &Metrics,
    json: bool,
) {
    let mut has_read_earlier = false;
    loop {
        let began = Instant::now();
        // If the target is unreadable, the round below reports that.
        if !has_read_earlier && let Ok(earlier) = folder.list().and_then(|listing| LastComplete::read(folder, &listing))
        {
            metrics.note_complete(earlier.map_or(0, |earlier| earlier.time));
            has_read_earlier = true;
        }
        let concluded = round().and_then(|report| {
            if report.is_complete() {
                metrics.note_complete(LastComplete::of(&report).time);
            }
            report.conclude(json)
        });
        let pause = match concluded {
            Ok(()) => interval.saturating_sub(began.elapsed()),
            Err(failure) => {
                metrics.note_failure();
                let pause = interval.min(RETRY_DELAY);
                let shown = SignedDuration::try_from(pause).expect("the pause is at most RETRY_DELAY");
                eprintln!("{failure}the next attempt begins in {shown:#}");
                pause
            }
        };
        thread::sleep(pause);
    }
}

/// The longest pause after a failure. With daily backups, a short outage of the bucket must not cost a day.
const RETRY_DELAY: Duration = Duration::from_mins(5);
