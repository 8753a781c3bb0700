//! Removes the files of deleted payloads.
//!
//! Only a deletion removes a file. A file that this node need not hold stays: the node's owner may have a new ID, and a node
//! that has restarted may still lack the record.

use std::collections::VecDeque;

use synod_companion::payloads::{PayloadIds, PayloadQuery, read_subset};
use synod_companion::{Action, AnswerRefused, Companion, Event, Facts};
use synod_types::Time;

use super::listing::{Listing, Step};

pub struct Removal {
    listing: Listing,
    actions: VecDeque<Action>,
}

impl Removal {
    pub const fn new() -> Self {
        Self { listing: Listing::new(), actions: VecDeque::new() }
    }
}

impl Companion for Removal {
    fn handle(&mut self, now: Time, _facts: &Facts<'_>, event: Event) -> Result<(), AnswerRefused> {
        match self.listing.handle(now, event)? {
            Step::Nothing => {}
            Step::Ask(stored) => {
                self.actions.push_back(Action::Query(PayloadQuery::Deleted(PayloadIds(stored)).into()));
            }
            Step::Compare { stored, answer } => {
                let deleted = read_subset(&answer, &stored)?;
                if !deleted.is_empty() {
                    self.actions.push_back(Action::RemovePayloads(deleted));
                }
            }
        }
        self.listing.begin(now, &mut self.actions);
        Ok(())
    }

    fn poll_action(&mut self) -> Option<Action> {
        self.actions.pop_front()
    }

    fn poll_timeout(&self) -> Option<Time> {
        self.listing.poll_timeout()
    }
}
