//! Work that needs no state, and can leave the thread that executes blocks. No result depends on where it runs.

use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use synod_kv::HistoryJob;

/// The other threads of a worker's process. A worker without them does all the work itself.
pub trait Threads: Send + Sync {
    /// How many jobs of [`Self::work_ahead`] can run at once.
    fn pool_size(&self) -> usize;

    /// Queues a job. The executor does whatever the job has not begun in time.
    fn work_ahead(&self, job: Box<dyn FnOnce() + Send>);

    /// Queues a job that must run to its end, because other threads wait for it.
    fn build_history(&self, job: HistoryJob);
}

/// The calls of a job. With fewer, waking another thread would take a large part of the saved time.
pub(crate) const CALLS_PER_JOB: usize = 16;

/// The work of a call with an input of `size` bytes, as a number of small calls.
pub(crate) const fn weight_of_call(size: usize) -> usize {
    1 + size / 1_024
}

/// The results for `inputs`, each of which is worth a job. The pool begins with the first, and this thread with the last.
pub fn map_jobs<I, T>(inputs: Vec<I>, compute: fn(&I) -> T, threads: &dyn Threads) -> Vec<T>
where
    I: Send + Sync + 'static,
    T: Clone + Send + Sync + 'static,
{
    let places = 0..inputs.len();
    let items = inputs.into_iter().map(|input| Some((input, OnceLock::new()))).collect();
    let shared = Arc::new(Shared { items, compute, is_abandoned: AtomicBool::new(false) });
    for place in places.clone() {
        let shared = Arc::clone(&shared);
        threads.work_ahead(Box::new(move || shared.run_job(place..place + 1)));
    }
    let mut results: Vec<T> = places.rev().filter_map(|place| shared.result(place).cloned()).collect();
    results.reverse();
    results
}

/// A function's results for a list of inputs, which a pool computes shortly before they are needed.
///
/// A block can be full after any request. The other requests come again, and no actor pays for what the pool has done for them. So
/// the pool stays only two jobs ahead for each thread, and leaves a heavier input to the executor.
pub(crate) struct Lookahead<'t, I, T> {
    shared: Arc<Shared<I, T>>,
    threads: Option<&'t dyn Threads>,
    /// The weight of the inputs before each place, and at last that of all.
    weight_before: Vec<usize>,
    /// The place of the first input that no job has.
    next_queued: usize,
}

struct Shared<I, T> {
    items: Vec<Option<(I, OnceLock<T>)>>,
    compute: fn(&I) -> T,
    is_abandoned: AtomicBool,
}

impl<'t, I: Send + Sync + 'static, T: Send + Sync + 'static> Lookahead<'t, I, T> {
    /// Each input comes with its [weight](weight_of_call). A place with `None` has no result.
    pub fn new(
        inputs: impl Iterator<Item = Option<(I, usize)>>,
        compute: fn(&I) -> T,
        threads: Option<&'t dyn Threads>,
    ) -> Self {
        let mut items = Vec::with_capacity(inputs.size_hint().0);
        let mut weight_before = vec![0];
        let mut total = 0;
        for input in inputs {
            total += input.as_ref().map_or(0, |(_, weight)| *weight);
            weight_before.push(total);
            items.push(input.map(|(input, _)| (input, OnceLock::new())));
        }
        let shared = Arc::new(Shared { items, compute, is_abandoned: AtomicBool::new(false) });
        // A lone write wakes no thread.
        Self { shared, threads: threads.filter(|_| total > CALLS_PER_JOB), weight_before, next_queued: 0 }
    }

    /// The result for the input at `place`. Waits if another thread is computing it.
    pub fn get(&mut self, place: usize) -> Option<&T> {
        if let Some(threads) = self.threads {
            self.next_queued = self.next_queued.max(place + 1);
            let horizon = self.weight_before.get(place + 1)? + 2 * (threads.pool_size() + 1) * CALLS_PER_JOB;
            while let Some(places) = self.next_job(horizon) {
                let shared = Arc::clone(&self.shared);
                threads.work_ahead(Box::new(move || shared.run_job(places)));
            }
        }
        self.shared.result(place)
    }

    /// Takes the places of the next job, if the weight up to their end is within `horizon`.
    fn next_job(&mut self, horizon: usize) -> Option<Range<usize>> {
        let start = self.weight_before[self.next_queued];
        let goal = self.weight_before[self.shared.items.len()].min(start + CALLS_PER_JOB);
        if goal == start || goal > horizon {
            return None;
        }
        let end = self.weight_before.partition_point(|weight| *weight < goal);
        (self.weight_before[end] <= horizon).then(|| std::mem::replace(&mut self.next_queued, end)..end)
    }
}

impl<I, T> Drop for Lookahead<'_, I, T> {
    fn drop(&mut self) {
        self.shared.is_abandoned.store(true, Ordering::Relaxed);
    }
}

impl<I, T> Shared<I, T> {
    fn result(&self, place: usize) -> Option<&T> {
        let (input, result) = self.items.get(place)?.as_ref()?;
        Some(result.get_or_init(|| (self.compute)(input)))
    }

    fn run_job(&self, places: Range<usize>) {
        for place in places.take_while(|_| !self.is_abandoned.load(Ordering::Relaxed)) {
            self.result(place);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;
    use std::sync::atomic::AtomicUsize;

    use super::*;

    /// Keeps the jobs until a test runs them.
    #[derive(Default)]
    struct Queue(Mutex<Vec<Box<dyn FnOnce() + Send>>>);

    impl Threads for Queue {
        fn pool_size(&self) -> usize {
            1
        }

        fn work_ahead(&self, job: Box<dyn FnOnce() + Send>) {
            self.0.lock().unwrap().push(job);
        }

        fn build_history(&self, job: HistoryJob) {
            job.run();
        }
    }

    impl Queue {
        fn run_all(&self) {
            self.0.lock().unwrap().drain(..).for_each(|job| job());
        }
    }

    /// Each result is the number of results that were computed before it.
    fn counting<'t>(
        queue: &'t Queue,
        counter: &Arc<AtomicUsize>,
        weights: &[usize],
    ) -> Lookahead<'t, Arc<AtomicUsize>, usize> {
        let inputs = weights.iter().map(|weight| Some((Arc::clone(counter), *weight)));
        Lookahead::new(inputs, |counter| counter.fetch_add(1, Ordering::Relaxed), Some(queue))
    }

    #[test]
    fn each_result_is_computed_once_and_not_far_ahead() {
        let queue = Queue::default();
        let counter = Arc::default();
        let mut results = counting(&queue, &counter, &[CALLS_PER_JOB / 2; 100]);
        assert_eq!(results.get(0), Some(&0));
        queue.run_all();
        assert_eq!(counter.load(Ordering::Relaxed), 9, "the first input, and four jobs");
        // The pool is too slow for the last of these.
        assert!((1..20).all(|place| results.get(place) == Some(&place)));
        drop(results);
        queue.run_all();
        assert_eq!(counter.load(Ordering::Relaxed), 20);
    }

    #[test]
    fn neither_a_small_block_nor_a_heavy_input_wakes_a_thread() {
        for weight in [1, 1_000] {
            let queue = Queue::default();
            let mut results = counting(&queue, &Arc::default(), &[weight; 4]);
            assert!((0..4).all(|place| results.get(place) == Some(&place)));
            assert!(queue.0.lock().unwrap().is_empty());
        }
    }
}
