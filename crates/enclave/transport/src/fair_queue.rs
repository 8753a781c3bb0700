//! A job queue in which actors take turns, so that one actor's jobs do not delay those of others.
//!
//! Turns alone are not enough if jobs take seconds: one actor could occupy all threads. So the number of running jobs
//! per actor is limited too.

use std::collections::{HashMap, VecDeque};

use synod_types::ActorId;

/// Jobs by actor. Each actor's jobs run in order; actors take turns.
#[derive(Debug)]
pub struct FairQueue<T> {
    /// The limit of running jobs per actor.
    per_actor_max: usize,
    /// Waiting jobs. No queue is empty.
    jobs: HashMap<ActorId, VecDeque<T>>,
    /// Actors with waiting jobs, in the order of their turns.
    turns: VecDeque<ActorId>,
    /// The number of running jobs. No entry is 0.
    running: HashMap<ActorId, usize>,
}

impl<T> FairQueue<T> {
    /// Creates an empty queue.
    pub fn new(per_actor_max: usize) -> Self {
        Self { per_actor_max, jobs: HashMap::new(), turns: VecDeque::new(), running: HashMap::new() }
    }

    /// Adds a job of `actor`.
    pub fn push(&mut self, actor: ActorId, job: T) {
        let jobs = self.jobs.entry(actor).or_default();
        if jobs.is_empty() {
            self.turns.push_back(actor);
        }
        jobs.push_back(job);
    }

    /// Whether another job of `actor` could start without waiting for the end of an earlier one.
    pub fn is_below_limit(&self, actor: ActorId) -> bool {
        let running = self.running.get(&actor).copied().unwrap_or_default();
        running + self.jobs.get(&actor).map_or(0, VecDeque::len) < self.per_actor_max
    }

    /// Takes the next job that may start. It counts as running until [`FairQueue::done`].
    pub fn pop(&mut self) -> Option<(ActorId, T)> {
        let may_begin = |actor| self.running.get(actor).is_none_or(|running| *running < self.per_actor_max);
        let actor = self.turns.iter().position(may_begin).and_then(|place| self.turns.remove(place))?;
        let jobs = self.jobs.get_mut(&actor).expect("an actor with a turn has jobs");
        let job = jobs.pop_front()?;
        if jobs.is_empty() {
            self.jobs.remove(&actor);
        } else {
            self.turns.push_back(actor);
        }
        *self.running.entry(actor).or_default() += 1;
        Some((actor, job))
    }

    /// Records that a job of `actor` has ended.
    pub fn done(&mut self, actor: ActorId) {
        let running = self.running.get_mut(&actor).expect("a job that ends has begun");
        *running -= 1;
        if *running == 0 {
            self.running.remove(&actor);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn actors_take_turns_and_their_jobs_stay_in_order() {
        let mut queue = FairQueue::new(usize::MAX);
        let [busy, other] = [1, 2].map(|byte| ActorId([byte; 32]));
        (0..4).for_each(|job| queue.push(busy, job));
        assert_eq!(queue.pop(), Some((busy, 0)));
        (10..12).for_each(|job| queue.push(other, job));
        let rest: Vec<_> = std::iter::from_fn(|| queue.pop()).map(|(_, job)| job).collect();
        assert_eq!(rest, [1, 10, 2, 11, 3]);
        assert!(queue.jobs.is_empty() && queue.turns.is_empty(), "actors without jobs are dropped");
        queue.push(busy, 4);
        assert_eq!(queue.pop(), Some((busy, 4)));
    }

    #[test]
    fn running_jobs_are_limited_per_actor() {
        let mut queue = FairQueue::new(2);
        let [busy, other] = [1, 2].map(|byte| ActorId([byte; 32]));
        let below_limit = [0, 1, 2, 3].map(|job| (queue.is_below_limit(busy), queue.push(busy, job)).0);
        assert_eq!(below_limit, [true, true, false, false]);
        assert_eq!([queue.pop(), queue.pop(), queue.pop()], [Some((busy, 0)), Some((busy, 1)), None]);
        assert!(queue.is_below_limit(other));
        queue.push(other, 10);
        assert_eq!([queue.pop(), queue.pop()], [Some((other, 10)), None]);
        queue.done(busy);
        assert_eq!([queue.pop(), queue.pop()], [Some((busy, 2)), None]);
        [busy, busy, other].into_iter().for_each(|actor| queue.done(actor));
        assert!(queue.running.is_empty());
    }
}
