//! Requests that wait for a snapshot to be published.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use synod_transport::Lock;
use synod_types::Seqno;
use tokio::sync::oneshot::{Sender, channel};

/// Requests that wait for a seqno. Shared between waiting threads and the publishing thread, which pays one atomic
/// load while none waits.
#[derive(Debug)]
pub struct Waits {
    /// The lowest seqno that a request waits for; `u64::MAX` if there is none.
    lowest: AtomicU64,
    waiting: Lock<Waiting>,
}

#[derive(Debug, Default)]
struct Waiting {
    last: u64,
    /// By seqno and a number of their own.
    requests: BTreeMap<(Seqno, u64), (Instant, Sender<()>)>,
}

/// The snapshot was not published in time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Expired;

/// Ends a wait when it is dropped.
struct Guard<'a> {
    waits: &'a Waits,
    key: (Seqno, u64),
}

impl Default for Waits {
    fn default() -> Self {
        Self { lowest: AtomicU64::new(u64::MAX), waiting: Lock::default() }
    }
}

impl Waits {
    /// Completes when `seqno` is published. `published` returns the seqno of the latest snapshot.
    ///
    /// # Errors
    /// If that takes longer than [`WAIT_TIME_MAX`].
    pub(crate) async fn reached(&self, seqno: Seqno, published: impl Fn() -> Seqno) -> Result<(), Expired> {
        if published() >= seqno {
            return Ok(());
        }
        let (sender, receiver) = channel();
        let guard = self.add(seqno, sender);
        // Checked again after the entry is visible, so that no publication in between is missed.
        if published() >= seqno {
            return Ok(());
        }
        let reached = receiver.await;
        drop(guard);
        reached.map_err(|_| Expired)
    }

    fn add(&self, seqno: Seqno, sender: Sender<()>) -> Guard<'_> {
        let mut waiting = self.waiting.lock();
        waiting.last += 1;
        let key = (seqno, waiting.last);
        waiting.requests.insert(key, (Instant::now() + WAIT_TIME_MAX, sender));
        self.announce(&waiting);
        Guard { waits: self, key }
    }

    /// Whether a request waits for a seqno up to `published`.
    #[inline]
    pub fn any_reached(&self, published: Seqno) -> bool {
        self.lowest.load(Ordering::SeqCst) <= published.0
    }

    /// Completes the waits for seqnos up to `published`.
    pub fn publish(&self, published: Seqno) {
        for (_, sender) in self.take(|seqno, _| seqno <= published) {
            // The request may have been cancelled.
            let _ = sender.send(());
        }
    }

    /// Ends the waits whose time is over.
    pub(crate) fn expire(&self, now: Instant) {
        drop(self.take(|_, deadline| deadline <= now));
    }

    fn take(&self, mut which: impl FnMut(Seqno, Instant) -> bool) -> Vec<(Instant, Sender<()>)> {
        let mut waiting = self.waiting.lock();
        let taken = waiting.requests.extract_if(.., |(seqno, _), (deadline, _)| which(*seqno, *deadline));
        let taken = taken.map(|(_, request)| request).collect();
        self.announce(&waiting);
        taken
    }

    fn announce(&self, waiting: &Waiting) {
        let lowest = waiting.requests.keys().next().map_or(u64::MAX, |(seqno, _)| seqno.0);
        self.lowest.store(lowest, Ordering::SeqCst);
    }
}

impl Drop for Guard<'_> {
    fn drop(&mut self) {
        let mut waiting = self.waits.waiting.lock();
        if waiting.requests.remove(&self.key).is_some() {
            self.waits.announce(&waiting);
        }
    }
}

/// How long a request waits for a snapshot: longer than an election takes.
pub const WAIT_TIME_MAX: Duration = Duration::from_secs(5);

#[cfg(test)]
impl Waits {
    /// The number of waiting requests.
    pub(crate) fn len(&self) -> usize {
        self.waiting.lock().requests.len()
    }
}

#[cfg(test)]
mod tests {
    use std::task::{Context, Poll, Waker};

    use super::*;

    #[test]
    fn waits_end_when_the_seqno_is_published_or_time_is_over() {
        let waits = Waits::default();
        let mut cx = Context::from_waker(Waker::noop());
        let mut begin = |seqno| {
            let mut wait = Box::pin(waits.reached(Seqno(seqno), || Seqno(4)));
            (wait.as_mut().poll(&mut cx), wait)
        };
        assert_eq!(begin(4).0, Poll::Ready(Ok(())));
        assert!(!waits.any_reached(Seqno(u64::MAX - 1)));
        let mut waiting = [5, 6, 6, 9, 9].map(|seqno| begin(seqno).1);
        assert!(!waits.any_reached(Seqno(4)) && waits.any_reached(Seqno(5)));
        let mut ended = || waiting.iter_mut().map(|wait| wait.as_mut().poll(&mut cx)).collect::<Vec<_>>();
        waits.publish(Seqno(6));
        let reached = Poll::Ready(Ok(()));
        assert_eq!(ended(), [reached, reached, reached, Poll::Pending, Poll::Pending]);
        assert!(!waits.any_reached(Seqno(8)));
    }

    #[test]
    fn expired_and_cancelled_waits_leave_no_state() {
        let waits = Waits::default();
        let mut cx = Context::from_waker(Waker::noop());
        let [mut expiring, mut cancelled] = [9, 8].map(|seqno| Box::pin(waits.reached(Seqno(seqno), || Seqno(4))));
        assert!(expiring.as_mut().poll(&mut cx).is_pending() && cancelled.as_mut().poll(&mut cx).is_pending());
        drop(cancelled);
        assert!(!waits.any_reached(Seqno(8)));
        waits.expire(Instant::now());
        assert!(expiring.as_mut().poll(&mut cx).is_pending());
        waits.expire(Instant::now() + WAIT_TIME_MAX);
        assert_eq!(expiring.as_mut().poll(&mut cx), Poll::Ready(Err(Expired)));
        assert!(!waits.any_reached(Seqno(9)));
    }

    #[test]
    fn publications_during_the_registration_are_not_missed() {
        let waits = Waits::default();
        let looks = std::cell::Cell::new(0);
        let published = || Seqno(looks.replace(looks.get() + 1) + 4);
        let mut cx = Context::from_waker(Waker::noop());
        assert_eq!(Box::pin(waits.reached(Seqno(5), published)).as_mut().poll(&mut cx), Poll::Ready(Ok(())));
    }
}
