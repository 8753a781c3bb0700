//! The bodies with transactions that are on their way to the nodes.
//!
//! The pool cannot see the transactions in them, because recovering every sender would halve the gateway's throughput. One of them may
//! precede a transaction that is held, or take its nonce. So a held transaction is answered only after these bodies are.

use std::collections::BTreeSet;
use std::sync::Arc;

use tokio::sync::watch;

/// Shared by cloning.
#[derive(Clone)]
pub(super) struct UnderWay(Arc<watch::Sender<Tickets>>);

#[derive(Default)]
struct Tickets {
    open: BTreeSet<Key>,
    next: u64,
}

/// A user's subject, and a number.
type Key = (Option<String>, u64);

/// Stands for one body, until it is dropped.
pub(super) struct Ticket<'a>(&'a UnderWay, Key);

impl UnderWay {
    pub(super) fn new() -> Self {
        Self(Arc::new(watch::Sender::new(Tickets::default())))
    }

    pub(super) fn begin(&self, user: Option<&str>) -> Ticket<'_> {
        let mut key = (user.map(str::to_owned), 0);
        self.0.send_if_modified(|tickets| {
            key.1 = tickets.next;
            tickets.next += 1;
            tickets.open.insert(key.clone());
            // No waiter is interested in later bodies.
            false
        });
        Ticket(self, key)
    }

    /// Waits for the bodies that `user` has under way. Those of other users do not count, so that they delay no response.
    pub(super) async fn wait(&self, user: Option<&str>) {
        let (user, next) = (user.map(str::to_owned), self.0.borrow().next);
        let (earlier, mut changes) = ((user.clone(), 0)..(user, next), self.0.subscribe());
        // The sender is in `self`, so the channel stays open.
        let _ = changes.wait_for(|tickets| tickets.open.range(earlier.clone()).next().is_none()).await;
    }
}

impl Drop for Ticket<'_> {
    fn drop(&mut self) {
        let Self(UnderWay(tickets), key) = &*self;
        tickets.send_if_modified(|tickets| tickets.open.remove(key));
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures_util::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn only_earlier_bodies_of_the_same_user_count() {
        let under_way = UnderWay::new();
        let (earlier, _foreign) = (under_way.begin(Some("ann")), under_way.begin(Some("bob")));
        let mut wait = pin!(under_way.wait(Some("ann")));
        assert!(wait.as_mut().now_or_never().is_none());
        let _later = under_way.begin(Some("ann"));
        drop(earlier);
        assert!(wait.now_or_never().is_some());
    }
}
