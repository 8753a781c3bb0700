//! When the committed state was last known to be current. [`crate::recency`] decides what that means for reads.

use std::time::Duration;

use tokio::sync::{Notify, watch};
use tokio::time::Instant;

/// The last proof that this node has applied all that the network has committed. Shared between threads.
#[derive(Debug, Default)]
pub struct Confirmation {
    /// Requests a new proof.
    pub wanted: Notify,
    /// The state includes all that was committed before this time. Each attempt wakes the receivers, even one that fails.
    pub as_of: watch::Sender<Option<Instant>>,
}

impl Confirmation {
    /// Whether the state includes all that was committed up to `age` before `time`.
    pub fn covers(&self, time: Instant, age: Duration) -> bool {
        let as_of = *self.as_of.borrow();
        as_of.is_some_and(|as_of| as_of + age >= time)
    }
}
