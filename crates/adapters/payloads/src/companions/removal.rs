//! Removes the files of deleted payloads.
//!
//! Only a deletion removes a file, be it that of the payload or of the owner's copy. A file that this node need not hold stays: the node's owner may have a new ID, and a node
//! that has restarted may still lack the record.

use std::collections::VecDeque;

use synod_companion::payloads::{PayloadIds, PayloadQuery, read_subset};
use synod_companion::{Action, AnswerRefused, Companion, Event, Facts, Identity};
use synod_types::{Digest, NodeId, Time};

use super::listing::{Listing, Step};
use super::repair::owner_of;

pub struct Removal {
    node: NodeId,
    /// The digest of the node's public key.
    key: Digest,
    listing: Listing,
    actions: VecDeque<Action>,
}

impl Removal {
    pub fn new(identity: &Identity) -> Self {
        Self {
            node: identity.node,
            key: identity.key.verifying_key().digest(),
            listing: Listing::new(),
            actions: VecDeque::new(),
        }
    }
}

impl Companion for Removal {
    fn handle(&mut self, now: Time, facts: &Facts<'_>, event: Event) -> Result<(), AnswerRefused> {
        match self.listing.handle(now, event)? {
            Step::Nothing => {}
            Step::Ask(stored) => {
                let owner = owner_of(facts.tables, self.node, self.key);
                self.actions.push_back(Action::Query(PayloadQuery::Deleted(owner, PayloadIds(stored)).into()));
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
