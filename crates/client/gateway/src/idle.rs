//! Idle connections: they are closed when others need their place.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex};

use tokio::sync::Notify;

use crate::lock;
use crate::quota::CONNECTIONS_MAX;
use crate::quota::USER_SHARES;

/// The connections that wait for a request.
#[derive(Default)]
pub struct IdleConnections(Mutex<Waiting>);

#[derive(Default)]
struct Waiting {
    /// By the subject of their last request, the longest waiting first. No entry is empty.
    of_users: HashMap<Option<String>, BTreeMap<u64, Arc<Notify>>>,
    last: u64,
}

/// The place of a connection among the idle ones.
pub struct Idle<'c> {
    connections: &'c IdleConnections,
    user: Option<String>,
    number: u64,
}

impl IdleConnections {
    /// Adds a connection until the result is dropped. [`Self::close_one`] notifies `close`.
    pub fn enter(&self, user: Option<String>, close: &Arc<Notify>) -> Idle<'_> {
        let mut waiting = lock(&self.0);
        waiting.last += 1;
        let number = waiting.last;
        waiting.of_users.entry(user.clone()).or_default().insert(number, Arc::clone(close));
        Idle { connections: self, user, number }
    }

    /// Closes the connection that has waited longest, if there is one. If users exceed their share, it is one of the user with most.
    /// Connections without a login count as one user.
    pub fn close_one(&self) {
        let mut waiting = lock(&self.0);
        let firsts = waiting.of_users.iter().filter_map(|(user, own)| Some((user, own.len(), *own.keys().next()?)));
        let excess = |count: usize| count.saturating_sub(CONNECTIONS_MAX / USER_SHARES);
        let chosen = firsts.max_by_key(|(_, count, number)| (excess(*count), std::cmp::Reverse(*number)));
        let Some((user, number)) = chosen.map(|(user, _, number)| (user.clone(), number)) else { return };
        if let Some(close) = waiting.remove(&user, number) {
            close.notify_one();
        }
    }
}

impl Waiting {
    fn remove(&mut self, user: &Option<String>, number: u64) -> Option<Arc<Notify>> {
        let own = self.of_users.get_mut(user)?;
        let close = own.remove(&number);
        if own.is_empty() {
            self.of_users.remove(user);
        }
        close
    }
}

impl Drop for Idle<'_> {
    fn drop(&mut self) {
        lock(&self.connections.0).remove(&self.user, self.number);
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn a_user_beyond_the_share_loses_connections_first() {
        let (idle, modest, greedy) = (IdleConnections::default(), Arc::new(Notify::new()), Arc::new(Notify::new()));
        let _oldest = idle.enter(Some("modest".into()), &modest);
        let _flood: Vec<_> =
            (0..=CONNECTIONS_MAX / USER_SHARES).map(|_| idle.enter(Some("greedy".into()), &greedy)).collect();
        let close_one = || {
            idle.close_one();
            [&modest, &greedy].map(|close| close.notified().now_or_never().is_some())
        };
        assert_eq!([close_one(), close_one()], [[false, true], [true, false]]);
    }
}
