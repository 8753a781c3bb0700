//! The requests in flight of each user. Without a limit, one user could take all connections of the gateway.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// By subject. No entry is 0.
#[derive(Default)]
pub(super) struct Requests(Mutex<HashMap<String, usize>>);

/// Counts a request until it is dropped.
pub(crate) struct InFlight<'r> {
    requests: &'r Requests,
    subject: String,
}

impl Requests {
    /// `None` if the user has too many.
    pub(super) fn begin(&self, subject: &str) -> Option<InFlight<'_>> {
        let mut counts = self.counts();
        let count = Some(counts.entry(subject.into()).or_default()).filter(|count| **count < USER_REQUESTS_MAX)?;
        *count += 1;
        Some(InFlight { requests: self, subject: subject.into() })
    }

    fn counts(&self) -> MutexGuard<'_, HashMap<String, usize>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for InFlight<'_> {
    fn drop(&mut self) {
        let mut counts = self.requests.counts();
        if let Some((subject, count @ 2..)) = counts.remove_entry(&self.subject) {
            counts.insert(subject, count - 1);
        }
    }
}

/// The requests in flight of one user of a gateway: a sixteenth of its connections. Each may be a batch.
const USER_REQUESTS_MAX: usize = 64;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_busy_user_leaves_room_for_others() {
        let requests = Requests::default();
        let mut busy: Vec<_> = std::iter::from_fn(|| requests.begin("busy")).take(1_000).collect();
        assert!(busy.len() == USER_REQUESTS_MAX && requests.begin("other").is_some());
        busy.pop();
        assert!(requests.begin("busy").is_some());
        drop(busy);
        assert!(requests.counts().is_empty());
    }
}
