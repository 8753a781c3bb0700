//! Copies the payloads that a node lacks from the nodes of other holders.
//!
//! Comparing does not wait for copying, which may take hours on a new node.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use synod_companion::payloads::{PayloadIds, PayloadQuery};
use synod_companion::{Action, AnswerRefused, Companion, Event, Facts, Identity, Rounds};
use synod_crypto::sha256;
use synod_governance::Tables;
use synod_types::codec::field::List;
use synod_types::{ActorId, Decode, Digest, NodeId, Time, encode_fields};

use super::listing::{Listing, PAUSE_MAX, PAUSE_MIN, Step};

pub struct Repair {
    node: NodeId,
    /// The digest of the node's public key.
    key: Digest,
    listing: Listing,
    /// The result of the last comparison.
    missing: Missing,
    /// Each attempt asks the nodes of the holders, one after the other.
    attempts: Rounds,
    /// The nodes that the running attempt has not asked yet.
    unasked: VecDeque<NodeId>,
    /// The wait after the next attempt. It grows, because an author may never send a content.
    pause: Duration,
    actions: VecDeque<Action>,
}

/// The payloads that a node lacks.
#[derive(Default, PartialEq, Eq)]
pub struct Missing {
    pub ids: PayloadIds,
    /// The holders of any of them.
    pub holders: BTreeSet<ActorId>,
}

// Only the size of the worker's messages limits the list.
encode_fields! { Missing as "missing payloads" { ids, holders: List(usize::MAX) } }

impl Companion for Repair {
    fn handle(&mut self, now: Time, facts: &Facts<'_>, event: Event) -> Result<(), AnswerRefused> {
        match event {
            Event::PayloadsCopied { remaining } => self.ask_next_node(now, remaining),
            other => self.compare(now, facts.tables, other)?,
        }
        self.listing.begin(now, &mut self.actions);
        if self.attempts.begin(now) {
            self.unasked = self.nodes_of_holders(facts.tables);
            self.ask_next_node(now, self.missing.ids.0.clone());
        }
        Ok(())
    }

    fn poll_action(&mut self) -> Option<Action> {
        self.actions.pop_front()
    }

    fn poll_timeout(&self) -> Option<Time> {
        self.listing.poll_timeout().into_iter().chain(self.attempts.poll_timeout()).min()
    }
}

impl Repair {
    pub fn new(identity: &Identity) -> Self {
        Self {
            node: identity.node,
            key: identity.key.verifying_key().digest(),
            listing: Listing::new(),
            missing: Missing::default(),
            attempts: Rounds::new(Duration::ZERO),
            unasked: VecDeque::new(),
            pause: PAUSE_MIN,
            actions: VecDeque::new(),
        }
    }

    fn compare(&mut self, now: Time, tables: Tables<'_>, event: Event) -> Result<(), AnswerRefused> {
        match self.listing.handle(now, event)? {
            Step::Nothing => {}
            Step::Ask(stored) => match owner_of(tables, self.node, self.key) {
                Some(owner) => {
                    self.actions.push_back(Action::Query(PayloadQuery::Missing(owner, PayloadIds(stored)).into()));
                }
                None => {
                    self.listing.end(now);
                    self.missing = Missing::default();
                }
            },
            Step::Compare { stored, answer } => {
                let missing = Missing::from_bytes(&answer)?;
                self.listing.pause_for(now, stored.len() + missing.ids.0.len());
                if missing != self.missing {
                    self.missing = missing;
                    self.pause = PAUSE_MIN;
                    self.attempts.want(now);
                }
            }
        }
        Ok(())
    }

    fn ask_next_node(&mut self, now: Time, remaining: BTreeSet<u64>) {
        if !remaining.is_empty()
            && let Some(node) = self.unasked.pop_front()
        {
            return self.actions.push_back(Action::CopyPayloads(node, remaining));
        }
        self.attempts.end();
        // Even after a success: a file that is lost before the next comparison would leave its result unchanged.
        if !self.missing.ids.0.is_empty() {
            self.attempts.want(now.after(self.pause));
            self.pause = PAUSE_MAX.min(2 * self.pause);
        }
    }

    fn nodes_of_holders(&self, tables: Tables<'_>) -> VecDeque<NodeId> {
        let mut nodes = tables.nodes().expect("the node has read these tables");
        nodes.retain(|node, entry| *node != self.node && self.missing.holders.contains(&entry.owner));
        nodes.into_keys().collect()
    }
}

/// The owner of `node`, if the node list has it with the key of this digest.
pub fn owner_of(tables: Tables<'_>, node: NodeId, key: Digest) -> Option<ActorId> {
    let entry = tables.node(node).expect("the node has read these tables")?;
    (sha256(&[&entry.public_key]) == key).then_some(entry.owner)
}
