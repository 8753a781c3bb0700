//! A network without co-signatures: node 1 lies, and offers two entries for the same place in the log.
//!
//! Views are explicit here. They are all that restricts an acknowledgement, and the liar can claim the next one.

use stateright::{Model, Property};

use crate::legacy::properties::AGREEMENT;
use crate::legacy::set::Set;
use crate::legacy::tree::{LIAR, NodeId};

pub struct Acknowledging {
    pub evidence: Evidence,
    /// The number of views that the liar claims.
    pub views: usize,
}

/// What a follower needs to commit an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Evidence {
    LeadersWord,
    /// Signed acknowledgements of three of the four nodes, all in one view.
    SignedAcknowledgements,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Entry {
    X,
    Y,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct State {
    /// Nodes 2 to 4.
    followers: [Follower; 3],
    /// For each view and entry, the nodes that have acknowledged it. The liar acknowledges everything.
    acknowledged: Vec<[Set; 2]>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Follower {
    view: usize,
    log: Option<Entry>,
    has_committed: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    Acknowledge { node: NodeId, view: usize, entry: Entry },
    Commit { node: NodeId, entry: Entry },
}

impl Model for Acknowledging {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        vec![State { followers: Default::default(), acknowledged: vec![[Set::from_iter([LIAR]); 2]; self.views] }]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        for (node, follower) in (2..).zip(state.followers) {
            for entry in [Entry::X, Entry::Y] {
                for view in follower.view..self.views {
                    let may_replace = view > follower.view && !follower.has_committed;
                    if follower.log.is_none_or(|held| held == entry || may_replace) {
                        actions.push(Action::Acknowledge { node, view, entry });
                    }
                }
                let has_quorum = state.acknowledged.iter().any(|view| view[entry as usize].len() >= 3);
                if follower.log == Some(entry) && (has_quorum || self.evidence == Evidence::LeadersWord) {
                    actions.push(Action::Commit { node, entry });
                }
            }
        }
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        let mut next = state.clone();
        match action {
            Action::Acknowledge { node, view, entry } => {
                let follower = &mut next.followers[usize::from(node - 2)];
                (follower.view, follower.log) = (view, Some(entry));
                let signers = &mut next.acknowledged[view][entry as usize];
                *signers = signers.with(node);
            }
            Action::Commit { node, .. } => next.followers[usize::from(node - 2)].has_committed = true,
        }
        Some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![Property::always(AGREEMENT, |_, state: &State| {
            let is_committed = |entry| state.followers.iter().any(|node| node.has_committed && node.log == Some(entry));
            !(is_committed(Entry::X) && is_committed(Entry::Y))
        })]
    }
}
