//! Idle connections: they are closed when others need their place.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use tokio::sync::Notify;

use crate::lock;

/// The connections that wait for a request, the longest waiting first.
#[derive(Default)]
pub struct IdleConnections(Mutex<Waiting>);

#[derive(Default)]
struct Waiting {
    connections: BTreeMap<u64, Arc<Notify>>,
    last: u64,
}

/// The place of a connection among the idle ones.
pub struct Idle<'c> {
    connections: &'c IdleConnections,
    number: u64,
}

impl IdleConnections {
    /// Adds a connection until the result is dropped. [`Self::close_one`] notifies `close`.
    pub fn enter(&self, close: &Arc<Notify>) -> Idle<'_> {
        let mut waiting = lock(&self.0);
        waiting.last += 1;
        let number = waiting.last;
        waiting.connections.insert(number, Arc::clone(close));
        Idle { connections: self, number }
    }

    /// Closes the connection that has waited longest, if there is one.
    pub fn close_one(&self) {
        if let Some((_, close)) = lock(&self.0).connections.pop_first() {
            close.notify_one();
        }
    }
}

impl Drop for Idle<'_> {
    fn drop(&mut self) {
        lock(&self.connections.0).connections.remove(&self.number);
    }
}
