//! Spreads the sessions of actors over threads.
//!
//! All direct connections of an actor share a thread. So a session counts a response towards the actor's quotas before another
//! session checks them, and an actor with many connections keeps only one thread busy. Connections through a proxy stay on
//! the first thread: an actor with both kinds can begin one more read after its quota is used up.

use std::collections::HashMap;
use std::io;
use std::sync::{Arc, Weak};

use synod_transport::{Lock, TaskThread};
use synod_types::ActorId;

/// The threads of client sessions.
pub struct SessionThreads {
    threads: Vec<TaskThread>,
    /// The place of each actor's thread, while one of its sessions holds that value.
    places: Lock<HashMap<ActorId, Weak<usize>>>,
}

/// Keeps the other sessions of an actor on the same thread.
pub(crate) struct Assignment<'t> {
    pub thread: &'t TaskThread,
    _place: Arc<usize>,
}

impl SessionThreads {
    /// Starts the threads, for a machine with so many `cores`.
    ///
    /// # Errors
    /// If the system cannot start them.
    pub fn start(cores: usize) -> io::Result<Self> {
        let count = (cores / 2).clamp(1, SESSION_THREADS_MAX);
        let threads = (0..count).map(|_| TaskThread::start_with_io("sessions", TASKS_BETWEEN_POLLS));
        Ok(Self { threads: threads.collect::<io::Result<_>>()?, places: Lock::default() })
    }

    /// The thread on which all connections begin. It also carries the queries to the worker.
    pub fn first(&self) -> &TaskThread {
        &self.threads[0]
    }

    /// All threads, in order.
    pub fn all(&self) -> &[TaskThread] {
        &self.threads
    }

    /// The thread of the actor's other sessions, or else the first one with the fewest actors.
    pub(crate) fn assign(&self, actor: ActorId) -> Assignment<'_> {
        let mut places = self.places.lock();
        let place = places.get(&actor).and_then(Weak::upgrade).unwrap_or_else(|| {
            let mut actors = vec![0; self.threads.len()];
            places.retain(|_, place| place.strong_count() > 0);
            for place in places.values().filter_map(Weak::upgrade) {
                actors[*place] += 1;
            }
            let place = Arc::new((0..actors.len()).min_by_key(|place| actors[*place]).expect("there is a thread"));
            places.insert(actor, Arc::downgrade(&place));
            place
        });
        Assignment { thread: &self.threads[*place], _place: place }
    }
}

/// The most threads for client sessions. Each can pass on about as many writes as a leader orders.
const SESSION_THREADS_MAX: usize = 4;

/// After this many tasks, a thread looks for new bytes and the worker's answers. Each task may serve a burst of requests.
const TASKS_BETWEEN_POLLS: u32 = 16;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_actor_keeps_its_thread_until_its_last_session_ends() {
        let threads = SessionThreads::start(4).unwrap();
        let assign = |actor| threads.assign(ActorId([actor; 32]));
        let is_first = |assignment: &Assignment<'_>| std::ptr::eq(assignment.thread, threads.first());
        let [one, other] = [1, 2].map(assign);
        assert!(is_first(&one) && !is_first(&other));
        drop(one);
        assert!(!is_first(&assign(2)));
        drop(other);
        assert!(is_first(&assign(2)));
        assert_eq!(threads.places.lock().len(), 1);
    }
}
