//! Waits for the manager's next messages, and meanwhile lets the other tasks of its thread read sockets and pipes.

use std::pin::Pin;
use std::time::Duration;

use synod_node::Event;
use synod_transport::ToManager;
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::task::yield_now;
use tokio::time::{Instant, Sleep, sleep};

/// Messages handled before the node's actions are executed.
const MESSAGES_AT_ONCE: usize = 256;

/// After this time, a manager that always has work lets the other tasks run. That takes system calls.
const TURN_TIME: Duration = Duration::from_millis(1);

/// The runtime rounds the end of a timer up to this.
const TIMER_RESOLUTION: Duration = Duration::from_millis(1);

pub struct Inbox {
    receiver: UnboundedReceiver<ToManager>,
    /// Kept, because moving a timer to a later time takes no lock.
    timer: Pin<Box<Sleep>>,
    /// When the other tasks have last had their turn.
    resumed_at: Instant,
}

impl Inbox {
    pub fn new(receiver: UnboundedReceiver<ToManager>) -> Self {
        Self { receiver, timer: Box::pin(sleep(Duration::ZERO)), resumed_at: Instant::now() }
    }

    /// The next messages, or else a timeout event after about `patience`. `None` if all senders are gone.
    pub async fn receive(&mut self, patience: Duration) -> Option<Vec<ToManager>> {
        let mut messages = Vec::new();
        if self.receiver.is_empty() && !patience.is_zero() {
            // An early timeout is harmless, but a timer in the past would spin.
            let early = patience.checked_sub(TIMER_RESOLUTION).unwrap_or(patience);
            self.timer.as_mut().reset(Instant::now() + early);
            tokio::select! {
                biased;
                message = self.receiver.recv() => messages.push(message?),
                () = &mut self.timer => {}
            }
            self.resumed_at = Instant::now();
        } else if self.resumed_at.elapsed() >= TURN_TIME {
            serve_sockets().await;
            self.resumed_at = Instant::now();
        }
        messages.extend(std::iter::from_fn(|| self.receiver.try_recv().ok()).take(MESSAGES_AT_ONCE));
        if messages.is_empty() {
            messages.push(ToManager::Event(Event::Timeout));
        }
        Some(messages)
    }
}

/// Lets the other tasks of this thread run, until the messages in the sockets have reached the inbox.
pub async fn serve_sockets() {
    // The runtime resumes this task right after those that read sockets, and so before those that decrypt.
    yield_now().await;
    yield_now().await;
}
