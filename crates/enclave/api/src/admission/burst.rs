//! Sends the speculations of a busy actor in bursts.
//!
//! Results appear one by one, and an idle leader would seal a block for each, which costs more than using the result. So a result
//! waits for those that are still being computed, but not for long. A lone one never waits.

use std::time::{Duration, Instant};

use synod_transport::Lock;
use tokio::sync::oneshot;

/// The speculations of one actor.
#[derive(Default)]
pub struct Burst(Lock<State>);

#[derive(Default)]
struct State {
    running: usize,
    /// The finished ones, with the time when each began to wait. Dropping a sender ends its wait.
    finished: Vec<(Instant, oneshot::Sender<()>)>,
}

/// A speculation that is being computed, or waits for its turn.
pub struct Running<'b>(&'b Burst);

impl Burst {
    /// Notes a new speculation.
    pub fn begin(&self) -> Running<'_> {
        self.0.lock().running += 1;
        Running(self)
    }
}

impl Running<'_> {
    /// Ends the speculation. The receiver closes when its result should be sent.
    pub fn finish(self, now: Instant) -> oneshot::Receiver<()> {
        let (sender, receiver) = oneshot::channel();
        let finished = &mut self.0.0.lock().finished;
        finished.push((now, sender));
        if now.duration_since(finished[0].0) >= BURST_DELAY {
            finished.clear();
        }
        receiver
    }
}

impl Drop for Running<'_> {
    fn drop(&mut self) {
        let mut state = self.0.0.lock();
        state.running -= 1;
        if state.running == 0 {
            state.finished.clear();
        }
    }
}

/// How long a result waits, beyond the time of one speculation: a dozen calls of a million gas then share a block.
const BURST_DELAY: Duration = Duration::from_millis(20);

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot::error::TryRecvError;

    use super::*;

    #[test]
    fn a_result_waits_only_for_others_and_not_for_long() {
        let waits = |result: &mut oneshot::Receiver<()>| result.try_recv() == Err(TryRecvError::Empty);
        let (burst, now) = (Burst::default(), Instant::now());
        assert!(!waits(&mut burst.begin().finish(now)));

        let cancelled = burst.begin();
        let mut first = burst.begin().finish(now);
        assert!(waits(&mut burst.begin().finish(now + BURST_DELAY / 2)) && waits(&mut first));
        assert!(!waits(&mut burst.begin().finish(now + BURST_DELAY)) && !waits(&mut first));

        let mut last = burst.begin().finish(now + BURST_DELAY);
        assert!(waits(&mut last));
        drop(cancelled);
        assert!(!waits(&mut last));
    }
}
