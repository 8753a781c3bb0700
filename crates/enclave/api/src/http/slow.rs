//! The deadline for one HTTP/1.1 request to arrive.

use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::time::{Instant, Sleep, sleep_until};

use crate::http::head::REQUEST_TIME_MAX;

/// Detects clients that send a request too slowly.
#[derive(Default)]
pub struct Slow {
    deadline: Option<Instant>,
    alarm: Option<Pin<Box<Sleep>>>,
}

impl Slow {
    /// Updates the deadline: `unfinished` if a request has partly arrived, `same` if it is the same request as
    /// before.
    pub fn watch(&mut self, same: bool, unfinished: bool) {
        if !unfinished {
            self.deadline = None;
        } else if self.deadline.is_none() || !same {
            self.deadline = Some(Instant::now() + REQUEST_TIME_MAX);
        }
    }

    /// Ready when the deadline has passed.
    pub fn poll(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let Some(deadline) = self.deadline else { return Poll::Pending };
        let alarm = self.alarm.get_or_insert_with(|| Box::pin(sleep_until(deadline)));
        while alarm.as_mut().poll(cx).is_ready() {
            // The timer is reset only when it fires, because most requests arrive long before.
            if Instant::now() >= deadline {
                self.deadline = None;
                return Poll::Ready(());
            }
            alarm.as_mut().reset(deadline);
        }
        Poll::Pending
    }
}
