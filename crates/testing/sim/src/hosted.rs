//! A companion in a simulated process, and the steps that wait for it in the queue.

use std::collections::BTreeSet;
use std::fmt;

use synod_companion::{Companion, CompanionKit, Event, Identity, Query, Ticket};
use synod_types::{NodeId, Seqno};

use crate::clock::Instant;

/// A companion with the state of its driver.
pub struct Hosted {
    pub companion: Box<dyn Companion>,
    pub kit: CompanionKit,
    /// Its next timeout.
    pub wake_at: Option<Instant>,
    /// How many timeouts in a row were immediately followed by another one.
    pub spins: u32,
    /// Until then, commits do not wake it.
    pub ignores_commits_until: Instant,
    /// The fetches that it has cancelled, and whose results it does not get.
    pub dropped_fetches: BTreeSet<Ticket>,
    /// Whether a [`Step::Commit`] is in the queue.
    pub is_commit_planned: bool,
}

/// What the driver of a companion does next.
pub enum Step {
    /// Tell it of the commits since the last such step.
    Commit,
    /// Its timeout has come, unless it has asked for another one since.
    Wake(Instant),
    /// Pass on this event.
    Deliver(Event),
    /// The worker answers this query.
    Answer(Query),
    /// Wait until the worker has committed `seqno`, but not beyond `deadline`.
    AwaitCommit { seqno: Seqno, deadline: Instant },
    /// Copy these payloads from this node.
    CopyPayloads(NodeId, BTreeSet<u64>),
}

impl Hosted {
    /// Starts the companions of these kits.
    pub fn start_all(kits: &[CompanionKit], identity: &Identity) -> Vec<Self> {
        let mut all = Vec::new();
        for kit in kits {
            all.extend((kit.start)(identity).into_iter().map(|companion| Self {
                companion,
                kit: *kit,
                wake_at: None,
                spins: 0,
                ignores_commits_until: Instant(0),
                dropped_fetches: BTreeSet::new(),
                is_commit_planned: false,
            }));
        }
        all
    }
}

impl fmt::Debug for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Step(..)")
    }
}
