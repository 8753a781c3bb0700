//! Limits the bytes of unread responses on one connection.
//!
//! Above the limit, the connection starts no further reads. Responses to writes are not delayed: they are bounded
//! where they are made.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

use synod_transport::{Lock, Permit, Quota};
use synod_types::ActorId;
use tokio::sync::{Notify, OwnedSemaphorePermit};

use crate::admission::BACKLOG_BYTES_SMALL;

/// The bytes of responses that one connection holds.
#[derive(Debug)]
pub struct Answers {
    actor: ActorId,
    backlogs: Arc<Quota>,
    bytes: AtomicUsize,
    /// The request whose response is sent next, if responses are sent in order. It may always read, because all
    /// other responses wait for it.
    first: AtomicU64,
    fewer: Notify,
    /// The turns of finished reads whose responses do not count towards the actor's quota yet.
    uncounted: Lock<Vec<Turns>>,
}

/// The turns of a connection and of its actor for one read.
pub type Turns = Arc<[OwnedSemaphorePermit; 2]>;

/// Counts a response until this is dropped.
#[derive(Debug)]
pub struct Held {
    answers: Arc<Answers>,
    bytes: usize,
    _permit: Permit,
}

impl Answers {
    /// Starts at 0, for a connection of `actor`.
    pub fn new(actor: ActorId, backlogs: Arc<Quota>) -> Arc<Self> {
        let (bytes, first) = (AtomicUsize::new(0), AtomicU64::new(u64::MAX));
        Arc::new(Self { actor, backlogs, bytes, first, fewer: Notify::new(), uncounted: Lock::default() })
    }

    /// Waits until request `number` may start to read.
    pub async fn has_capacity(&self, number: u64) {
        while !self.may_read(number) {
            // Subscribe before the second check, so that no notification is missed.
            let fewer = self.fewer.notified();
            if !self.may_read(number) {
                fewer.await;
            }
        }
    }

    /// Whether request `number` may start to read.
    pub fn may_read(&self, number: u64) -> bool {
        let bytes = self.bytes();
        let is_within_quota = || bytes <= BACKLOG_BYTES_SMALL || !self.backlogs.is_used_up(self.actor);
        bytes < ANSWERS_BYTES_MAX && is_within_quota() || number == self.first.load(Ordering::Relaxed)
    }

    /// The bytes of unread responses.
    pub fn bytes(&self) -> usize {
        self.bytes.load(Ordering::Relaxed)
    }

    /// Counts a response of `bytes` bytes.
    pub fn add(&self, bytes: usize) {
        self.bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    /// Responses of `bytes` bytes were sent. `first` is the request whose response is sent next.
    pub fn sent(&self, bytes: usize, first: u64) {
        self.bytes.fetch_sub(bytes, Ordering::Relaxed);
        // The session calls this in each round. Without the check, waiting requests would wake it again and again.
        if self.first.swap(first, Ordering::Relaxed) != first || bytes > 0 {
            self.fewer.notify_waiters();
        }
    }

    /// Keeps the `turns` of a read that is about to return its response. Otherwise a session on another thread could take them,
    /// and check the actor's quota before this response counts.
    pub fn keep_until_counted(&self, turns: Turns) {
        self.uncounted.lock().push(turns);
    }

    /// All finished responses count towards the actor's quota now.
    pub fn counted(&self) {
        self.uncounted.lock().clear();
    }

    /// Counts a response of `bytes` bytes, also against the actor's quota.
    pub fn hold(self: &Arc<Self>, bytes: usize) -> Held {
        self.add(bytes);
        let mut permit = self.backlogs.permit(self.actor);
        permit.set(bytes);
        self.counted();
        Held { answers: Arc::clone(self), bytes, _permit: permit }
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        self.answers.sent(self.bytes, u64::MAX);
    }
}

/// Bytes of unread responses on one connection, above which it starts no further reads: thousands of small responses.
/// Reads in progress may exceed it by a few of the largest responses.
pub const ANSWERS_BYTES_MAX: usize = 8 << 20;

#[cfg(test)]
mod tests {
    use std::task::{Context, Poll, Waker};

    use super::*;

    #[test]
    fn the_turns_of_a_read_are_free_only_once_its_response_counts() {
        let quota = Quota::new(usize::MAX, 100);
        let answers = Answers::new(ActorId::default(), Arc::clone(&quota));
        let turns = Arc::new(tokio::sync::Semaphore::new(2));
        answers.keep_until_counted(Arc::new([(); 2].map(|()| Arc::clone(&turns).try_acquire_owned().unwrap())));
        assert_eq!(turns.available_permits(), 0);
        let _held = answers.hold(100);
        assert!(quota.is_used_up(ActorId::default()));
        assert_eq!(turns.available_permits(), 2);
    }

    #[test]
    fn waiting_reads_are_woken_only_by_progress() {
        let answers = Answers::new(ActorId::default(), Quota::new(usize::MAX, usize::MAX));
        answers.add(ANSWERS_BYTES_MAX);
        let mut cx = Context::from_waker(Waker::noop());
        let mut read = Box::pin(answers.has_capacity(2));
        assert_eq!(read.as_mut().poll(&mut cx), Poll::Pending);
        answers.sent(0, u64::MAX);
        assert_eq!(read.as_mut().poll(&mut cx), Poll::Pending);
        answers.sent(1, 1);
        assert_eq!(read.as_mut().poll(&mut cx), Poll::Ready(()));
        answers.add(1);
        assert!(answers.may_read(1) && !answers.may_read(2), "the first request may always read");
    }
}
