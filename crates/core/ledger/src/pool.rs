//! Lends other threads to the core, for hashing and verifying. No result depends on where a job runs.

use std::sync::Arc;
use std::sync::mpsc::{Receiver, sync_channel};

use synod_types::redacted_debug;

type Job = Box<dyn FnOnce() + Send>;

/// A way to run jobs on other threads. By default there are none, and each job runs at once.
#[derive(Clone, Default)]
pub struct JobPool(Option<Arc<dyn Fn(Job) + Send + Sync>>);

redacted_debug! { JobPool {} }

/// The results of jobs that have begun.
pub struct PendingJobs<T>(Vec<Receiver<T>>);

impl JobPool {
    /// `spawn` must queue a job without blocking.
    pub fn new(spawn: impl Fn(Job) + Send + Sync + 'static) -> Self {
        Self(Some(Arc::new(spawn)))
    }

    /// Queues all `jobs`.
    pub fn begin<T: Send + 'static>(
        &self,
        jobs: impl Iterator<Item = impl FnOnce() -> T + Send + 'static>,
    ) -> PendingJobs<T> {
        let mut pending = Vec::new();
        for job in jobs {
            let (sender, receiver) = sync_channel(1);
            // The caller may no longer need the result.
            let run = move || drop(sender.send(job()));
            match &self.0 {
                Some(spawn) => spawn(Box::new(run)),
                None => run(),
            }
            pending.push(receiver);
        }
        PendingJobs(pending)
    }
}

impl<T> PendingJobs<T> {
    /// Waits for the results, and returns them in the order of the jobs.
    ///
    /// # Panics
    /// If a job has panicked.
    pub fn wait(self) -> Vec<T> {
        // Jobs tend to end in order. Waiting for the last one first saves a wake-up for each of the others.
        let mut results: Vec<T> = self.0.iter().rev().map(|job| job.recv().expect("jobs do not panic")).collect();
        results.reverse();
        results
    }
}
