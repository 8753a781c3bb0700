//! Spreads client sessions over threads.
//!
//! The host sees which thread serves a connection, so the choice must not depend on the actor. Connections through a proxy stay on
//! the first thread.

use std::io;
use std::sync::Arc;

use synod_transport::TaskThread;

/// The threads of client sessions.
pub struct SessionThreads {
    threads: Vec<TaskThread>,
    /// For each thread, a value of which each of its sessions holds a reference.
    sessions: Vec<Arc<()>>,
}

/// Counts a session on its thread, until this is dropped.
pub(crate) struct Assignment<'t> {
    pub thread: &'t TaskThread,
    _counted: Arc<()>,
}

impl SessionThreads {
    /// Starts the threads, for a machine with so many `cores`.
    ///
    /// # Errors
    /// If the system cannot start them.
    pub fn start(cores: usize) -> io::Result<Self> {
        let count = (cores / 2).clamp(1, SESSION_THREADS_MAX);
        let threads = (0..count).map(|_| TaskThread::start_with_io("sessions", TASKS_BETWEEN_POLLS));
        let sessions = (0..count).map(|_| Arc::default()).collect();
        Ok(Self { threads: threads.collect::<io::Result<_>>()?, sessions })
    }

    /// The thread on which all connections begin. It also carries the queries to the worker.
    pub fn first(&self) -> &TaskThread {
        &self.threads[0]
    }

    /// All threads, in order.
    pub fn all(&self) -> &[TaskThread] {
        &self.threads
    }

    /// The first thread with the fewest sessions.
    pub(crate) fn assign(&self) -> Assignment<'_> {
        let all = self.threads.iter().zip(&self.sessions);
        let (thread, sessions) =
            all.min_by_key(|(_, sessions)| Arc::strong_count(sessions)).expect("there is a thread");
        Assignment { thread, _counted: Arc::clone(sessions) }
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
    fn a_session_goes_to_the_thread_with_the_fewest() {
        let threads = SessionThreads::start(4).unwrap();
        let is_first = |assignment: &Assignment<'_>| std::ptr::eq(assignment.thread, threads.first());
        let [first, second, third] = [(); 3].map(|()| threads.assign());
        assert_eq!([&first, &second, &third].map(is_first), [true, false, true]);
        assert!(!is_first(&threads.assign()));
        drop(first);
        assert!(is_first(&threads.assign()));
    }
}
