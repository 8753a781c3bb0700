//! The threads that take over the work of a block that needs no state.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::Sender;

use synod_kv::{HistoryJob, State};
use synod_transport::{Length, Pool};
use synod_types::ActorId;
use synod_worker::threads::Threads;

/// The executor and the re-execution share these threads.
pub struct BlockThreads {
    pool: Pool,
    pool_size: usize,
    /// A block ends only after the job of the block before it, so the queue stays short.
    to_indexer: Sender<Job>,
    /// The publications in that queue.
    unpublished: Arc<AtomicUsize>,
}

/// The indexer runs these in order.
pub type Job = Box<dyn FnOnce() + Send>;

/// Recovering a sender takes up to eight times as long as executing its transfer. More threads would wait for the executor.
const POOL_SIZE_MAX: usize = 8;

impl BlockThreads {
    /// Starts the pool, for a machine with so many `cores`.
    pub fn start(cores: usize, to_indexer: Sender<Job>) -> io::Result<Self> {
        // The executor has a core of its own.
        let pool_size = (cores - 1).clamp(1, POOL_SIZE_MAX);
        // All jobs count as those of one actor, to which a pool does not give its last thread.
        Ok(Self { pool: Pool::start("prepare", pool_size + 1)?, pool_size, to_indexer, unpublished: Arc::default() })
    }

    /// Calls `publish` once the history of `committed` is built, and after all earlier publications.
    ///
    /// So no read waits for the indexer. A quick one would hold up the queries of all actors, and could time hidden transactions.
    pub fn publish_when_built(&self, committed: &State, publish: impl FnOnce() + Send + 'static) {
        if committed.is_history_built() && self.unpublished.load(Ordering::Acquire) == 0 {
            return publish();
        }
        let unpublished = Arc::clone(&self.unpublished);
        unpublished.fetch_add(1, Ordering::Relaxed);
        self.queue(Box::new(move || {
            publish();
            unpublished.fetch_sub(1, Ordering::Release);
        }));
    }

    fn queue(&self, job: Job) {
        // If that thread has ended, so does the process.
        drop(self.to_indexer.send(job));
    }
}

impl Threads for BlockThreads {
    fn pool_size(&self) -> usize {
        self.pool_size
    }

    fn work_ahead(&self, job: Job) {
        self.pool.spawn(ActorId::default(), Length::Unknown, move || {
            job();
            Box::new(|| ())
        });
    }

    fn build_history(&self, job: HistoryJob) {
        self.queue(Box::new(|| job.run()));
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::channel;

    use synod_kv::Layers;
    use synod_types::Seqno;

    use super::*;

    #[test]
    fn states_are_published_in_order_and_after_their_history() {
        let (to_indexer, jobs) = channel();
        let threads = BlockThreads::start(1, to_indexer).unwrap();
        let (to_readers, published) = channel();
        let publish = |number: u8, state: &State| {
            let to_readers = to_readers.clone();
            threads.publish_when_built(state, move || to_readers.send(number).unwrap());
        };
        let mut layers = Layers::default();
        layers.push_with(Seqno(1), vec![Box::new(|_| ())], |job| threads.build_history(job));
        publish(1, layers.tip());
        jobs.recv().unwrap()();
        assert!(layers.tip().is_history_built());
        publish(2, layers.tip());
        assert_eq!(published.try_iter().count(), 0);

        jobs.try_iter().for_each(|job| job());
        publish(3, layers.tip());
        assert_eq!(Vec::from_iter(published.try_iter()), [1, 2, 3]);
    }
}
