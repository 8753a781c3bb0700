//! Whether this node serves clients. Shared by all threads.
//!
//! A joining node has the governance tables of the genesis block or other outdated ones, and a removed node receives
//! no more updates. Both could admit removed actors and return outdated data. They therefore serve only paths below
//! `/node/`. When a node is removed, its sessions and event streams end, so that clients reconnect to another node.

use std::sync::OnceLock;
use std::time::Duration;

use synod_node::{Availability, Refusal};
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use crate::http::error::Failure;

/// Whether this node serves clients. Initially it does not.
#[derive(Debug, Default)]
pub struct Serving {
    availability: watch::Sender<Availability>,
    /// When the node began to await the decision whether the network pauses.
    starting_since: OnceLock<Instant>,
}

/// The availability of a node that does not know yet whether the network pauses.
const STARTING: Availability = Availability::GovernanceOnly(Refusal::Starting);

impl Serving {
    /// Sets whether the node serves clients.
    pub fn set(&self, serving: Availability) {
        if serving == STARTING {
            self.starting_since.get_or_init(Instant::now);
        }
        self.availability.send_replace(serving);
    }

    /// The error response for all paths except those below `/node/`; `None` if clients are served.
    pub(crate) fn refusal(&self) -> Option<Failure> {
        match *self.availability.borrow() {
            Availability::Available | Availability::GovernanceOnly(_) => None,
            Availability::Removed => Some(Refusal::NodeRemoved.into()),
            Availability::Joining => {
                let message = "this node is joining the network or catching up";
                let hint =
                    "retry at another node with the same request id; GET /node/status shows the state of this node";
                Some(Failure::new(503, "NodeJoining", message, hint))
            }
        }
    }

    /// The error response for applications while only governance is served.
    pub(crate) fn application_refusal(&self) -> Option<Refusal> {
        match *self.availability.borrow() {
            Availability::GovernanceOnly(refusal) => Some(refusal),
            _ => None,
        }
    }

    /// Right after a start, waits briefly until the node knows whether the network pauses. Otherwise its status would show a
    /// healthy node a moment before the pause.
    pub(crate) async fn pause_decided(&self) {
        if self.starting_since.get().is_some_and(|since| since.elapsed() < START_TIME_MAX) {
            let mut availability = self.availability.subscribe();
            let _ = timeout(STATUS_WAIT_MAX, availability.wait_for(|now| *now != STARTING)).await;
        }
    }

    /// Completes when the node is removed; never if it was removed before the call.
    pub(crate) async fn removed(&self) {
        let mut serving = self.availability.subscribe();
        let was_removed = *serving.borrow_and_update() == Availability::Removed;
        // The sender is dropped only when the node stops, which ends all sessions.
        if was_removed || serving.wait_for(|now| *now == Availability::Removed).await.is_err() {
            std::future::pending::<()>().await;
        }
    }
}

/// How long sessions continue after the node is removed, so that pending requests receive a response, even over slow
/// lines.
pub const PARTING_TIME: Duration = Duration::from_secs(1);

/// How long a status waits for a pause: less than the second that clients grant the slower nodes.
const STATUS_WAIT_MAX: Duration = Duration::from_millis(750);

/// After this long, a starting node probably lacks a quorum, and its status no longer waits for a pause.
const START_TIME_MAX: Duration = Duration::from_secs(5);

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    async fn wait_of_status(serving: &Serving) -> Duration {
        let began = Instant::now();
        serving.pause_decided().await;
        began.elapsed()
    }

    #[tokio::test(start_paused = true)]
    async fn a_status_waits_for_the_pause() {
        let serving = Serving::default();
        serving.set(STARTING);
        let election = Duration::from_millis(300);
        let pause = async {
            sleep(election).await;
            serving.set(Availability::GovernanceOnly(Refusal::NetworkPaused));
        };
        assert_eq!(tokio::join!(wait_of_status(&serving), pause).0, election);
        assert_eq!(wait_of_status(&serving).await, Duration::ZERO);
    }

    #[tokio::test(start_paused = true)]
    async fn a_node_without_a_quorum_still_shows_its_status() {
        let serving = Serving::default();
        serving.set(STARTING);
        assert_eq!(wait_of_status(&serving).await, STATUS_WAIT_MAX);
        sleep(START_TIME_MAX).await;
        assert_eq!(wait_of_status(&serving).await, Duration::ZERO);
    }
}
