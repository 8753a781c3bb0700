//! The times with which the attempts of one write may be signed: from the time in its ID, or else from its first signature on, for [`RETRY_TIME_MAX`].
//!
//! Nodes remember a request ID for as long as any signature in such a window is valid. A signature does not cover the expiry of its
//! write, so this window is what keeps a liar from submitting a second attempt after the ID is forgotten.

use std::sync::OnceLock;

use synod_types::Time;
use synod_types::limits::RETRY_TIME_MAX;

/// The window of one write. It has the earliest time of a signature.
#[derive(Debug)]
pub(crate) struct SigningWindow(OnceLock<Time>);

impl SigningWindow {
    /// The window of a write whose ID was issued at this time, if the ID says so. It is the same in each call that repeats the write.
    pub fn new(issued_at: Option<Time>) -> Self {
        Self(issued_at.map_or_else(OnceLock::new, OnceLock::from))
    }

    /// The time for a signature that is made `now`. The first call opens the window.
    pub fn time_for(&self, now: Time) -> Time {
        let first = *self.0.get_or_init(|| now);
        now.clamp(first, first.after(RETRY_TIME_MAX))
    }

    /// Whether the window is so far from `now` that no retry can get a valid signature.
    pub fn is_missed(&self, now: Time) -> bool {
        if self.0.get().is_none() {
            return false;
        }
        let nearest = self.time_for(now);
        now.since(nearest).max(nearest.since(now)) > RETRY_TIME_MAX
    }
}
