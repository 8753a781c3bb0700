//! The rounds that the companions share: list the files, then ask the worker about them.
//!
//! A disk can lose a file without a commit, so the rounds continue on an idle node. But most networks have no payloads. Until the
//! first record, a round follows only a commit, and only asks whether there is a record now.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use bytes::Bytes;
use synod_companion::payloads::PayloadQuery;
use synod_companion::{Action, AnswerRefused, Event, Rounds};
use synod_types::{Decode, Time};

pub struct Listing {
    rounds: Rounds,
    has_records: bool,
    /// The files of the running round.
    stored: BTreeSet<u64>,
}

/// What the owner of a [`Listing`] must do next.
pub enum Step {
    Nothing,
    /// Send a query about these files, or call [`Listing::end`].
    Ask(BTreeSet<u64>),
    /// Use the answer about these files. The round has ended.
    Compare {
        stored: BTreeSet<u64>,
        answer: Bytes,
    },
}

impl Listing {
    pub const fn new() -> Self {
        Self { rounds: Rounds::new(PAUSE_MIN), has_records: false, stored: BTreeSet::new() }
    }

    pub fn handle(&mut self, now: Time, event: Event) -> Result<Step, AnswerRefused> {
        match event {
            Event::Changed => self.rounds.want(now),
            Event::Answered(None) | Event::PayloadsListed(None) => drop(self.end(now)),
            Event::Answered(Some(answer)) if !self.has_records => {
                self.rounds.end();
                self.has_records = bool::from_bytes(&answer).inspect_err(|_| self.rounds.want(now))?;
                if self.has_records {
                    self.rounds.hurry(now);
                }
            }
            Event::PayloadsListed(Some(stored)) => {
                self.stored.clone_from(&stored);
                return Ok(Step::Ask(stored));
            }
            Event::Answered(Some(answer)) => return Ok(Step::Compare { stored: self.end(now), answer }),
            _ => {}
        }
        Ok(Step::Nothing)
    }

    /// Ends the round, plans the next one, and returns the files.
    pub fn end(&mut self, now: Time) -> BTreeSet<u64> {
        self.rounds.end();
        self.rounds.want(now);
        self.pause_for(now, self.stored.len());
        std::mem::take(&mut self.stored)
    }

    /// Delays the next round, because the last one has looked at so many payloads.
    pub fn pause_for(&mut self, now: Time, payloads: usize) {
        let pause = PAUSE_PER_PAYLOAD.saturating_mul(u32::try_from(payloads).unwrap_or(u32::MAX));
        self.rounds.postpone(now.after(pause.min(PAUSE_MAX)));
    }

    /// Whether any payload has a record, as far as the last round has shown.
    pub const fn has_records(&self) -> bool {
        self.has_records
    }

    /// Lets the next round begin as soon as the current one has ended.
    pub fn hurry(&mut self, now: Time) {
        self.rounds.hurry(now);
    }

    /// Begins a round if one is due.
    pub fn begin(&mut self, now: Time, actions: &mut VecDeque<Action>) {
        if !self.rounds.begin(now) {
            return;
        }
        if self.has_records {
            actions.push_back(Action::ListPayloads);
        } else {
            actions.push_back(Action::Query(PayloadQuery::Any.into()));
        }
    }

    pub fn poll_timeout(&self) -> Option<Time> {
        self.rounds.poll_timeout()
    }
}

/// The shortest time between two comparisons of payloads with their records. A deletion takes this long to reach the disks.
pub const PAUSE_MIN: Duration = Duration::from_secs(1);

/// A comparison takes some microseconds for each payload. With this pause, it uses about a hundredth of a thread.
const PAUSE_PER_PAYLOAD: Duration = Duration::from_micros(500);

/// The longest time between two comparisons, or two attempts to copy the same missing payloads.
pub const PAUSE_MAX: Duration = Duration::from_secs(60);
